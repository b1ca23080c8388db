//! A fleet with its log. When a test ends, replaying the log must give the same orders, and so must a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use ed25519_dalek::{Signer as _, SigningKey};
use jiff::Timestamp;
use suture_audit_log::{Entry, Time};
use suture_fleet::{Access, Assessment, Bundle, BundleSource, Facilities, Fleet, Roles};
use suture_fleet_api::ApiError;
use suture_fleet_api::act::{Act, Command, Credentials, Steering, digest};
use suture_fleet_api::node::{Assignment, NodeReport, PatchReport, Peer, Receipt};
use suture_fleet_api::record::Record;
use suture_fleet_api::recovery::{Deposit, Offer};
use suture_fleet_api::view::{Identity, RolloutView};
use suture_patch::{Change, Fix, Part};
use suture_rollout::{Desired, Node, Observed, Term};
use suture_trust::{PublicKey, SignError, Signer, TrustRoot};

pub(crate) const FLEET: &str = "this fleet";
pub(crate) const HOUR: Duration = Duration::from_hours(1);
const STAGES: &str = "[[stage]]\ncount = 1\nsoak = \"5s\"\n[[stage]]\npercent = 100\nsoak = \"0s\"\n";

/// The key of a principal. Each is named after their role.
pub(crate) struct Key(SigningKey, PublicKey);

impl Key {
    pub(crate) fn of(name: &str) -> Self {
        let key = SigningKey::from_bytes(&[name.as_bytes()[0]; 32]);
        let public = PublicKey::from_bytes(key.verifying_key().as_bytes(), name).unwrap();
        Self(key, public)
    }
}

impl Signer for Key {
    fn public_key(&self) -> &PublicKey {
        &self.1
    }

    fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        Ok(self.0.sign(message).to_bytes())
    }
}

pub(crate) struct World {
    pub(crate) fleet: Fleet,
    pub(crate) root: TrustRoot,
    pub(crate) peers: BTreeMap<String, Peer>,
    /// What is found out about every bundle.
    pub(crate) facts: Assessment,
    /// What some bundles change and close.
    pub(crate) fixes: BTreeMap<String, Fix>,
    pub(crate) is_durable: bool,
    /// Adds to each report of a node.
    pub(crate) describe: fn(&str, &[Assignment], &mut NodeReport),
    clock: Duration,
    log: Vec<Record>,
    count: u64,
}

struct Answers(Assessment, BTreeMap<String, Fix>, bool);

impl BundleSource for Answers {
    fn assess(&mut self, digest: &str, _: &Bundle) -> Result<Assessment, ApiError> {
        Ok(Assessment { fix: self.1.get(digest).cloned().unwrap_or_default(), ..self.0.clone() })
    }

    fn is_durable(&mut self) -> Result<bool, ApiError> {
        Ok(self.2)
    }
}

pub(crate) fn replayed(log: &[Record]) -> Fleet {
    let facilities =
        Facilities { zones: jiff::tz::db().clone(), balancer: true, prometheus: false, alertmanager: false };
    let mut fleet = Fleet::new(facilities, b"secret");
    replay(&mut fleet, log);
    fleet
}

/// All that a fleet holds, but for a counter that only tells whether something has changed.
fn contents(fleet: &Fleet) -> Vec<String> {
    let text = format!("{fleet:?}");
    text.split(", ").filter(|part| !part.starts_with("revision: ")).map(str::to_owned).collect()
}

/// A snapshot after `cut` records, and the other records, must give what the whole log gives.
pub(crate) fn assert_snapshot_is_replay(log: &[Record], cut: usize) {
    let mut restored = replayed(&[]).restored(&replayed(&log[..cut]).snapshot().unwrap()).unwrap();
    replay(&mut restored, &log[cut..]);
    let (found, expected) = (contents(&restored), contents(&replayed(log)));
    let difference = found.iter().zip(&expected).find(|(found, expected)| found != expected);
    assert_eq!(difference, None, "a snapshot after {cut} records lacks something that records change");
}

fn replay(fleet: &mut Fleet, log: &[Record]) {
    for record in log {
        let bytes = record.draft().at(Time::from_unix_ms(0).unwrap()).encode().unwrap();
        fleet
            .replay(Timestamp::UNIX_EPOCH, &Record::of(&Entry::parse(&bytes).unwrap()).unwrap().unwrap())
            .unwrap();
    }
}

/// What a node reports once it has carried out its orders.
pub(crate) fn obeyed(assignments: &[Assignment]) -> Vec<PatchReport> {
    let patches = assignments.iter().map(|assignment| {
        let order = assignment.order.unwrap_or_default();
        let observed = match order.desired {
            Desired::On => Observed::On,
            Desired::Dark => Observed::Dark,
            Desired::Off | Desired::Removed => Observed::Removed,
        };
        PatchReport {
            rollout: assignment.rollout.clone(),
            processes: 1,
            generation: order.generation,
            observed,
            ready: true,
            ..PatchReport::default()
        }
    });
    patches.collect()
}

/// `more` is added to the table of each key.
pub(crate) fn root(more: &str) -> TrustRoot {
    root_with(more, "")
}

/// The same, with `end` after all principals.
pub(crate) fn root_with(more: &str, end: &str) -> TrustRoot {
    let people = ["approver", "commander", "operator", "reviewer"].map(|name| {
        format!(
            "[[principal]]\nname = '{name}'\nteam = '{name}'\nroles = ['{name}']\n[[principal.key]]\npublic = '{}'\n\
             valid_from = 2020-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z\n{more}\n",
            Key::of(name).1
        )
    });
    TrustRoot::parse(&format!("schema = 1\n{}{end}", people.concat())).unwrap()
}

impl World {
    /// Each node has the label `name`, and is in the group `ring`.
    pub(crate) fn new(nodes: &[&str]) -> Self {
        let (fleet, peers) = (replayed(&[]), BTreeMap::new());
        let mut world = Self {
            fleet,
            root: root(""),
            peers,
            facts: Assessment::default(),
            fixes: BTreeMap::new(),
            is_durable: true,
            describe: |_, _, _| {},
            clock: Duration::ZERO,
            log: Vec::new(),
            count: 0,
        };
        world.restart(0, 1);
        for name in nodes {
            let token = world.invite(name);
            world.peers.insert((*name).to_owned(), world.fleet.join(&token, "key").unwrap());
        }
        world
    }

    /// A new leader on `timeline`, whose database lacks the last `lost` entries.
    pub(crate) fn restart(&mut self, lost: usize, timeline: u32) {
        let kept = self.log().len() - lost;
        self.log.truncate(kept);
        self.fleet = replayed(&self.log);
        self.pass(Duration::from_secs(1));
        self.fleet.lead("server", Term { timeline, epoch: 1 });
    }

    /// Gives a bundle its fix. `changes` are such as `f=1 g=2`, and may name vulnerabilities, base patches and the program.
    pub(crate) fn fix(&mut self, bundle: &str, (old, new): (&str, &str), changes: &str) {
        let mut part = Part { id: bundle.into(), old: old.into(), new: new.into(), ..Part::default() };
        let mut fix = Fix { case: Some(format!("case-{bundle}")), ..Fix::default() };
        for word in changes.split_whitespace() {
            match word.split_once('=') {
                Some(("open", id)) => _ = fix.left_open.insert(id.into()),
                Some(("unconfirmed", id)) => _ = fix.unconfirmed.insert(id.into()),
                Some(("state", answer)) => fix.has_unknown_state = answer == "unknown",
                Some(("program", name)) => part.program = Some(name.into()),
                Some(("kind", kind)) => fix.has_only_jars = kind == "jar",
                Some(("base", base)) => part.bases.push(base.into()),
                Some((name, version)) => {
                    part.footprint
                        .changes
                        .insert(name.into(), Change { name: name.into(), digest: version.into() });
                }
                None => _ = part.footprint.closes.insert(word.into()),
            }
        }
        self.fixes.insert(bundle.into(), Fix { parts: vec![part], ..fix });
    }

    pub(crate) fn log(&mut self) -> &[Record] {
        self.log.extend(self.fleet.take_records());
        &self.log
    }

    pub(crate) fn texts(&mut self, kind: &str) -> Vec<String> {
        self.log()
            .iter()
            .filter(|record| record.kind() == kind)
            .map(|record| record.text().unwrap_or_default())
            .collect()
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::constant(1_900_000_000, 0) + self.clock
    }

    pub(crate) fn pass(&mut self, time: Duration) {
        self.clock += time;
        self.fleet.set_time(self.now(), self.clock);
    }

    pub(crate) fn unsigned(&mut self, command: Command) -> Act {
        self.count += 1;
        Act { id: self.count.to_string(), reason: String::new(), command, signature: None }
    }

    pub(crate) fn signed(&mut self, by: &str, command: Command) -> Act {
        self.unsigned(command).sign(FLEET, self.now(), &Key::of(by)).unwrap()
    }

    fn answers(&self) -> Answers {
        Answers(self.facts.clone(), self.fixes.clone(), self.is_durable)
    }

    pub(crate) fn read_bundles(&mut self) {
        self.fleet.read_bundles(&mut self.answers());
    }

    pub(crate) fn send(&mut self, token: Option<&str>, act: &Act) -> Result<(), ApiError> {
        let mut answers = self.answers();
        self.fleet.act(
            &Access { fleet: FLEET, root: &self.root, roles: &Roles::default() },
            token,
            act,
            &mut answers,
        )
    }

    pub(crate) fn identify(&mut self, credentials: &Credentials) -> Result<Identity, ApiError> {
        self.fleet.identify(&Access { fleet: FLEET, root: &self.root, roles: &Roles::default() }, credentials)
    }

    pub(crate) fn act(&mut self, by: &str, command: Command) -> Result<(), ApiError> {
        let act = self.signed(by, command);
        self.send(None, &act)
    }

    pub(crate) fn invite(&mut self, name: &str) -> String {
        let (labels, groups) = ([("name".to_owned(), name.to_owned())].into(), ["ring".to_owned()].into());
        let (node, secret) =
            (Node { name: name.to_owned(), region: String::new(), labels, groups }, self.count.to_string());
        self.act(
            "operator",
            Command::Invite { node, token: digest(secret.as_bytes()), expires: self.now() + HOUR },
        )
        .unwrap();
        secret
    }

    /// `keys` stand before the stages of the plan.
    pub(crate) fn create(&mut self, name: &str, bundle: &str, keys: &str) -> Result<(), ApiError> {
        self.create_with(name, bundle, &format!("{keys}\n{STAGES}"))
    }

    pub(crate) fn create_with(&mut self, name: &str, bundle: &str, plan: &str) -> Result<(), ApiError> {
        self.create_after(None, name, bundle, plan)
    }

    /// Creates a rollout that follows another, and returns whether the server starts it.
    pub(crate) fn follow(&mut self, earlier: &str, name: &str, keys: &str) -> bool {
        self.create_after(Some(earlier.to_owned()), name, name, &format!("{keys}\n{STAGES}")).unwrap();
        self.fleet.start_followers(&mut self.answers())
    }

    fn upload(&mut self, bundle: &str) {
        let (statements, title) = ("statements".to_owned(), "a fix".to_owned());
        self.fleet.uploaded("operator", bundle, Bundle { statements, title });
    }

    /// The node `a` offers a deposit and the bundles that the server asks for. Returns the server's deposit.
    pub(crate) fn offer(&mut self, deposit: Option<Deposit>) -> Option<Deposit> {
        let (peer, offer) = (self.peers["a"].clone(), Offer { deposit, amendments: Vec::new() });
        for bundle in self.fleet.recover(&peer, &offer, &mut self.answers()).unwrap().missing {
            self.fleet.check_wanted(&peer, &bundle).unwrap();
            self.upload(&bundle);
        }
        self.fleet.recover(&peer, &offer, &mut self.answers()).unwrap().deposit
    }

    fn create_after(
        &mut self,
        after: Option<String>,
        name: &str,
        bundle: &str,
        plan: &str,
    ) -> Result<(), ApiError> {
        self.upload(bundle);
        let plan = format!("version = 1\n{plan}");
        self.act(
            if after.is_some() { "commander" } else { "operator" },
            Command::Create { after, rollout: name.to_owned(), bundle: bundle.to_owned(), plan },
        )
    }

    pub(crate) fn start(&mut self, name: &str, keys: &str) -> Result<(), ApiError> {
        self.create(name, name, keys)?;
        self.steer(name, Steering::Start)
    }

    pub(crate) fn steer(&mut self, name: &str, request: Steering) -> Result<(), ApiError> {
        self.act("commander", Command::Steer { rollout: name.to_owned(), request })
    }

    /// A node reports that it has carried out its orders, unless `edit` changes that.
    pub(crate) fn report(
        &mut self,
        node: &str,
        edit: impl FnOnce(&mut NodeReport),
    ) -> Result<Receipt, ApiError> {
        let assignments = self.fleet.desired(node).assignments;
        self.count += 1;
        let mut report =
            NodeReport { sequence: self.count, patches: obeyed(&assignments), ..NodeReport::default() };
        (self.describe)(node, &assignments, &mut report);
        edit(&mut report);
        self.fleet.report(&self.peers[node], report)
    }

    /// All nodes report each second. Each change of a desired state must be announced.
    pub(crate) fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.fleet.take_changed();
            let before: Vec<_> =
                self.peers.keys().map(|node| (node.clone(), self.fleet.desired(node))).collect();
            self.pass(Duration::from_secs(1));
            for (node, _) in &before {
                self.report(node, |_| {}).unwrap();
            }
            self.fleet.tick();
            let changed = self.fleet.take_changed();
            assert!(
                before
                    .iter()
                    .all(|(node, desired)| changed.contains(node) || self.fleet.desired(node) == *desired)
            );
        }
    }

    pub(crate) fn order(&self, node: &str) -> Option<Desired> {
        Some(self.fleet.desired(node).assignments.last()?.order?.desired)
    }

    pub(crate) fn view(&self, name: &str) -> RolloutView {
        self.fleet.rollout_view(name, &mut self.answers()).unwrap()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let mut again = replayed(self.log());
            for cut in [self.log.len() / 2, self.log.len()] {
                assert_snapshot_is_replay(&self.log, cut);
            }
            assert_eq!(again.view().position, self.fleet.view().position);
            for (node, peer) in &self.peers {
                assert_eq!(
                    (again.desired(node), again.admit(peer)),
                    (self.fleet.desired(node), self.fleet.admit(peer))
                );
            }
        }
    }
}
