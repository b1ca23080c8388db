//! Three workloads on three nodes, their everyday events, and what must hold after each second.

use std::collections::{BTreeMap, BTreeSet};

use suture_agent::End;
use suture_fleet_api::act::Steering;
use suture_fleet_api::instance::Place;
use suture_fleet_api::view::RolloutState;
use suture_rollout::{Class, Membership, Peer, Quorum};

use super::node::Node;
use super::pod::{FIX, Pod, Run};
use super::{Churn, Mishap};
use crate::fleet::Server;
use crate::random::{Random, Stream};
use crate::violation::{Checked, Invariant};

/// The first is a `StatefulSet` whose pods form a majority group. The others are Deployments.
const WORKLOADS: [(&str, &str); 3] = [("shop", "store"), ("shop", "web"), ("lab", "web")];
const NODES: usize = 3;
const SECONDS: u64 = 1800;
/// A rollout or a rollback has this many seconds.
const PATIENCE: u64 = 300;
/// The default timeout of the readiness gate, in seconds.
const GATE_TIMEOUT: u64 = 120;
/// The seconds between two failures of a pod, on average: in a quiet, a usual and a flaky workload.
const LIFETIMES: [u64; 3] = [86_400, 7200, 600];

pub(super) struct Cluster {
    random: Random,
    mishap: Mishap,
    /// The workload that it hits, and from when to when.
    hit: (usize, u64, u64),
    lifetimes: [u64; WORKLOADS.len()],
    server: Server,
    /// For so many more seconds.
    server_down: u64,
    nodes: Vec<Node>,
    pods: Vec<Pod>,
    /// The uids of the pods that a rolling restart has yet to replace.
    outdated: Vec<String>,
    uids: u64,
    /// The number of uids and pods when the server has last listed them.
    placed: (u64, usize),
    second: u64,
    /// The uids of the pods that the patch has crashed.
    harmed: BTreeSet<String>,
    churn: Churn,
}

impl Cluster {
    pub(super) fn new(seed: u64, mishap: Mishap) -> Self {
        let mut random = Random::new(seed, Stream::Churn);
        let class = random.pick(&[Class::Local, Class::Wire]);
        let (server_down, pods, outdated, uids, placed, second, harmed, churn) = Default::default();
        let mut cluster = Self {
            lifetimes: WORKLOADS.map(|_| random.pick(&LIFETIMES)),
            hit: (random.below(WORKLOADS.len()), u64::MAX, u64::MAX),
            server: Server::new(class),
            nodes: (0..NODES).map(|number| Node::new(format!("n{number}"))).collect(),
            random,
            mishap,
            server_down,
            pods,
            outdated,
            uids,
            placed,
            second,
            harmed,
            churn,
        };
        for workload in 0..WORKLOADS.len() {
            let count =
                if workload == 0 { cluster.random.pick(&[3, 5]) } else { cluster.random.within(3..=8) };
            (0..count).for_each(|ordinal| cluster.create(workload, (workload == 0).then_some(ordinal), None));
        }
        for pod in &mut cluster.pods {
            pod.age(0);
            let age = cluster.random.lifetime(cluster.lifetimes[pod.workload]);
            pod.run.iter_mut().for_each(|run| run.age = age);
        }
        cluster
    }

    pub(super) fn live(mut self) -> Checked<Churn> {
        (0..15).try_for_each(|_| self.pass_second())?;
        self.server.roll_out(FIX);
        self.wait_for(RolloutState::Completed)?;
        let (begun, from) = (self.second, self.second + self.random.within(60..=300));
        (self.hit.1, self.hit.2) = (from, from + self.random.within(30..=600));
        // The server's volume is lost once.
        let lost_at = begun + self.random.within(1..=SECONDS - PATIENCE);
        let (mut backup, lost_at) = (0, if self.mishap == Mishap::Restore { self.hit.2 } else { lost_at });
        while self.second < begun + SECONDS {
            self.occur(begun + SECONDS - self.second > PATIENCE);
            if self.second == self.hit.1 && self.mishap == Mishap::Restore {
                backup = self.server.entries();
            }
            if self.second == lost_at {
                self.server.lose_entries_after(backup);
                self.server_down = self.random.within(5..=60);
            }
            self.pass_second()?;
            self.check_rule()?;
        }
        self.churn.is_held = self.is_held();
        let taken_back = self.server.steer(FIX, Steering::RollBack(1));
        Invariant::Liveness
            .require(taken_back.is_ok(), || format!("the rollback is refused: {taken_back:?}"))?;
        self.wait_for(RolloutState::RolledBack)?;
        (0..15).try_for_each(|_| self.pass_second())?;
        let patched = self.pods.iter().find(|pod| pod.run.is_some_and(Run::is_patched)).map(Pod::name);
        Invariant::Rollback.require(patched.is_none(), || format!("{patched:?} still has the patch"))?;
        Ok(self.churn)
    }

    fn wait_for(&mut self, state: RolloutState) -> Checked {
        let has_come = |server: &Server| server.status(FIX).is_some_and(|view| view.summary.state == state);
        for _ in 0..2 * PATIENCE {
            if has_come(&self.server) {
                return Ok(());
            }
            self.pass_second()?;
        }
        let blockers = self.server.status(FIX).map(|view| view.blockers);
        Invariant::Liveness.require(false, || format!("the rollout is not {state:?}: {blockers:?}"))
    }

    /// A pod of the `StatefulSet` has an ordinal.
    fn create(&mut self, workload: usize, ordinal: Option<u64>, avoided: Option<&str>) {
        self.uids += 1;
        let (namespace, owner) = WORKLOADS[workload];
        let node = suture_rollout::Node {
            name: format!("{namespace}/{owner}-{}/main", ordinal.unwrap_or(self.uids)),
            labels: [("owner".to_owned(), owner.to_owned())].into(),
            ..suture_rollout::Node::default()
        };
        let hosts: Vec<_> =
            self.nodes.iter().map(|own| &*own.name).filter(|name| Some(*name) != avoided).collect();
        let host = self.random.pick(&hosts).to_owned();
        let place = Place { host, pod: self.uids.to_string(), image: "web@sha256:1".to_owned() };
        self.pods.push(Pod::new(workload, node, place));
    }

    fn replace(&mut self, uid: &str, avoided: Option<&str>) {
        let Some(at) = self.pods.iter().position(|pod| pod.placement.place.pod == uid) else { return };
        let old = self.pods.remove(at);
        let ordinal = old.name().split(['-', '/']).nth(2).and_then(|number| number.parse().ok());
        self.create(old.workload, ordinal.filter(|_| old.workload == 0), avoided);
    }

    fn uids(&self, is_wanted: impl Fn(&Pod) -> bool) -> Vec<String> {
        self.pods.iter().filter(|pod| is_wanted(pod)).map(|pod| pod.placement.place.pod.clone()).collect()
    }

    /// Each kind of event happens three times in a run, on average. The end of a run is calm.
    fn occur(&mut self, is_busy: bool) {
        let (workload, node) = (self.random.below(WORKLOADS.len()), self.random.below(NODES));
        let (own, host) = (self.uids(|pod| pod.workload == workload), self.nodes[node].name.clone());
        match self.random.below(600) {
            _ if !is_busy => {}
            0 => {
                for uid in self.uids(|pod| pod.placement.place.host == host) {
                    self.replace(&uid, Some(&host));
                }
            }
            1 => self.outdated.extend(own),
            2 if workload > 0 && own.len() < 12 => self.create(workload, None, None),
            3 if workload > 0 && own.len() > 3 => self.pods.retain(|pod| pod.placement.place.pod != own[0]),
            4 => self.server_down = self.random.within(10..=120),
            5 => self
                .pods
                .iter_mut()
                .filter(|pod| pod.placement.place.host == host)
                .for_each(Pod::restart_agent),
            _ => {}
        }
        if self.second == self.hit.1 && self.mishap == Mishap::CrashAtStart {
            self.outdated.extend(self.uids(|pod| pod.workload == self.hit.0));
        }
        if self.mishap == Mishap::Kills && is_busy && self.second >= self.hit.1 {
            self.disturb();
        }
        if self.second.is_multiple_of(if self.mishap == Mishap::Kills { 4 } else { 10 })
            && let Some(uid) = self.outdated.pop()
        {
            self.replace(&uid, None);
        }
        self.fail();
    }

    /// Like an operator who tests the cluster, it waits until all pods of the workload are up.
    fn disturb(&mut self) {
        let own: Vec<_> = self.pods.iter_mut().filter(|pod| pod.workload == self.hit.0).collect();
        if self.random.below(20) > 0 || !own.iter().all(|pod| pod.run.is_some_and(Run::serves)) {
            return;
        }
        if self.random.below(3) == 0 {
            self.outdated.extend(own.iter().map(|pod| pod.placement.place.pod.clone()));
        } else {
            let at = self.random.below(own.len());
            self.churn.failures += 1;
            own.into_iter().skip(at).take(1).for_each(|pod| pod.fail(End::Killed));
        }
    }

    fn fail(&mut self) {
        let (workload, from, until) = self.hit;
        for pod in &mut self.pods {
            let Some(run) = pod.run else { continue };
            let is_hit = pod.workload == workload && self.second >= from;
            let is_caused = match self.mishap {
                Mishap::CrashAtStart => run.age == 1,
                Mishap::CrashEvery(seconds) => self.random.below(seconds as usize) == 0,
                Mishap::None | Mishap::Kills | Mishap::Outage | Mishap::Restore => false,
            };
            if is_hit && is_caused && run.is_patched() {
                self.harmed.insert(pod.placement.place.pod.clone());
                pod.fail(End::Crashed("SIGSEGV".to_owned()));
            } else if is_hit && self.mishap == Mishap::Outage && self.second < until && run.age > 0 {
                self.churn.failures += 1;
                pod.fail(End::Failed { how: "exit code 1".to_owned(), may_be_asked: false });
            } else if self.random.within(1..=self.lifetimes[pod.workload]) == 1 {
                self.churn.failures += 1;
                pod.fail(End::Killed);
            }
        }
    }

    fn pass_second(&mut self) -> Checked {
        self.second += 1;
        self.server.pass_second();
        if self.server_down == 1 {
            self.server.restart(false);
            self.placed = (0, 0);
            for node in &mut self.nodes {
                (node.retry_in, node.reported) = (self.random.within(0..=5), None);
            }
        }
        self.server_down = self.server_down.saturating_sub(1);
        if self.server_down == 0 && self.placed != (self.uids, self.pods.len()) {
            self.placed = (self.uids, self.pods.len());
            self.server.place(self.pods.iter().map(|pod| &pod.placement));
        }
        for pod in &mut self.pods {
            if pod.age(self.random.within(2..=8)) && self.hit.1 != u64::MAX {
                self.churn.starts += 1;
                self.churn.starts_alone += u32::from(self.server_down > 0);
            }
        }
        let mut stopped = Vec::new();
        (0..NODES).for_each(|node| stopped.extend(self.work(node)));
        if self.server_down == 0 {
            self.server.fleet.tick();
        }
        self.server.store().count();
        self.check_margin(&stopped)
    }

    /// Returns the pods whose processes the agent has stopped.
    fn work(&mut self, number: usize) -> Vec<usize> {
        let (members, node) = (self.members(), &mut self.nodes[number]);
        node.retry_in = node.retry_in.saturating_sub(1);
        let desired =
            (self.server_down == 0 && node.retry_in == 0).then(|| node.poll(&mut self.server)).flatten();
        let (mut stopped, mut reports) = (Vec::new(), BTreeMap::new());
        for (at, pod) in
            self.pods.iter_mut().enumerate().filter(|(_, pod)| pod.placement.place.host == node.name)
        {
            let own = desired.as_ref().and_then(|desired| desired.instances.get(pod.name()));
            stopped.extend(pod.work(own.map(|own| &*own.assignments), &node.rules).then_some(at));
            let mut report = pod.report();
            if let Some(report) = report.as_mut().filter(|_| pod.workload == 0) {
                let serves = pod.run.is_some_and(Run::serves);
                report.groups.push(Membership {
                    group: "store".to_owned(),
                    member: pod.name().to_owned(),
                    peers: members.clone(),
                    quorum: Quorum::Majority,
                    caught_up: serves,
                    problem: (!serves).then(|| "it doesn't answer".to_owned()),
                    ..Membership::default()
                });
            }
            if let Some(report) = report.as_mut().filter(|_| pod.workload > 0) {
                report.consensus.insert("*".to_owned(), false);
            }
            reports.insert(pod.name().to_owned(), report);
        }
        if desired.is_some() {
            node.report(&mut self.server, self.second, reports);
        }
        stopped
    }

    fn members(&self) -> BTreeMap<String, Peer> {
        let peer = |pod: &Pod| Peer { power: 1, is_up: Some(pod.run.is_some_and(Run::serves)) };
        self.pods
            .iter()
            .filter(|pod| pod.workload == 0)
            .map(|pod| (pod.name().to_owned(), peer(pod)))
            .collect()
    }

    fn check_margin(&self, stopped: &[usize]) -> Checked {
        let is_taken = |pod: &&Pod| pod.workload == 0 && pod.run.is_some_and(Run::serves) && !pod.has_turn();
        let taken = stopped.iter().map(|at| &self.pods[*at]).find(is_taken).map(Pod::name);
        Invariant::Margin
            .require(taken.is_none(), || format!("{taken:?} counts in its group, and is stopped out of turn"))
    }

    fn is_held(&self) -> bool {
        self.nodes.iter().flat_map(|node| &node.rules).any(|rule| rule.paused || !rule.held.is_empty())
    }

    fn check_rule(&mut self) -> Checked {
        if self.churn.held_after.is_none() && self.is_held() {
            self.churn.held_after = Some(self.second.saturating_sub(self.hit.1));
        }
        if self.churn.held_after.is_none_or(|after| self.hit.1 + after == self.second) {
            self.churn.harmed = self.harmed.len();
        }
        for pod in self.pods.iter().filter(|pod| pod.run.is_some_and(|run| !run.is_patched())) {
            let is_open =
                self.server_down == 0 && self.server.fleet.is_up_to_date(pod.name(), &pod.container());
            Invariant::Gate
                .require(!is_open, || format!("the gate is open for {} at {}", pod.name(), self.second))?;
            let (namespace, owner) = WORKLOADS[pod.workload];
            let mut rules = self.nodes.iter().flat_map(|node| &node.rules);
            let is_excused = !matches!(self.mishap, Mishap::None | Mishap::Restore)
                && pod.workload == self.hit.0
                || rules.any(|rule| rule.held.contains(&format!("{namespace}/{owner}")));
            self.churn.has_timed_out |= pod.run.is_some_and(|run| run.age >= run.serves_at + GATE_TIMEOUT);
            if !is_excused && pod.run.is_some_and(Run::serves) {
                Invariant::Standing.require(pod.short_runs == 3, || {
                    format!("{} serves without the patch at {}", pod.name(), self.second)
                })?;
            }
        }
        Ok(())
    }
}
