//! Measures services for the gates of a rollout, and talks to members of consensus groups. All calls block.
//!
//! ```text
//!  on a node:     /proc, metrics endpoints, probes, logs, Redis ─► Sampler ─► readings
//!                 etcd, corosync, Redis, metrics ─► groups ─► memberships, hand-overs
//!                 sockets of programs ─► activation ─► replies
//!  on the server: Prometheus, Alertmanager ─► Monitoring ─► answers
//! ```
//!
//! What can't be measured is absent, never zero.
#![forbid(unsafe_code)]

pub mod activation;
mod counters;
mod endpoint;
pub mod exposition;
pub mod groups;
mod http;
mod inside;
mod logs;
mod monitoring;
mod password;
mod probes;
mod processes;
mod redis;
mod redis_client;
pub mod resp;
mod sampler;
mod source;

pub use inside::inside;
pub use monitoring::Monitoring;
pub use probes::check;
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
