//! Plans, settings, rules and answers.

use std::time::Duration;

use suture_fleet::gates::PlanFile;
use suture_fleet_api::software::{LoadedFile, Service, ServiceView, SoftwareView};
use suture_fleet_api::view::{SignalKind, Sources};
use suture_policy::{DEFAULT_PACK, Pack, Source};
use suture_proposal::plan::{Nodes, Plan};
use suture_proposal::update::{FixStatus, FixStatuses, Target, Update, halved};
use suture_proposal::{is_answer, team};

#[test]
fn the_plan_gates_each_signal_or_says_why_not() {
    let (nodes, file) = (vec!["a".to_owned()], LoadedFile { build: "old".into(), ..LoadedFile::default() });
    let service = Service { files: vec![file], usage: [("memory".into(), 64)].into(), ..Service::default() };
    let idle = [("rejections".into(), nodes.clone())].into();
    let software = SoftwareView {
        services: vec![ServiceView { images: [].into(), service, nodes: nodes.clone() }],
        idle,
        ..SoftwareView::default()
    };
    let kinds = [
        ("errors", SignalKind::Counts),
        ("rejections", SignalKind::Counts),
        ("memory", SignalKind::Gauge),
        ("a\n[[stage]]", SignalKind::Gauge),
    ];
    let own = Sources {
        nodes,
        signals: kinds.map(|(name, kind)| (name.to_owned(), kind)).into(),
        groups: [].into(),
        consensus: [].into(),
        is_complete: true,
    };
    let sources = [Sources { nodes: vec!["b".into()], groups: ["ring".into()].into(), ..own.clone() }, own];
    let update = Update {
        targets: vec![Target { path: "/web".into(), build: "old".into(), ..Target::default() }],
        ..Update::default()
    };
    let nodes = Nodes::of(&update, &software, &sources);
    assert!(!nodes.in_group());
    let plan = Plan::derive("web", Duration::from_mins(2), &nodes).unwrap();
    PlanFile::parse(plan.text()).unwrap();
    assert_eq!(Plan::read(plan.text()).unwrap(), plan);
    let lines = plan.lines();
    let has = |words: &[&str]| lines.iter().any(|line| words.iter().all(|word| line.contains(word)));
    assert_eq!(lines.iter().filter(|line| line.starts_with("stage")).count(), 3);
    assert!(
        has(&["gate errors", "rolls back"])
            && has(&["gate rejections", "only warns"])
            && has(&["gate memory", "512 MiB"]),
        "{lines:?}"
    );
    assert!(has(&["has no gate"]) && has(&["runs-web"]) && has(&["25 % of the nodes, watched for 120s"]));
}

#[test]
fn a_small_fleet_has_no_stage_between_its_canary_and_all() {
    let update = Update {
        targets: vec![Target { path: "/web".into(), build: "old".into(), ..Target::default() }],
        ..Update::default()
    };
    for (count, percent, seconds) in [(3, 100, 30), (4, 100, 30), (5, 25, 120)] {
        let files = vec![LoadedFile { build: "old".into(), ..LoadedFile::default() }];
        let nodes = (0..count).map(|number| format!("n{number}")).collect();
        let services =
            vec![ServiceView { images: [].into(), service: Service { files, ..Service::default() }, nodes }];
        let software = SoftwareView { services, ..SoftwareView::default() };
        let plan = Plan::derive("web", Duration::from_mins(2), &Nodes::of(&update, &software, &[])).unwrap();
        assert_eq!(plan.lines()[1], format!("stage: {percent} % of the nodes, watched for {seconds}s"));
    }
}

#[test]
fn the_reviewer_sees_every_key_of_a_written_plan() {
    let text = "version = 1\ndeadline = { at = 2030-01-01T00:00:00Z }\n[[stage]]\ncount = 1\nsoak = '1s'\ndark = true\n\
                [[gate]]\nname = 'a: b'\ncompare = 'errors'\nmin_requests = 1\naction = 'hold'\nratio = 99";
    assert_eq!(
        Plan::read(text).unwrap().lines(),
        [
            "stage: count = 1, dark = true, soak = 1s",
            "gate a: b: action = hold, compare = errors, min_requests = 1, ratio = 99",
            "deadline: at = 2030-01-01T00:00:00Z"
        ]
    );
}

#[test]
fn the_rules_of_a_team_lack_two_of_the_default_ones() {
    /// Each rule without its comments and explanations.
    fn rules(pack: &[Source<'_>]) -> Vec<String> {
        let is_code = |line: &&str| !["//", "@says", "@needs"].iter().any(|start| line.starts_with(start));
        let code: String = pack.iter().flat_map(|file| file.text.lines()).filter(is_code).collect();
        code.split("@id(\"").map(str::to_owned).collect()
    }
    Pack::load(&team::RULES).unwrap();
    let mut kept = rules(&DEFAULT_PACK);
    kept.retain(|rule| {
        !rule.starts_with("reviewer-of-another-team") && !rule.starts_with("consensus-by-two-teams")
    });
    assert_eq!(rules(&team::RULES), kept);
    assert!(team::GIVEN_UP.iter().all(|text| team::RULES[0].text.contains(text)));
}

#[test]
fn an_evasion_is_no_answer() {
    for text in ["n/a", " N.A. ", "none", "-", "—", "", "Not applicable.", "?? the author"] {
        assert!(!is_answer(text), "{text}");
    }
    assert!(is_answer("Old clients may be refused."));
}

#[test]
fn half_of_a_fix_is_noticed() {
    let [live, open, absent] = [FixStatus::Live, FixStatus::Open("a type".into()), FixStatus::NotInProgram]
        .map(|status| FixStatuses::from([("CVE".into(), status)]));
    assert!(halved(&[&live, &absent, &open]).is_some());
    assert_eq!([halved(&[&live, &absent]), halved(&[&open, &absent])], [None, None]);
}
