//! The operation against a simulated process: every goal is reached, and a patcher killed between
//! any two writes leaves all functions old or all functions new, from where the next operation goes
//! on.

mod joint;
mod model;

use proptest::prelude::*;
use suture_livepatch::image::{Record, RecordedHooks};
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::{End, Refusal};
use suture_livepatch::switch::Direction;

use model::{
    ALL_HOOKS, FRAMES, HOOK, Model, NEW_DATA, NO_HOOKS, OBJECT, OLD_DATA, UNWINDERS, busy, end, leads_to,
    record, run,
};

const APPLY: Goal = Goal::Apply { dark: false };
const DARK: Goal = Goal::Apply { dark: true };
const ON: Goal = Goal::Toggle(Direction::On);
const OFF: Goal = Goal::Toggle(Direction::Off);

#[test]
fn each_goal_is_reached_once_and_then_is_already() {
    let record = record(3, NO_HOOKS);
    let mut model = Model::new(&record);
    for (goal, new_code) in
        [(APPLY, true), (OFF, false), (ON, true), (Goal::Revert, false), (DARK, false), (ON, true)]
    {
        assert_eq!(end(&mut model, &record, goal), End::Done, "{goal:?}");
        assert_eq!(model.runs_new_code(&record), new_code, "{goal:?}");
        assert_eq!(model.get(OBJECT), if new_code { NEW_DATA } else { OLD_DATA });
        assert_eq!(end(&mut model, &record, goal), End::Already, "{goal:?}");
    }
}

#[test]
fn each_unwinder_is_told_once_wherever_the_patcher_is_killed() {
    let record = Record { frames: Some(FRAMES), ..record(1, NO_HOOKS) };
    for registered_max in 0..=UNWINDERS.len() {
        let mut model = Model { registered_max: Some(registered_max), ..Model::new(&record) };
        let is_killed = run(&mut model, &record, APPLY).is_err();
        assert_eq!(is_killed, registered_max > 0);
        for goal in [APPLY, OFF, Goal::Revert, APPLY] {
            assert!(matches!(end(&mut model, &record, goal), End::Done | End::Already), "{goal:?}");
        }
        assert_eq!(model.registered, UNWINDERS);
    }
}

#[test]
fn what_is_not_applied_is_not_toggled() {
    let record = record(1, NO_HOOKS);
    let mut model = Model::new(&record);
    assert_eq!(end(&mut model, &record, OFF), End::Refused(Refusal::NotApplied));
    assert_eq!(end(&mut model, &record, APPLY), End::Done);
    assert_eq!(end(&mut model, &record, Goal::Revert), End::Done);
    assert_eq!(end(&mut model, &record, ON), End::Refused(Refusal::NotApplied));
}

#[test]
fn a_busy_process_is_tried_again_until_the_deadline() {
    let record = record(2, NO_HOOKS);
    let mut model = Model { busy_stops: 3, ..Model::new(&record) };
    let Ok(outcome) = run(&mut model, &record, APPLY) else { panic!() };
    assert_eq!((outcome.end, outcome.attempts), (End::Done, 4));

    let mut model = Model { busy_stops: u32::MAX, ..Model::new(&record) };
    assert_eq!(end(&mut model, &record, APPLY), End::Refused(busy()));
    assert!(!model.runs_new_code(&record));
    assert_eq!(
        end(&mut model, &record, ON),
        End::Refused(Refusal::NotApplied),
        "a refused patch is not applied"
    );
}

#[test]
fn hooks_run_around_each_switch() {
    let record = record(2, ALL_HOOKS);
    let mut model = Model::new(&record);
    for (goal, hooks) in [
        (APPLY, &[0, 1][..]),
        (OFF, &[2, 3]),
        (ON, &[0, 1]),
        (Goal::Revert, &[2, 3]),
        (DARK, &[]),
        (Goal::Revert, &[]),
        (DARK, &[]),
        (APPLY, &[0, 1]),
    ] {
        assert_eq!(end(&mut model, &record, goal), End::Done, "{goal:?}");
        assert_eq!(std::mem::take(&mut model.succeeded), hooks, "{goal:?}");
    }
}

#[test]
fn the_time_of_hooks_is_added_up() {
    let record = record(2, ALL_HOOKS);
    let mut model = Model::new(&record);
    // Each effect of the model takes a millisecond.
    let times = [DARK, ON].map(|goal| run(&mut model, &record, goal).ok().unwrap().hooks_ms);
    assert_eq!(times, [None, Some(2)]);
}

#[test]
fn a_process_that_stays_busy_is_not_left_prepared_for_the_new_code() {
    let record = record(2, ALL_HOOKS);
    let mut model = Model { busy_stops: u32::MAX, ..Model::new(&record) };
    assert_eq!(end(&mut model, &record, APPLY), End::Refused(busy()));
    assert_eq!(model.succeeded, [0, 3]);
    model.busy_stops = 0;
    assert_eq!(end(&mut model, &record, DARK), End::Done);
    model.busy_stops = u32::MAX;
    assert_eq!(end(&mut model, &record, APPLY), End::Refused(busy()));
    assert_eq!(end(&mut model, &record, DARK), End::Already, "it is as dark as before");
    model.busy_stops = 0;
    assert_eq!(end(&mut model, &record, ON), End::Done);
    model.busy_stops = u32::MAX;
    assert_eq!(end(&mut model, &record, Goal::Revert), End::Refused(busy()));
    assert_eq!(model.succeeded, [0, 3, 0, 3, 0, 1, 2, 1]);
    assert!(model.runs_new_code(&record));
}

#[test]
fn a_hook_that_says_no_or_crashes_leaves_everything_as_it_was() {
    let at = Some(HOOK);
    for hook_signal in [None, Some(11)] {
        let is_told = |end: End| match end {
            End::Refused(Refusal::Hook { result: -1, .. }) => hook_signal.is_none(),
            End::Refused(Refusal::HookCrashed { signal: 11, .. }) => hook_signal.is_some(),
            _ => false,
        };
        for hooks in
            [RecordedHooks { pre_apply: at, ..NO_HOOKS }, RecordedHooks { post_apply: at, ..NO_HOOKS }]
        {
            let record = record(2, hooks);
            let mut model = Model { hook_result: -1, hook_signal, ..Model::new(&record) };
            for goal in [APPLY, DARK, ON] {
                let ended = end(&mut model, &record, goal);
                assert!(if goal == DARK { ended == End::Done } else { is_told(ended) }, "{goal:?}");
                assert!(!model.runs_new_code(&record));
                assert_eq!(model.get(OBJECT), OLD_DATA);
            }
        }
        for hooks in
            [RecordedHooks { pre_revert: at, ..NO_HOOKS }, RecordedHooks { post_revert: at, ..NO_HOOKS }]
        {
            let record = record(2, hooks);
            let mut model = Model::new(&record);
            assert_eq!(end(&mut model, &record, APPLY), End::Done);
            for goal in [Goal::Revert, OFF] {
                (model.hook_result, model.hook_signal) = (-1, hook_signal);
                assert!(is_told(end(&mut model, &record, goal)), "{goal:?}");
                assert!(model.runs_new_code(&record));
            }
            (model.hook_result, model.hook_signal) = (0, None);
            assert_eq!(end(&mut model, &record, Goal::Revert), End::Done);
        }
    }
}

/// Whether the hooks could run in this order, and have prepared the process for the code that runs
/// at last.
fn is_valid_hook_order(succeeded: &[u64], is_new: bool) -> bool {
    let begins = succeeded.first().is_none_or(|first| leads_to(None, *first));
    let follows = |pair: &[u64]| leads_to(Some(pair[0]), pair[1]);
    begins && succeeded.windows(2).all(follows) && (succeeded.last() == Some(&1)) == is_new
}

fn any_goal() -> impl Strategy<Value = Goal> {
    prop_oneof![Just(APPLY), Just(DARK), Just(ON), Just(OFF), Just(Goal::Revert)]
}

proptest! {
    /// Kill after any write of any sequence of operations: never half applied, and the last,
    /// unkilled, operation reaches its goal.
    #[test]
    fn a_killed_patcher_leaves_one_side_or_the_other(
        sites in 1_u64..6,
        killed in prop::collection::vec((any_goal(), 0_usize..24), 0..8),
        new_at_last in any::<bool>(),
        hooks in prop_oneof![Just(NO_HOOKS), Just(ALL_HOOKS)],
    ) {
        let record = record(sites, hooks);
        let mut model = Model::new(&record);
        for (goal, writes) in killed {
            model.writes_left = Some(writes);
            let _ = run(&mut model, &record, goal);
            model.writes_left = None;
            model.runs_new_code(&record);
            prop_assert!(model.says_whether_data_is_mixed());
        }
        let last = if new_at_last { APPLY } else { Goal::Revert };
        if model.mapped || new_at_last {
            let ended = end(&mut model, &record, last);
            prop_assert!(matches!(ended, End::Done | End::Already), "{ended:?}");
        }
        prop_assert_eq!(model.runs_new_code(&record), new_at_last);
        prop_assert_eq!(model.get(OBJECT), if new_at_last { NEW_DATA } else { OLD_DATA });
        prop_assert!(is_valid_hook_order(&model.succeeded, new_at_last && hooks != NO_HOOKS), "{:?}", model.succeeded);
    }
}
