//! Standing rules: what a completed rollout tells every agent, and what agents report of starts under it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use suture_rollout::Labels;
use utoipa::ToSchema;

/// Has an agent patch each process of the bundle's builds as it starts, without an order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct StandingRule {
    /// The name of the rollout.
    pub rollout: String,
    /// The SHA-256 of the bundle.
    pub bundle: String,
    /// The SHA-256 of its statements.
    pub statements: String,
    /// The labels that a pod must have. The server has compared those of a machine.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    #[schema(value_type = Object)]
    pub labels: Labels,
    /// Whether the rollout is stopped, so that only nodes with an order get the patch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// The workloads with evidence against the patch. Only their instances that have failed with it still get it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub held: BTreeSet<String>,
    /// The instances that an operator has left out, by the agent's names. The machine has the empty one.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub skipped: BTreeSet<String>,
}

/// How a service has fared under a standing rule, since its agent started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct History {
    /// The ordinary user who has last run it.
    pub user: Option<u32>,
    /// For how many seconds it had run without the patch when it got it.
    pub uptime_s: u32,
    /// How often it has ended in a failure with the patch.
    pub failures: u32,
    /// Its last start with the patch.
    pub patched: Option<Start>,
    /// Its last start without the patch, unless a start with the patch has passed since.
    pub unpatched: Option<Start>,
}

/// How a start has gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Start {
    /// It is too early to tell.
    Pending,
    /// The process has stayed up, and has passed its checks.
    Passed,
    /// It has ended in a failure before that.
    Failed,
    /// The start before has failed, and it is too early to tell of this one.
    Retrying,
}

impl Start {
    /// Whether a start has failed, and none has passed since.
    pub fn has_failed(self) -> bool {
        matches!(self, Self::Failed | Self::Retrying)
    }
}

/// The workload of a pod's container: all pods of one controller, or all of a namespace that have none.
pub fn workload_of_pod(instance: &str, labels: &Labels) -> String {
    let mut parts = instance.split('/');
    let (namespace, pod) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let Some(owner) = labels.get("owner").filter(|owner| *owner != pod) else {
        return format!("the pods of {namespace}");
    };
    // A CronJob names each of its Jobs after itself and the minute.
    let is_minute = |text: &str| text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_digit());
    let owner = owner.rsplit_once('-').filter(|(_, last)| is_minute(last)).map_or(&**owner, |(name, _)| name);
    format!("{namespace}/{owner}")
}

/// The workload of a service outside Kubernetes: all of one ordinary user, or all of the system.
pub fn workload_of_user(user: Option<u32>) -> String {
    user.map_or("the system's services".to_owned(), |user| format!("the services of user {user}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_grouped_by_their_controller_or_else_their_namespace() {
        let of = |pod: &str, owner: &str| {
            workload_of_pod(&format!("shop/{pod}/main"), &[("owner".to_owned(), owner.to_owned())].into())
        };
        assert_eq!(
            [of("web-0", "web-2"), of("report-29984160-x7k2p", "report-29984160"), of("bare", "bare")],
            ["shop/web-2", "shop/report", "the pods of shop"]
        );
    }
}
