//! Instances: services that share a machine and its agent, but that rollouts treat as nodes of their own.

use serde::{Deserialize, Serialize};
use suture_rollout::Node;
use utoipa::ToSchema;

/// The most instances of one agent. Kubernetes advises at most 110 pods on a node.
pub const INSTANCES_MAX: usize = 2000;

/// Where an instance runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Place {
    /// The node whose agent alone may report it.
    pub host: String,
    /// The uid of its pod. It is empty outside Kubernetes.
    pub pod: String,
    /// The image of its container, as `NAME@DIGEST`.
    pub image: String,
}

/// An instance and its place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// Its name is `NAMESPACE/POD/CONTAINER`, or else `HOST/SERVICE`.
    pub node: Node,
    /// Its place.
    pub place: Place,
}

/// The run of a container that a report is about.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Incarnation {
    /// The uid of its pod.
    pub pod: String,
    /// The runtime's id.
    pub container: String,
}

/// Whether a node with this name is an instance. No machine's name has a slash.
pub fn is_instance(node: &str) -> bool {
    node.contains('/')
}
