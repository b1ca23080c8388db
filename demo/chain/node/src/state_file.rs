//! The state on disk. The blocks after it are executed again at the start.

use std::path::Path;

use crate::files::{self, at};
use crate::snapshot;
use crate::state::State;

const NAME: &str = "state.v1";

pub(crate) fn load(data: &Path, chain: &[u8; 32]) -> Result<Option<State>, String> {
    read(&data.join(NAME), chain)
}

pub(crate) fn save(data: &Path, state: &State) -> Result<(), String> {
    files::replace(&data.join(NAME), &snapshot::encode(state))
}

fn read(path: &Path, chain: &[u8; 32]) -> Result<Option<State>, String> {
    files::read_if_there(path)?.map(|bytes| snapshot::decode(&bytes, chain).map_err(at(path))).transpose()
}
