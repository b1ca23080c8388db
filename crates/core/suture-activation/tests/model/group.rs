//! The states, steps and properties of the model.

use std::sync::{Mutex, MutexGuard};

use stateright::{Model, Property};

use crate::world::{Flaw, HONEST, Id, Process, REQUESTS, Sent, Tip, World};

pub(crate) const ONE_RULE: &str = "no two honest nodes apply different rules at one height";
pub(crate) const STAYS_OFF: &str = "called off means off everywhere";
const HEIGHTS_MAX: usize = 6;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The heights that the coordinator names, each after a node has reported the one before as called
    /// off. The chain ends with the last one.
    pub(crate) points: &'static [u64],
    pub(crate) wait: u64,
    pub(crate) threshold: u8,
    /// So many honest nodes are unsteady. The others have the patch, and execute each block at once.
    pub(crate) unsteady: usize,
    /// Whether a restart can lose the last block.
    pub(crate) goes_back: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    processes: [Process; HONEST],
    sent: Sent,
    tip: Tip,
    height: u8,
    /// The ledger before each block that a node may still need.
    chain: [Id; HEIGHTS_MAX],
    /// One bit for each height that some node has executed under the old rule, or under the new one.
    old_rule: u8,
    new_rule: u8,
    /// One bit for each point that some node has reported as called off, or as activated.
    called_off: u8,
    activated: u8,
    /// Whether a restart has read something else than what was written.
    misread: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Step {
    Request { member: usize, point: usize, kind: usize },
    Decide(Tip),
    Execute(usize),
    Patch(usize),
    Restart { member: usize, height: usize },
}

pub(crate) struct Group {
    bounds: Bounds,
    last: usize,
    world: Mutex<World>,
}

impl Group {
    pub(crate) fn new(bounds: Bounds, flaw: Option<Flaw>) -> Self {
        let world = Mutex::new(World::new(bounds.points, bounds.wait, bounds.threshold, flaw));
        Self { bounds, last: *bounds.points.last().unwrap() as usize, world }
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// The steps that a fair network and a working agent take in the end. Each is possible only finitely often.
    fn fair_steps(&self, state: &State, steps: &mut Vec<Step>) {
        let (mut world, mut voters) = (self.world(), 0);
        for (member, process) in state.processes.into_iter().enumerate() {
            let view = world.view(process);
            if !process.patched {
                steps.push(Step::Patch(member));
            }
            if view.may_work && view.height < state.height.into() {
                steps.push(Step::Execute(member));
            } else if view.may_work {
                voters += 1;
            }
        }
        if voters >= 2 && usize::from(state.height) <= self.last {
            steps.extend(world.successors(state.tip, state.sent).iter().copied().map(Step::Decide));
        }
    }

    fn execute(&self, state: &mut State, member: usize) {
        let view = self.world().view(state.processes[member]);
        *(if view.applies_new_rule { &mut state.new_rule } else { &mut state.old_rule }) |= 1 << view.height;
        state.processes[member].ledger = state.chain[view.height + 1];
        self.observe(state, member);
    }

    /// Sends the signals of a node, and notes all that it would report.
    fn observe(&self, state: &mut State, member: usize) {
        let view = self.world().view(state.processes[member]);
        state.sent[member] |= view.signals;
        state.called_off |= view.called_off;
        state.activated |= view.activated;
    }

    /// Merges states that differ only in what no step will read.
    fn forget(&self, state: &mut State) {
        if usize::from(state.height) > self.last {
            state.sent = [0; HONEST];
        }
        if !self.bounds.goes_back {
            let mut world = self.world();
            let unsteady = state.processes[..self.bounds.unsteady].iter();
            let lowest = unsteady.map(|process| world.view(*process).height).min();
            state.chain[..lowest.unwrap_or(state.height.into())].fill(0);
        }
    }

    fn ends(&self, state: &State) -> bool {
        if state.processes.iter().any(|process| !process.patched) {
            return true;
        }
        let mut steps = Vec::new();
        self.fair_steps(state, &mut steps);
        let has_ended = |process: &Process| {
            let view = self.world().view(*process);
            let all_off = view.called_off.count_ones() as usize == self.bounds.points.len();
            view.height > self.last && view.may_work && (all_off || view.activated != 0)
        };
        !steps.is_empty() || state.processes.iter().all(has_ended)
    }
}

impl Model for Group {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            processes: [0, 1, 2].map(|member| self.world().start(member, member >= self.bounds.unsteady)),
            sent: [0; HONEST],
            tip: Tip::default(),
            height: 1,
            chain: [0; HEIGHTS_MAX],
            old_rule: 0,
            new_rule: 0,
            called_off: 0,
            activated: 0,
            misread: false,
        }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        self.fair_steps(state, steps);
        for (member, process) in state.processes.into_iter().enumerate() {
            let view = self.world().view(process);
            let named = 1 + state.called_off.trailing_ones() as usize;
            for (point, after) in view.after.iter().enumerate().take(self.bounds.points.len().min(named)) {
                let changes = (0..REQUESTS.len()).filter(|kind| after[*kind] != process.node);
                steps.extend(changes.map(|kind| Step::Request { member, point, kind }));
            }
            if member < self.bounds.unsteady {
                steps.push(Step::Restart { member, height: view.height });
                if view.height < state.height.into() {
                    steps.push(Step::Restart { member, height: state.height.into() });
                }
                if self.bounds.goes_back && view.height > 1 {
                    steps.push(Step::Restart { member, height: view.height - 1 });
                }
            }
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = *state;
        match step {
            Step::Request { member, point, kind } => {
                next.processes[member].node = self.world().view(state.processes[member]).after[point][kind];
                self.observe(&mut next, member);
            }
            Step::Decide(tip) => {
                (next.tip, next.height) = (tip, state.height + 1);
                next.chain[usize::from(next.height)] = tip.ledger;
                (self.bounds.unsteady..HONEST).for_each(|member| self.execute(&mut next, member));
            }
            Step::Execute(member) => self.execute(&mut next, member),
            Step::Patch(member) => {
                next.processes[member].patched = true;
                self.observe(&mut next, member);
            }
            Step::Restart { member, height } => {
                let written =
                    Process { ledger: state.chain[height], patched: false, ..state.processes[member] };
                next.processes[member] = self.world().restart(member, written.node, written.ledger);
                next.misread |= next.processes[member] != written;
                self.observe(&mut next, member);
            }
        }
        self.forget(&mut next);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::<Self>::always(ONE_RULE, |_, state| state.old_rule & state.new_rule == 0),
            Property::<Self>::always(STAYS_OFF, |_, state| state.called_off & state.activated == 0),
            Property::<Self>::always("nobody activates without a quorum", |_, state| {
                !state.tip.lacked_quorum && (state.new_rule == 0 || state.activated != 0)
            }),
            Property::<Self>::always("one member can't veto a quorum", |_, state| !state.tip.was_vetoed),
            Property::<Self>::always("a restart reads what was written", |_, state| !state.misread),
            // The checker's `eventually` misses paths that join. Fair steps run out, so this is equivalent.
            Property::<Self>::always("with a fair network it ends", Self::ends),
            Property::<Self>::sometimes("the new rule is applied", |_, state| state.new_rule != 0),
            Property::<Self>::sometimes("all commit, and a call-off still wins", |group, state| {
                state.sent.iter().all(|sent| sent & 1 == 1)
                    && state.called_off & 1 == 1
                    && u64::from(state.height) <= group.bounds.points[0]
                    && state.sent.iter().any(|sent| sent & 2 == 2)
            }),
            Property::<Self>::sometimes("a call-off comes too late", |_, state| {
                state.activated & 1 == 1 && state.sent.iter().all(|sent| sent & 2 == 2)
            }),
        ];
        if self.bounds.unsteady > 0 {
            properties.push(Property::<Self>::sometimes("a node stops", |group, state| {
                let view = group.world().view(state.processes[0]);
                view.stopped && !view.may_work
            }));
        }
        if self.bounds.points.len() > 1 {
            properties.push(Property::<Self>::sometimes("a later point activates", |_, state| {
                (state.called_off, state.activated) == (1, 2)
            }));
        }
        properties
    }
}
