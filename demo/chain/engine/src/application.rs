//! The interface between the engine and the application.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ed25519_dalek::{SigningKey, VerifyingKey};

/// A validator. Its place in [`Settings::members`] is its address.
#[derive(Clone, Debug)]
pub struct Member {
    /// Signs its votes and identifies its connections.
    pub key: VerifyingKey,
    /// Its voting power.
    pub power: u64,
    /// Where it listens for peers.
    pub address: SocketAddr,
}

/// Everything that the engine needs to start.
pub struct Settings {
    /// Part of all signed bytes, so that a signature counts on one chain only.
    pub chain: [u8; 32],
    /// All validators.
    pub members: Vec<Member>,
    /// This validator's place in `members`.
    pub own: usize,
    /// This validator's key.
    pub key: SigningKey,
    /// The write-ahead log of votes.
    pub wal: PathBuf,
    /// How long each step of round 0 waits.
    pub timeout: Duration,
}

/// A decided block with the precommits that prove the decision.
pub struct Decided {
    /// The block.
    pub block: Vec<u8>,
    /// The precommits, in the engine's encoding.
    pub certificate: Vec<u8>,
}

/// The application's answer to a block for the next height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The validator may vote for the block.
    Valid,
    /// The block breaks a rule.
    Invalid,
    /// The running code can't judge this height.
    Unknown,
}

/// When the next height may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// After this time.
    After(Duration),
    /// Not with the code that runs now. The engine asks again.
    Hold,
    /// Never. The engine stops.
    Halt,
}

/// Something that the engine saw. Numbers without a name are members.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the names of the fields say it")]
pub enum Observation {
    /// A round of the next height started.
    Round { round: u32 },
    /// The first connection to a member opened.
    Connected(usize),
    /// The last connection to a member closed.
    Disconnected(usize),
    /// A member sent its vote, or this validator did.
    Vote { member: usize, height: u64, precommit: bool },
    /// A member told its last decided height.
    Tip { member: usize, height: u64 },
}

/// The replicated state machine. The engine calls it from one thread.
pub trait Application: Send {
    /// The last decided height, or 0.
    fn height(&self) -> u64;
    /// The first height whose block is stored.
    fn first_height(&self) -> u64;
    /// When the next height may start.
    fn pace(&mut self) -> Pace;
    /// Builds a block for the next height, if the running code can.
    fn propose(&mut self) -> Option<Vec<u8>>;
    /// Judges a block for the next height. `certified` means that a quorum has decided it.
    fn judge(&mut self, block: &[u8], certified: bool) -> Verdict;
    /// Executes a valid block and stores it durably. An error ends the engine.
    fn commit(&mut self, decided: &Decided, round: u32) -> Result<(), String>;
    /// A stored block, for a peer that is behind.
    fn decided(&self, height: u64) -> Option<Decided>;
    /// Takes a message that the application of a member sent.
    fn receive(&mut self, member: usize, message: &[u8]);
    /// Messages for all members. The engine asks after each decision.
    fn announce(&mut self) -> Vec<Vec<u8>>;
    /// Takes note of an event.
    fn observe(&mut self, observation: Observation);
}

/// The application, which its own threads use too.
#[derive(Clone)]
pub(crate) struct Shared(pub(crate) Arc<Mutex<dyn Application>>);

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, dyn Application + 'static> {
        self.0.lock().expect("the application has not panicked")
    }
}
