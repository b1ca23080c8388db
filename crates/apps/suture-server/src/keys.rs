//! The keys beside the settings. All replicas of a server have the same.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use suture_host::audit::log_key::LogKey;
use suture_host::{Failure, files};
use suture_transport::Ca;

pub(crate) const CA_CERTIFICATE: &str = "ca.pem";
pub(crate) const CA_KEY: &str = "ca.key";
pub(crate) const LOG_KEY: &str = "log.key";

/// The name of a fleet's audit log.
pub(crate) fn origin(ca: &Ca) -> String {
    format!("suture-fleet/{:.16}", ca.fleet_id())
}

pub(crate) fn read(directory: &Path) -> Result<(Ca, LogKey), Failure> {
    let path = directory.join(CA_KEY);
    let unusable = || Failure::usage(format!("the key `{}` can't be used", path.display()));
    let key = files::read_text(&path, "the key of the fleet's CA")?;
    if path.metadata().is_ok_and(|file| file.permissions().mode() & 0o007 != 0) {
        return Err(unusable().why("every user has access to it").help("run `chmod 600` on it"));
    }
    let certificate = files::read_text(&directory.join(CA_CERTIFICATE), "the certificate of the fleet's CA")?;
    let ca = Ca::load(&certificate, &key).map_err(|error| {
        unusable().why(&error).help("copy ca.key and ca.pem from another replica or a backup")
    })?;
    let log = LogKey::of_log(&directory.join(LOG_KEY), &origin(&ca))?;
    Ok((ca, log))
}
