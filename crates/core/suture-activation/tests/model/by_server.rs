//! Checks every run of an activation that the server decides, for programs without the library.
//!
//! - The server arms, approves and calls off at any time. Each of its messages and each report may be late or lost.
//! - Each member reaches the point at any time, and its process may restart with an empty patch.
//!
//! It is a model of the protocol, and shares no code with the agent or the rollout.

use stateright::{Checker, Model, Property};

const MEMBERS: usize = 3;
const ONE_RULE: &str = "all members apply one rule at the point";

/// What the server says. A node takes only a later one than it has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Said {
    #[default]
    Nothing,
    Arm,
    Approved,
    Decided,
    Off,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Member {
    /// What its agent has stored.
    knows: Said,
    /// What its patch was told. `None` after a restart.
    told: Option<Said>,
    /// Whether the server has heard that it is armed.
    is_counted: bool,
    /// Whether it has applied the new rule at the point, once it is there.
    applied: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct World {
    said: Vec<Said>,
    members: [Member; MEMBERS],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Say(Said),
    Hear(usize, Said),
    Tell(usize),
    Report(usize),
    Reach(usize),
    Restart(usize),
}

/// A part of the protocol that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    NeverStops,
    TakesApprovalAsOutcome,
    DecidesWithAQuorum,
    ArmsAfterThePoint,
    CallsOffAfterDeciding,
    /// A restarted process reaches the point before its agent has patched it. The manual names this limit.
    RunsBeforeItIsPatched,
}

struct Protocol(Option<Flaw>);

impl Protocol {
    fn has(&self, flaw: Flaw) -> bool {
        self.0 == Some(flaw)
    }

    fn may_say(&self, world: &World, said: Said) -> bool {
        let armed = world.members.iter().filter(|member| member.is_counted).count();
        match (world.said.last(), said) {
            (None, Said::Arm) | (Some(Said::Arm | Said::Approved), Said::Off) => true,
            (Some(Said::Arm), Said::Approved) => armed >= MEMBERS - 1,
            (Some(Said::Approved), Said::Decided) => armed == MEMBERS || self.has(Flaw::DecidesWithAQuorum),
            (Some(Said::Decided), Said::Off) => self.has(Flaw::CallsOffAfterDeciding),
            _ => false,
        }
    }

    /// Whether the new rule holds at the point. `None` if the patch waits.
    fn answer(&self, told: Option<Said>) -> Option<bool> {
        match told {
            Some(Said::Nothing | Said::Off) => Some(false),
            Some(Said::Decided) => Some(true),
            Some(Said::Approved) if self.has(Flaw::TakesApprovalAsOutcome) => Some(true),
            Some(Said::Arm | Said::Approved) => self.has(Flaw::NeverStops).then_some(false),
            None => self.has(Flaw::RunsBeforeItIsPatched).then_some(false),
        }
    }
}

impl Model for Protocol {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            said: Vec::new(),
            members: [Member { told: Some(Said::Nothing), ..Member::default() }; MEMBERS],
        }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let all = [Said::Arm, Said::Approved, Said::Decided, Said::Off];
        steps.extend(all.into_iter().filter(|said| self.may_say(world, *said)).map(Step::Say));
        for at in 0..MEMBERS {
            steps.extend(world.said.iter().map(|said| Step::Hear(at, *said)));
            steps.extend([Step::Tell, Step::Report, Step::Reach, Step::Restart].map(|step| step(at)));
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        let members = &mut next.members;
        match step {
            Step::Say(said) => next.said.push(said),
            Step::Hear(at, _) if members[at].knows == Said::Decided => {}
            Step::Hear(at, said) => members[at].knows = members[at].knows.max(said),
            Step::Tell(at) => members[at].told = Some(members[at].knows),
            Step::Report(at) => {
                let is_in_time = members[at].applied.is_none() || self.has(Flaw::ArmsAfterThePoint);
                members[at].is_counted |=
                    is_in_time && matches!(members[at].told, Some(Said::Arm | Said::Approved));
            }
            Step::Reach(at) => members[at].applied = members[at].applied.or(self.answer(members[at].told)),
            Step::Restart(at) => members[at].told = None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn count(world: &World, is_new: bool) -> usize {
            world.members.iter().filter(|member| member.applied == Some(is_new)).count()
        }
        vec![
            Property::always(ONE_RULE, |_, world| count(world, true) == 0 || count(world, false) == 0),
            Property::always("a new rule needs the approval, and no call-off", |_, world: &World| {
                count(world, true) == 0 || world.said == [Said::Arm, Said::Approved, Said::Decided]
            }),
            Property::sometimes("the rule changes", |_, world| count(world, true) == MEMBERS),
            Property::sometimes("an approved point is called off", |_, world: &World| {
                count(world, false) == MEMBERS && world.said == [Said::Arm, Said::Approved, Said::Off]
            }),
        ]
    }
}

#[test]
fn the_properties_hold() {
    Protocol(None).checker().spawn_dfs().join().assert_properties();
}

#[test]
fn each_part_of_the_protocol_is_needed() {
    use Flaw::{
        ArmsAfterThePoint, CallsOffAfterDeciding, DecidesWithAQuorum, NeverStops, RunsBeforeItIsPatched,
        TakesApprovalAsOutcome,
    };
    for flaw in [
        NeverStops,
        TakesApprovalAsOutcome,
        DecidesWithAQuorum,
        ArmsAfterThePoint,
        CallsOffAfterDeciding,
        RunsBeforeItIsPatched,
    ] {
        let until = stateright::HasDiscoveries::AnyOf([ONE_RULE].into());
        let checker = Protocol(Some(flaw)).checker().finish_when(until).spawn_bfs().join();
        assert!(checker.discovery(ONE_RULE).is_some(), "{flaw:?}");
    }
}
