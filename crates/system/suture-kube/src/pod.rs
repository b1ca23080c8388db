//! What Suture keeps of a pod. The whole object is a hundred times as large.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

/// The readiness gate that keeps a pod out of service until it is patched.
pub const GATE: &str = "suture/patched";

/// A container that has failed for good stays an instance for so long, so that its end is judged.
pub const FAILED_KEPT_FOR: Duration = Duration::from_secs(15);
/// With these, the record of a pod fits into an entry of the log.
const LABELS_MAX: usize = 48;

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
    /// Those that run, or will run again. Init and ephemeral containers are among them.
    pub containers: Vec<Container>,
    /// Those that have yet to be started. They have no id.
    pub waiting: Vec<Container>,
    /// Those that will never run again.
    pub finished: Vec<Container>,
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
    /// Whether the pod's readiness depends on it: it is a regular container, or a native sidecar.
    pub serves: bool,
    /// The ports that its probes ask by HTTP, each with whether they use TLS.
    pub probed_ports: BTreeMap<u16, bool>,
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

    /// The labels of one of its containers in a fleet.
    pub fn labels_of(&self, container: &Container) -> BTreeMap<String, String> {
        let own = [
            ("namespace", &self.namespace),
            ("owner", self.owner.as_ref().unwrap_or(&self.name)),
            ("container", &container.name),
            ("node", &self.node),
        ];
        let own = own.map(|(key, value)| (key.to_owned(), value.clone()));
        self.labels.clone().into_iter().take(LABELS_MAX).chain(own).collect()
    }

    /// The finished containers whose ends may count against a patch.
    pub fn failed(&self) -> impl Iterator<Item = &Container> {
        let has_failed = |end: &Termination| end.code != 0 || end.lacked_memory;
        self.finished.iter().filter(move |one| !self.is_leaving && one.ended.as_ref().is_some_and(has_failed))
    }

    /// What is left of it after its deletion.
    pub(crate) fn deleted(self) -> Self {
        Self { containers: Vec::new(), waiting: Vec::new(), finished: Vec::new(), ..self }
    }

    fn add(&mut self, pod: &Value, kind: Kind, spec: &Value, status: &Value) {
        let policy =
            spec["restartPolicy"].as_str().or(pod["spec"]["restartPolicy"].as_str()).unwrap_or("Always");
        let serves = kind == Kind::Regular || kind == Kind::Init && spec["restartPolicy"] == "Always";
        let will_restart = |end: &Value| match policy {
            _ if kind == Kind::Ephemeral => false,
            // Rules for single exit codes may restart it under any policy.
            _ if spec["restartPolicyRules"].is_array() && end["exitCode"] != 0 => true,
            "Never" => false,
            _ => end["exitCode"] != 0 || serves && policy == "Always",
        };
        let is_over = pod["status"]["phase"] == "Succeeded" || pod["status"]["phase"] == "Failed";
        let is_finished = is_over || status["state"].get("terminated").is_some_and(|end| !will_restart(end));
        let one = container(spec, status, serves);
        match (is_finished, one.id.is_empty()) {
            (false, false) => self.containers.push(one),
            (false, true) => self.waiting.push(one),
            (true, false) => self.finished.push(one),
            (true, true) => {}
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Regular,
    Init,
    Ephemeral,
}

impl From<Value> for Pod {
    fn from(pod: Value) -> Self {
        let (metadata, spec, status) = (&pod["metadata"], &pod["spec"], &pod["status"]);
        let owner = items(&metadata["ownerReferences"]).find(|owner| owner["controller"] == true);
        let holds = |kind: &str| {
            items(&status["conditions"]).find(|one| one["type"] == kind && one["status"] == "True")
        };
        // A Deployment names each of its ReplicaSets after itself and this hash.
        let hash = format!("-{}", text(&metadata["labels"]["pod-template-hash"]));
        let mut own = Self {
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
                .then(|| holds(GATE).map_or_default(|open| text(&open["message"]))),
            ..Self::default()
        };
        for (kind, specs, statuses) in [
            (Kind::Regular, "containers", "containerStatuses"),
            (Kind::Init, "initContainers", "initContainerStatuses"),
            (Kind::Ephemeral, "ephemeralContainers", "ephemeralContainerStatuses"),
        ] {
            for one in items(&spec[specs]) {
                let found = items(&status[statuses]).find(|status| status["name"] == one["name"]);
                own.add(&pod, kind, one, found.unwrap_or(&Value::Null));
            }
        }
        own
    }
}

fn container(spec: &Value, status: &Value, serves: bool) -> Container {
    let ended = ["state", "lastState"].into_iter().find_map(|key| status[key].get("terminated"));
    let probed_port = |probe: &str| {
        let request = &spec[probe]["httpGet"];
        let named =
            items(&spec["ports"]).find(|port| port["name"].is_string() && port["name"] == request["port"]);
        let port = named.map_or(&request["port"], |port| &port["containerPort"]).as_u64()?;
        Some((u16::try_from(port).ok()?, request["scheme"] == "HTTPS"))
    };
    Container {
        name: text(&spec["name"]),
        id: without_scheme(&status["containerID"]),
        image: without_scheme(&status["imageID"]),
        // The kubelet calls an init container ready only when it has ended, and an ephemeral one never.
        is_ready: if serves { status["ready"] == true } else { status["state"].get("running").is_some() },
        serves,
        probed_ports: ["startupProbe", "livenessProbe", "readinessProbe"]
            .into_iter()
            .filter_map(probed_port)
            .collect(),
        ended: ended.map(|end| Termination {
            id: without_scheme(&end["containerID"]),
            code: end["exitCode"].as_i64().unwrap_or_default(),
            lacked_memory: end["reason"] == "OOMKilled",
            begun: text(&end["startedAt"]),
        }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn status(name: &str, code: Option<i64>) -> Value {
        let state =
            code.map_or(json!({ "running": {} }), |code| json!({ "terminated": { "exitCode": code } }));
        json!({ "name": name, "containerID": format!("containerd://{name}"), "state": state })
    }

    /// The running, the waiting and the failed containers, if each has ended with this code.
    fn lists(policy: &str, code: Option<i64>) -> [String; 3] {
        let pod = Pod::from(json!({
            "spec": {
                "restartPolicy": policy,
                "containers": [{ "name": "main" }, { "name": "later" }],
                "initContainers": [{ "name": "init" }, { "name": "sidecar", "restartPolicy": "Always" }],
                "ephemeralContainers": [{ "name": "debug" }],
            },
            "status": {
                "containerStatuses": [status("main", code)],
                "initContainerStatuses": [status("init", code), status("sidecar", code)],
                "ephemeralContainerStatuses": [status("debug", code)],
            },
        }));
        let failed = pod.failed().cloned().collect();
        [pod.containers, pod.waiting, failed]
            .map(|all| all.into_iter().map(|one| one.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn each_container_is_listed_until_it_will_never_run_again() {
        assert_eq!(lists("Never", None), ["main init sidecar debug", "later", ""]);
        assert_eq!(lists("Always", Some(0)), ["main sidecar", "later", ""]);
        assert_eq!(lists("OnFailure", Some(0)), ["sidecar", "later", ""]);
        assert_eq!(lists("Always", Some(1)), ["main init sidecar", "later", "debug"]);
        assert_eq!(lists("Never", Some(137)), ["sidecar", "later", "main init debug"]);
    }

    #[test]
    fn probes_name_their_ports_and_schemes() {
        let spec = json!({
            "ports": [{ "containerPort": 4222 }, { "name": "monitor", "containerPort": 8222 }],
            "readinessProbe": { "httpGet": { "port": "monitor", "scheme": "HTTPS" } },
            "livenessProbe": { "httpGet": { "port": 9000 } },
            "startupProbe": { "tcpSocket": { "port": 4222 } },
        });
        assert_eq!(container(&spec, &Value::Null, true).probed_ports, [(8222, true), (9000, false)].into());
    }
}
