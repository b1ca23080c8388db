//! Measurements of services, as agents send them and as the server asks for them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a node measured in about one second.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Sample {
    /// Rises with each sample of the node, also over its restarts. A repeated one is ignored.
    pub sequence: u64,
    /// How long before the report it was taken. No clocks have to agree.
    pub age_ms: u32,
    /// The signals by name. One that couldn't be measured is absent.
    pub signals: BTreeMap<String, Reading>,
}

/// One signal in one sample.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reading {
    /// Requests since the last sample.
    Counts {
        /// All of them.
        requests: u32,
        /// Those that failed.
        bad: u32,
    },
    /// Requests since the last sample, by duration.
    Histogram {
        /// The rising upper edges of the buckets, in seconds.
        edges: Vec<f64>,
        /// The requests in each bucket, and then those above the last edge.
        counts: Vec<u32>,
    },
    /// A level, or a rate per second.
    Gauge(f64),
}

/// A question of a gate to the monitoring system.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    /// An instant query in PromQL.
    Prometheus(String),
    /// The firing alerts with these labels that are neither silenced nor inhibited.
    Alerts(BTreeMap<String, String>),
}

/// The series or alerts that a query found, each with its name and value, or why it failed.
pub type Answer = Result<Vec<(String, f64)>, String>;
