//! What Suture keeps of a pod. The whole object is a hundred times as large.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// The readiness gate that keeps a pod out of service until it is patched.
pub const GATE: &str = "suture/patched";

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Value")]
pub struct Pod {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Tells it from other pods that have had its name.
    pub uid: String,
    /// The name of its node.
    pub node: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// The name of the workload that controls it.
    pub owner: Option<String>,
    /// Whether another pod will get its name after it.
    pub is_stateful: bool,
    /// Whether it is being deleted or evicted.
    pub is_leaving: bool,
    /// Present if it has the [`GATE`]: the message of that condition while it is true.
    pub gate: Option<String>,
    /// Those that have been started, and may run again.
    pub containers: Vec<Container>,
}

/// A container of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Container {
    /// Its name.
    pub name: String,
    /// The runtime's id of its last run.
    pub id: String,
    /// `NAME@DIGEST`, if the image came from a registry.
    pub image: String,
    /// Whether it runs, and passes its readiness probe.
    pub is_ready: bool,
    /// The last end of a run.
    pub ended: Option<Termination>,
}

/// How a run of a container has ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Termination {
    /// The id of that run.
    pub id: String,
    /// Its exit code, or 128 plus the number of a signal.
    pub code: i64,
    /// Whether the kernel has killed it for lack of memory.
    pub lacked_memory: bool,
    /// When it had begun, in RFC 3339.
    pub(crate) begun: String,
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn without_scheme(value: &Value) -> String {
    text(value).rsplit("://").next().unwrap_or_default().to_owned()
}

impl Pod {
    /// The name of one of its containers in a fleet.
    pub fn instance(&self, container: &Container) -> String {
        format!("{}/{}/{}", self.namespace, self.name, container.name)
    }
}

impl From<Value> for Pod {
    fn from(pod: Value) -> Self {
        let (metadata, spec, status) = (&pod["metadata"], &pod["spec"], &pod["status"]);
        let owner = items(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true);
        let holds = |kind: &str| {
            items(&status["conditions"]).find(|one| one["type"] == kind && one["status"] == "True")
        };
        let is_sidecar = |one: &&Value| {
            items(&spec["initContainers"])
                .any(|own| own["name"] == one["name"] && own["restartPolicy"] == "Always")
        };
        let all = items(&status["containerStatuses"])
            .chain(items(&status["initContainerStatuses"]).filter(is_sidecar));
        let is_over = status["phase"] == "Succeeded" || status["phase"] == "Failed";
        // A Deployment names each of its ReplicaSets after itself and this hash.
        let hash = format!("-{}", text(&metadata["labels"]["pod-template-hash"]));
        Self {
            namespace: text(&metadata["namespace"]),
            name: text(&metadata["name"]),
            uid: text(&metadata["uid"]),
            node: text(&spec["nodeName"]),
            labels: BTreeMap::deserialize(&metadata["labels"]).unwrap_or_default(),
            owner: owner.map(|owner| text(&owner["name"]).trim_end_matches(&hash).to_owned()),
            is_stateful: owner.is_some_and(|owner| owner["kind"] == "StatefulSet"),
            is_leaving: metadata["deletionTimestamp"].is_string() || holds("DisruptionTarget").is_some(),
            gate: items(&spec["readinessGates"])
                .any(|gate| gate["conditionType"] == GATE)
                .then(|| holds(GATE).map(|open| text(&open["message"])).unwrap_or_default()),
            containers: all.map(container).filter(|one| !is_over && !one.id.is_empty()).collect(),
        }
    }
}

fn container(status: &Value) -> Container {
    let ended = ["state", "lastState"].into_iter().find_map(|key| status[key].get("terminated"));
    Container {
        name: text(&status["name"]),
        id: without_scheme(&status["containerID"]),
        image: without_scheme(&status["imageID"]),
        is_ready: status["ready"] == true,
        ended: ended.map(|end| Termination {
            id: without_scheme(&end["containerID"]),
            code: end["exitCode"].as_i64().unwrap_or_default(),
            lacked_memory: end["reason"] == "OOMKilled",
            begun: text(&end["startedAt"]),
        }),
    }
}
