//! The figures and findings of reports.

use suture_fleet::report::Report;
use suture_fleet::report::model::NodeOutcome::{
    self, Installed, Left, Patched, Skipped, TakenBack, Unconfirmed, Untouched,
};
use suture_fleet_api::act::Steering;
use suture_fleet_api::record::{Record, RolloutRecord, SERVER};
use suture_fleet_api::view::RolloutState;
use suture_rollout::{Activation, Event, Generation, Input, Plan, Point, Progress, Request, Term, Unit};

use crate::fleet::{Fleet, bad_patch, plan};

/// The outcome of a node, and its seconds without and with the patch.
fn node(report: &Report, name: &str) -> (NodeOutcome, u64, u64) {
    let node = report.nodes.iter().find(|node| node.name == name).unwrap();
    (node.outcome, node.exposed_ms / 1000, node.patched_ms / 1000)
}

fn protected(report: &Report) -> [Option<u64>; 3] {
    report.time_to_protect.map(|reached| reached.after_ms.map(|ms| ms / 1000))
}

fn deviations(report: &Report) -> Vec<String> {
    report
        .deviations
        .iter()
        .map(|found| format!("{} {}", found.nodes.join("+"), found.text).trim().to_owned())
        .collect()
}

#[test]
fn a_rollout_that_goes_as_planned() {
    let mut fleet = Fleet::started(plan(), 10);
    fleet.run(30);
    let report = fleet.report();
    assert_eq!((report.state, report.nodes.len()), (RolloutState::Completed, 10));
    assert_eq!(protected(&report), [Some(8), Some(14), Some(15)]);
    assert_eq!([node(&report, "web-0"), node(&report, "web-9")], [(Patched, 2, 18), (Patched, 15, 5)]);
    assert_eq!((report.nodes[9].stage, report.nodes[9].operations[0].pause_us), (Some(3), Some(190)));
    assert!(report.deviations.is_empty() && report.prevented.is_empty());

    fleet.record(Record::Led { server: "b".to_owned(), term: Term::default() });
    fleet.record(Record::Rollout("other".to_owned(), RolloutRecord::Event(Event::RollbackStarted(0))));
    assert_eq!(fleet.report(), report, "later entries about other things change nothing");

    fleet.join("late");
    fleet.run(5);
    assert_eq!(
        (node(&fleet.report(), "late"), protected(&fleet.report())),
        ((Patched, 2, 0), protected(&report))
    );
}

#[test]
fn an_automatic_rollback_counts_the_nodes_that_it_spared() {
    let mut fleet = bad_patch();
    fleet.ask(Steering::RollBack(1), Request::RollBack(0), "to be sure");
    fleet.join("late");
    fleet.run(2);
    let report = fleet.report();
    assert_eq!((report.state, protected(&report)), (RolloutState::RolledBack, [Some(8), None, None]));
    let [stop] = report.prevented.as_slice() else { panic!("{:?}", report.prevented) };
    assert_eq!(
        (stop.touched, stop.spared, stop.noticed_after_ms, stop.rollback_ms),
        (5, 5, Some(10_000), Some(2000))
    );
    assert_eq!([node(&report, "web-0"), node(&report, "web-9")], [(TakenBack, 3, 10), (Untouched, 13, 0)]);
    assert_eq!(
        report.decisions.iter().map(|decision| &decision.by).collect::<Vec<_>>(),
        ["cleo", SERVER, "cleo"]
    );
}

#[test]
fn what_operators_and_nodes_did_differently() {
    let mut fleet = Fleet::started(plan(), 6);
    fleet.broken = "web-1";
    fleet.run(3);
    fleet.ask(Steering::Promote(1), Request::Promote(0), "");
    fleet.run(5);
    fleet.ask(Steering::Pause, Request::Pause, "");
    fleet.ask(Steering::Skip("web-1".to_owned()), Request::Skip("web-1".to_owned()), "it hangs");
    fleet.tell(Input::Retire("web-5".to_owned()));
    fleet.join("a");
    fleet.join("b");
    fleet.record(Record::Led { server: "two".to_owned(), term: Term::default() });
    fleet.run(70);
    assert_eq!(fleet.report().state, RolloutState::Paused);
    let child = Plan { parent: Some(plan().digest()), attempts: 2, ..plan() };
    let replace = Steering::Replace { parent: plan().digest(), plan: String::new() };
    fleet.ask(replace, Request::Replace(Box::new(child.clone())), "");
    fleet.ask(Steering::Resume, Request::Resume, "");
    fleet.run(30);
    let report = fleet.report();
    let expected = [
        "cleo ended the soak of stage 1 early, after 1s of 5s",
        "web-1 an attempt failed: a thread is busy",
        "cleo paused the rollout",
        "web-1 skipped by cleo: it hangs",
        "web-5 retired after the start",
        "a+b joined after the start",
        "the server restarted or failed over, and two continued",
        "cleo replaced the plan; the changes include its limits",
        "cleo resumed the rollout after 1m 10s",
    ];
    assert_eq!(deviations(&report), expected);
    assert_eq!((report.state, &report.plan), (RolloutState::Completed, &child.digest()));
    assert_eq!((node(&report, "web-1").0, node(&report, "web-5")), (Skipped, (Left, 8, 0)));
    assert_eq!(protected(&report)[2], None, "a skipped node is not protected");
}

#[test]
fn a_planned_approval_is_no_deviation_and_a_partial_rollback_repeats_its_stage() {
    let mut plan = plan();
    plan.stages[0].needs_approval = true;
    let mut fleet = Fleet::started(plan, 4);
    fleet.run(10);
    fleet.ask(Steering::Promote(1), Request::Promote(0), "");
    fleet.run(3);
    fleet.ask(Steering::RollBack(2), Request::RollBack(1), "");
    fleet.run(4);
    fleet.ask(Steering::Resume, Request::Resume, "");
    fleet.run(30);
    let report = fleet.report();
    assert_eq!(deviations(&report), ["the rollback from stage 2 began", "cleo resumed the rollout after 4s"]);
    let runs: Vec<_> = report.stages.iter().map(|run| (run.stage, run.outcome.as_str())).collect();
    assert_eq!(runs, [(1, "promoted by cleo"), (2, "rolled back"), (2, "passed"), (3, "passed")]);
    assert_eq!(node(&report, "web-1").1, 12 + 5);
}

#[test]
fn a_silent_node_holds_the_rollout_and_leaves_its_rollback_open() {
    let mut fleet = Fleet::started(Plan { fresh_for: std::time::Duration::from_secs(2), ..plan() }, 4);
    fleet.run(2);
    fleet.online.remove("web-0");
    fleet.run(30);
    fleet.ask(Steering::Abort, Request::Abort, "");
    assert_eq!(fleet.report().state, RolloutState::Aborted);
    fleet.ask(Steering::RollBack(1), Request::RollBack(0), "");
    fleet.run(5);
    let report = fleet.report();
    assert_eq!(
        (report.state, report.ended, node(&report, "web-0").0),
        (RolloutState::RollingBack, None, Unconfirmed)
    );
    assert_eq!(
        report.prevented.iter().map(|stop| (stop.spared, stop.rollback_ms)).collect::<Vec<_>>(),
        [(3, None); 3]
    );
    assert!(report.prevented[0].cause.contains("web-0 doesn't report"));
}

#[test]
fn a_patch_protects_no_node_while_it_is_dark_or_waits_for_its_activation() {
    let mut plan = plan();
    let dark = plan.stages.iter().map(|stage| suture_rollout::Stage { is_dark: true, ..stage.clone() });
    plan.stages = dark.chain(plan.stages.clone()).collect();
    let mut fleet = Fleet::started(plan, 2);
    fleet.run(18);
    assert_eq!((protected(&fleet.report()), node(&fleet.report(), "web-1")), ([None; 3], (Installed, 14, 0)));
    fleet.run(40);
    let toggled = protected(&fleet.report());
    assert!(toggled[0] > Some(18) && toggled[0] < toggled[2]);

    // The same log for a plan with an activation, which comes a minute after the start.
    for logged in &mut fleet.log {
        if let Record::Rollout(_, RolloutRecord::Created(plan)) = &mut logged.record {
            let (group, feature) = ("chain".to_owned(), "rule".to_owned());
            plan.activation = Some(Activation {
                group,
                feature,
                version: 1,
                unit: Unit::Height,
                threshold: 95,
                wait: 1,
                decided_by: suture_rollout::Decider::Group,
            });
        }
    }
    assert_eq!(protected(&fleet.report()), [None; 3]);
    fleet.run(2);
    let point = Point { at: 9, progress: Progress::Active, generation: Generation::default() };
    fleet.record(Record::Rollout("fix".to_owned(), RolloutRecord::Event(Event::Activation(point))));
    assert_eq!(protected(&fleet.report()), [Some(60); 3]);
}
