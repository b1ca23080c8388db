//! Measures services for the gates of a rollout. All calls block.
//!
//! ```text
//!  on a node:     /proc, metrics endpoints, probes, logs, Redis ─► Sampler ─► readings
//!  on the server: Prometheus, Alertmanager ─► Monitoring ─► answers
//! ```
//!
//! What can't be measured is absent, never zero.
#![forbid(unsafe_code)]

mod endpoint;
pub mod exposition;
mod http;
mod logs;
mod monitoring;
mod probes;
mod processes;
mod redis;
pub mod resp;
mod sampler;
mod source;

pub use monitoring::Monitoring;
pub use sampler::Sampler;

/// A setting with which nothing can be measured.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {what}")]
pub struct Error {
    /// The setting.
    pub place: String,
    /// What is wrong with it.
    pub what: String,
}
