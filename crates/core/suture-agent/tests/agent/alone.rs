//! An agent without a server.

mod harm;

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use suture_agent::{
    Agent, Bundle, DataBoundary, Effect, End, Goal, Input, Memory, Outcome, PatchState, Probation, Process,
    Refusal, Settings, Verdict,
};

use crate::deltas::delta;

const OLD: &str = "aaaa";
const NEW: &str = "bbbb";

const APPLY: Goal = Goal::Apply { dark: false, replace: false };

/// A machine with its processes.
struct Simulation {
    agent: Agent,
    now: Duration,
    processes: BTreeMap<i32, Process>,
    /// The refusal that every process returns, if any.
    refuses: Option<&'static str>,
    /// The result of the health check without and with the patch.
    health: (bool, bool),
    operations: Vec<(Goal, Vec<i32>)>,
    written: Memory,
    warnings: Vec<String>,
}

fn settings(patch: &str) -> Settings {
    Settings::parse(&format!("version = 1\nfolder = \"x\"\n[[patch]]\nbundle = \"*\"\n{patch}")).unwrap()
}

fn bundle() -> Bundle {
    let delta = delta("d1", (OLD, NEW), &[], "f=1");
    Bundle {
        file: "fix.bundle".to_owned(),
        digest: "b1".to_owned(),
        deltas: vec![delta],
        verdict: Verdict::Allowed,
        data: DataBoundary::default(),
        method: suture_patch::Method::Live,
        switch_on: suture_agent::SwitchOn::Stages,
    }
}

impl Simulation {
    fn new(patch: &str) -> Self {
        let mut sim = Self {
            agent: Agent::new(Memory::default()),
            now: Duration::ZERO,
            processes: BTreeMap::new(),
            refuses: None,
            health: (true, true),
            operations: Vec::new(),
            written: Memory::default(),
            warnings: Vec::new(),
        };
        sim.give(Input::Settings(settings(patch)));
        sim.give(Input::Catalog(vec![bundle()]));
        sim
    }

    fn start(&mut self, pid: i32) {
        let process = Process {
            pid,
            name: "server".to_owned(),
            program: "/usr/bin/server".to_owned(),
            units: Vec::new(),
            builds: vec![OLD.to_owned()],
            patches: Vec::new(),
            old_code: Vec::new(),
            main: String::new(),
            user: 0,
            origin: suture_agent::Origin::default(),
        };
        self.processes.insert(pid, process.clone());
        self.give(Input::Seen(vec![process]));
    }

    fn end(&mut self, pid: i32, end: End) {
        if self.processes.remove(&pid).is_some() {
            self.give(Input::Ended { pid, end });
        }
    }

    /// Feeds in an input and executes all immediate effects.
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
                    let refusal = refusal.map(|code| Refusal {
                        code: code.to_owned(),
                        why: "a thread is in the way".to_owned(),
                        help: None,
                    });
                    outcomes.push(Outcome { pid, refusal, pause_us: 0 });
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
            // Advance the clock even if something is already due.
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
fn a_process_is_patched_once_and_again_after_a_restart() {
    let mut sim = Simulation::new("");
    sim.start(1);
    sim.start(2);
    assert_eq!((sim.state(1), sim.state(2)), (PatchState::On, PatchState::On));
    let operations = sim.operations.len();
    sim.give(Input::Settings(settings("")));
    sim.give(Input::Catalog(vec![bundle()]));
    sim.pass(Duration::from_mins(5));
    assert_eq!(sim.operations.len(), operations, "the same state changes nothing");
    assert_eq!(sim.probation(), Probation::Passed);
    sim.end(1, End::Well);
    sim.start(3);
    assert_eq!(sim.state(3), PatchState::On);
}

#[test]
fn processes_follow_the_configured_state() {
    let mut sim = Simulation::new("state = \"off\"\n");
    sim.start(1);
    assert_eq!(sim.state(1), PatchState::Off);
    sim.give(Input::Settings(settings("state = \"on\"\n")));
    assert_eq!(sim.state(1), PatchState::On);
    sim.give(Input::Settings(settings("state = \"off\"\n")));
    assert_eq!(sim.state(1), PatchState::Off);
    sim.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(sim.state(1), PatchState::Absent);
    assert_eq!(
        sim.operations.iter().map(|(goal, _)| *goal).collect::<Vec<_>>(),
        [Goal::Apply { dark: true, replace: false }, APPLY, Goal::Off, Goal::Revert]
    );
}

#[test]
fn an_unhealthy_patch_is_switched_off_reverted_and_not_retried() {
    let mut sim = Simulation::new(CHECK);
    sim.health = (true, false);
    sim.start(1);
    sim.pass(Duration::from_secs(30));
    assert_eq!(sim.state(1), PatchState::Absent);
    let goals: Vec<Goal> = sim.operations.iter().map(|(goal, _)| *goal).collect();
    assert_eq!(goals, [APPLY, Goal::Off, Goal::Revert]);
    assert_eq!(sim.probation(), Probation::Failed);
    assert!(sim.warnings.iter().any(|warning| warning.contains("no answer")), "{:?}", sim.warnings);
    // The failure survives a restart of the agent.
    sim.agent = Agent::new(sim.written.clone());
    sim.give(Input::Settings(settings(CHECK)));
    sim.give(Input::Catalog(vec![bundle()]));
    sim.start(2);
    sim.pass(Duration::from_mins(10));
    assert_eq!(sim.state(2), PatchState::Absent);
    // A retry clears it.
    sim.health = (true, true);
    sim.give(Input::Retry("fix.bundle".to_owned()));
    sim.pass(Duration::from_mins(10));
    assert_eq!((sim.state(2), sim.probation()), (PatchState::On, Probation::Passed));
}

#[test]
fn an_unhealthy_program_is_not_patched() {
    let mut sim = Simulation::new(CHECK);
    sim.health = (false, false);
    sim.start(1);
    sim.pass(Duration::from_mins(3));
    assert_eq!(sim.state(1), PatchState::Absent);
    assert!(sim.agent.status().bundles[0].why.as_deref().unwrap().contains("already without the patch"));
    sim.health = (true, true);
    sim.pass(Duration::from_mins(3));
    assert_eq!((sim.state(1), sim.probation()), (PatchState::On, Probation::Passed));
}

#[test]
fn a_crash_on_probation_takes_the_patch_back_from_all() {
    let mut sim = Simulation::new("");
    sim.start(1);
    sim.start(2);
    sim.end(1, End::Crashed("signal 11".to_owned()));
    assert_eq!(sim.state(2), PatchState::Absent);
    sim.start(3);
    assert_eq!(sim.state(3), PatchState::Absent);
}

#[test]
fn a_program_that_crashes_again_and_again_is_left_alone() {
    let mut sim = Simulation::new("");
    sim.start(1);
    sim.pass(Duration::from_mins(5));
    for pid in 2..5 {
        sim.start(pid);
        assert_eq!(sim.state(pid), PatchState::On);
        sim.end(pid, End::Crashed("signal 11".to_owned()));
    }
    sim.start(5);
    sim.pass(Duration::from_hours(1));
    assert_eq!(sim.state(5), PatchState::Absent);
    assert_eq!(sim.state(1), PatchState::On, "what works is left as it is");
    sim.give(Input::Retry("b1".to_owned()));
    assert_eq!(sim.state(5), PatchState::On);
}

#[test]
fn a_patch_that_crashes_before_anybody_has_seen_it_causes_no_crash_loop() {
    for answer_comes_first in [false, true] {
        let mut sim = Simulation::new("");
        sim.start(1);
        sim.pass(Duration::from_mins(5));
        let mut crashes = 0;
        for pid in 2..20 {
            let process = Process { pid, patches: Vec::new(), ..sim.processes[&1].clone() };
            let effects = sim.agent.step(Input::Seen(vec![process]), sim.now);
            let [Effect::Operate(order)] = &effects[..] else { break };
            let mut inputs = [
                Input::Ended { pid, end: End::Crashed("signal 11".to_owned()) },
                Input::Operated {
                    order: order.id,
                    outcomes: vec![Outcome { pid, refusal: None, pause_us: 0 }],
                },
            ];
            inputs.rotate_left(answer_comes_first.into());
            for input in inputs {
                sim.give(input);
            }
            crashes += 1;
        }
        assert_eq!(crashes, 3);
    }
}

#[test]
fn restarts_that_people_ask_for_are_no_crashes() {
    let mut sim = Simulation::new("");
    for pid in 1..20 {
        sim.start(pid);
        assert_eq!(sim.state(pid), PatchState::On);
        sim.end(pid, End::Well);
    }
}

#[test]
fn a_refusal_is_tried_again_ever_more_rarely() {
    let mut sim = Simulation::new("");
    sim.refuses = Some("busy");
    sim.start(1);
    sim.pass(Duration::from_hours(1));
    let tried = sim.operations.len();
    assert!((8..20).contains(&tried), "{tried}");
    assert_eq!(sim.warnings.len(), 1, "{:?}", sim.warnings);
    sim.refuses = None;
    sim.pass(Duration::from_mins(11));
    assert_eq!(sim.state(1), PatchState::On);
}

#[test]
fn a_refused_bundle_is_not_applied_and_can_be_reverted() {
    let mut sim = Simulation::new("");
    sim.start(1);
    let refused = Verdict::Refused { code: "policy".to_owned(), why: "x".to_owned(), help: None };
    sim.give(Input::Catalog(vec![Bundle { verdict: refused, ..bundle() }]));
    sim.start(2);
    assert_eq!((sim.state(1), sim.state(2)), (PatchState::On, PatchState::Absent));
    sim.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(sim.state(1), PatchState::Absent);
}

#[test]
fn a_bundle_whose_file_is_gone_can_still_be_taken_out() {
    let mut sim = Simulation::new("");
    sim.start(1);
    sim.give(Input::Catalog(Vec::new()));
    assert_eq!(sim.state(1), PatchState::On);
    sim.give(Input::Settings(settings("state = \"removed\"\n")));
    assert_eq!(sim.state(1), PatchState::Absent);
}

/// A second bundle for the same build.
fn second(changes: &str) -> Bundle {
    let deltas = vec![delta("d2", (OLD, "newer"), &[], changes)];
    Bundle { file: "fix-2.bundle".to_owned(), digest: "b2".to_owned(), deltas, ..bundle() }
}

/// One with all that the first has.
fn newer_bundle() -> Bundle {
    second("f=1 g=1")
}

#[test]
fn a_bundle_that_lacks_the_running_fix_is_refused_until_a_person_takes_that_one_away() {
    let mut sim = Simulation::new("");
    let older = Bundle { file: "fix-1.bundle".to_owned(), ..bundle() };
    let patch = |sim: &Simulation, pid| sim.processes[&pid].patches[0].0.clone();
    sim.give(Input::Catalog(vec![older.clone()]));
    sim.start(1);
    sim.give(Input::Catalog(vec![older, second("f=2")]));
    sim.start(2);
    sim.pass(Duration::from_mins(5));
    assert_eq!([1, 2].map(|pid| patch(&sim, pid)), ["d1", "d1"]);
    let [warning] = &sim.warnings[..] else { panic!("{:?}", sim.warnings) };
    assert!(warning.contains("both change f") && warning.contains("build --base fix-1.bundle"), "{warning}");
    assert!(sim.agent.status().bundles[1].processes[0].why.as_ref().unwrap().contains("fix-1.bundle"));

    sim.give(Input::Catalog(vec![second("f=2")]));
    sim.pass(Duration::from_secs(5));
    assert_eq!([1, 2].map(|pid| patch(&sim, pid)), ["d2", "d2"]);
    assert!(sim.warnings[1].contains("drops the fix of `fix-1.bundle`"), "{:?}", sim.warnings);
}

#[test]
fn a_bundle_with_a_part_of_the_running_fix_does_not_replace_it_whatever_its_name() {
    let mut sim = Simulation::new("");
    let part = Bundle { file: "fix-3.bundle".to_owned(), ..bundle() };
    sim.give(Input::Catalog(vec![newer_bundle(), part]));
    sim.start(1);
    sim.pass(Duration::from_mins(5));
    assert_eq!(sim.processes[&1].patches, [("d2".to_owned(), PatchState::On)]);
    assert_eq!(sim.warnings, [""; 0]);
}

#[test]
fn a_newer_bundle_takes_the_place_of_the_older_and_gives_it_back_if_it_fails() {
    let mut sim = Simulation::new(CHECK);
    let older = Bundle { file: "fix-1.bundle".to_owned(), ..bundle() };
    sim.give(Input::Catalog(vec![older.clone()]));
    sim.start(1);
    sim.pass(Duration::from_mins(5));
    sim.give(Input::Catalog(vec![older, newer_bundle()]));
    let patch = |sim: &Simulation| sim.processes[&1].patches.first().map(|(id, _)| id.clone());
    sim.pass(Duration::from_secs(5));
    assert_eq!(patch(&sim).as_deref(), Some("d2"));
    assert!(!sim.operations.iter().any(|(goal, _)| *goal == Goal::Revert), "no moment without a patch");
    sim.health = (true, false);
    sim.pass(Duration::from_secs(5));
    sim.health = (true, true);
    sim.pass(Duration::from_secs(5));
    assert_eq!(patch(&sim).as_deref(), Some("d1"));
}

#[test]
fn patches_applied_by_others_are_kept() {
    let mut sim = Simulation::new("");
    let mut process = Process {
        pid: 1,
        name: "server".to_owned(),
        program: "/usr/bin/server".to_owned(),
        units: Vec::new(),
        builds: vec![OLD.to_owned()],
        patches: vec![("by-hand".to_owned(), PatchState::On)],
        old_code: Vec::new(),
        main: String::new(),
        user: 0,
        origin: suture_agent::Origin::default(),
    };
    sim.processes.insert(1, process.clone());
    sim.give(Input::Seen(vec![process.clone()]));
    sim.pass(Duration::from_mins(5));
    assert_eq!(sim.processes[&1].patches, process.patches);
    process.patches.clear();
    sim.processes.insert(1, process);
    sim.give(Input::Seen(sim.processes.values().cloned().collect()));
    sim.pass(Duration::from_mins(11));
    assert_eq!(sim.state(1), PatchState::On);
}

/// Something that happens to a machine.
#[derive(Debug, Clone)]
enum Event {
    Start(i32),
    End(i32, bool),
    Settings(&'static str),
    Refusing(bool),
    Health(bool),
    Time(u64),
    NewAgent,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let one = prop_oneof![
        4 => (1..9).prop_map(Event::Start),
        2 => (1..9, any::<bool>()).prop_map(|(pid, crashed)| Event::End(pid, crashed)),
        1 => prop::sample::select(vec!["", "state = \"off\"\n", "state = \"removed\"\n", CHECK])
            .prop_map(Event::Settings),
        1 => any::<bool>().prop_map(Event::Refusing),
        1 => any::<bool>().prop_map(Event::Health),
        3 => (0_u64..100).prop_map(Event::Time),
        1 => Just(Event::NewAgent),
    ];
    prop::collection::vec(one, 1..60)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, rng_seed: prop::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

    /// After any events, once faults stop, each process reaches the wanted state or the status
    /// explains why not.
    #[test]
    fn it_converges_from_any_state(events in events()) {
        let mut sim = Simulation::new("");
        let mut wanted = "";
        for event in events {
            match event {
                Event::Start(pid) if !sim.processes.contains_key(&pid) => sim.start(pid),
                Event::Start(_) => {}
                Event::End(pid, true) => sim.end(pid, End::Crashed("signal 11".to_owned())),
                Event::End(pid, false) => sim.end(pid, End::Well),
                Event::Settings(patch) => {
                    wanted = patch;
                    sim.give(Input::Settings(settings(patch)));
                }
                Event::Refusing(refuses) => sim.refuses = refuses.then_some("busy"),
                Event::Health(is_well) => sim.health = (is_well, is_well),
                Event::Time(seconds) => sim.pass(Duration::from_secs(seconds)),
                Event::NewAgent => {
                    sim.agent = Agent::new(sim.written.clone());
                    sim.give(Input::Settings(settings(wanted)));
                    sim.give(Input::Catalog(vec![bundle()]));
                    sim.give(Input::Seen(sim.processes.values().cloned().collect()));
                }
            }
        }
        sim.refuses = None;
        sim.health = (true, true);
        sim.pass(Duration::from_mins(30));
        let status = sim.agent.status();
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
            prop_assert_eq!(process.state, sim.state(process.pid));
        }
        let operations = sim.operations.len();
        sim.pass(Duration::from_mins(30));
        prop_assert_eq!(sim.operations.len(), operations, "it has come to rest");
    }
}
