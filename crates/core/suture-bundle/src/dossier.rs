//! The dossier: the document that goes with a patch.
//!
//! ```text
//!  facts of deltas ─┐
//!  provenance ──────┼─► draft ─► dossier.toml ─► a person answers ─► Dossier::parse ─► lint ─► gaps, or none
//!  case ────────────┘                                                      └─► render ─► dossier, runbook
//! ```
//!
//! Suture computes the replaced functions, the provenance of the builds and the commands of the
//! runbook. A person supplies rationale, risks, remaining traces and rollback criteria, replacing
//! placeholders that begin with `??`. [`lint`](lint::lint) reports open answers and outdated
//! computed values. A bundle requires a dossier without findings.
//!
//! Pure: texts and values in, texts and values out.

mod case;
mod draft;
mod lint;
mod model;
mod parse;
mod question;
mod render;
mod stated;

pub use case::CaseFacts;
pub use draft::{Draft, draft};
pub use lint::{Finding, lint};
pub use model::{
    Answers, Case, Change, Compatibility, Data, Deployment, Monitoring, Risk, Rollback, SCHEMA, Signal,
};
pub use parse::{Dossier, ParseError};
pub use render::{Format, Paper, RenderError, Rendering, render};
pub use stated::{Origin, Stated};

/// Longest dossier, in bytes.
pub const TEXT_BYTES_MAX: usize = crate::DOSSIER_BYTES_MAX;
