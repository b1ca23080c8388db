//! One instance: turns its processes, its pod and its recognised daemons into the settings and inputs of its keeper.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use suture_agent::{InstanceRule, Probe, Settings};
use suture_fleet_api::instance::Incarnation;
use suture_host::{Failure, files, software};
use suture_kube::{Cluster, Container, Pod, Termination};
use suture_trust::Digest;

use super::owners::{Origin, lasting};
use crate::StateDirectory;
use crate::keeper::{Context, Health, Keeper, Service};
use crate::messages::{InstanceNews, Message};
use crate::recognition::Recognised;
use crate::worker::Request;

/// A member that hangs can't be recognised again by the next agent.
const RECOGNISED: &str = "recognised.json";
/// The longest time between two attempts to recognise a service that is held back, and any other.
const RETRY_MAX: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(10)];
/// The kubelet's longest delay of a restart, and a little more.
const RESTART_WITHIN: Duration = Duration::from_mins(6);
/// Outside Kubernetes, a service that is down for so long has ended.
const DOWN_MAX: Duration = Duration::from_mins(1);

pub(super) struct Instance {
    pub(super) keeper: Keeper,
    container: Option<(Rc<Pod>, Container)>,
    /// Its lasting processes, and all names that they have had.
    pids: Vec<i32>,
    names: BTreeSet<String>,
    begun: Duration,
    /// When its first process last changed.
    changed: Duration,
    found: Option<Recognised>,
    recognition_due: Option<Duration>,
    pub(super) is_recognising: bool,
    has_new_labels: bool,
    /// Present once its container has failed for good.
    pub(super) ends_at: Option<Duration>,
}

impl Instance {
    pub(super) fn new(
        name: &str,
        uid: &str,
        settings: &Settings,
        context: &Rc<Context>,
    ) -> Result<Self, Failure> {
        let key = Digest::of(format!("{name} {uid}").as_bytes()).to_string();
        let state = StateDirectory(context.state.instances().join(&key[..32]));
        let found =
            std::fs::read(state.0.join(RECOGNISED)).ok().and_then(|json| serde_json::from_slice(&json).ok());
        let mut keeper =
            Keeper::new(name, state, settings.of_instance(&InstanceRule::default(), None), context)?;
        keeper.scope = Some(BTreeSet::new());
        keeper
            .set_service(Service { absence: Some("it has just appeared".to_owned()), ..Service::default() });
        let (pids, names, container, recognition_due) = Default::default();
        Ok(Self {
            keeper,
            container,
            pids,
            names,
            begun: context.now(),
            changed: context.now(),
            found,
            recognition_due,
            is_recognising: false,
            has_new_labels: false,
            ends_at: None,
        })
    }

    pub(super) fn pod(&self) -> Option<&Pod> {
        self.container.as_ref().map(|(pod, _)| &**pod)
    }

    pub(super) fn has(&self, origin: &Origin) -> bool {
        self.container.as_ref().is_some_and(|(pod, container)| origin.is_in(pod, container))
    }

    /// Whether some of its processes may yet turn out to last.
    pub(super) fn has_young(&self) -> bool {
        self.keeper.scope.as_ref().is_some_and(|all| all.len() > self.pids.len())
    }

    /// A short run of the program, such as a test of its settings, is waited for as briefly.
    pub(super) fn is_over(&self, now: Duration) -> bool {
        if self.container.is_some() || !self.pids.is_empty() {
            return self.ends_at.is_some_and(|end| end <= now);
        }
        let has_orders = self.keeper.agent.next_to_apply().is_some();
        let patience =
            if has_orders { DOWN_MAX } else { DOWN_MAX.min(self.changed.saturating_sub(self.begun)) };
        self.changed + patience < now
    }

    pub(super) fn is_restarting(&self, now: Duration) -> bool {
        let agent = &self.keeper.agent;
        now < self.changed + RESTART_WITHIN
            && self.ends_at.is_none()
            && agent.processes().next().is_none()
            && (agent.next_to_apply().is_some() || self.pids.is_empty() && agent.next_by_rule().is_some())
    }

    /// Takes a new status of its pod. A deletion, a drain and a new image are no failures.
    pub(super) fn follow(&mut self, pod: &Rc<Pod>, container: &Container, context: &Context) {
        let earlier = self.container.replace((pod.clone(), container.clone()));
        self.keeper.set_labels(pod.labels_of(container));
        let Some((earlier_pod, earlier)) = earlier else { return };
        self.has_new_labels |= earlier_pod.labels != pod.labels;
        if container.is_ready && !earlier.is_ready && self.recognition_due.is_some() {
            self.recognition_due = Some(Duration::ZERO);
        }
        let is_new = |end: &Termination| earlier.ended.as_ref().is_none_or(|last| last.id != end.id);
        if let Some(end) = container.ended.clone().filter(|end| is_new(end) && !pod.is_leaving) {
            let (id, pod, container, agent) =
                (self.keeper.id, Pod::clone(pod), container.clone(), context.sender.clone());
            std::thread::spawn(move || {
                let stopped = Cluster::connect().and_then(|cluster| cluster.why_stopped(&pod, &container));
                if let Some(why) = failure(&end, stopped) {
                    drop(agent.send(Message::Instances(InstanceNews::Failed(id, why))));
                }
            });
        }
    }

    pub(super) fn update(
        &mut self,
        all: BTreeSet<i32>,
        begun: &BTreeSet<i32>,
        is_unknown: bool,
        settings: &Settings,
        now: Duration,
    ) {
        if self.keeper.scope.as_ref() != Some(&all) || !all.is_disjoint(begun) || self.has_young() {
            let (pids, known) = (lasting(&all), self.names.len());
            self.names
                .extend(pids.iter().flat_map(|pid| [software::name(*pid), suture_os::process::name(*pid)]));
            if self.names.len() > known {
                // A start script has become its daemon.
                self.found.take_if(|found| !found.is_member && known > 0);
                self.configure(settings);
            }
            if self.names.len() > known || pids.first() != self.pids.first() {
                (self.changed, self.recognition_due) = (now, Some(now));
            }
            self.pids = pids;
            self.keeper.set_scope(all, begun);
        }
        if std::mem::take(&mut self.has_new_labels) {
            self.configure(settings);
        }
        let (health, absence) = match &self.container {
            Some(_) if is_unknown => (Health::Unknown, Some("the agent can't reach the API server")),
            Some((pod, _)) if pod.is_leaving => (Health::Leaving, Some("its pod is being deleted")),
            Some((_, container)) if !container.is_ready => {
                (Health::Unready, Some("its container is not ready"))
            }
            _ => (Health::Ready, None),
        };
        let is_stated =
            self.rule(settings).is_some_and(|rule| rule.consensus.is_some() || !rule.groups.is_empty());
        let doubt = self
            .found
            .as_ref()
            .map_or(Some("its daemon has not been recognised yet"), |found| found.doubt.as_deref());
        let run = |(pod, container): &(Rc<Pod>, Container)| Incarnation {
            pod: pod.uid.clone(),
            container: container.id.clone(),
        };
        self.keeper.set_service(Service {
            pids: self.pids.clone(),
            incarnation: self.container.as_ref().map(run),
            health,
            absence: absence.or(doubt.filter(|_| !is_stated)).map(str::to_owned),
            // A container that runs, but whose processes aren't found, may be in a virtual machine.
            is_recognised: if self.pids.is_empty() {
                health != Health::Ready || !self.names.is_empty()
            } else {
                self.found.is_some()
            },
        });
    }

    fn rule<'s>(&self, settings: &'s Settings) -> Option<&'s InstanceRule> {
        let labels = self.container.as_ref().map_or_default(|(pod, container)| pod.labels_of(container));
        settings.instances.iter().find(|rule| rule.selects(&self.names, &labels))
    }

    /// What the operator has written takes the place of what was recognised.
    pub(super) fn configure(&mut self, settings: &Settings) {
        let mut rule = self.found.as_ref().map_or_default(Recognised::rule);
        if let Some(own) = self.rule(settings) {
            if own.consensus.is_some() || !own.groups.is_empty() {
                (rule.consensus, rule.groups) = (own.consensus.or(Some(true)), own.groups.clone());
            }
            if !own.signals.is_empty() {
                rule.signals.clone_from(&own.signals);
            }
        }
        rule.names = self.names.iter().cloned().collect();
        let probe = if let Some(pod) = self.pod() {
            for group in &mut rule.groups {
                group.name = format!("{}.{}", pod.namespace, group.name);
            }
            Some(Probe::Ready)
        } else {
            self.found.as_ref().and_then(|found| found.address.clone()).map(Probe::Tcp)
        };
        self.keeper.configure(settings.of_instance(&rule, probe));
    }

    pub(super) fn needs_recognition(&self, now: Duration) -> bool {
        !self.is_recognising
            && !self.pids.is_empty()
            && self.recognition_due.is_some_and(|due| due <= now)
            && self.found.as_ref().is_none_or(|found| !found.is_member)
    }

    pub(super) fn recognise(&mut self, settings: &Settings, context: &Context) {
        let id = self.keeper.id;
        (self.is_recognising, self.recognition_due) = (true, None);
        let ports = self.container.iter().flat_map(|(_, container)| container.probed_ports.clone()).collect();
        context.work_on(&Request::Recognise(self.pids.clone(), ports), settings, move |found| {
            Message::Instances(InstanceNews::Recognised(id, found.unwrap_or_else(Recognised::doubtful)))
        });
    }

    pub(super) fn recognised(&mut self, found: Recognised, settings: &Settings, now: Duration) {
        self.is_recognising = false;
        // Its processes have changed meanwhile.
        if self.recognition_due.is_some() {
            return;
        }
        let pause = now.saturating_sub(self.changed).min(RETRY_MAX[usize::from(found.doubt.is_none())]);
        self.recognition_due = found.may_change.then_some(now + pause.max(RETRY_MAX[0] / 10));
        if self.found.as_ref() != Some(&found) {
            // Without the file, the next agent asks the service.
            let _ = files::write(
                &self.keeper.state.0.join(RECOGNISED),
                &serde_json::to_vec(&found).unwrap_or_default(),
            );
            self.found = Some(found);
            self.configure(settings);
        }
    }
}

/// Why the end of a container counts against its patch. `stopped` is the kubelet's reason, if it has stopped it.
fn failure(end: &Termination, stopped: Result<Option<String>, String>) -> Option<String> {
    /// Success, and the answers to `SIGINT` and `SIGTERM`.
    const ORDERLY: [i64; 3] = [0, 130, 143];
    match stopped {
        _ if end.lacked_memory => Some("the container was OOMKilled".to_owned()),
        Ok(Some(why)) => {
            why.contains("probe").then(|| format!("the kubelet has restarted the container: {why}"))
        }
        Ok(None) if ORDERLY.contains(&end.code) => None,
        _ => Some(format!("the container has ended with exit code {}", end.code)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_orderly_end_and_a_new_image_are_harmless() {
        let is_harm = |code, lacked_memory, stopped: Option<&str>| {
            let mut end = Termination::default();
            (end.code, end.lacked_memory) = (code, lacked_memory);
            failure(&end, Ok(stopped.map(str::to_owned))).is_some()
        };
        assert!(
            is_harm(0, true, None)
                && is_harm(2, false, None)
                && is_harm(0, false, Some("failed liveness probe"))
        );
        assert!(!is_harm(143, false, None) && !is_harm(137, false, Some("definition changed")));
    }
}
