//! The keys and the threshold of a role.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::limits::KEYS_MAX;
use crate::{ChannelError, PublicKey, Role, RoleSigner};

/// The keys of a role, and how many of them must sign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    /// The keys.
    pub keys: Vec<PublicKey>,
    /// How many of them must sign.
    pub threshold: u64,
}

impl Keys {
    /// Keys of which `threshold` must sign.
    ///
    /// # Errors
    /// There are none, too many, one twice, or fewer than must sign.
    pub fn new(role: Role, keys: Vec<PublicKey>, threshold: u64) -> Result<Self, ChannelError> {
        let distinct: BTreeSet<_> = keys.iter().collect();
        let why = match keys.len() {
            0 => "there are none".to_owned(),
            count if count > KEYS_MAX => format!("there are {count}, at most {KEYS_MAX} can be used"),
            count if distinct.len() < count => "one is given twice".to_owned(),
            count if threshold == 0 || threshold > count as u64 => {
                format!("{threshold} of {count} can't be asked to sign")
            }
            _ => return Ok(Self { keys, threshold }),
        };
        Err(ChannelError::input(
            format!("the keys of the {role} role"),
            why,
            "give each key once, and a threshold from 1 to their number",
        ))
    }

    /// Returns how many signatures `signers` fall short by, and the fingerprints of the other keys.
    pub(crate) fn missing(&self, signers: &[&dyn RoleSigner]) -> (u64, Vec<String>) {
        let given: BTreeSet<PublicKey> = signers.iter().map(|signer| signer.public()).collect();
        let have = self.keys.iter().filter(|key| given.contains(key)).count() as u64;
        let others = self.keys.iter().filter(|key| !given.contains(key)).map(PublicKey::fingerprint);
        (self.threshold.saturating_sub(have), others.collect())
    }
}
