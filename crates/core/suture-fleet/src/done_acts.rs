//! Remembers the acts that may come again, so that each is carried out once.
//!
//! A client repeats its act within moments. Any reader of the log can repeat a signed one, until its
//! signature expires. Older acts are forgotten, so that the state doesn't grow with the log.

use std::collections::{BTreeMap, VecDeque};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use suture_fleet_api::act::Act;

/// So many of the last acts are kept of each kind, signed or not.
const KEPT: usize = 4096;
/// A signed act is also kept until a later one expires this much after it. It covers a clock that is set back.
const SIGNED_KEPT_FOR: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct DoneActs {
    /// The fingerprint of each command, by that of its principal and id.
    commands: BTreeMap<u64, u64>,
    /// The keys of `commands`, the oldest first.
    with_token: VecDeque<u64>,
    /// The same, with the end of each signature.
    signed: VecDeque<(u64, Timestamp)>,
}

/// Two that are equal by chance get an act refused, and its client makes a new id.
fn fingerprint(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(serde_json::to_vec(value).expect("all keys are strings"));
    u64::from_be_bytes(*digest.first_chunk().expect("it has 32 bytes"))
}

impl DoneActs {
    /// If the principal has used the id before: whether it was for the same command.
    pub(crate) fn repeats(&self, by: &str, act: &Act) -> Option<bool> {
        Some(*self.commands.get(&fingerprint(&(by, &act.id)))? == fingerprint(&act.command))
    }

    pub(crate) fn add(&mut self, by: &str, act: &Act) {
        let key = fingerprint(&(by, &act.id));
        self.commands.insert(key, fingerprint(&act.command));
        if let Some(signature) = &act.signature {
            self.signed.push_back((key, signature.expires));
            while self.signed.len() > KEPT
                && let Some(&(oldest, expires)) = self.signed.front()
                && signature.expires.duration_since(expires) > SIGNED_KEPT_FOR
            {
                self.signed.pop_front();
                self.commands.remove(&oldest);
            }
        } else {
            self.with_token.push_back(key);
            if self.with_token.len() > KEPT
                && let Some(oldest) = self.with_token.pop_front()
            {
                self.commands.remove(&oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use suture_fleet_api::act::{Command, Signature};

    use super::*;

    fn act(id: usize, hour: Option<i64>) -> Act {
        let signature = hour.map(|hour| Signature {
            key: String::new(),
            expires: Timestamp::constant(hour * 3600, 0),
            value: String::new(),
        });
        Act { id: id.to_string(), reason: String::new(), command: Command::Audit, signature }
    }

    #[test]
    fn no_number_of_acts_makes_room_for_a_signed_one_that_still_counts() {
        let mut done = DoneActs::default();
        for id in 0..3 * KEPT {
            done.add("cora", &act(id, (id % 2 == 0).then_some(0)));
        }
        assert_eq!([0, 1].map(|id| done.repeats("cora", &act(id, None))), [Some(true), None]);
        done.add("cora", &act(3 * KEPT, Some(25)));
        assert_eq!((done.repeats("cora", &act(0, None)), done.commands.len()), (None, 2 * KEPT));
    }
}
