//! What an operation asks to have done in a process, and the results that it gets.

use suture_delta::model::Range;

use crate::go::GoSwitch;
use crate::image::Loops;
use crate::install::Installation;
use crate::outcome::{Fault, Outcome, Refusal};
use crate::switch::Write;

/// Something to do in the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Map the patch image and fill it. Answered by [`Input::Done`].
    Install(Box<Installation>),
    /// Refill a retained image, which is still mapped. Answered by [`Input::Done`].
    Refill(Box<Installation>),
    /// Run a function of the process on a borrowed thread, or in Go on a new goroutine. Answered by [`Input::Returned`].
    Call(Call),
    /// Write into the running process, only ever into the head of a patch image. Answered by
    /// [`Input::Done`].
    Poke(Vec<Write>),
    /// Stop every thread, make sure that none is in a forbidden range, write, and resume. Answered
    /// by [`Input::Switched`].
    Commit(Commit),
    /// Make Go's runtime know the patch before a hook, in a stop if it doesn't yet. Answered by [`Input::Switched`].
    Introduce(GoSwitch),
    /// Let time pass. Answered by [`Input::Done`].
    Wait {
        /// Milliseconds.
        ms: u64,
    },
    /// The operation has ended.
    Finish(Outcome),
}

/// A function to be called inside the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Call {
    /// Its description in refusals.
    pub what: &'static str,
    /// Its address.
    pub function: u64,
    /// Its first two integer arguments.
    pub arguments: [u64; 2],
}

/// One stop of the whole process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// Code that no thread may be in or return into, with the function's name.
    pub forbidden: Vec<(Range, String)>,
    /// Function entries in forbidden ranges. A thread may be at one, because it has executed
    /// nothing of the function yet.
    pub entries: Vec<u64>,
    /// The only bytes that may be found at the sites before anything is written.
    pub expected: Vec<Expected>,
    /// The writes, in order.
    pub writes: Vec<Write>,
    /// For a Go program: the patches that are switched on, which its runtime must know before.
    pub go: Option<Vec<GoSwitch>>,
    /// The loops of the patches that are switched on, whose frames are listed before the writes.
    pub loops: Vec<Loops>,
}

/// The bytes that a patch site may hold before it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// The function, demangled.
    pub function: String,
    /// The address.
    pub address: u64,
    /// Any of these.
    pub any_of: Vec<[u8; 5]>,
}

/// The result of an effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Nothing has happened yet: the first step.
    Start,
    /// It is done.
    Done,
    /// The function returned this value.
    Returned(i64),
    /// The function raised this signal, and the borrowed thread was restored.
    Crashed(i32),
    /// All threads were stopped and quiescent, and the writes are done.
    Switched {
        /// How long the process was stopped, in microseconds.
        pause_us: u64,
    },
    /// It was not possible, and nothing was changed.
    Refused {
        /// The reason.
        why: Refusal,
        /// How long the process was stopped to find that out, in microseconds.
        pause_us: u64,
    },
    /// It went wrong.
    Failed(Fault),
    /// The effect was not carried out: another operation that belongs to this one was refused.
    Abandoned {
        /// The other operation's refusal.
        why: Refusal,
    },
}
