//! Why an operation failed. Unlike a refusal, a fault may leave the process changed.

use std::time::Duration;

use thiserror::Error;

use super::{End, Refusal};

/// Why an operation failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "each message says what its variant and its fields mean")]
pub enum Fault {
    #[error("writing to {address:#x}: {error}")]
    Write { address: u64, error: String },
    #[error("writing to the process: {error}")]
    Switch { error: String },
    #[error("the patch sites don't hold the bytes that were just written")]
    Overwritten,
    #[error("running {function}: {error}")]
    Call { function: String, error: String },
    #[error("{function} had not returned after {waited:?}; thread {thread} keeps running it")]
    CallPending { function: String, waited: Duration, thread: i32 },
    #[error("a function of the process raised signal {signal}")]
    CallCrashed { signal: i32 },
    #[error("{first} and the rollback was refused: {rollback}")]
    RollbackRefused { first: Box<Refusal>, rollback: Box<Refusal> },
    /// One of several patches was refused, and another could not be rolled back.
    #[error(
        "{}; an earlier change could not be changed back{}, so that old and new code run beside each other: {}",
        reason(first),
        copy.map_or_default(|copy| format!(" in the copy at {copy:#x}")),
        rollback.as_deref().map_or_else(|| "it can't be restored".to_owned(), reason)
    )]
    Mixed { first: Box<End>, copy: Option<u64>, rollback: Option<Box<End>> },
    /// The step machine and its executor disagree.
    #[error("a bug in suture: {0}")]
    Bug(&'static str),
}

fn reason(end: &End) -> String {
    match end {
        End::Refused(why) => why.to_string(),
        End::Failed(why) => why.to_string(),
        End::Done | End::Already => String::new(),
    }
}
