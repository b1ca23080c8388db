//! Signing keys of logs and witnesses: a key file or an ssh-agent key, plus the signer's name.

use std::path::Path;

use suture_audit_log::{SignError, Signer};
use suture_keys::PassphraseSource;

use crate::Failure;
use crate::signer::{self, BoxedSigner};

/// The prefix that selects an ssh-agent key instead of a file.
const AGENT: &str = "agent:";

/// A private key and the name under which it signs.
pub struct LogKey {
    name: String,
    signer: BoxedSigner,
}

impl LogKey {
    /// Loads a log's key from the file `named`, or from ssh-agent after `agent:`. It never prompts
    /// for a passphrase, because logging runs unattended.
    pub fn of_log(named: &Path, name: &str) -> Result<Self, Failure> {
        Self::read(named, name, &signer::unattended_source())
    }

    /// Loads a witness's key. It may prompt for a passphrase.
    pub fn of_witness(named: &Path, name: &str) -> Result<Self, Failure> {
        Self::read(named, name, &signer::passphrase_source())
    }

    fn read(named: &Path, name: &str, source: &PassphraseSource) -> Result<Self, Failure> {
        let signer = match agents(named) {
            Some(asked) => signer::from_agent(asked)?,
            None => signer::from_file(named, source)?,
        };
        Ok(Self { name: name.to_owned(), signer })
    }
}

/// Returns the key name after `agent:`, if `named` has that prefix.
pub fn agents(named: &Path) -> Option<&str> {
    named.to_str().and_then(|named| named.strip_prefix(AGENT))
}

impl Signer for LogKey {
    fn name(&self) -> &str {
        &self.name
    }

    fn public_key(&self) -> [u8; 32] {
        *self.signer.public_key().as_bytes()
    }

    fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        self.signer.sign(message).map_err(|error| SignError { key: self.name.clone(), why: error.why })
    }
}
