//! Writes the log of a fleet with a long past straight into its database.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use suture_audit_log::{Checkpoint, Frontier, Hash, Signer as _, Time};
use suture_fleet::gates::PlanFile;
use suture_fleet_api::act::{Act, Command, digest};
use suture_fleet_api::node::MemoryAudit;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_host::audit::log_key::LogKey;
use suture_rollout::{Desired, Event, Generation, Node, Order, Term};
use suture_server::database::{Lease, Store};

use crate::Failure;

const PLAN: &str = "version = 1\nstage = [{ count = 1, soak = '1s' }, { percent = 100, soak = '0s' }]";
const ENTRIES_PER_WRITE: usize = 10_000;

/// What the log of `long-log` holds.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Shape {
    /// The entries in the log of `long-log`; after the rollouts they are audits, drains and changes of labels
    #[arg(long, default_value_t = 1_000_000)]
    pub(super) entries: u64,
    /// The completed rollouts in it, each on all nodes
    #[arg(long, default_value_t = 10)]
    pub(super) rollouts: usize,
}

fn acted(id: String, command: Command) -> Record {
    let act = Act { id, reason: String::new(), command, signature: None };
    Record::Acted { by: "cora".to_owned(), role: "commander".to_owned(), act }
}

fn join(node: &Node) -> [Record; 2] {
    let (name, token) = (node.name.clone(), digest(node.name.as_bytes()));
    let invite = Command::Invite { node: node.clone(), token: token.clone(), expires: Timestamp::UNIX_EPOCH };
    [acted(name.clone(), invite), Record::Joined { node: name, key: token.clone(), token }]
}

fn roll_out(name: &str, nodes: &[Node], file: &PlanFile) -> Vec<Record> {
    let (rollout, bundle) = (name.to_owned(), digest(name.as_bytes()));
    let mut records = vec![RolloutRecord::Created(Box::new(file.plan(&bundle, None)))];
    records.extend(nodes.iter().map(|node| RolloutRecord::Event(Event::Joined(node.clone()))));
    records.push(RolloutRecord::Event(Event::StageStarted(1)));
    for (Node { name, .. }, serial) in nodes.iter().zip(1..) {
        let order = Order { generation: Generation { term: Term::default(), serial }, desired: Desired::On };
        records.extend([
            RolloutRecord::Event(Event::Ordered(name.clone(), order)),
            RolloutRecord::Operated {
                node: name.clone(),
                desired: Desired::On,
                pause_us: Some(900),
                notes: Vec::new(),
            },
            RolloutRecord::Event(Event::Confirmed(name.clone())),
        ]);
    }
    records.push(RolloutRecord::Event(Event::Completed));
    let (by, title) = ("cora".to_owned(), "a fix".to_owned());
    let upload = Record::Uploaded { by, bundle: bundle.clone(), statements: digest(b""), title };
    let create =
        acted(rollout.clone(), Command::Create { after: None, rollout, bundle, plan: PLAN.to_owned() });
    [upload, create]
        .into_iter()
        .chain(records.into_iter().map(|record| Record::Rollout(name.to_owned(), record)))
        .collect()
}

fn routine((node, number): (&Node, u64)) -> [Record; 4] {
    let (name, id) = (|| node.name.clone(), number.to_string());
    [
        Record::Audited {
            node: name(),
            audit: MemoryAudit { id: id.clone(), processes: 1, ..MemoryAudit::default() },
        },
        Record::Draining { node: name(), saved: "ready".to_owned() },
        Record::Restored(name()),
        acted(id, Command::Label(node.clone())),
    ]
}

impl Shape {
    /// Appends to the log, and returns its size. The joins and the rollouts are there also if they exceed `entries`.
    pub(super) fn write(&self, store: &mut Store, key: &LogKey, nodes: usize) -> Result<u64, Failure> {
        let Lease::Mine(term) = store.lease("the benchmark", "", Duration::from_hours(1))? else {
            return Err("a server still leads".into());
        };
        let mut tree = Frontier::default();
        for entry in store.entries(0, ENTRIES_PER_WRITE)? {
            tree.push(Hash::of_leaf(&entry), |_, _| {});
        }
        let labels = [("service".to_owned(), "web".to_owned())];
        let node = |number| Node {
            name: format!("node-{number}"),
            labels: labels.clone().into(),
            ..Node::default()
        };
        let (nodes, file): (Vec<_>, _) = ((0..nodes).map(node).collect(), PlanFile::parse(PLAN)?);
        let rollouts =
            (0..self.rollouts).flat_map(|number| roll_out(&format!("fix-{number}"), &nodes, &file));
        let fleet = nodes.iter().flat_map(join).chain(rollouts).map(|record| (true, record));
        let days = nodes.iter().cycle().zip(0..).flat_map(routine).map(|record| (false, record));
        let records = fleet
            .chain(days)
            .zip(tree.size()..)
            .take_while(|((is_needed, _), index)| *is_needed || *index < self.entries);
        let now = Time::from_unix_ms(Timestamp::now().as_millisecond())?;
        let mut entries = records.map(|((_, record), _)| record.draft().at(now).encode()).peekable();
        while entries.peek().is_some() {
            let (first, part) =
                (tree.size(), entries.by_ref().take(ENTRIES_PER_WRITE).collect::<Result<Vec<_>, _>>()?);
            for entry in &part {
                tree.push(Hash::of_leaf(entry), |_, _| {});
            }
            let checkpoint =
                Checkpoint { origin: key.name().to_owned(), size: tree.size(), root: tree.root() };
            store.append(term, first, &part, &checkpoint.sign(key)?.to_string())?;
        }
        store.release(term)?;
        Ok(tree.size())
    }
}
