//! Plans held against a fleet.

use suture_fleet::gates::{Fit, PlanFile};
use suture_fleet_api::node::Position;
use suture_fleet_api::view::{FleetView, NodeState, PoolView, SignalKind, Sources};

const STAGES: &str = "stage = [{ count = 1, soak = '1m' }, { percent = 100, soak = '0s' }]";

fn fleet() -> FleetView {
    let nodes = [
        ("web-1", "eu-west", "web", "online"),
        ("web-2", "eu-west", "web", "online"),
        ("db-1", "us", "db", "invited"),
        ("old", "asia", "old", "retired"),
    ];
    let node = |(name, region, tier, state): (&str, &str, &str, &str)| {
        let view = serde_json::json!({
            "name": name, "region": region, "labels": { "tier": tier, tier: "yes" }, "groups": ["rack"], "state": state, "patches": []
        });
        serde_json::from_value(view).unwrap()
    };
    let signals = [
        ("errors", SignalKind::Counts),
        ("latency", SignalKind::Histogram(vec![100_000_000, 500_000_000])),
        ("memory", SignalKind::Gauge),
        ("queue", SignalKind::Gauge),
        ("jobs", SignalKind::Unknown),
    ];
    let sources = Sources {
        nodes: vec!["web-1".into(), "web-2".into()],
        signals: signals.map(|(name, kind)| (name.to_owned(), kind)).into(),
        groups: ["store".to_owned()].into(),
        consensus: [].into(),
        is_complete: true,
    };
    FleetView {
        proposals: Vec::new(),
        leader: String::new(),
        position: Position::default(),
        nodes: nodes.map(node).into(),
        rollouts: Vec::new(),
        sources: vec![sources],
        pools: Vec::new(),
    }
}

fn fit(keys: &str, fleet: &FleetView) -> Fit {
    let stages = if keys.contains("stage =") { "" } else { STAGES };
    PlanFile::parse(&format!("version = 1\n{keys}\n{stages}")).unwrap().fit(fleet)
}

fn first_stage(scope: &str) -> String {
    STAGES.replace("count = 1", scope)
}

fn window(region: &str) -> String {
    format!(
        "window = [{{ region = '{region}', zone = 'UTC', days = ['mon', 'sun'], from = '22:00', to = '04:00' }}]"
    )
}

fn gate(keys: &str) -> String {
    format!("gate = [{{ name = 'g', {keys} }}]")
}

#[track_caller]
fn only(findings: &[String], part: &str) {
    assert!(matches!(findings, [only] if only.contains(part)), "`{part}`: {findings:?}");
}

#[test]
fn names_that_fit_nothing_come_with_the_nearest() {
    for (keys, part) in [
        ("labels = { tier = 'Web' }".into(), "the nearest is `tier=web`"),
        ("labels = { web = 'yes', db = 'yes' }".into(), "no node has all of"),
        (
            first_stage("labels = { teir = 'db' }"),
            "stage 1: no node has the label `teir=db`; the nearest is `tier=db`",
        ),
        (first_stage("nodes = ['web-1', 'web2']"), "the nearest is `web-2`"),
        (first_stage("nodes = ['old']"), "there is no node `old`"),
        (format!("labels = {{ tier = 'web' }}\n{}", first_stage("nodes = ['db-1']")), "lacks the labels"),
        (window("eu-wset"), "the nearest is `eu-west`"),
        (window("asia"), "no node is in the region"),
        ("group_limits = { rakc = 2 }".into(), "the nearest is `rack`"),
        ("group = [{ name = 'stor' }]".into(), "the nearest is `store`"),
        (gate("compare = 'Errors'"), "the nearest is `errors`"),
        (gate("threshold = 'mem', max = 1"), "the signal `mem`"),
    ] {
        only(&fit(&keys, &fleet()).unknown, part);
    }
}

#[test]
fn the_names_of_a_pool_count() {
    let mut fleet = fleet();
    let pool =
        serde_json::json!({ "name": "p", "region": "mars", "labels": { "tier": "new" }, "groups": ["ship"] });
    fleet.pools.push(PoolView {
        pool: serde_json::from_value(pool).unwrap(),
        left: 1,
        expires: jiff::Timestamp::MAX,
    });
    let keys = format!("labels = {{ tier = 'new' }}\ngroup_limits = {{ ship = 2 }}\n{}", window("mars"));
    let fit = fit(&keys, &fleet);
    assert_eq!([fit.unknown, fit.warnings].concat(), [""; 0]);
}

#[test]
fn a_gate_that_can_not_use_its_signal_is_a_mistake() {
    for (keys, part) in [
        ("compare = 'memory'", "use `threshold`"),
        ("compare = 'errors', slower_than = '1s'", "no histogram"),
        ("compare = 'latency', slower_than = '250ms'", "the nearest is 100ms"),
        ("slo = 'latency', objective = 99", "give `slower_than`"),
        ("threshold = 'errors', max = '250ms'", "give a percentage"),
        ("threshold = 'latency', max = '25%'", "give a time"),
        ("threshold = 'memory', max = '25%'", "give a size"),
    ] {
        only(&fit(&gate(keys), &fleet()).mistakes, part);
    }
}

#[test]
fn what_may_be_meant_is_a_warning() {
    for (keys, part) in [
        (gate("threshold = 'latency', max = 250"), "above 500ms, the last bucket edge"),
        (gate("threshold = 'queue', max = '5%'"), "from 0 to 100"),
        (gate("threshold = 'jobs', max = 1"), "no node has delivered"),
        (
            format!("{}\n{}", gate("compare = 'errors'"), first_stage("percent = 75")),
            "leaves no unpatched node",
        ),
        (window("eu-west"), "region of db-1"),
        ("group = [{ name = 'g', quorum = 'bft', members = { web-1 = 1, web_2 = 1 } }]".into(), "`web-2`"),
    ] {
        let fit = fit(&keys, &fleet());
        only(&[fit.unknown, fit.mistakes, fit.warnings.clone()].concat(), part);
        only(&fit.warnings, part);
    }
}

#[test]
fn an_unknown_signal_is_wrong_only_if_the_nodes_have_named_theirs() {
    let (mut fleet, keys) = (fleet(), gate("compare = 'Errors'"));
    fleet.sources.push(Sources { nodes: vec!["db-1".into()], ..Sources::default() });
    fleet.nodes[2].state = NodeState::Revoked;
    only(&fit(&keys, &fleet).unknown, "`Errors`");
    // A node that has just joined is silent too.
    fleet.nodes[2].state = NodeState::Silent;
    only(&fit(&keys, &fleet).warnings, "not all nodes have said");
    fleet.sources[1].is_complete = true;
    only(&fit(&gate("compare = 'errors'"), &fleet).warnings, "the settings of db-1 lack");
    fleet.sources.clear();
    assert_eq!(fit(&keys, &fleet).unknown, [""; 0]);
}

#[test]
fn a_plan_that_fits_is_told_in_the_units_of_its_signals() {
    for (keys, part) in [
        (
            "threshold = 'latency', max = 0.25, for = '90s'",
            "quantile 0.99 of `latency` is above 250ms for 1m30s",
        ),
        ("threshold = 'errors', max = 0.05", "is above 0.05 %"),
        ("threshold = 'memory', min = 1, max = '1GiB'", "below 1 MiB or above 1024 MiB"),
        ("compare = 'latency', slower_than = '0.1s'", "slower than 100ms"),
        ("promql = 'x', max = '25%'", "is above 0.25"),
    ] {
        let fit = fit(&format!("group_limits = {{ rack = 2, store = 2 }}\n{}", gate(keys)), &fleet());
        assert_eq!(fit, Fit { gates: fit.gates.clone(), nodes: 3, ..Fit::default() });
        assert!(fit.gates[0].1.contains(part), "{fit:?}");
    }
    let file = PlanFile::parse(&format!("version = 1\n{STAGES}\n{}", window("eu"))).unwrap();
    only(&file.window_words(), "on Mon, Sun from 22:00 to 04:00 of the next day, in UTC");
}
