//! The simulated people who sign requests, and the trust root that names them.

use std::sync::LazyLock;

use ed25519_dalek::{Signer as _, SigningKey};
use jiff::Timestamp;
use suture_agent::Signers;
use suture_fleet_api::act::{Act, Command};
use suture_trust::{PublicKey, SignError, Signer, TrustRoot};

pub(crate) const FLEET: &str = "simulated";

pub(crate) static SIGNERS: LazyLock<Signers> = LazyLock::new(|| {
    let people = ["approver", "commander"].map(|role| {
        format!(
            "[[principal]]\nname = '{role}'\nteam = '{role}'\nroles = ['{role}']\n[[principal.key]]\n\
             public = '{}'\nvalid_from = 1970-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z\n",
            Key::of(role).1
        )
    });
    let root =
        TrustRoot::parse(&format!("schema = 1\n{}", people.concat())).expect("the trust root is valid");
    Signers { fleet: FLEET.to_owned(), root, now: Timestamp::constant(1, 0) }
});

/// The key of a simulated person. It is no secret.
struct Key(SigningKey, PublicKey);

impl Key {
    fn of(role: &str) -> Self {
        let key = SigningKey::from_bytes(&[role.as_bytes()[0]; 32]);
        let public = PublicKey::from_bytes(key.verifying_key().as_bytes(), role).expect("it is a key");
        Self(key, public)
    }
}

impl Signer for Key {
    fn public_key(&self) -> &PublicKey {
        &self.1
    }

    fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        Ok(self.0.sign(message).to_bytes())
    }
}

/// A request of the person who has this role.
pub(crate) fn signed(role: &str, id: String, now: Timestamp, command: Command) -> Act {
    let act = Act { id, reason: "a simulation".to_owned(), command, signature: None };
    act.sign(FLEET, now, &Key::of(role)).expect("the key signs anything")
}
