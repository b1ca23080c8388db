//! Makes the directory of a new server: settings and keys.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Serialize;
use suture_audit_log::{KeyKind, VerifierKey};
use suture_host::trust::trust_dir;
use suture_host::{Failure, files};
use suture_keys::NewKey;
use suture_transport::Ca;
use toml::Value;

use crate::keys::{CA_CERTIFICATE, CA_KEY, LOG_KEY, origin};

const SETTINGS: &str = "server.toml";

/// What the clients of a new server need to know.
#[derive(Debug, Serialize)]
pub struct Created {
    /// The version of this document.
    pub schema: u32,
    /// The id of the fleet.
    pub fleet: String,
    /// The server's address.
    pub url: String,
    /// Its settings.
    pub settings: PathBuf,
    /// The certificate that clients trust.
    pub ca: PathBuf,
    /// The key that verifies its audit log.
    pub vkey: String,
}

fn no_keys(error: impl std::fmt::Display) -> Failure {
    Failure::unexpected("the keys can't be made").why(&error)
}

/// Makes `directory`, whole or not at all. Clients reach the server under `names`.
pub fn init(
    directory: &Path,
    trust: &Path,
    listen: SocketAddr,
    names: &[String],
) -> Result<Created, Failure> {
    trust_dir::read(trust)?;
    if fs::read_dir(directory).map_or(files::may_exist(directory), |mut entries| entries.next().is_some()) {
        return Err(Failure::usage(format!("`{}` exists and is no empty directory", directory.display()))
            .help("name a new directory; the keys of a fleet are never overwritten"));
    }
    let names = match names {
        [] if listen.ip().is_unspecified() => {
            return Err(Failure::usage(format!("clients can't reach the server as {}", listen.ip()))
                .help("give its host name with --name"));
        }
        [] if listen.ip().is_loopback() => vec![listen.ip().to_string(), "localhost".to_owned()],
        [] => vec![listen.ip().to_string()],
        names => names.to_vec(),
    };
    let (certificate, key) = Ca::generate(Timestamp::now()).map_err(no_keys)?;
    let ca = Ca::load(&certificate, &key).map_err(no_keys)?;
    ca.server_config(&names, Timestamp::now()).map_err(|error| {
        Failure::usage("a name can't be used").why(&error).help("give --name a host name or an IP address")
    })?;
    let log = NewKey::generate(&origin(&ca)).map_err(no_keys)?;
    let vkey = VerifierKey::new(&origin(&ca), KeyKind::Note, log.public_key().as_bytes()).map_err(no_keys)?;
    let write = || {
        let place = std::path::absolute(directory)?;
        let parent = place.parent().unwrap_or(&place);
        fs::create_dir_all(parent)?;
        let new =
            tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o755)).tempdir_in(parent)?;
        create(&new.path().join(SETTINGS), 0o600, &settings(&std::path::absolute(trust)?, listen, &names))?;
        create(&new.path().join(CA_CERTIFICATE), 0o644, &certificate)?;
        create(&new.path().join(CA_KEY), 0o600, &key)?;
        create(&new.path().join("log.vkey"), 0o644, &format!("{vkey}\n"))?;
        fs::remove_file(log.write(&new.path().join(LOG_KEY), None)?)?;
        fs::rename(new.path(), &place)?;
        File::open(parent)?.sync_all()
    };
    write().map_err(|error| files::unwritable(directory, &error))?;
    let host = if names[0].contains(':') { format!("[{}]", names[0]) } else { names[0].clone() };
    Ok(Created {
        schema: 1,
        fleet: ca.fleet_id(),
        url: format!("https://{host}:{}", listen.port()),
        settings: directory.join(SETTINGS),
        ca: directory.join(CA_CERTIFICATE),
        vkey: vkey.to_string(),
    })
}

fn create(path: &Path, mode: u32, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn settings(trust: &Path, listen: SocketAddr, names: &[String]) -> String {
    let (names, trust) = (Value::from(names.to_vec()), Value::from(trust.to_string_lossy().as_ref()));
    format!(
        "# `suture help server-settings` describes all keys.\n\
         version = 1\nlisten = \"{listen}\"\nnames = {names}\ntrust = {trust}\ndatabase = \"fleet.db\"\n"
    )
}
