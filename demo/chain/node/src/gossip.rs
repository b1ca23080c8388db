//! The messages that a validator sends to the others after each block. The first byte tells their kind.

use borsh::{BorshDeserialize, BorshSerialize};
use chain_engine::Member;
use suture_activation::{Agreement, Feature, OPEN_POINTS_MAX, Support};

use crate::block::{SignedSignal, TRANSACTIONS_MAX};
use crate::pool::Pool;
use crate::rules;
use crate::state::{State, bytes_of};
use crate::transaction::{Rejection, Transaction};

pub(crate) const GREETING: u8 = 0;
/// The kind of an announcement is its version.
const PLAIN: u8 = 1;

const MALFORMED: Rejection = Rejection { reason: "gossip", text: "a validator sent a malformed message" };

pub(crate) fn feature() -> Feature {
    Feature::new(b"announcement").expect("the name is valid")
}

/// The rules and the messages that this code has.
pub(crate) fn support() -> Support {
    rules::support().with(feature(), 1..=1).expect("there are few features")
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Announcement {
    /// The transactions are in no block up to this height.
    pub(crate) height: u64,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) signals: Vec<SignedSignal>,
}

impl Announcement {
    /// All peers get the same message, so it has the highest version that all have agreed to.
    pub(crate) fn encode(&self, _agreements: &[Option<Agreement>]) -> Vec<u8> {
        [&[PLAIN], &bytes_of(self)[..]].concat()
    }

    pub(crate) fn decode(message: &[u8], sender: usize, members: &[Member]) -> Result<Self, Rejection> {
        let [PLAIN, body @ ..] = message else { return Err(MALFORMED) };
        let read: Self = borsh::from_slice(body).map_err(|_| MALFORMED)?;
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
