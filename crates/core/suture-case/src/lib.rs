//! The record of one vulnerability, with its derived severity, urgency and consensus class.
//!
//! ```text
//! case.toml ──► read ──► Case ──┐
//! KEV, EPSS ──► kev, epss ──────┤► classify ──► Classification
//! tables/*.toml ──► table ──────┤                    ├──► plan (steps that are owed)
//! delta's facts ──► consensus ──┘                    └──► selection (SSVC SelectionList)
//! timeline.jsonl ──► timeline ──► who owned what, when; whether a line was changed
//! ```
//!
//! Pure: no I/O, and the caller passes the time. Derived values are never stored: a case holds CVSS
//! vectors and answers, not scores and deadlines. Policies decide which *route* a fix takes (see
//! `suture-authorization`).
//!
//! The formats are described in `docs/guides/classify-a-case.md` and the crate's `FORMAT.md`.
#![forbid(unsafe_code)]

pub mod classify;
pub mod consensus;
pub mod epss;
pub mod error;
pub mod inputs;
pub mod kev;
pub mod model;
pub mod names;
pub mod plan;
pub mod read;
pub mod selection;
pub mod severity;
pub mod table;
pub mod timeline;
pub mod urgency;
pub mod values;
mod vector;
pub mod write;

pub use classify::{Classification, classify};
pub use error::CaseError;
pub use model::Case;
