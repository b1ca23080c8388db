//! Keeps the state and the blocks on disk in step.

use std::path::{Path, PathBuf};

use chain_engine::{Decided, Member};

use crate::block::Block;
use crate::block_log::BlockLog;
use crate::files::{self, at};
use crate::home::Home;
use crate::state::State;
use crate::{snapshot, state_file};

/// The state file is written at each height that this number divides.
const STATE_FILE_INTERVAL: u64 = 16;

pub(crate) struct Store {
    data: PathBuf,
    pub(crate) state: State,
    pub(crate) blocks: BlockLog,
}

impl Store {
    pub(crate) fn open(home: &Home) -> Result<Self, String> {
        let (data, chain) = (home.data(), &home.engine.chain);
        let mut blocks = BlockLog::open(&data)?;
        let mut state = state_file::load(&data, chain)?.unwrap_or_else(|| State::new(chain));
        if blocks.next() <= state.height() {
            blocks.restart(state.height() + 1)?;
        }
        for height in state.height() + 1..blocks.next() {
            let block =
                blocks.get(height).and_then(|decided| borsh::from_slice::<Block>(&decided.block).ok());
            let Some(block) = block.filter(|block| block.root == state.root()) else {
                return Err(at(&data)(format!(
                    "no block follows from the state at height {}. Load a snapshot",
                    height - 1
                )));
            };
            state.execute(&block, &home.engine.members)?;
        }
        Ok(Self { data, state, blocks })
    }

    pub(crate) fn commit(&mut self, decided: &Decided, members: &[Member]) -> Result<Block, String> {
        let block: Block =
            borsh::from_slice(&decided.block).map_err(|error| format!("a decided block: {error}"))?;
        self.state.execute(&block, members)?;
        self.blocks.append(decided)?;
        if block.height.is_multiple_of(STATE_FILE_INTERVAL) {
            state_file::save(&self.data, &self.state)?;
        }
        Ok(block)
    }
}

/// Writes the state of a validator that doesn't run, and returns it.
pub(crate) fn write_snapshot(home: &Home, file: &Path) -> Result<State, String> {
    let state = Store::open(home)?.state;
    files::replace(file, &snapshot::encode(&state))?;
    Ok(state)
}

/// Replaces the state of a validator that doesn't run. The signing state stays as it is.
pub(crate) fn load_snapshot(home: &Home, file: &Path) -> Result<State, String> {
    let state =
        snapshot::decode(&std::fs::read(file).map_err(at(file))?, &home.engine.chain).map_err(at(file))?;
    let mut blocks = BlockLog::open(&home.data())?;
    let (height, signed) = (state.height(), chain_engine::signed_height(&home.engine.wal)?);
    if signed > height + 1 {
        let why = format!("it is at height {height}, but this validator has voted at height {signed}");
        return Err(at(file)(format!("{why}, and could sign twice. Load a newer snapshot")));
    }
    state_file::save(&home.data(), &state)?;
    blocks.restart(height + 1)?;
    Ok(state)
}
