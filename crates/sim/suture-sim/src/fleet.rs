//! The real server's logic, with its log in memory and an operator who sends it requests.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use suture_agent::member::bundle_file;
use suture_agent::{DataBoundary, Delta, SwitchOn, Verdict};
use suture_fleet::{Access, Assessment, Bundle, BundleSource, Facilities, Fleet, Roles};
use suture_fleet_api::ApiError;
use suture_fleet_api::act::{Command, Steering, digest};
use suture_fleet_api::instance::Placement;
use suture_fleet_api::node::Peer;
use suture_fleet_api::record::Record;
use suture_fleet_api::recovery::{Deposit, Offer};
use suture_fleet_api::view::RolloutView;
use suture_patch::{Change, Part};
use suture_rollout::{Class, Node, Term};

use crate::people::{FLEET, SIGNERS, signed};
use crate::scenario::{Fix, Release};

const PLAN: &str =
    "version = 1\ngone_after = '40s'\nstage = [{ count = 1, soak = '3s' }, { percent = 100, soak = '0s' }]";

pub(crate) fn vulnerability(fix: Fix) -> String {
    format!("CVE-2027-000{}", fix as usize + 1)
}

pub(crate) fn bundle(fix: Fix) -> String {
    (fix as usize).to_string().repeat(64)
}

pub(crate) fn fix_of(digest: &str) -> Fix {
    Fix::ALL[usize::from(digest.as_bytes()[0] - b'0')]
}

fn part(fix: Fix) -> Part {
    let mut part = Part {
        id: fix.name().to_owned(),
        old: Release::Old.build_id(),
        new: Release::Of(fix).build_id(),
        bases: fix.base().iter().map(|base| base.name().to_owned()).collect(),
        ..Part::default()
    };
    part.footprint.closes.insert(vulnerability(fix));
    for &(name, version) in fix.changes() {
        let change = Change { name: name.to_owned(), digest: version.to_owned() };
        part.footprint.changes.insert(name.to_owned(), change);
    }
    part
}

/// What an agent finds out about a bundle.
pub(crate) fn described(fix: Fix, is_revoked: bool) -> suture_agent::Bundle {
    let refused =
        Verdict::Refused { code: "refused".to_owned(), why: "a key is revoked".to_owned(), help: None };
    suture_agent::Bundle {
        file: bundle_file(&bundle(fix)),
        digest: bundle(fix),
        deltas: vec![Delta::new(part(fix), false)],
        verdict: if is_revoked { refused } else { Verdict::Allowed },
        data: DataBoundary::default(),
        method: suture_patch::Method::Live,
        switch_on: SwitchOn::Stages,
    }
}

/// Stands in for the files of the bundles.
struct Files(Class);

impl BundleSource for Files {
    fn assess(&mut self, digest: &str, _: &Bundle) -> Result<Assessment, ApiError> {
        let fix = suture_patch::Fix { parts: vec![part(fix_of(digest))], ..suture_patch::Fix::default() };
        Ok(Assessment { fix, class: self.0, ..Assessment::default() })
    }

    fn is_durable(&mut self) -> Result<bool, ApiError> {
        Ok(true)
    }
}

fn empty() -> Fleet {
    let zones = TimeZoneDatabase::none();
    Fleet::new(Facilities { zones, balancer: false, prometheus: false, alertmanager: false }, b"secret")
}

pub(crate) struct Server {
    pub(crate) fleet: Fleet,
    pub(crate) now: Timestamp,
    /// The time since its start.
    clock: Duration,
    log: Vec<(Timestamp, Record)>,
    /// How many entries [`Self::store`] has returned.
    told: usize,
    acts: u64,
    /// The rollouts that have been started.
    started: Vec<Fix>,
    /// The class of all bundles.
    class: Class,
}

impl Server {
    pub(crate) fn new(class: Class) -> Self {
        let (now, (clock, log, told, acts, started)) =
            (Timestamp::constant(1_798_761_600, 0), Default::default());
        let mut server = Self { fleet: empty(), now, clock, log, told, acts, started, class };
        server.restart(false);
        server
    }

    pub(crate) fn restart(&mut self, has_snapshot: bool) {
        self.append();
        self.fleet = empty();
        for (at, record) in &self.log {
            self.fleet.replay(*at, record).expect("the server reads what it wrote");
        }
        if has_snapshot {
            let restored = self.fleet.snapshot().and_then(|snapshot| empty().restored(&snapshot));
            self.fleet = restored.expect("the server reads what it wrote");
        }
        self.clock = Duration::ZERO;
        self.fleet.set_time(self.now, self.clock);
        self.fleet.lead("simulated", Term { timeline: 1, epoch: 1 });
        self.fleet.read_bundles(&mut Files(self.class));
    }

    /// Its next start finds only so many entries.
    pub(crate) fn lose_entries_after(&mut self, kept: u64) {
        self.log.truncate(kept as usize);
        (self.fleet, self.told) = (empty(), self.log.len());
    }

    /// Takes what a node has kept, and the bundles that it lacks. Returns the present deposit.
    pub(crate) fn recover(&mut self, peer: &Peer, offer: &Offer) -> Option<Deposit> {
        for digest in self.fleet.recover(peer, offer, &mut Files(self.class)).ok()?.missing {
            self.upload(fix_of(&digest));
        }
        self.fleet.recover(peer, offer, &mut Files(self.class)).ok()?.deposit
    }

    /// Takes all pods of its cluster.
    pub(crate) fn place<'a>(&mut self, pods: impl Iterator<Item = &'a Placement>) {
        let mut ended: BTreeSet<_> = self.fleet.containers().into_iter().collect();
        for placement in pods {
            ended.remove(&placement.node.name);
            self.fleet.place(placement.clone());
        }
        for name in ended {
            self.fleet.end(&name);
        }
        self.fleet.set_cluster(Ok(BTreeSet::new()));
    }

    fn upload(&mut self, fix: Fix) {
        let (statements, title) = ("0".repeat(64), fix.name().to_owned());
        self.fleet.uploaded("commander", &bundle(fix), Bundle { statements, title });
        self.fleet.read_bundles(&mut Files(self.class));
    }

    pub(crate) fn pass_second(&mut self) {
        self.now += Duration::from_secs(1);
        self.clock += Duration::from_secs(1);
        self.fleet.set_time(self.now, self.clock);
    }

    fn append(&mut self) {
        self.log.extend(self.fleet.take_records().into_iter().map(|record| (self.now, record)));
    }

    /// Returns the entries since the last call.
    pub(crate) fn store(&mut self) -> impl Iterator<Item = &Record> {
        self.append();
        let first = std::mem::replace(&mut self.told, self.log.len());
        self.log[first..].iter().map(|(_, record)| record)
    }

    pub(crate) fn entries(&self) -> u64 {
        self.log.len() as u64
    }

    fn act(&mut self, command: Command) -> Result<(), ApiError> {
        self.acts += 1;
        let act = signed("commander", self.acts.to_string(), self.now, command);
        let access = Access { fleet: FLEET, root: &SIGNERS.root, roles: &Roles::default() };
        self.fleet.act(&access, None, &act, &mut Files(self.class))
    }

    /// Invites a machine, and lets it join.
    pub(crate) fn enroll(&mut self, name: &str) -> Peer {
        let (node, secret) = (Node { name: name.to_owned(), ..Node::default() }, self.acts.to_string());
        let (token, expires) = (digest(secret.as_bytes()), self.now + Duration::from_hours(1));
        let joined = self.act(Command::Invite { node, token, expires });
        joined.and_then(|()| self.fleet.join(&secret, &secret)).expect("a commander may invite anybody")
    }

    pub(crate) fn steer(&mut self, fix: Fix, request: Steering) -> Result<(), ApiError> {
        self.act(Command::Steer { rollout: fix.name().to_owned(), request })
    }

    /// Returns the server's answer.
    pub(crate) fn roll_out(&mut self, fix: Fix) -> String {
        let rollout = fix.name().to_owned();
        self.upload(fix);
        let created =
            self.act(Command::Create { after: None, rollout, bundle: bundle(fix), plan: PLAN.to_owned() });
        match created.and_then(|()| self.steer(fix, Steering::Start)) {
            Ok(()) => {
                self.started.push(fix);
                format!("{} goes out", fix.name())
            }
            Err(refusal) => format!("{} is refused: {}", fix.name(), refusal.message),
        }
    }

    pub(crate) fn has_rollout(&self, fix: Fix) -> bool {
        self.started.contains(&fix)
    }

    pub(crate) fn status(&self, fix: Fix) -> Option<RolloutView> {
        self.fleet.rollout_view(fix.name(), &mut Files(self.class)).ok()
    }
}
