//! The format of a snapshot, and of the state file: `CHAIN-STATE`, a version byte, and the state.

use crate::state::State;

const MAGIC: &[u8] = b"CHAIN-STATE";

pub(crate) fn encode(state: &State) -> Vec<u8> {
    // Planted flaw: without a checksum, damage passes for state. `state-checksum.patch` fixes it.
    [MAGIC, &[1], &state.to_bytes()].concat()
}

pub(crate) fn decode(bytes: &[u8], chain: &[u8; 32]) -> Result<State, String> {
    let state = match bytes.strip_prefix(MAGIC) {
        Some([1, state @ ..]) => state,
        Some([version, ..]) => return Err(unknown(*version)),
        _ => return Err("this is no snapshot. `chain snapshot write` makes one".to_owned()),
    };
    State::from_bytes(state, chain)
}

fn unknown(version: u8) -> String {
    format!("this program can't read snapshots of version {version}. Use the build that wrote it")
}
