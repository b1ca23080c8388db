//! The agent in a world of invented processes, whose time passes at once.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use suture_agent::{
    Agent, Bundle, Delta, Effect, End, Goal, Input, Memory, Outcome, PatchState, Probation, Process,
    ProcessRefusal, Settings, Verdict,
};

const OLD: &str = "aaaa";
const NEW: &str = "bbbb";

const APPLY: Goal = Goal::Apply { dark: false, replace: false };

/// A machine with its processes.
struct World {
    agent: Agent,
    now: Duration,
    processes: BTreeMap<i32, Process>,
    /// What each process refuses.
    refuses: Option<&'static str>,
    /// What the check answers, without the patch and with it.
    health: (bool, bool),
    operations: Vec<(Goal, Vec<i32>)>,
    written: Memory,
    warnings: Vec<String>,
}

fn settings(patch: &str) -> Settings {
    Settings::parse(&format!("version = 1\nfolder = \"x\"\n[[patch]]\nbundle = \"*\"\n{patch}")).unwrap()
}

fn bundle() -> Bundle {
    let delta = Delta {
        id: "d1".to_owned(),
        is_for_library: false,
        old: OLD.to_owned(),
        new: NEW.to_owned(),
        bases: Vec::new(),
    };
    Bundle {
        file: "fix.bundle".to_owned(),
        digest: "b1".to_owned(),
        deltas: vec![delta],
        verdict: Verdict::Allowed,
    }
}

impl World {
    fn new(patch: &str) -> Self {
        let mut world = Self {
            agent: Agent::new(Memory::default()),
            now: Duration::ZERO,
            processes: BTreeMap::new(),
            refuses: None,
            health: (true, true),
            operations: Vec::new(),
            written: Memory::default(),
            warnings: Vec::new(),
        };
        world.give(Input::Settings(settings(patch)));
        world.give(Input::Catalog(vec![bundle()]));
        world
    }

    fn start(&mut self, pid: i32) {
        let process = Process {
            pid,
            name: "server".to_owned(),
            program: "/usr/bin/server".to_owned(),
            units: Vec::new(),
            builds: vec![OLD.to_owned()],
            patches: Vec::new(),
        };
        self.processes.insert(pid, process.clone());
        self.give(Input::Seen(vec![process]));
    }

    fn end(&mut self, pid: i32, end: End) {
        if self.processes.remove(&pid).is_some() {
            self.give(Input::Ended { pid, end });
        }
    }

    /// Gives an input, and carries out all that follows from it at this moment.
    fn give(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            for effect in self.agent.step(input, self.now) {
                inputs.extend(self.carry_out(effect));
            }
        }
    }

    fn carry_out(&mut self, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Operate(order) => {
                self.operations.push((order.goal, order.pids.clone()));
                let mut outcomes = Vec::new();
                for pid in order.pids {
                    let is_apply = matches!(order.goal, Goal::Apply { .. });
                    let id = format!("d{}", &order.bundle[1..]);
                    let refusal = self.refuses.filter(|_| is_apply);
                    let has_other = |process: &Process| process.patches.iter().any(|(other, _)| *other != id);
                    let has_other = self.processes.get(&pid).is_some_and(has_other);
                    let makes_room = matches!(order.goal, Goal::Apply { replace: true, .. });
                    let refusal = refusal.or((is_apply && has_other && !makes_room).then_some("order"));
                    if let Some(process) = self.processes.get_mut(&pid).filter(|_| refusal.is_none()) {
                        process.patches = match order.goal {
                            Goal::Apply { dark, .. } => {
                                vec![(id, if dark { PatchState::Off } else { PatchState::On })]
                            }
                            Goal::Off => vec![(id, PatchState::Off)],
                            Goal::Revert => Vec::new(),
                        };
                    }
                    let refusal = refusal.map(|code| ProcessRefusal {
                        code: code.to_owned(),
                        why: "a thread is in the way".to_owned(),
                        help: None,
                    });
                    outcomes.push(Outcome { pid, refusal });
                }
                Some(Input::Operated { order: order.id, outcomes })
            }
            Effect::Look(pids) => {
                let seen = pids.iter().filter_map(|pid| self.processes.get(pid)).cloned();
                Some(Input::Seen(seen.collect()))
            }
            Effect::Check { bundle, check, .. } => {
                let is_patched = self.processes.values().any(|process| !process.patches.is_empty());
                let is_well = if is_patched { self.health.1 } else { self.health.0 };
                let answer = if is_well { Ok(()) } else { Err("no answer".to_owned()) };
                Some(Input::Checked { bundle, check, answer })
            }
            Effect::Remember => {
                self.written = self.agent.memory().clone();
                None
            }
            Effect::Tell(report) => {
                self.warnings.extend(report.is_warning.then_some(report.text));
                None
            }
        }
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(next) = self.agent.wake(self.now).filter(|next| *next <= end) {
            // What is due now is done now, and time goes on.
            self.now = next.max(self.now + Duration::from_millis(1));
            self.give(Input::Tick);
        }
        self.now = end;
        self.give(Input::Tick);
    }

    fn state(&self, pid: i32) -> PatchState {
        self.processes[&pid].patches.first().map_or(PatchState::Absent, |(_, state)| *state)
    }

    fn probation(&self) -> Probation {
        self.agent.status().bundles[0].probation
    }
}

const CHECK: &str = "probation = \"1m\"\n[[patch.check]]\ntcp = \"x\"\nfailures = 2\n";

#[test]
fn what_needs_a_patch_gets_it_once_and_again_after_a_restart() {
    let mut world = World::new("");
    world.start(1);
    world.start(2);
    assert_eq!((world.state(1), world.state(2)), (PatchState::On, PatchState::On));
    let operations = world.operations.len();
    world.give(Input::Settings(settings("")));
    world.give(Input::Catalog(vec![bundle()]));
    world.pass(Duration::from_mins(5));
    assert_eq!(world.operations.len(), operations, "the same state changes nothing");
    assert_eq!(world.probation(), Probation::Passed);
    world.end(1, End::Well);
    world.start(3);
    assert_eq!(world.state(3), PatchState::On);
}

#[test]
fn the_state_that_is_written_is_the_state_that_is() {
    let mut world = World::new("state = \"off\"\n");
    world.start(1);
    assert_eq!(world.state(1), PatchState::Off);
    world.give(Input::Settings(settings("state = \"on\"\n")));
    assert_eq!(world.state(1), PatchState::On);
    world.give(Input::Settings(settings("state = \"off\"\n")));
    assert_eq!(world.state(1), PatchState::Off);
    world.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(world.state(1), PatchState::Absent);
    assert_eq!(
        world.operations.iter().map(|(goal, _)| *goal).collect::<Vec<_>>(),
        [Goal::Apply { dark: true, replace: false }, APPLY, Goal::Off, Goal::Revert]
    );
}

#[test]
fn a_patch_that_makes_a_program_ill_is_switched_off_taken_out_and_not_tried_again() {
    let mut world = World::new(CHECK);
    world.health = (true, false);
    world.start(1);
    world.pass(Duration::from_secs(30));
    assert_eq!(world.state(1), PatchState::Absent);
    let goals: Vec<Goal> = world.operations.iter().map(|(goal, _)| *goal).collect();
    assert_eq!(goals, [APPLY, Goal::Off, Goal::Revert]);
    assert_eq!(world.probation(), Probation::Failed);
    assert!(world.warnings.iter().any(|warning| warning.contains("no answer")), "{:?}", world.warnings);
    // The next agent knows it too.
    world.agent = Agent::new(world.written.clone());
    world.give(Input::Settings(settings(CHECK)));
    world.give(Input::Catalog(vec![bundle()]));
    world.start(2);
    world.pass(Duration::from_mins(10));
    assert_eq!(world.state(2), PatchState::Absent);
    // Until somebody says so.
    world.health = (true, true);
    world.give(Input::Retry("fix.bundle".to_owned()));
    world.pass(Duration::from_mins(10));
    assert_eq!((world.state(2), world.probation()), (PatchState::On, Probation::Passed));
}

#[test]
fn nothing_is_applied_to_a_program_that_is_ill_already() {
    let mut world = World::new(CHECK);
    world.health = (false, false);
    world.start(1);
    world.pass(Duration::from_mins(3));
    assert_eq!(world.state(1), PatchState::Absent);
    assert!(world.agent.status().bundles[0].why.as_deref().unwrap().contains("already without the patch"));
    world.health = (true, true);
    world.pass(Duration::from_mins(3));
    assert_eq!((world.state(1), world.probation()), (PatchState::On, Probation::Passed));
}

#[test]
fn a_crash_on_probation_takes_the_patch_back_from_all() {
    let mut world = World::new("");
    world.start(1);
    world.start(2);
    world.end(1, End::Crashed("signal 11".to_owned()));
    assert_eq!(world.state(2), PatchState::Absent);
    world.start(3);
    assert_eq!(world.state(3), PatchState::Absent);
}

#[test]
fn a_program_that_crashes_again_and_again_is_left_alone() {
    let mut world = World::new("");
    world.start(1);
    world.pass(Duration::from_mins(5));
    for pid in 2..5 {
        world.start(pid);
        assert_eq!(world.state(pid), PatchState::On);
        world.end(pid, End::Crashed("signal 11".to_owned()));
    }
    world.start(5);
    world.pass(Duration::from_hours(1));
    assert_eq!(world.state(5), PatchState::Absent);
    assert_eq!(world.state(1), PatchState::On, "what works is left as it is");
    world.give(Input::Retry("b1".to_owned()));
    assert_eq!(world.state(5), PatchState::On);
}

#[test]
fn a_patch_that_crashes_before_anybody_has_seen_it_causes_no_crash_loop() {
    for answer_comes_first in [false, true] {
        let mut world = World::new("");
        world.start(1);
        world.pass(Duration::from_mins(5));
        let mut crashes = 0;
        for pid in 2..20 {
            let process = Process { pid, patches: Vec::new(), ..world.processes[&1].clone() };
            let effects = world.agent.step(Input::Seen(vec![process]), world.now);
            let [Effect::Operate(order)] = &effects[..] else { break };
            let mut inputs = [
                Input::Ended { pid, end: End::Crashed("signal 11".to_owned()) },
                Input::Operated { order: order.id, outcomes: vec![Outcome { pid, refusal: None }] },
            ];
            inputs.rotate_left(answer_comes_first.into());
            inputs.into_iter().for_each(|input| world.give(input));
            crashes += 1;
        }
        assert_eq!(crashes, 3);
    }
}

#[test]
fn restarts_that_people_ask_for_are_no_crashes() {
    let mut world = World::new("");
    for pid in 1..20 {
        world.start(pid);
        assert_eq!(world.state(pid), PatchState::On);
        world.end(pid, End::Well);
    }
}

#[test]
fn a_refusal_is_tried_again_ever_more_rarely() {
    let mut world = World::new("");
    world.refuses = Some("busy");
    world.start(1);
    world.pass(Duration::from_hours(1));
    let tried = world.operations.len();
    assert!((8..20).contains(&tried), "{tried}");
    assert_eq!(world.warnings.len(), 1, "{:?}", world.warnings);
    world.refuses = None;
    world.pass(Duration::from_mins(11));
    assert_eq!(world.state(1), PatchState::On);
}

#[test]
fn what_the_policy_refuses_is_not_applied_and_can_be_taken_out() {
    let mut world = World::new("");
    world.start(1);
    let refused = Verdict::Refused { code: "policy".to_owned(), why: "x".to_owned(), help: None };
    world.give(Input::Catalog(vec![Bundle { verdict: refused, ..bundle() }]));
    world.start(2);
    assert_eq!((world.state(1), world.state(2)), (PatchState::On, PatchState::Absent));
    world.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(world.state(1), PatchState::Absent);
}

#[test]
fn a_bundle_whose_file_is_gone_can_still_be_taken_out() {
    let mut world = World::new("");
    world.start(1);
    world.give(Input::Catalog(Vec::new()));
    assert_eq!(world.state(1), PatchState::On);
    world.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(world.state(1), PatchState::Absent);
}

/// The second bundle for the same build, with all that the first has.
fn newer_bundle() -> Bundle {
    let mut newer = Bundle { file: "fix-2.bundle".to_owned(), digest: "b2".to_owned(), ..bundle() };
    "d2".clone_into(&mut newer.deltas[0].id);
    newer
}

#[test]
fn a_newer_bundle_takes_the_place_of_the_older_and_gives_it_back_if_it_fails() {
    let mut world = World::new(CHECK);
    let older = Bundle { file: "fix-1.bundle".to_owned(), ..bundle() };
    world.give(Input::Catalog(vec![older.clone()]));
    world.start(1);
    world.pass(Duration::from_mins(5));
    world.give(Input::Catalog(vec![older, newer_bundle()]));
    let patch = |world: &World| world.processes[&1].patches.first().map(|(id, _)| id.clone());
    world.pass(Duration::from_secs(5));
    assert_eq!(patch(&world).as_deref(), Some("d2"));
    assert!(!world.operations.iter().any(|(goal, _)| *goal == Goal::Revert), "no moment without a patch");
    world.health = (true, false);
    world.pass(Duration::from_secs(5));
    world.health = (true, true);
    world.pass(Duration::from_secs(5));
    assert_eq!(patch(&world).as_deref(), Some("d1"));
}

#[test]
fn what_somebody_else_has_put_in_is_not_taken_out() {
    let mut world = World::new("");
    let mut process = Process {
        pid: 1,
        name: "server".to_owned(),
        program: "/usr/bin/server".to_owned(),
        units: Vec::new(),
        builds: vec![OLD.to_owned()],
        patches: vec![("by-hand".to_owned(), PatchState::On)],
    };
    world.processes.insert(1, process.clone());
    world.give(Input::Seen(vec![process.clone()]));
    world.pass(Duration::from_mins(5));
    assert_eq!(world.processes[&1].patches, process.patches);
    process.patches.clear();
    world.processes.insert(1, process);
    world.give(Input::Seen(world.processes.values().cloned().collect()));
    world.pass(Duration::from_mins(11));
    assert_eq!(world.state(1), PatchState::On);
}

/// Something that happens to a machine.
#[derive(Debug, Clone)]
enum Happening {
    Start(i32),
    End(i32, bool),
    Settings(&'static str),
    Refusing(bool),
    Health(bool),
    Time(u64),
    NewAgent,
}

fn happenings() -> impl Strategy<Value = Vec<Happening>> {
    let one = prop_oneof![
        4 => (1..9).prop_map(Happening::Start),
        2 => (1..9, any::<bool>()).prop_map(|(pid, crashed)| Happening::End(pid, crashed)),
        1 => prop::sample::select(vec!["", "state = \"off\"\n", "state = \"removed\"\n", CHECK])
            .prop_map(Happening::Settings),
        1 => any::<bool>().prop_map(Happening::Refusing),
        1 => any::<bool>().prop_map(Happening::Health),
        3 => (0_u64..100).prop_map(Happening::Time),
        1 => Just(Happening::NewAgent),
    ];
    prop::collection::vec(one, 1..60)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, rng_seed: prop::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

    /// Whatever has happened: when the world is well again, each process is as the settings say, or the status says why not.
    #[test]
    fn it_converges_from_any_state(happenings in happenings()) {
        let mut world = World::new("");
        let mut wanted = "";
        for happening in happenings {
            match happening {
                Happening::Start(pid) if !world.processes.contains_key(&pid) => world.start(pid),
                Happening::Start(_) => {}
                Happening::End(pid, true) => world.end(pid, End::Crashed("signal 11".to_owned())),
                Happening::End(pid, false) => world.end(pid, End::Well),
                Happening::Settings(patch) => {
                    wanted = patch;
                    world.give(Input::Settings(settings(patch)));
                }
                Happening::Refusing(refuses) => world.refuses = refuses.then_some("busy"),
                Happening::Health(is_well) => world.health = (is_well, is_well),
                Happening::Time(seconds) => world.pass(Duration::from_secs(seconds)),
                Happening::NewAgent => {
                    world.agent = Agent::new(world.written.clone());
                    world.give(Input::Settings(settings(wanted)));
                    world.give(Input::Catalog(vec![bundle()]));
                    world.give(Input::Seen(world.processes.values().cloned().collect()));
                }
            }
        }
        world.refuses = None;
        world.health = (true, true);
        world.pass(Duration::from_mins(30));
        let status = world.agent.status();
        let failed = status.bundles[0].probation == Probation::Failed;
        for process in &status.bundles[0].processes {
            let expected = match wanted {
                _ if failed => PatchState::Absent,
                "state = \"off\"\n" => PatchState::Off,
                "state = \"removed\"\n" => PatchState::Absent,
                _ => PatchState::On,
            };
            prop_assert!(
                process.state == expected || process.why.is_some(),
                "{process:?} in {wanted:?}, failed: {failed}"
            );
            prop_assert_eq!(process.state, world.state(process.pid));
        }
        let operations = world.operations.len();
        world.pass(Duration::from_mins(30));
        prop_assert_eq!(world.operations.len(), operations, "it has come to rest");
    }
}
