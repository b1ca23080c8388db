//! Which rules count for disclosure, and what they see.

use suture_policy::{Group, Pack, PackError, Protection, Quorum, RequestError, Source, disclose};

use crate::sample::{facts, pack, people};

const HEAD: &str = "(principal, action == Action::\"disclose\", resource)";

fn load(rule: &str) -> Result<Pack, PackError> {
    let text = format!("@id(\"it\") @says(\"It.\") @needs(\"more\") {rule};");
    Pack::load(&[Source { name: "own.cedar", text: &text }])
}

fn group(quorum: Quorum, patched: u64, power: u64) -> Protection {
    Protection {
        patched: 1,
        targets: 2,
        groups: vec![Group { name: "g".to_owned(), quorum, patched, power }],
    }
}

fn allows(pack: &Pack, protection: Option<&Protection>) -> bool {
    disclose(pack, &facts(), protection, &people()).unwrap().allowed
}

#[test]
fn rules_for_all_actions_load_and_do_not_count() {
    for rule in [
        "forbid (principal, action, resource)",
        "permit (principal, action, resource) when { context.now < datetime(\"2000-01-01\") }",
        // These two don't fit the context of a disclosure.
        "forbid (principal, action, resource) unless { action in Action::\"route\" || context.patch.hooks }",
        "forbid (principal is Team, action, resource) when { action in Action::\"route\" || context.signed.review.count > 0 }",
    ] {
        assert!(allows(&load(rule).unwrap(), Some(&group(Quorum::Bft, 0, 4))), "{rule}");
    }
}

#[test]
fn a_rule_that_would_not_count_or_has_a_mistake_is_refused() {
    for (rule, what) in [
        (format!("permit {HEAD}"), "would not count"),
        (
            "forbid (principal, action, resource) when { action == Action::\"disclose\" }".to_owned(),
            "would not count",
        ),
        (format!("forbid {HEAD} when {{ context.protection.patched == 0 }}"), "protection"),
    ] {
        let error = load(&rule).unwrap_err();
        assert!(error.what.contains(what), "{error}");
    }
}

#[test]
fn the_default_pack_needs_more_than_two_thirds_exactly() {
    for power in (1..=12).chain([i64::MAX as u64 / 8]) {
        let needed = 2 * power / 3 + 1;
        assert!(allows(pack(), Some(&group(Quorum::Bft, needed, power))), "{power}");
        assert!(!allows(pack(), Some(&group(Quorum::Bft, needed - 1, power))), "{power}");
    }
}

#[test]
fn an_overflow_forbids_and_impossible_facts_are_refused() {
    let ask = |protection| disclose(pack(), &facts(), Some(&protection), &people());
    let decision = ask(group(Quorum::Bft, u64::MAX / 2, u64::MAX)).unwrap();
    assert!(!decision.allowed && decision.failed.len() == 1, "{decision:?}");
    assert_eq!(ask(group(Quorum::Bft, 5, 4)), Err(RequestError::Protection));
}

#[test]
fn a_pack_can_demand_the_facts_and_an_unknown_group_meets_no_demand() {
    let all = "context.protection has majority && context.protection.majority.patched == context.protection.majority.power";
    let pack = load(&format!("forbid {HEAD} unless {{ context has protection && {all} }}")).unwrap();
    assert!(allows(&pack, Some(&group(Quorum::Majority, 3, 3))));
    assert!(!allows(&pack, Some(&group(Quorum::Majority, 0, 0))));
    assert!(!allows(&pack, Some(&group(Quorum::Unknown, 3, 3))));
    assert!(!allows(&pack, None));
}
