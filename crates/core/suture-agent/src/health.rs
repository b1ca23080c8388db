//! Health checks for patched programs.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A health check that repeats while a patch is on probation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The probe to run.
    pub probe: Probe,
    /// The interval between runs.
    pub every: Duration,
    /// The time limit of one run.
    pub timeout: Duration,
    /// How many consecutive failures end the probation.
    pub failures: u32,
}

/// The condition that a health check tests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// A command that must exit with 0.
    Command(Vec<String>),
    /// An address that must accept a TCP connection.
    Tcp(String),
    /// A URL that must return status 2xx or 3xx.
    Http(String),
    /// Memory that no patched process may exceed, in MiB.
    MemoryMib(u64),
    /// CPU time that no patched process may exceed between two samples, in percent of one CPU.
    CpuPercent(u32),
    /// The kubelet must call the container ready.
    Ready,
}

impl Probe {
    /// In words, for messages.
    pub fn name(&self) -> String {
        match self {
            Self::Command(words) => format!("command `{}`", words.join(" ")),
            Self::Ready => "the readiness probe".to_owned(),
            Self::Tcp(address) => format!("connection to {address}"),
            Self::Http(url) => format!("request for {url}"),
            Self::MemoryMib(most) => format!("memory of at most {most} MiB"),
            Self::CpuPercent(most) => format!("processor time of at most {most} %"),
        }
    }
}
