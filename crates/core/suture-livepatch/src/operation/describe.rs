//! The steps of an operation in words, for the log that `suture -vv` prints.

use std::fmt;

use super::{Commit, Effect};
use crate::outcome::{End, Outcome};

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Install(_) => f.write_str("write the patch image into the process"),
            Self::Refill(_) => f.write_str("write the retained patch image again"),
            Self::Call(call) => write!(f, "call {} in the process", call.what),
            Self::Poke(_) => f.write_str("record the progress in the patch image"),
            Self::Commit(Commit { forbidden, writes, .. }) => write!(
                f,
                "stop all threads, check that none is in {} old or new functions, and write at {} addresses",
                forbidden.len(),
                writes.len()
            ),
            Self::Introduce(_) => write!(f, "make the runtime know the patch"),
            Self::Wait { ms } => write!(f, "wait {ms} ms, then try again"),
            Self::Finish(Outcome { end, .. }) => match end {
                End::Done => f.write_str("finish: done"),
                End::Already => f.write_str("finish: nothing to do"),
                End::Refused(why) => write!(f, "finish: refused, {why}"),
                End::Failed(why) => write!(f, "finish: failed, {why}"),
            },
        }
    }
}
