//! Consensus groups: the margin, leaders, builds, and the planner's review.

use std::time::Duration;

use suture_rollout::{
    Absence, Blocker, Class, Desired, Event, Group, Input, Labels, Node, Peer, Plan, Quorum, Request, Scope,
    Summary, Term,
};

use crate::fleet::{Fleet, GROUP, node, plan, seconds};

/// Only the margin limits it.
pub(crate) fn wide() -> Plan {
    let mut plan = Plan { max_unavailable: 100, group_limits: [(GROUP.into(), 100)].into(), ..plan() };
    plan.stages.remove(1);
    plan
}

fn started(quorum: Quorum, powers: &[u64]) -> Fleet {
    let mut fleet = Fleet::grouped(wide(), quorum, powers);
    fleet.ask(Request::Start).unwrap();
    fleet
}

/// The nodes that got this order, one text for each step.
fn waves(fleet: &Fleet, desired: Desired) -> Vec<String> {
    let ordered = |event: &Event| match event {
        Event::Ordered(node, order) if order.desired == desired => Some(node.clone()),
        _ => None,
    };
    let waves = fleet.log.iter().map(|step| step.iter().filter_map(ordered).collect::<Vec<_>>().join(" "));
    waves.filter(|wave| !wave.is_empty()).collect()
}

fn margin(away: &[(&str, Absence)]) -> Blocker {
    Blocker::Margin(GROUP.into(), away.iter().map(|(name, why)| ((*name).to_owned(), why.clone())).collect())
}

fn blockers_soon(fleet: &mut Fleet) -> Vec<Blocker> {
    fleet.run(40);
    fleet.rollout.status().blockers
}

#[test]
fn a_group_gives_up_no_more_power_than_it_can_spare_in_either_direction() {
    for (quorum, powers, forward, back) in [
        (Quorum::Bft, &[1; 7][..], "n0|n1 n2|n3 n4|n5 n6", "n0 n1|n2 n3|n4 n5|n6"),
        (Quorum::Bft, &[1; 6], "n0|n1|n2|n3|n4|n5", "n0|n1|n2|n3|n4|n5"),
        (Quorum::Bft, &[1, 3, 1, 1, 2, 2], "n0|n1|n2 n3|n4|n5", "n0 n2 n3|n1|n4|n5"),
        (Quorum::Majority, &[1; 4], "n0|n1|n2|n3", "n0|n1|n2|n3"),
        (Quorum::Majority, &[1, 1, 1, 0, 0], "n0|n1 n3 n4|n2", "n0 n3 n4|n1|n2"),
    ] {
        let mut fleet = started(quorum, powers);
        fleet.reach(Summary::Completed);
        fleet.ask(Request::RollBack(0)).unwrap();
        fleet.reach(Summary::RolledBack);
        assert_eq!([Desired::On, Desired::Off].map(|order| waves(&fleet, order).join("|")), [forward, back]);
    }
}

#[test]
fn members_that_lag_are_suspected_unknown_or_silent_count_as_away() {
    type Fault = fn(&mut Fleet);
    let faults: [(Fault, Absence); 3] = [
        (|fleet| fleet.edit_view("n3", |view| view.caught_up = false), Absence::Behind),
        (
            |fleet| fleet.edit_view("n3", |view| view.problem = Some("refused".into())),
            Absence::Unknown("refused".into()),
        ),
        (
            |fleet| fleet.edit_view("n1", |view| view.peers.get_mut("m3").unwrap().is_up = Some(false)),
            Absence::Suspected("n1".into()),
        ),
    ];
    let silent: (Fault, _) = (|fleet| fleet.agent("n3").away = true, Absence::OutOfContact);
    for (fault, absence) in faults.into_iter().chain([silent]) {
        let mut fleet = Fleet::grouped(wide(), Quorum::Bft, &[1; 4]);
        fault(&mut fleet);
        fleet.run(5);
        fleet.ask(Request::Start).unwrap();
        assert!(blockers_soon(&mut fleet).contains(&margin(&[("n3", absence)])));
        assert_eq!(fleet.patched(), "");
        fleet.seat_all(Quorum::Bft, &[1; 4]);
        fleet.reach(Summary::Completed);
    }
}

#[test]
fn a_restarted_server_remembers_the_seat_of_a_silent_node() {
    let mut fleet = started(Quorum::Majority, &[1; 3]);
    fleet.agent("n2").away = true;
    fleet.restart(0);
    assert!(blockers_soon(&mut fleet).contains(&margin(&[("n2", Absence::OutOfContact)])));
    assert_eq!(fleet.patched(), "");
}

#[test]
fn a_member_that_is_cut_off_accuses_nobody() {
    let mut fleet = started(Quorum::Majority, &[1; 5]);
    fleet.edit_view("n4", |view| {
        view.caught_up = false;
        view.peers.values_mut().for_each(|peer| peer.is_up = Some(false));
    });
    fleet.waits(
        Summary::Blocked,
        &[Blocker::Away("n4".into(), GROUP.into(), Absence::Behind)],
        "n0 n1 n2 n3",
    );
    assert_eq!(waves(&fleet, Desired::On), ["n0", "n1", "n2", "n3"]);
}

#[test]
fn a_member_outside_the_fleet_counts_only_while_another_vouches_for_it() {
    for (is_up, patched) in [(Some(true), "n0 n1"), (None, ""), (Some(false), "")] {
        let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1, 1]);
        for name in ["n0", "n1"] {
            fleet.edit_view(name, |view| _ = view.peers.insert("foreign".into(), Peer { power: 1, is_up }));
        }
        fleet.run(1);
        fleet.ask(Request::Start).unwrap();
        fleet.run(40);
        assert_eq!(fleet.patched(), patched, "{is_up:?}");
    }
}

#[test]
fn a_move_must_be_safe_under_each_roster_while_the_membership_changes() {
    let mut fleet = started(Quorum::Majority, &[1; 5]);
    fleet.edit_view("n0", |view| view.peers.retain(|name, _| name.as_str() < "m3"));
    fleet.reach(Summary::Completed);
    assert_eq!(waves(&fleet, Desired::On), ["n0", "n1 n3", "n2 n4"]);
}

#[test]
fn the_next_step_waits_until_the_patched_member_has_caught_up() {
    let mut fleet = started(Quorum::Bft, &[1; 7]);
    fleet.until(|fleet| fleet.patched() == "n0");
    fleet.edit_view("n0", |view| view.caught_up = false);
    fleet.waits(Summary::Blocked, &[Blocker::Away("n0".into(), GROUP.into(), Absence::Behind)], "n0");
    fleet.edit_view("n0", |view| view.caught_up = true);
    fleet.reach(Summary::Completed);
}

#[test]
fn the_leader_goes_last_in_either_direction() {
    let mut fleet = started(Quorum::Majority, &[1; 5]);
    fleet.edit_view("n0", |view| view.leads = true);
    fleet.reach(Summary::Completed);
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.reach(Summary::RolledBack);
    assert_eq!(waves(&fleet, Desired::On), ["n1", "n2 n3", "n4", "n0"]);
    assert_eq!(waves(&fleet, Desired::Off), ["n1 n2", "n3 n4", "n0"]);
}

#[test]
fn a_plan_may_put_a_leader_first_only_for_a_local_patch() {
    for (class, patched) in [(Class::Local, "n0 n1 n2"), (Class::Wire, "")] {
        let mut plan = Plan { class, ..wide() };
        plan.stages[0].scope = Scope::Cohort(["n0".into()].into());
        let mut fleet = Fleet::grouped(plan, Quorum::Majority, &[1; 3]);
        fleet.edit_view("n0", |view| view.leads = true);
        fleet.ask(Request::Start).unwrap();
        let waits = blockers_soon(&mut fleet) == [Blocker::Leader("n0".into(), GROUP.into())];
        assert_eq!((fleet.patched().as_str(), waits), (patched, class == Class::Wire));
    }
}

#[test]
fn a_rollback_waits_for_the_margin_says_so_and_can_be_hurried() {
    let mut fleet = started(Quorum::Majority, &[1; 3]);
    fleet.reach(Summary::Completed);
    fleet.agent("n2").away = true;
    fleet.run(5);
    fleet.ask(Request::RollBack(0)).unwrap();
    let blockers = [Blocker::Silent("n2".into()), margin(&[("n2", Absence::OutOfContact)])];
    fleet.waits(Summary::RollingBack, &blockers, "n0 n1 n2");
    assert!(fleet.rollout.state().alarms().any(|alarm| alarm.contains("--now")));
    fleet.ask(Request::RollBackNow).unwrap();
    fleet.waits(Summary::RollingBack, &blockers[..1], "n2");
}

#[test]
fn members_that_a_patch_has_stalled_lose_it_at_once() {
    let mut fleet = started(Quorum::Bft, &[1; 4]);
    fleet.reach(Summary::Completed);
    for number in 0..4 {
        fleet.edit_view(&format!("n{number}"), |view| view.caught_up = false);
    }
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.reach(Summary::RolledBack);
    assert_eq!(waves(&fleet, Desired::Off), ["n0 n1 n2 n3"]);
}

#[test]
fn a_node_that_another_rollout_works_on_is_away() {
    let mut fleet = started(Quorum::Majority, &[1; 3]);
    fleet.step(Input::Busy(["n0".into()].into())).unwrap();
    assert!(blockers_soon(&mut fleet).contains(&margin(&[("n0", Absence::AtWork)])));
    assert_eq!(fleet.patched(), "");
}

#[test]
fn a_busy_node_counts_before_it_has_said_which_member_it_carries() {
    for has_reported in [false, true] {
        let mut fleet = Fleet::new(wide(), (0..3).map(node));
        fleet.seat_all(Quorum::Majority, &[1; 3]);
        fleet.agent("n0").away = !has_reported;
        fleet.edit_view("n0", |view| (view.problem, view.member) = (Some("no answer".into()), String::new()));
        fleet.run(1);
        fleet.step(Input::Busy(["n0".into()].into())).unwrap();
        fleet.ask(Request::Start).unwrap();
        assert!(blockers_soon(&mut fleet).contains(&margin(&[("m0", Absence::AtWork)])));
        assert_eq!(fleet.patched(), "");
    }
}

#[test]
fn a_declared_group_counts_its_members_inside_and_outside_the_plan() {
    let members = (0..4).map(|number| (format!("n{number}"), 1)).collect();
    let group = Group { quorum: Quorum::Bft, members, leader: Some("n0".into()), ..Group::default() };
    let plan = Plan { groups: [(GROUP.into(), group)].into(), ..wide() };
    let mut fleet = Fleet::new(plan, (0..3).map(node));
    fleet.ask(Request::Start).unwrap();
    fleet.waits(Summary::Blocked, &[margin(&[("n3", Absence::OutOfContact)])], "");
    fleet.join(Node { labels: Labels::new(), ..node(3) });
    fleet.agent("n2").report.has_process = false;
    assert!(blockers_soon(&mut fleet).iter().any(|blocker| blocker.to_string().contains("no process")));
    assert_eq!(fleet.patched(), "");
    fleet.agent("n2").report.has_process = true;
    fleet.reach(Summary::Completed);
    assert_eq!(waves(&fleet, Desired::On), ["n1", "n2", "n0"]);
}

#[test]
fn the_planner_refuses_a_member_that_its_group_can_never_spare() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Bft, &[1, 1, 1, 2]);
    let refusal = fleet.ask(Request::Start).unwrap_err().to_string();
    assert!(
        refusal.contains("can spare 1 of its voting power of 5, and each of these has more: n3"),
        "{refusal}"
    );
    fleet.ask(Request::Skip("n3".into())).unwrap();
    fleet.ask(Request::Start).unwrap();
    fleet.reach(Summary::Completed);
    // The state machine doesn't rely on the planner.
    fleet.ask(Request::Retry("n3".into())).unwrap();
    fleet.waits(Summary::Completed, &[margin(&[])], "n0 n1 n2");
}

#[test]
fn two_builds_in_one_group_are_refused_unless_each_is_a_version() {
    let build = |fleet: &mut Fleet| {
        for (name, build) in [("n0", "aa"), ("n1", "aa"), ("n2", "bb")] {
            fleet.agent(name).report.build = Some(build.into());
        }
        fleet.run(1);
    };
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1; 3]);
    build(&mut fleet);
    assert!(
        fleet.ask(Request::Start).unwrap_err().to_string().contains("several builds (aa on n1, bb on n2)")
    );

    let mut fleet = started(Quorum::Majority, &[1; 3]);
    build(&mut fleet);
    assert!(
        matches!(blockers_soon(&mut fleet)[..], [Blocker::MixedBuilds(..)]) && fleet.patched().is_empty()
    );
    let parent = fleet.rollout.state().plan().clone();
    let group = Group {
        versions: [("1.0".into(), "aa".into()), ("1.1".into(), "bb".into())].into(),
        ..Group::default()
    };
    let child = Plan { parent: Some(parent.digest()), groups: [(GROUP.into(), group)].into(), ..parent };
    fleet.ask(Request::Replace(child.into())).unwrap();
    fleet.reach(Summary::Completed);
}

#[test]
fn a_wire_patch_reaches_no_node_without_a_group() {
    let mut fleet = Fleet::grouped(Plan { class: Class::Wire, ..wide() }, Quorum::Majority, &[1; 3]);
    fleet.join(node(3));
    assert!(fleet.ask(Request::Start).unwrap_err().to_string().contains("these are not: n3"));
    fleet.step(Input::Retire("n3".into())).unwrap();
    fleet.ask(Request::Start).unwrap();
    fleet.join(node(3));
    fleet.waits(Summary::Blocked, &[Blocker::NoGroup("n3".into())], "n0 n1 n2");
}

#[test]
fn the_planner_compares_the_pause_with_the_timeout_and_shows_the_bands() {
    let mut fleet = started(Quorum::Bft, &[1; 7]);
    fleet.edit_view("n5", |view| view.timeout_ms = Some(1000));
    fleet.reach_soak(0);
    let warnings = |pause| fleet.rollout.review(Some(pause)).warnings.concat();
    assert_eq!(warnings(Duration::from_millis(250)), "");
    assert!(warnings(Duration::from_millis(251)).contains("it may miss a round"));
    assert!(warnings(seconds(1)).contains("it will miss a round"));
    let group = &fleet.rollout.review(None).groups[0];
    assert_eq!((group.tolerated, group.patched, group.bands.len()), (2, 1, 3));
}

fn completed(quorum: Quorum, powers: &[u64]) -> Fleet {
    let mut fleet = started(quorum, powers);
    fleet.reach(Summary::Completed);
    fleet
}

#[test]
fn a_member_that_accuses_all_others_does_not_get_them_rolled_back_at_once() {
    let mut fleet = completed(Quorum::Bft, &[1; 4]);
    fleet.edit_view("n0", |view| {
        view.peers.iter_mut().for_each(|(name, peer)| peer.is_up = Some(name == "m0"));
    });
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.run(20);
    assert_eq!(fleet.patched(), "n0 n1 n2 n3");
    fleet.seat_all(Quorum::Bft, &[1; 4]);
    fleet.reach(Summary::RolledBack);
}

#[test]
fn members_that_cannot_be_asked_are_rolled_back_one_at_a_time() {
    for blind in [&["n0", "n1"][..], &["n0", "n1", "n2", "n3"]] {
        let mut fleet = completed(Quorum::Bft, &[1; 4]);
        for name in blind {
            fleet.edit_view(name, |view| view.problem = Some("refused".into()));
        }
        fleet.ask(Request::RollBack(0)).unwrap();
        fleet.run(20);
        // While others see both as up, moving either could take a second member away.
        assert_eq!(waves(&fleet, Desired::Off).join("|"), if blind.len() == 2 { "" } else { "n0|n1|n2|n3" });
    }
}

#[test]
fn a_node_whose_member_has_never_answered_waits_for_the_margin_too() {
    let mut fleet = Fleet::new(wide(), (0..7).map(node));
    fleet.seat_all(Quorum::Bft, &[1; 7]);
    fleet.edit_view("n3", |view| (view.problem, view.member) = (Some("refused".into()), String::new()));
    fleet.run(1);
    fleet.ask(Request::Skip("n3".into())).unwrap();
    fleet.ask(Request::Start).unwrap();
    fleet.reach(Summary::Completed);
    for name in ["n1", "n2"] {
        fleet.edit_view(name, |view| view.caught_up = false);
    }
    fleet.ask(Request::Retry("n3".into())).unwrap();
    fleet.run(20);
    assert_eq!(fleet.patched(), "n0 n1 n2 n4 n5 n6");
    for name in ["n1", "n2"] {
        fleet.edit_view(name, |view| view.caught_up = true);
    }
    fleet.until(|fleet| fleet.patched() == "n0 n1 n2 n3 n4 n5 n6");
}

#[test]
fn a_member_that_could_not_be_asked_before_the_rollout_is_away_whatever_the_others_say() {
    // Its agent knows its name, has restarted since, or knows that of a member which it has replaced.
    for (name, falls_silent) in [("m2", false), ("", false), ("", true), ("replaced", false)] {
        let mut fleet = Fleet::new(wide(), (0..3).map(node));
        fleet.seat_all(Quorum::Majority, &[1; 3]);
        fleet.edit_view("n2", |view| (view.problem, view.member) = (Some("refused".into()), name.into()));
        fleet.run(1);
        fleet.agent("n2").away = falls_silent;
        fleet.run(40);
        fleet.ask(Request::Start).unwrap();
        let blockers = blockers_soon(&mut fleet);
        assert!(blockers.iter().any(|one| matches!(one, Blocker::Margin(_, away) if away.len() == 1)));
        assert!(!fleet.patched().contains("n0") && !fleet.patched().contains("n1"), "{name}");
        fleet.seat_all(Quorum::Majority, &[1; 3]);
        fleet.reach(Summary::Completed);
    }
}

#[test]
fn a_member_without_a_name_counts_as_the_heaviest_that_it_could_be() {
    let mut fleet = Fleet::new(wide(), (0..3).map(node));
    fleet.seat_all(Quorum::Majority, &[2, 2, 1, 3, 1]);
    fleet.edit_view("n2", |view| (view.problem, view.member) = (Some("refused".into()), String::new()));
    fleet.run(1);
    fleet.ask(Request::Start).unwrap();
    let why = Absence::Unknown("it may be the member on n2: refused".into());
    assert!(blockers_soon(&mut fleet).contains(&margin(&[("m3", why)])));
}

#[test]
fn a_learner_that_lists_no_voters_neither_holds_them_nor_speaks_for_them() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1, 1, 1, 0]);
    fleet.edit_view("n3", |view| {
        view.peers.retain(|name, _| name == "m3");
        view.peers.insert("all".into(), Peer { power: 1, is_up: Some(true) });
    });
    fleet.run(1);
    assert_eq!(fleet.rollout.review(None).groups[0].roster.total(), 3);
    fleet.ask(Request::Start).unwrap();
    fleet.reach(Summary::Completed);
    for name in ["n0", "n1", "n2"] {
        fleet.edit_view(name, |view| view.problem = Some("refused".into()));
    }
    fleet.run(1);
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.run(20);
    assert!(waves(&fleet, Desired::Off).iter().all(|wave| wave.replace("n3", "").trim().len() <= 2));
    assert!(!fleet.patched().contains("n0"));
}

#[test]
fn the_review_passes_on_what_members_warn_of() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1; 3]);
    for name in ["n0", "n2"] {
        fleet.edit_view(name, |view| view.warning = Some("it has no replica".into()));
    }
    fleet.run(1);
    assert_eq!(
        fleet.rollout.review(None).warnings,
        [format!("in group {GROUP}, on n0, n2: it has no replica")]
    );
}

#[test]
fn a_node_whose_seat_the_database_has_lost_is_not_rolled_back_before_it_reports() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1; 3]);
    // The last step is the seat of n2.
    fleet.restart(1);
    fleet.ask(Request::Start).unwrap();
    fleet.step(Input::Lead(Term { timeline: 1, epoch: 0 })).unwrap();
    fleet.ask(Request::RollBack(0)).unwrap();
    assert_eq!(fleet.orders("n2"), []);
    fleet.reach(Summary::RolledBack);
}

#[test]
fn the_review_has_the_groups_that_are_unknown_or_skipped() {
    let mut fleet = Fleet::new(wide(), [node(0)]);
    fleet.seat_all(Quorum::Bft, &[1; 4]);
    fleet.edit_view("n0", |view| view.problem = Some("refused".into()));
    fleet.run(1);
    let groups = |fleet: &Fleet| -> Vec<_> {
        fleet.rollout.review(None).groups.iter().map(|group| (group.roster.total(), group.patched)).collect()
    };
    assert_eq!(groups(&fleet), [(0, 0)]);
    fleet.edit_view("n0", |view| view.problem = None);
    fleet.ask(Request::Skip("n0".into())).unwrap();
    fleet.run(1);
    assert_eq!(groups(&fleet), [(4, 0)]);
}
