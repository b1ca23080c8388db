//! A chain of one member that runs the real activation library, and the people who sign its points.

use ed25519_dalek::{Signer as _, SigningKey};
use jiff::Timestamp;
use suture_activation::{ChainId, Ledger, Member, MemberId, Position, Reply, Request, Support};
use suture_agent::Signers;
use suture_fleet_api::act::{Act, Command, Steering};
use suture_trust::{PublicKey, SignError, Signer, TrustRoot};

pub(crate) const FLEET: &str = "this fleet";

pub(crate) struct Program {
    node: suture_activation::Node,
    ledger: Ledger<4>,
}

/// The patch `a` has version 1 of `keys`, and `b` has version 2 as well.
fn support(running: &str) -> Support {
    let highest = if running.contains('b') { 2 } else { running.contains('a').into() };
    Support::new().with("keys".parse().unwrap(), 1..=highest).unwrap_or_default()
}

impl Program {
    pub(crate) fn new() -> Self {
        let chain = ChainId::new(b"test").unwrap();
        Self { node: suture_activation::Node::new(chain, MemberId::from(1)), ledger: Ledger::new(chain, 1) }
    }

    pub(crate) fn answer(&mut self, request: Request, running: &str) -> Reply {
        self.node.handle(request, &self.ledger, &support(running), |_| Ok::<(), ()>(()))
    }

    /// Decides the blocks before `height`.
    pub(crate) fn reach(&mut self, height: u64, running: &str) {
        let id = MemberId::from(1);
        for height in self.ledger.position().height..height {
            let signals: Vec<_> =
                self.node.signals(&self.ledger, &support(running)).map(|one| (id, one)).collect();
            self.ledger
                .apply(Position { height, term: 0, time: 0 }, &[Member { id, power: 1 }], signals)
                .unwrap();
        }
    }
}

struct Key(SigningKey, PublicKey);

impl Key {
    fn of(name: &str) -> Self {
        let key = SigningKey::from_bytes(&[name.as_bytes()[0]; 32]);
        let public = PublicKey::from_bytes(key.verifying_key().as_bytes(), name).unwrap();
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

/// Each principal is named after their role. The key of `revoked` has been revoked.
pub(crate) fn signers(revoked: &str) -> Signers {
    signers_with(revoked, "")
}

/// The same, with `end` after all principals.
pub(crate) fn signers_with(revoked: &str, end: &str) -> Signers {
    let people = ["approver", "commander", "operator"].map(|name| {
        let revocation = "revoked = { at = 2026-01-01T00:00:00Z, reason = 'stolen' }";
        format!(
            "[[principal]]\nname = '{name}'\nteam = '{name}'\nroles = ['{name}']\n[[principal.key]]\n\
             public = '{}'\nvalid_from = 2020-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z\n{}\n",
            Key::of(name).1,
            if name == revoked { revocation } else { "" }
        )
    });
    let root = TrustRoot::parse(&format!("schema = 1\n{}{end}", people.concat())).unwrap();
    Signers { fleet: FLEET.to_owned(), root, now: "2030-01-01T00:00:00Z".parse().unwrap() }
}

/// The signature has expired long ago.
pub(crate) fn signed(by: &str, fleet: &str, request: Steering) -> Act {
    let command = Command::Steer { rollout: "a".to_owned(), request };
    let act = Act { id: "1".to_owned(), reason: String::new(), command, signature: None };
    act.sign(fleet, Timestamp::UNIX_EPOCH, &Key::of(by)).unwrap()
}
