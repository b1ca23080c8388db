//! Plan files, right and wrong.

use std::time::Duration;

use suture_fleet::gates::{PLAN_BYTES_MAX, PlanFile};
use suture_rollout::{Action, Quorum, Scope, Unit};

use crate::fleet::STAGES;

const MANUAL: &str = include_str!("../../../../../docs/reference/formats/plan.md");

#[test]
fn the_examples_of_the_manual_make_one_plan() {
    let (page, _) = MANUAL.split_once("## Consensus").unwrap();
    let text: String = page.split("```").filter_map(|block| block.strip_prefix("toml")).collect();
    let plan = PlanFile::parse(&text).unwrap().plan("b", Some("p".into()));
    assert_eq!((plan.bundle.as_str(), plan.parent.as_deref(), plan.gates.len()), ("b", Some("p"), 6));
    assert_eq!((&plan.stages[1].scope, plan.stages[1].needs_approval), (&Scope::Percent(25), true));
    assert_eq!((&plan.windows[0].days, plan.windows[0].to.hour()), (&[1, 2, 3, 4].into(), 4));
    assert_eq!((plan.gates["errors"].action, plan.gates["memory"].action), (Action::RollBack, Action::Hold));
}

#[test]
fn each_setting_reaches_the_plan() {
    let settings = "drain = true\nmax_unavailable = 4\nattempts = 5\ngroup_limits = { db = 6 }\n\
        attempt_timeout = '7s'\nfresh_for = '8s'\nmissing_data = { after = '9s', action = 'roll-back' }\n\
        emergency_soak = '10s'\ndeadline = { at = 1970-01-01T01:00:11+01:00, action = 'hold' }";
    let file = PlanFile::parse(&format!("{STAGES}{settings}")).unwrap();
    let plan = file.plan("", None);
    assert_eq!(
        (file.drains(), plan.max_unavailable, plan.attempts, plan.group_limits["db"]),
        (true, 4, 5, 6)
    );
    let times = [plan.attempt_timeout, plan.fresh_for, plan.missing_data.0, plan.soak(0)];
    assert_eq!((times, plan.missing_data.1), ([7, 8, 9, 10].map(Duration::from_secs), Action::RollBack));
    assert_eq!(plan.deadline.map(|(at, action)| (at.as_second(), action)), Some((11, Action::Hold)));
}

#[test]
fn the_watch_and_a_share_of_nodes_change_no_digest() {
    let gate = "gate = [{ name = 'a', alerts = {} }]";
    let [plain, other] = ["", "watch = { for = '1d', action = 'hold' }\nmax_unavailable = '25%'"]
        .map(|keys| PlanFile::parse(&format!("{STAGES}{gate}\n{keys}")).unwrap());
    assert_eq!(plain.plan("", None).digest(), other.plan("", None).digest());
    assert_eq!(plain.watch(), (Duration::from_hours(1), Action::Tell));
    assert_eq!(other.watch(), (Duration::from_hours(24), Action::Hold));
    assert_eq!([3, 11, 400].map(|nodes| other.max_unavailable(nodes)), [1, 2, 100]);
}

#[test]
fn times_take_days() {
    let plan = PlanFile::parse(&STAGES.replace("'1m'", "'1d12h'")).unwrap().plan("", None);
    assert_eq!(plan.soak(0), Duration::from_hours(36));
}

#[track_caller]
fn refused(text: &str, line: usize, part: &str) {
    let error = PlanFile::parse(text).unwrap_err();
    assert!(error.line == line && error.what.contains(part), "{text}: {error}");
}

#[test]
fn mistakes_name_their_line() {
    refused("", 1, "`version`");
    refused("new = 1\nversion = 2", 2, "version 2 is unknown");
    refused("version = 1", 1, "give a canary stage");
    refused(&"#".repeat(PLAN_BYTES_MAX + 1), 1, "16 KiB");
    refused(&STAGES.replace("100", "356"), 2, "stage 3: give 1 to 100");
    refused(&STAGES.replace("count = 2", "count = 2, percent = 5"), 2, "a stage has one of");
    let window = "window = [{ region = 'eu', zone = 'UTC', from = 09:00:00, ";
    for (line, part) in [
        ("colour = 1", "unknown field `colour`"),
        ("attempts = 0", "above zero"),
        ("max_unavailable = 0", "above zero"),
        ("max_unavailable = '0%'", "whole share"),
        ("watch = { after = '1h' }", "unknown field `after`"),
        ("gate = [{ name = 'a', threshold = 'a', max = '5' }]", "not a limit"),
        ("gate = [{ name = 'a', threshold = 'a', min = '5%', max = '9s' }]", "same kind of unit"),
        ("gate = [{ name = 'a', threshold = 'a', max = 'nan%' }]", "finite"),
        ("group_limits = { 'a b' = 0 }", "group a b"),
        ("fresh_for = '-1s'", "not a time"),
        ("missing_data = { after = '1s' }", "as long as fresh_for"),
        ("deadline = { at = 2030-01-01 }", "an offset"),
        (&format!("{window}to = '25:00' }}]"), "time of day"),
        (&format!("{window}to = '17:00', days = ['m'] }}]"), "not a day"),
        ("gate = [{ name = 'a', alerts = {} }, { name = 'a', alerts = {} }]", "already"),
    ] {
        refused(&format!("{STAGES}{line}"), 3, part);
    }
}

#[test]
fn a_gate_that_could_never_work_is_refused() {
    for (keys, part) in [
        ("", "give one of"),
        ("compare = 'a'\nslo = 'a'", "give one of"),
        ("compare = \"\\u001b\"", "`\\u{1b}` is not a name"),
        ("compare = 'a'\nmax = 1", "`max` means nothing"),
        ("compare = 'a'\ntolerated_ratio = nan", "from 1 to 100"),
        ("threshold = 'a'", "give `max`"),
        ("threshold = 'a'\nmax = inf", "finite"),
        ("threshold = 'a'\nmax = 1\nquantile = 99", "between 0 and 1"),
        ("promql = 'a'\nmax = 1\nmin = 2", "above `max`"),
        ("slo = 'a'\nobjective = 0.999", "such as 99.9"),
        ("slo = 'a'\nobjective = 90", "below 10.0"),
    ] {
        refused(&format!("{STAGES}[[gate]]\nname = 'g'\n{keys}"), 3, part);
    }
}

#[test]
fn the_examples_on_consensus_make_one_plan() {
    let (_, page) = MANUAL.split_once("## Consensus").unwrap();
    let text: String = page.split("```").filter_map(|block| block.strip_prefix("toml")).collect();
    let plan = PlanFile::parse(&text).unwrap().plan("", None);
    assert_eq!(plan.stages.iter().map(|stage| stage.is_dark).collect::<Vec<_>>(), [true, true, false]);
    let (activation, group) = (plan.activation.unwrap(), &plan.groups["validators"]);
    assert_eq!((activation.unit, activation.threshold, activation.wait), (Unit::Height, 95, 100));
    assert_eq!(
        (group.quorum, group.members["val-1"], group.timeout),
        (Quorum::Bft, 10, Some(Duration::from_secs(1)))
    );
}

#[test]
fn mistakes_in_groups_and_activations_name_their_line() {
    let dark = "version = 1\nstage = [{ count = 1, soak = '1s', dark = true }, { percent = 100, soak = '0s', dark = true }";
    refused(&format!("{dark}]"), 2, "add stages that switch the patch on");
    refused(
        &format!("{dark}, {{ percent = 100, soak = '0s' }}]"),
        2,
        "stage 3: put a canary stage before it",
    );
    let activation = "activation = { group = 'g', feature = 'f', version = 1, ";
    refused(&format!("{STAGES}{activation}at = 'height', wait = 5 }}"), 3, "install the patch dark first");
    for (line, part) in [
        (&*format!("{activation}at = 'time', wait = 5 }}"), "as a time"),
        (&format!("{activation}at = 'term', wait = '5s' }}"), "as a number"),
        (&format!("{activation}at = 'height', wait = 0 }}"), "above zero"),
        (&format!("{activation}at = 'height', wait = 5, threshold = 351 }}"), "from 67 to 100"),
        (&format!("{}at = 'height', wait = 5 }}", activation.replace("'f'", "'F 1'")), "small letters"),
        ("group = [{ name = 'g', members = { a = 1 } }]", "both `members` and `quorum`"),
        ("group = [{ name = 'g', quorum = 'bft', members = { a = 0 } }]", "voting power"),
        ("group = [{ name = 'g', quorum = 'bft', members = { a = 1 }, leader = 'b' }]", "as the leader"),
        ("group = [{ name = 'g' }, { name = 'g' }]", "already"),
    ] {
        let live = if line.starts_with("group") { "{ count = 1, soak = '1s' }, " } else { "" };
        refused(&format!("{dark}, {live}{{ percent = 100, soak = '0s' }}]\n{line}"), 3, part);
    }
}
