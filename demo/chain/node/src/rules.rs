//! The validity rules. All validators must apply the same ones at each height.

use chain_engine::Member;
use suture_activation::{Rules, Support};

use crate::block::{Block, SIGNALS_MAX, TRANSACTIONS_MAX};
use crate::state::State;
use crate::transaction::{KEY_BYTES_MAX, Rejection, Transaction, VALUE_BYTES_MAX};

pub(crate) const LACKING: Rejection =
    Rejection { reason: "stopped", text: "the running code lacks an active rule" };
pub(crate) const ROOT: Rejection = Rejection { reason: "root", text: "the block names another state root" };
const HEADER: Rejection =
    Rejection { reason: "header", text: "the block has a wrong height, time, flag or size" };
const SIGNAL: Rejection =
    Rejection { reason: "signal", text: "a signal in the block isn't signed by its member" };
const KEY: Rejection = Rejection { reason: "key", text: "a key has 1 to 64 visible ASCII characters" };
const VALUE: Rejection = Rejection { reason: "value", text: "a value has at most 1024 bytes" };

/// The rules that this code has, beyond those of the first block.
pub(crate) fn support() -> Support {
    Support::new()
}

pub(crate) fn check_transactions(transactions: &[Transaction], rules: &Rules) -> Result<(), Rejection> {
    // No patch is switched while a function that it replaces is running. So this answer holds to the end.
    if rules.check(&support()).is_err() {
        return Err(LACKING);
    }
    for Transaction { key, value } in transactions {
        if key.is_empty() || key.len() > KEY_BYTES_MAX || !key.iter().all(u8::is_ascii_graphic) {
            return Err(KEY);
        }
        // Planted flaw: anybody can write the keys below `system/`. `reserved-keys.patch` fixes it.
        if value.len() > VALUE_BYTES_MAX {
            return Err(VALUE);
        }
    }
    Ok(())
}

pub(crate) fn check_block(block: &Block, state: &State, members: &[Member]) -> Result<(), Rejection> {
    if block.root != state.root() {
        return Err(ROOT);
    }
    let rules = state.ledger.rules();
    let follows = block.height == state.height() + 1 && block.time_ms > state.time_ms;
    let fits = block.transactions.len() <= TRANSACTIONS_MAX && block.signals.len() <= SIGNALS_MAX;
    if !follows || !fits || block.flag != *rules.encode() {
        return Err(HEADER);
    }
    if !block.signals.iter().all(|signal| signal.is_genuine(members)) {
        return Err(SIGNAL);
    }
    check_transactions(&block.transactions, rules)
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;
    use suture_activation::{Signal, Stance};

    use super::*;
    use crate::block::SignedSignal;
    use crate::state::chain_id;

    #[test]
    fn a_block_of_a_faulty_proposer_is_rejected() {
        let (own, other) = (SigningKey::from_bytes(&[1; 32]), SigningKey::from_bytes(&[2; 32]));
        let members = [Member { key: own.verifying_key(), power: 1, address: ([127, 0, 0, 1], 1).into() }];
        let state = State::new(&[0; 32]);
        let terms = "rule 1 height 9 95 2".parse().unwrap();
        let signal = Signal { chain: chain_id(&[0; 32]), terms, stance: Stance::Commit };
        let write = Transaction { key: b"key".to_vec(), value: Vec::new() };
        let reason = |change: &dyn Fn(&mut Block)| {
            let mut block = Block {
                height: 1,
                time_ms: 1,
                root: state.root(),
                flag: Rules::default().encode().to_vec(),
                transactions: vec![write.clone()],
                signals: vec![SignedSignal::new(0, &signal, &own)],
            };
            change(&mut block);
            check_block(&block, &state, &members).err().map(|rejection| rejection.reason)
        };
        assert_eq!(reason(&|_| ()), None);
        assert_eq!(reason(&|block| block.root[0] ^= 1), Some("root"));
        assert_eq!(reason(&|block| block.height = 2), Some("header"));
        assert_eq!(reason(&|block| block.time_ms = 0), Some("header"));
        assert_eq!(reason(&|block| block.flag.push(0)), Some("header"));
        assert_eq!(
            reason(&|block| block.transactions.resize(TRANSACTIONS_MAX + 1, write.clone())),
            Some("header")
        );
        assert_eq!(reason(&|block| block.signals[0] = SignedSignal::new(0, &signal, &other)), Some("signal"));
        assert_eq!(reason(&|block| block.signals[0].member = 1), Some("signal"));
        assert_eq!(reason(&|block| block.transactions[0].key.push(b' ')), Some("key"));
    }
}
