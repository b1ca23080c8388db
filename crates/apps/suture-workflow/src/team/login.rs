//! A person's directory for one fleet: its address, its CA, a copy of its trust root, and the name of their key.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use suture_host::signer::{self, BoxedSigner};
use suture_host::trust::amendments;
use suture_host::{Failure, files};
use suture_proposal::invitation::{Invitation, bare_groups};
use suture_proposal::team;
use suture_trust::{PublicKey, Signer as _};

use crate::machine::write;

const FILE: &str = "login.toml";
const VERSION: u32 = 1;

/// `login.toml`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Login {
    version: u32,
    /// The URL of the server.
    pub server: String,
    /// The key is taken from ssh-agent if that has it.
    fingerprint: String,
    /// Its file, from this directory.
    key: Option<PathBuf>,
    #[serde(skip)]
    pub(super) directory: PathBuf,
}

/// A key of the user. Without a file, only ssh-agent has it.
pub(super) struct OwnKey {
    pub(super) public: PublicKey,
    pub(super) file: Option<PathBuf>,
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// The directory of the user's own login.
pub(super) fn home() -> Result<PathBuf, Failure> {
    let top = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    top.map(|top| top.join("suture"))
        .ok_or_else(|| Failure::usage("you have no home directory").help("set HOME"))
}

pub(super) fn public_key(path: &Path) -> Result<PublicKey, Failure> {
    files::read_text(path, "the public key")?.trim().parse().map_err(|error| {
        Failure::usage(format!("`{}` is not a public key that can be used", path.display()))
            .why(&error)
            .help("give the .pub file of an Ed25519 key; `ssh-keygen -t ed25519` makes one")
    })
}

/// The key that is `named`, or else those of `~/.ssh` and of ssh-agent.
pub(super) fn own_keys(named: Option<&Path>) -> Result<Vec<OwnKey>, Failure> {
    let of_file = |file: PathBuf| {
        Ok(OwnKey {
            public: public_key(&file.with_added_extension("pub"))?,
            file: std::path::absolute(file).ok(),
        })
    };
    if let Some(named) = named {
        return Ok(vec![of_file(named.to_owned())?]);
    }
    let mut files: Vec<_> = variable("HOME")
        .iter()
        .flat_map(|home| fs::read_dir(home.join(".ssh")))
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    files.sort_by_key(|file| (!file.ends_with("id_ed25519"), file.clone()));
    files.extend(home().map(|home| home.join("key")));
    let in_agent = signer::agent().ok().and_then(|agent| agent.keys().ok()).unwrap_or_default();
    Ok(files
        .into_iter()
        .flat_map(of_file)
        .chain(in_agent.iter().map(|key| OwnKey { public: key.public_key().clone(), file: None }))
        .collect())
}

/// Writes a trust directory that follows amendments. An earlier token takes no amendment back, and own rules stay.
pub(super) fn write_trust(directory: &Path, root: &str) -> Result<(), Failure> {
    if amendments::root_text(directory).is_ok() {
        return Ok(());
    }
    team::RULES
        .iter()
        .try_for_each(|file| write(&directory.join("policy").join(file.name), 0o644, file.text))?;
    write(&directory.join(amendments::FILE), 0o644, "[]")?;
    write(&directory.join("root.toml"), 0o644, root)
}

/// Refuses a trust directory of other people.
pub(super) fn require_same_trust(directory: &Path, root: &str, help: &str) -> Result<(), Failure> {
    match amendments::root_text(directory) {
        Ok(own) if !own.starts_with(root) && !root.starts_with(&own) => {
            Err(Failure::usage(format!("`{}` has the trust root of another fleet", directory.display()))
                .help(help))
        }
        _ => Ok(()),
    }
}

impl Login {
    /// The user's login.
    pub fn if_any() -> Result<Option<Self>, Failure> {
        home().ok().filter(|home| home.join(FILE).exists()).map(|home| Self::read(&home)).transpose()
    }

    /// The same, for a command that needs it.
    pub fn own() -> Result<Self, Failure> {
        Self::if_any()?.ok_or_else(|| {
            Failure::usage("you are not logged in to a fleet").help(if variable("SUDO_USER").is_some() {
                "run it without sudo, as the user who has run `suture init` or `suture join`"
            } else {
                "`suture init` makes a fleet, and a colleague's `suture people list` prints the line that logs you in"
            })
        })
    }

    /// The login in a directory.
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let path = directory.join(FILE);
        let unusable = || {
            Failure::usage(format!("`{}` can't be used", path.display()))
                .help("`suture join` writes it again")
        };
        let login: Self =
            toml::from_str(&files::read_text(&path, "the login")?).map_err(|error| unusable().why(&error))?;
        if login.version != VERSION {
            return Err(unusable().why("this release reads only `version = 1`"));
        }
        Ok(Self {
            directory: std::path::absolute(directory).map_err(|error| unusable().why(&error))?,
            ..login
        })
    }

    pub(super) fn write(directory: &Path, invitation: &Invitation, key: &OwnKey) -> Result<Self, Failure> {
        let login = Self::new(directory, &invitation.server, key);
        require_same_trust(
            &login.trust(),
            &invitation.root,
            "set XDG_CONFIG_HOME to another directory for this fleet",
        )?;
        write_trust(&login.trust(), &invitation.root)?;
        write(&login.ca(), 0o644, &invitation.ca)?;
        let text = toml::to_string(&login)
            .map_err(|error| Failure::usage("the path of the key can't be used").why(&error))?;
        write(&directory.join(FILE), 0o644, text).map(|()| login)
    }

    pub(super) fn new(directory: &Path, server: &str, key: &OwnKey) -> Self {
        Self {
            version: VERSION,
            server: server.to_owned(),
            fingerprint: key.public.id().to_string(),
            key: key.file.clone(),
            directory: directory.to_owned(),
        }
    }

    /// The fleet's `ca.pem`.
    pub fn ca(&self) -> PathBuf {
        self.directory.join("ca.pem")
    }

    pub(super) fn trust(&self) -> PathBuf {
        self.directory.join("trust")
    }

    /// The key. It may ask for a passphrase.
    pub fn signer(&self) -> Result<BoxedSigner, Failure> {
        signer::from_agent(&self.fingerprint).or_else(|failure| {
            self.key.as_ref().map_or(Err(failure), |file| {
                signer::from_file(&self.directory.join(file), &signer::passphrase_source())
            })
        })
    }

    /// The command that lets in a node, given its secret and the fleet's groups, or else a person of the trust root.
    pub fn join_line(&self, node: Option<(String, BTreeSet<String>)>) -> Result<String, Failure> {
        let (secret, bare_groups) = node.map(|(secret, groups)| (secret, bare_groups(&groups))).unzip();
        let (ca, root) =
            (files::read_text(&self.ca(), "the CA certificate")?, amendments::root_text(&self.trust())?);
        let sudo = if secret.is_some() { "sudo " } else { "" };
        Ok(format!(
            "{sudo}suture join {}",
            Invitation { server: self.server.clone(), ca, root, secret, bare_groups }.token()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_login_opens() {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/released/team");
        let login = Login::read(&stored).unwrap();
        assert_eq!(login.server, "https://127.216.224.100:17443");
        assert_eq!(login.key, Some("key".into()));
    }
}
