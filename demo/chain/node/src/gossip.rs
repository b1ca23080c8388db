//! The message that a validator sends to the others after each block.

use borsh::{BorshDeserialize, BorshSerialize};
use chain_engine::Member;
use suture_activation::OPEN_POINTS_MAX;

use crate::block::{SignedSignal, TRANSACTIONS_MAX};
use crate::pool::Pool;
use crate::rules;
use crate::state::State;
use crate::transaction::{Rejection, Transaction};

const MALFORMED: Rejection = Rejection { reason: "gossip", text: "a validator sent a malformed message" };

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Announcement {
    /// The transactions are in no block up to this height.
    pub(crate) height: u64,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) signals: Vec<SignedSignal>,
}

impl Announcement {
    pub(crate) fn decode(message: &[u8], sender: usize, members: &[Member]) -> Result<Self, Rejection> {
        let read: Self = borsh::from_slice(message).map_err(|_| MALFORMED)?;
        let fits = read.transactions.len() <= TRANSACTIONS_MAX && read.signals.len() <= OPEN_POINTS_MAX;
        let genuine = |signal: &SignedSignal| signal.member == sender && signal.is_genuine(members);
        if fits && read.signals.iter().all(genuine) { Ok(read) } else { Err(MALFORMED) }
    }
}

pub(crate) fn take_transactions(
    transactions: Vec<Transaction>,
    height: u64,
    state: &State,
    pool: &mut Pool,
) -> Result<(), Rejection> {
    // A block that the sender didn't know may have had them. If not, the sender proposes them itself.
    if height < state.height() {
        return Ok(());
    }
    rules::check_transactions(&transactions, state.ledger.rules())?;
    pool.admit(transactions, false)
}
