//! The truth about one machine: its process, the patch in it, and its troubles.

use std::convert::Infallible;
use std::sync::LazyLock;

use suture_activation::{ChainId, Feature, Ledger, MemberId, Node, Reply, Request, Support, Terms, Unit};
use suture_rollout::{Activation, Generation};

use crate::scenario::{Build, FEATURE, Lie, MEMBERS_MAX, Millis, Trouble};

static OLD: Support = Support::new();
static NEW: LazyLock<Support> =
    LazyLock::new(|| Support::new().with(feature(), 1..=1).expect("one feature fits"));

pub(crate) fn feature() -> Feature {
    FEATURE.parse().expect("the name is valid")
}

pub(crate) fn chain_id() -> ChainId {
    ChainId::new(b"simulated").expect("the name is valid")
}

pub(crate) fn terms(activation: &Activation, at: u64) -> Terms {
    let Activation { version, threshold, wait, .. } = *activation;
    let unit = match activation.unit {
        suture_rollout::Unit::Height => Unit::Height,
        suture_rollout::Unit::Term => Unit::Term,
        suture_rollout::Unit::Time => Unit::Time,
    };
    Terms { feature: feature(), version, unit, at, threshold, wait }
}

/// The state of the patch in a process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Code {
    #[default]
    Absent,
    Dark,
    On,
}

impl Code {
    pub(crate) fn support(self) -> &'static Support {
        if self == Self::On { &NEW } else { &OLD }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Host {
    pub(crate) code: Code,
    /// Rises with each start of the process.
    pub(crate) process: u32,
    /// Rises whenever the process or its code changes. It tells outdated timers.
    pub(crate) version: u32,
    /// The last process that the patch has crashed.
    pub(crate) crashed: Option<u32>,
    /// The state that the running operation leads to.
    pub(crate) operation: Option<Code>,
    pub(crate) behind_until: Millis,
    /// Whether a bad patch shows its symptom.
    pub(crate) is_sick: bool,
    pub(crate) troubles: Vec<Trouble>,
    /// The last order that its agent has finished.
    pub(crate) finished: Generation,
    /// The last height that it has voted at. This is its voting state.
    pub(crate) voted: u64,
    /// Its part in an activation.
    pub(crate) validator: Option<Box<Validator>>,
}

impl Host {
    pub(crate) fn has(&self, trouble: Trouble) -> bool {
        self.troubles.contains(&trouble)
    }

    fn has_any(&self, troubles: &[Trouble]) -> bool {
        self.troubles.iter().any(|trouble| troubles.contains(trouble))
    }

    pub(crate) fn has_process(&self) -> bool {
        !self.has_any(&[
            Trouble::Down,
            Trouble::Moved,
            Trouble::Vanished,
            Trouble::Retired,
            Trouble::ProcessDown,
        ])
    }

    pub(crate) fn build(&self) -> Build {
        let upgrade =
            |trouble: &Trouble| if let Trouble::Upgraded(build) = trouble { Some(*build) } else { None };
        self.troubles.iter().rev().find_map(upgrade).unwrap_or(Build::Old)
    }

    /// Whether the hole is closed in its process.
    pub(crate) fn is_protected(&self) -> bool {
        self.code == Code::On || self.has_process() && self.build() == Build::Fixed
    }

    /// Whether its agent would refuse to apply the patch now.
    pub(crate) fn refuses_patch(&self) -> bool {
        self.has_any(&[Trouble::SecondFix, Trouble::Leaver])
    }

    pub(crate) fn has_agent(&self) -> bool {
        !self.has_any(&[
            Trouble::Down,
            Trouble::Moved,
            Trouble::Vanished,
            Trouble::Retired,
            Trouble::AgentDown,
        ])
    }

    pub(crate) fn lie(&self) -> Option<Lie> {
        self.troubles
            .iter()
            .find_map(|trouble| if let Trouble::Lies(lie) = trouble { Some(*lie) } else { None })
    }

    /// Whether the process runs and reaches its peers.
    pub(crate) fn is_connected(&self) -> bool {
        self.has_process()
            && self.operation.is_none()
            && !self.has_any(&[Trouble::Isolated, Trouble::OtherWork, Trouble::Hung])
    }

    /// Whether the library lets it work on the next block.
    pub(crate) fn may_execute(&self) -> bool {
        self.validator.as_ref().is_none_or(|own| own.node.check(&own.ledger, self.code.support()).is_ok())
    }

    /// The socket of the program.
    pub(crate) fn ask(&mut self, request: Request) -> Option<Reply> {
        let (has_process, support) = (self.has_process(), self.code.support());
        let Validator { node, ledger, disk, .. } = &mut **self.validator.as_mut().filter(|_| has_process)?;
        Some(node.handle(request, ledger, support, |bytes| {
            bytes.clone_into(disk);
            Ok::<_, Infallible>(())
        }))
    }
}

/// The real library, as a program hosts it.
#[derive(Debug)]
pub(crate) struct Validator {
    pub(crate) id: MemberId,
    pub(crate) node: Node,
    pub(crate) ledger: Ledger<MEMBERS_MAX>,
    disk: Vec<u8>,
}

impl Validator {
    pub(crate) fn new(number: usize) -> Self {
        let id = MemberId::from(number as u64);
        let node = Node::new(chain_id(), id);
        Self { id, disk: node.encode().to_vec(), node, ledger: Ledger::new(chain_id(), 1) }
    }

    /// Keeps only what was stored.
    pub(crate) fn restart(&mut self) {
        let mut stored = Vec::new();
        self.ledger.encode(|bytes| stored.extend_from_slice(bytes));
        self.ledger = Ledger::decode(&stored, chain_id()).expect("the library reads what it wrote");
        self.node = Node::decode(&self.disk, chain_id(), self.id).expect("the library reads what it wrote");
    }
}
