//! Harm is told from the ordinary life of a service.

use std::time::Duration;

use suture_agent::{Agent, Child, End, Input, Origin, PatchState, Probation, Process};

use super::{OLD, Simulation, bundle, settings};

const LONG: &str = "probation = '1000h'\n";
const CHECK: &str = "probation = '1000h'\nstartup = '20s'\n[[patch.check]]\ntcp = 'x'\n";
const SERVE: Origin = Origin { parent: None, age: Duration::ZERO, arguments: Some(1), network: None };
const TEST: Origin = Origin { arguments: Some(2), ..SERVE };
const WORKER: Origin = Origin { parent: Some(1), ..SERVE };

fn failed(may_be_asked: bool) -> End {
    End::Failed { how: "exit code 1".to_owned(), may_be_asked }
}

fn crashed() -> End {
    End::Crashed("signal 11".to_owned())
}

impl Simulation {
    /// The process 1 has run for a minute.
    fn serving(patch: &str) -> Self {
        let mut sim = Self::new(patch);
        sim.begin(1, SERVE);
        sim.wait(60);
        sim
    }

    fn begin(&mut self, pid: i32, origin: Origin) {
        self.begin_as(0, pid, origin);
    }

    fn begin_as(&mut self, user: u32, pid: i32, origin: Origin) {
        let (name, program) = ("server".to_owned(), "/usr/bin/server".to_owned());
        let builds = vec![OLD.to_owned()];
        let process = Process {
            pid,
            name,
            program,
            units: Vec::new(),
            builds,
            patches: Vec::new(),
            old_code: Vec::new(),
            main: String::new(),
            user,
            origin,
        };
        self.processes.insert(pid, process.clone());
        self.give(Input::Seen(vec![process]));
    }

    fn wait(&mut self, seconds: u64) {
        self.pass(Duration::from_secs(seconds));
    }

    /// Ends the process 1 and starts the next, so many times. Each lives for `seconds`.
    fn restarts(&mut self, times: usize, end: &End, seconds: u64) {
        for _ in 0..times {
            self.end(1, end.clone());
            self.begin(1, SERVE);
            self.wait(seconds);
        }
    }

    /// Short-lived children of the process 1 end, `seconds` apart.
    fn lose_children(&mut self, count: usize, end: &End, seconds: u64) {
        for _ in 0..count {
            self.wait(seconds);
            let (program, end) = ("/usr/bin/server".to_owned(), end.clone());
            self.give(Input::ChildEnded(Child { parent: 1, program, user: 0, age: Duration::ZERO, end }));
        }
    }

    fn is_taken_back(&self) -> bool {
        self.probation() == Probation::Failed
    }
}

#[test]
fn kills_and_failing_exits_are_harm_when_they_repeat() {
    for (end, seconds, is_harm) in [
        (End::Killed, 0, true),
        (End::Killed, 300, true),
        (End::Killed, 3600, false),
        (failed(false), 0, true),
        (failed(false), 300, true),
        (failed(true), 3, true),
        (failed(true), 60, false),
        (End::Well, 1, false),
    ] {
        let mut sim = Simulation::serving(LONG);
        sim.restarts(2, &end, seconds);
        assert!(!sim.is_taken_back(), "{end:?}");
        sim.restarts(2, &end, seconds);
        assert_eq!(sim.is_taken_back(), is_harm, "{end:?} after {seconds} s");
    }
}

#[test]
fn a_process_that_lives_on_ends_the_row() {
    let mut sim = Simulation::serving(LONG);
    for _ in 0..5 {
        sim.restarts(2, &End::Killed, 1);
        sim.restarts(1, &End::Well, 700);
        sim.restarts(1, &End::Well, 1);
    }
    assert!(!sim.is_taken_back());
}

#[test]
fn processes_that_are_killed_together_make_no_row() {
    for origin in [SERVE, WORKER] {
        let mut sim = Simulation::serving(LONG);
        (2..9).for_each(|pid| sim.begin(pid, origin));
        sim.wait(20);
        (1..9).for_each(|pid| sim.end(pid, End::Killed));
        assert!(!sim.is_taken_back(), "{origin:?}");
    }
}

#[test]
fn short_runs_of_the_program_may_fail_but_not_crash() {
    for (origin, is_stopped) in [(TEST, false), (TEST, true), (SERVE, false), (Origin::default(), false)] {
        let mut sim = Simulation::serving(LONG);
        if is_stopped {
            sim.end(1, End::Well);
        }
        for end in [failed(false), End::Killed, End::Unknown].iter().cycle().take(12) {
            sim.begin(2, origin);
            sim.wait(2);
            sim.end(2, end.clone());
        }
        assert!(!sim.is_taken_back(), "{origin:?}");
        sim.begin(2, origin);
        sim.end(2, crashed());
        assert!(sim.is_taken_back());
    }
}

#[test]
fn signals_measure_a_process_beside_the_service_only_once_it_has_stayed() {
    let mut sim = Simulation::serving(LONG);
    sim.begin(2, WORKER);
    sim.begin(3, TEST);
    assert_eq!(sim.agent.service_processes(sim.now), [1, 2]);
    sim.wait(10);
    assert_eq!(sim.agent.service_processes(sim.now), [1, 2, 3]);
}

#[test]
fn a_service_that_fails_at_each_start_is_found_behind_a_test_a_fork_or_another_instance() {
    type Start = fn(&mut Simulation);
    let after_a_test: Start = |sim| {
        sim.begin(2, TEST);
        sim.end(2, End::Well);
        sim.begin(1, SERVE);
    };
    let as_daemon: Start = |sim| {
        sim.begin(2, SERVE);
        sim.begin(1, Origin { parent: Some(2), ..SERVE });
        sim.end(2, End::Well);
    };
    for start in [after_a_test, as_daemon] {
        let mut sim = Simulation::serving(LONG);
        sim.begin(9, Origin { age: Duration::from_hours(1), arguments: Some(9), ..SERVE });
        sim.end(1, End::Well);
        for _ in 0..3 {
            start(&mut sim);
            sim.end(1, failed(false));
        }
        assert!(sim.is_taken_back());
    }
}

#[test]
fn checks_may_fail_while_the_service_stops_is_away_starts_or_reloads() {
    let mut sim = Simulation::serving(CHECK);
    let unwell_for = |sim: &mut Simulation, seconds| {
        sim.health = (false, false);
        sim.wait(seconds);
    };
    for _ in 0..3 {
        sim.give(Input::Interrupted(1));
        sim.wait(5);
        unwell_for(&mut sim, 10);
        sim.end(1, End::Well);
        sim.wait(3600);
        sim.begin(1, SERVE);
        sim.wait(8);
        sim.health = (true, true);
        sim.wait(1);
    }
    assert!(!sim.is_taken_back());
    // Neither a short run nor a child earns that time.
    sim.begin(2, TEST);
    sim.begin(3, WORKER);
    sim.give(Input::Interrupted(3));
    unwell_for(&mut sim, 3);
    assert!(sim.is_taken_back());
}

#[test]
fn a_start_that_never_succeeds_is_harm_however_often_it_is_repeated() {
    for (times, seconds) in [(1, 25), (13, 2)] {
        let mut sim = Simulation::serving(CHECK);
        sim.health = (true, false);
        sim.restarts(times, &End::Well, seconds);
        assert!(sim.warnings.concat().contains("`startup`) is over"), "{:?}", sim.warnings);
    }
}

#[test]
fn a_patch_does_not_pass_its_probation_while_the_service_is_away() {
    let mut sim = Simulation::serving(&CHECK.replace("1000h", "2m"));
    sim.health = (false, false);
    sim.end(1, failed(false));
    sim.wait(600);
    assert_eq!(sim.probation(), Probation::Running);
}

#[test]
fn children_do_harm_by_one_crash_or_three_kills() {
    for (end, harmless, is_harm) in [(crashed(), 0, true), (End::Killed, 2, true), (failed(false), 50, false)]
    {
        for is_seen in [false, true] {
            let mut sim = Simulation::serving(LONG);
            let lose = |sim: &mut Simulation| {
                if is_seen {
                    sim.begin(2, WORKER);
                    sim.wait(15);
                    sim.end(2, end.clone());
                } else {
                    sim.lose_children(1, &end, 15);
                }
            };
            (0..harmless).for_each(|_| lose(&mut sim));
            assert!(!sim.is_taken_back(), "{end:?}");
            lose(&mut sim);
            assert_eq!(sim.is_taken_back(), is_harm, "{end:?}");
        }
    }
}

#[test]
fn a_child_from_before_the_patch_is_not_its_fault() {
    let mut sim = Simulation::new(LONG);
    sim.wait(100);
    sim.begin(1, SERVE);
    sim.wait(1);
    let (program, age) = ("/usr/bin/server".to_owned(), Duration::from_secs(2));
    sim.give(Input::ChildEnded(Child { parent: 1, program, user: 0, age, end: crashed() }));
    assert!(!sim.is_taken_back());
}

#[test]
fn children_that_were_lost_as_often_before_the_patch_are_no_harm() {
    for end in [crashed(), End::Killed] {
        // The agent knows neither the bundle nor the process yet.
        let mut sim = Simulation::new(LONG);
        sim.lose_children(6, &end, 10);
        sim.wait(1);
        sim.begin(1, SERVE);
        sim.lose_children(100, &end, 8);
        sim.agent = Agent::new(sim.written.clone());
        sim.give(Input::Settings(settings(LONG)));
        sim.give(Input::Catalog(vec![bundle()]));
        sim.give(Input::Seen(sim.processes.values().cloned().collect()));
        sim.lose_children(100, &end, 8);
        assert!(!sim.is_taken_back(), "{:?}", sim.warnings);
        sim.lose_children(30, &end, 1);
        assert!(sim.warnings.concat().contains("and 6 before the patch"), "{:?}", sim.warnings);
    }
}

#[test]
fn one_second_of_many_crashes_tells_their_rate_and_a_single_crash_does_not() {
    for (before, is_harm) in [(25, false), (1, true)] {
        let mut sim = Simulation::new(LONG);
        sim.lose_children(before, &crashed(), 0);
        sim.wait(1);
        sim.begin(1, SERVE);
        for _ in 0..20 {
            sim.wait(1);
            sim.lose_children(before.max(2), &crashed(), 0);
        }
        assert_eq!(sim.is_taken_back(), is_harm, "{:?}", sim.warnings);
    }
}

#[test]
fn after_the_probation_crashing_children_cause_one_warning() {
    let mut sim = Simulation::serving("probation = '1s'");
    sim.lose_children(100, &crashed(), 1);
    assert_eq!((sim.state(1), sim.warnings.len()), (PatchState::On, 1), "{:?}", sim.warnings);
}

#[test]
fn a_rescue_forgives_a_check_until_it_has_passed() {
    let mut sim = Simulation::new(&format!("rescue = true\n{CHECK}"));
    sim.health = (false, false);
    sim.begin(1, SERVE);
    sim.wait(600);
    assert_eq!(sim.state(1), PatchState::On);
    sim.health = (false, true);
    sim.wait(1);
    sim.health = (false, false);
    sim.wait(3);
    assert!(sim.is_taken_back());
}

#[test]
fn an_ordinary_users_copy_loses_the_patch_only_for_that_user() {
    for (patch, owner, is_away) in
        [(LONG, 0, false), (LONG, 0, true), (LONG, 1001, false), ("probation = '1s'", 0, false)]
    {
        for end in [crashed(), End::Killed, failed(false)] {
            let mut sim = Simulation::new(patch);
            sim.begin_as(owner, 1, SERVE);
            sim.wait(60);
            if is_away {
                sim.end(1, End::Well);
            }
            for _ in 0..3 {
                sim.begin_as(1500, 2, SERVE);
                sim.wait(11);
                sim.end(2, end.clone());
            }
            sim.agent = Agent::new(sim.written.clone());
            sim.give(Input::Settings(settings(patch)));
            sim.give(Input::Catalog(vec![bundle()]));
            sim.begin_as(owner, 3, SERVE);
            sim.begin_as(1500, 2, SERVE);
            assert_eq!(
                [3, 2].map(|pid| sim.state(pid)),
                [PatchState::On, PatchState::Absent],
                "{patch} {end:?}"
            );
            assert!(sim.agent.status().bundles[0].processes[0].why.is_some());
            sim.give(Input::Retry("fix.bundle".to_owned()));
            assert_eq!(sim.state(2), PatchState::On);
        }
    }
}

#[test]
fn the_children_of_an_ordinary_users_copy_count_only_for_that_user() {
    let mut sim = Simulation::serving(LONG);
    sim.begin_as(1500, 2, SERVE);
    let program = "/usr/bin/server".to_owned();
    sim.give(Input::ChildEnded(Child {
        parent: 2,
        program,
        user: 1500,
        age: Duration::ZERO,
        end: crashed(),
    }));
    assert_eq!([1, 2].map(|pid| sim.state(pid)), [PatchState::On, PatchState::Absent]);
}

#[test]
fn a_crash_counts_everywhere_for_a_system_account_and_for_the_only_user() {
    for (user, other) in [(110, 0), (0, 1500), (1500, 1500)] {
        let mut sim = Simulation::new(LONG);
        sim.begin_as(other, 1, SERVE);
        sim.begin_as(user, 2, SERVE);
        sim.end(2, crashed());
        assert!(sim.is_taken_back(), "{user}");
    }
}
