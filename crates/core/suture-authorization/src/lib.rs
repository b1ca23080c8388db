//! Decides whether a patch may run on this node or be published.
//!
//! ```text
//!  file (bundle or bare delta) ─► Patch ─► facts, recomputed ──────┐
//!  FILE.intoto.jsonl ─► lines ─► suture_trust::verify ─► readable? ┼─► suture_policy::decide ─► Authorization
//!  case.toml ─► CaseView ─► facts and assumptions ─────────────────┤
//!  root.toml, *.cedar, node.toml ─► Authority ─► people, rules ────┘
//! ```
//!
//! `suture-trust` verifies statements, and `suture-policy` decides whether they suffice. Neither
//! depends on the other. This crate combines a patch, its statements and the trust directory into
//! one request. It is the same for the command line, the agent and an auditor who replays the log.
//!
//! All patch facts are computed from the payloads, never taken from the bundle's claims. Only the
//! declared consensus class comes from the author. It can only tighten the rules, unless someone
//! else accepts a laxer class.
//!
//! The crate does no I/O: callers supply bytes and the time.
#![forbid(unsafe_code)]

mod admission;
mod authority;
mod authorize;
mod case;
mod facts;
mod patch;
mod refusal;
mod statements;
mod unverifiable;

pub use admission::{admit, undecided};
pub use authority::{Authority, AuthorityError, AuthorityFiles, NODE_BYTES_MAX, rules_digest};
pub use authorize::{Authorization, AuthorizeError, Use, authorize};
pub use case::{CaseView, Routed, Rules, route_of, view};
pub use facts::{because, class, is_replicated, touches, unseen};
pub use patch::{Gaps, Patch, PatchError};
pub use refusal::ActiveRefusal;
pub use unverifiable::UnverifiableLines;
