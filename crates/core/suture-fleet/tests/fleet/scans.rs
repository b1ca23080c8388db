//! Exposure rests on the last scan, and says all that the scan leaves unchecked.

use std::time::Duration;

use suture_fleet::{Bundle, ReceivedScan};
use suture_fleet_api::act::Command;
use suture_fleet_api::classes::VulnerableCode;
use suture_fleet_api::exposure::{ExposureView, Finding, ProcessGroup, Protection, VulnerabilityView};
use suture_fleet_api::listing::{Instance, Listing};
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::proposal::{Proposal, Readiness, Search};
use suture_fleet_api::scan::{ComponentFinding, FileScan, Impact, Scan, Vulnerability};
use suture_fleet_api::software::{Acceptance, Component, Ecosystem, Gap, LoadedFile, Service};

use crate::world::{HOUR, World, replayed};

pub(crate) fn service(builds: &[&str]) -> Service {
    let file = |build: &&str| LoadedFile { build: (*build).into(), ..LoadedFile::default() };
    Service { name: "web".into(), files: builds.iter().map(file).collect(), ..Service::default() }
}

/// The node runs one process of a service.
pub(crate) fn runs(report: &mut NodeReport, service: Service) {
    let builds = service.files.iter().map(|file| file.build.clone()).collect();
    let processes = ProcessGroup { name: service.name.clone(), count: 1, builds, ..ProcessGroup::default() };
    report.processes = Some(vec![processes.clone()]);
    let instances = vec![Instance { service: 0, is_covered: true, processes }];
    report.listing = Some(Listing { instances, ..Listing::default() }.into());
    (report.software, report.lists_software) = (Some(vec![service]), true);
}

pub(crate) fn patched(report: &mut NodeReport) {
    let finding = Finding { state: Protection::Patched, build: "old".into(), why: None };
    report.processes.as_mut().unwrap()[0].fixes.insert("fix".into(), finding);
}

pub(crate) fn fixable() -> Impact {
    Impact::FixedIn("2".into())
}

/// Each build has each finding. `CVE-1` has the alias `GHSA-1`, and so on.
pub(crate) fn scan_of(builds: &[&str], findings: &[(&str, &str, Impact)]) -> Scan {
    let (mut scan, mut found) = (Scan::default(), FileScan::default());
    for (id, severity, impact) in findings.iter().cloned() {
        let component = Component {
            ecosystem: Ecosystem::Go,
            name: "lib".into(),
            version: "1".into(),
            source: String::new(),
        };
        found.findings.push(ComponentFinding { id: id.into(), component, impact });
        let (title, aliases) = (format!("about {id}"), [id.replace("CVE", "GHSA")].into());
        scan.vulnerabilities.insert(
            id.into(),
            Vulnerability { title, severity: severity.into(), aliases, ..Vulnerability::default() },
        );
    }
    let service = service(builds);
    scan.files = service.files.iter().map(|file| (service.key_of(file), found.clone())).collect();
    scan
}

/// Returns the bytes for the database.
pub(crate) fn upload(world: &mut World, scan: Scan) -> Vec<u8> {
    let received = ReceivedScan::new(world.now(), scan);
    let stored = received.encode();
    world.fleet.scanned("operator", received);
    stored
}

/// The nodes `a` and `b` run the build `old`, which has these findings.
fn scanned(findings: &[(&str, &str, Impact)]) -> World {
    let mut world = World::new(&["a", "b"]);
    world.describe = |_, _, report| runs(report, service(&["old"]));
    world.run(1);
    assert!(gaps(&world).contains("the fleet has not been scanned yet"));
    upload(&mut world, scan_of(&["old"], findings));
    world
}

fn all(world: &World) -> ExposureView {
    world.fleet.exposure(None).unwrap()
}

fn gaps(world: &World) -> String {
    all(world).unchecked.unwrap().join("\n")
}

pub(crate) fn one(world: &World, name: &str) -> VulnerabilityView {
    let [view] = world.fleet.exposure(Some(name)).unwrap().vulnerabilities.try_into().unwrap();
    view
}

/// Exposed, unknown, patched and not affected.
pub(crate) fn counts(world: &World, name: &str) -> [u64; 4] {
    let view = one(world, name);
    [view.counts.exposed, view.counts.unknown, view.counts.patched, view.not_affected.values().sum()]
}

pub(crate) fn add_bundle(world: &mut World, changes: &str) {
    world.fix("fix", ("old", "new"), changes);
    world.fleet.uploaded(
        "operator",
        "fix",
        Bundle { statements: "statements".into(), title: "a fix".into() },
    );
    world.read_bundles();
}

pub(crate) fn proposal(progress: Readiness, [builds, open, closed, absent]: [&str; 4]) -> Command {
    let set = |words: &str| words.split_whitespace().map(str::to_owned).collect();
    Command::Propose(Box::new(Proposal {
        name: "web-2".into(),
        subject: "web".into(),
        title: "web 2".into(),
        vulnerabilities: set(&format!("{open} {closed}")),
        builds: set(builds),
        progress,
        closed: set(closed),
        absent: set(absent),
        ..Proposal::default()
    }))
}

#[test]
fn findings_need_no_proposal_and_the_worst_comes_first() {
    let world = scanned(&[
        ("CVE-1", "low", fixable()),
        ("CVE-2", "critical", Impact::NotAffected("only on Windows".into())),
        ("CVE-3", "high", Impact::Unfixed),
        ("CVE-4", "critical", Impact::Deferred),
    ]);
    let view = all(&world);
    let rows: Vec<_> =
        view.vulnerabilities.iter().map(|row| (&*row.title, &*row.severity, row.counts.exposed)).collect();
    assert_eq!(rows, [("about CVE-3", "high", 2), ("about CVE-1", "low", 2), ("about CVE-2", "critical", 0)]);
    assert_eq!((view.is_incomplete(), view.scan.unwrap().deferred), (false, 1));
    assert!(one(&world, "ghsa-1").next.contains("`suture propose CVE-1`"));
    assert_eq!([counts(&world, "CVE-2"), counts(&world, "CVE-4")], [[0, 0, 0, 2], [2, 0, 0, 0]]);
    assert!(world.fleet.exposure(Some("CVE-5")).is_err());
}

#[test]
fn whatever_a_node_leaves_unknown_is_unchecked_also_for_a_name() {
    type Edit = fn(&mut NodeReport);
    let edits: [(Edit, &str); 6] = [
        (|report| runs(report, service(&["later"])), "web on a: the last scan did not cover it"),
        (|report| runs(report, service(&[])), "can't be examined"),
        (|report| report.processes.as_mut().unwrap()[0].builds.push("plugin".into()), "has not listed"),
        (|report| report.listing.as_mut().unwrap().instances[0].service = 7, "has not listed"),
        (
            |report| report.listing.as_mut().unwrap().gaps.push(Gap::new("it", "fails", "retry")),
            "it on a: fails",
        ),
        (|report| (report.listing, report.lists_software) = (None, false), "earlier release"),
    ];
    let mut world = scanned(&[("CVE-1", "", Impact::NotAffected("unused".into()))]);
    for (edit, expected) in edits {
        world.run(1);
        assert_eq!(gaps(&world), "");
        world.report("a", edit).unwrap();
        assert!(gaps(&world).contains(expected), "{}", gaps(&world));
        assert!(world.fleet.exposure(Some("CVE-1")).unwrap().is_incomplete());
    }
    upload(&mut world, scan_of(&["old"], &[("CVE-1", "", fixable())]));
    assert_eq!(counts(&world, "CVE-1"), [2, 0, 0, 0], "the list of an earlier agent is judged too");
    world.pass(HOUR);
    world.report("a", |_| {}).unwrap();
    assert!(gaps(&world).starts_with("b: the node doesn't report"));
    assert_eq!(counts(&world, "CVE-1"), [1, 1, 0, 0]);
}

#[test]
fn a_patch_closes_only_what_was_built_and_only_where_it_runs() {
    let findings = ["CVE-1", "GO-2", "CVE-3", "CVE-4", "CVE-5"].map(|id| (id, "", fixable()));
    let mut world = scanned(&[]);
    upload(&mut world, scan_of(&["old", "sibling", "other"], &findings));
    add_bundle(&mut world, "f=1 GHSA-1 open=CVE-4");
    let ready = proposal(Readiness::Ready("fix".into()), ["old sibling", "CVE-4", "CVE-1 GO-2", "CVE-3"]);
    world.act("operator", ready).unwrap();
    assert!(one(&world, "CVE-1").next.contains("`suture approve web-2`"));
    world.report("a", patched).unwrap();
    assert_eq!(counts(&world, "GO-2"), [2, 0, 0, 0], "an earlier patch with the same dossier may stand in");
    world.start("fix", "").unwrap();
    world.run(15);
    world.report("a", patched).unwrap();
    let expected = [[1, 0, 1, 0], [1, 0, 1, 0], [0, 0, 0, 2], [2, 0, 0, 0], [2, 0, 0, 0]];
    assert_eq!(findings.map(|(id, ..)| counts(&world, id)), expected);

    world.report("b", |report| runs(report, service(&["sibling"]))).unwrap();
    for (second, expected) in [("sibling", [0, 0, 1, 1]), ("other", [1, 0, 0, 1])] {
        let describe = |report: &mut NodeReport| {
            runs(report, service(&["old", second]));
            patched(report);
        };
        world.report("a", describe).unwrap();
        assert_eq!(counts(&world, "CVE-1"), expected, "{second}");
    }
    assert_eq!(counts(&world, "CVE-3"), [1, 0, 0, 1]);
}

#[test]
fn a_process_with_unknown_old_state_counts_as_patched_and_shows_the_doubt() {
    for (answer, expected) in [("unknown", Some(1)), ("none-found", None)] {
        let mut world = scanned(&[]);
        upload(&mut world, scan_of(&["old"], &[("CVE-1", "", fixable())]));
        add_bundle(&mut world, &format!("f=1 CVE-1 state={answer}"));
        world.report("a", patched).unwrap();
        assert_eq!((counts(&world, "CVE-1"), one(&world, "CVE-1").unknown_state), ([1, 0, 1, 0], expected));
    }
}

#[test]
fn an_unconfirmed_port_is_counted_and_a_stale_one_closes_nothing() {
    let scan = scan_of(&["old"], &["CVE-1", "CVE-2"].map(|id| (id, "", fixable())));
    let mut world = scanned(&[]);
    upload(&mut world, scan.clone());
    add_bundle(&mut world, "f=1 CVE-1 CVE-2 unconfirmed=CVE-2");
    world.act("operator", proposal(Readiness::Ready("fix".into()), ["old", "", "CVE-1 CVE-2", ""])).unwrap();
    world.report("a", patched).unwrap();
    assert_eq!(["CVE-1", "CVE-2"].map(|id| one(&world, id).unconfirmed), [None, Some(1)]);
    upload(&mut world, Scan { stale: [("fix".into(), ["CVE-1".into()].into())].into(), ..scan });
    assert_eq!(["CVE-1", "CVE-2"].map(|id| counts(&world, id)), [[2, 0, 0, 0], [1, 0, 1, 0]]);
    assert!(one(&world, "CVE-1").next.contains("`suture propose CVE-1`"));
}

#[test]
fn a_proposal_says_nothing_about_a_build_to_which_an_advisory_was_extended_later() {
    let mut world = scanned(&["CVE-1", "CVE-2", "CVE-3"].map(|id| (id, "", fixable())));
    add_bundle(&mut world, "f=1 CVE-1 CVE-2");
    let mut command = proposal(Readiness::Ready("fix".into()), ["other", "", "CVE-1 CVE-2", "CVE-3"]);
    let Command::Propose(ready) = &mut command else { unreachable!() };
    ready.vulnerabilities.extend((0..31).map(|number| format!("CVE-0{number}")));
    ready.add_build("old", |id| id == "CVE-2");
    world.act("operator", command).unwrap();
    world.report("a", patched).unwrap();
    assert_eq!(["CVE-1", "CVE-2", "CVE-3"].map(|id| counts(&world, id)[0]), [2, 1, 2]);
}

#[test]
fn a_scan_does_not_overrule_the_author_of_a_bundle() {
    let mut world = scanned(&[
        ("CVE-1", "", fixable()),
        ("CVE-2", "", Impact::NotAffected("unused".into())),
        ("CVE-3", "", Impact::Deferred),
    ]);
    add_bundle(&mut world, "f=1 CVE-1 CVE-2 CVE-3 CVE-4");
    world.report("a", patched).unwrap();
    let exposed: Vec<_> = all(&world).vulnerabilities.iter().map(|view| view.counts.exposed).collect();
    assert_eq!((exposed, counts(&world, "CVE-1")), (vec![1; 4], [1, 0, 1, 0]));
}

#[test]
fn an_acceptance_holds_on_its_node_until_it_expires() {
    let mut world = scanned(&[("CVE-1", "", fixable())]);
    let accept = |subject: &str| Acceptance {
        subject: subject.into(),
        reason: "firewall".into(),
        until: world.now() + HOUR,
    };
    let gaps = vec![Gap::new("plugin", "no version", "state it")];
    let tolerant = Service { accepted: vec![accept("GHSA-1"), accept("plugin")], gaps, ..service(&["old"]) };
    for (exposed, accepted) in [(1, 1), (2, 0)] {
        world.run(1);
        world.report("a", |report| runs(report, tolerant.clone())).unwrap();
        let (view, finding) = (all(&world), one(&world, "CVE-1"));
        assert_eq!((finding.counts.exposed, finding.accepted.len()), (exposed, accepted));
        assert_eq!((view.is_incomplete(), view.scan.unwrap().accepted.len()), (accepted == 0, accepted));
        world.pass(HOUR);
    }
}

#[test]
fn a_daemon_outside_the_settings_is_exposed_but_in_no_plan() {
    let mut world = scanned(&[("CVE-1", "", fixable())]);
    let uncovered = |report: &mut NodeReport| {
        report.processes = Some(Vec::new());
        report.listing.as_mut().unwrap().instances[0].is_covered = false;
        report.software.as_mut().unwrap()[0].name = "web; reboot".into();
    };
    world.report("a", uncovered).unwrap();
    let view = one(&world, "CVE-1");
    assert!(view.processes[0].why.as_ref().unwrap().contains("can't be patched until it is added"));
    assert!(view.next.iter().all(|step| !step.contains("reboot")));
    assert!(world.fleet.software().services.iter().flat_map(|view| &view.nodes).eq(["b"]));
}

#[test]
fn a_large_scan_survives_a_restart_and_a_lost_or_old_one_is_unchecked() {
    let mut world = scanned(&[]);
    let outdated = upload(&mut world, scan_of(&["old"], &[]));
    let builds: Vec<_> = (0..2000).map(|number| number.to_string()).chain(["old".into()]).collect();
    let large = scan_of(&builds.iter().map(String::as_str).collect::<Vec<_>>(), &[("CVE-1", "", fixable())]);
    let stored = upload(&mut world, large.clone());
    world.restart(0, 1);
    world.run(1);
    for damaged in [&outdated, &stored[..stored.len() / 2]] {
        world.fleet.restore_scan(ReceivedScan::decode(damaged));
        assert!(gaps(&world).contains("has lost the last scan"));
    }
    world.fleet.restore_scan(ReceivedScan::decode(&stored));
    assert_eq!((&*gaps(&world), counts(&world, "CVE-1")), ("", [2, 0, 0, 0]));
    world.pass(Duration::from_hours(25));
    world.run(1);
    assert!(gaps(&world).starts_with("nobody has scanned the fleet since"));
    upload(&mut world, large);
    assert_eq!((&*gaps(&world), world.texts("operator.scan").len()), ("", 2));
}

#[test]
fn the_scan_of_a_builder_is_unchecked_once_its_next_scan_is_overdue() {
    for (interval_seconds, is_current) in [(None, true), (Some(7200), true), (Some(600), false)] {
        let mut world = scanned(&[]);
        upload(&mut world, Scan { interval_seconds, ..scan_of(&["old"], &[]) });
        assert!(!all(&world).is_incomplete());
        world.pass(2 * HOUR);
        world.run(1);
        assert_eq!(!all(&world).is_incomplete(), is_current, "{}", gaps(&world));
    }
}

#[test]
fn a_builder_of_an_earlier_release_still_reports_its_findings() {
    let mut world = scanned(&[]);
    let search =
        Command::Search(Search { builds: ["old".into()].into(), unchecked: vec!["apt has failed".into()] });
    assert!(world.act("reviewer", search.clone()).is_err());
    world.act("operator", proposal(Readiness::Building, ["old", "CVE-1", "", ""])).unwrap();
    world.act("operator", search).unwrap();
    assert!(gaps(&world).ends_with("upgrade the builder\napt has failed"));
    assert_eq!(counts(&world, "CVE-1"), [2, 0, 0, 0]);
    upload(&mut world, scan_of(&["old"], &[]));
    assert_eq!((&*gaps(&world), counts(&world, "CVE-1")), ("", [0; 4]));
}

#[test]
fn a_stored_scan_still_matches_its_entry_in_the_log() {
    let read = |name: &str| {
        std::fs::read_to_string(format!(
            "{}/../../../fixtures/released/team/{name}",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap()
    };
    let records = read("records.jsonl");
    let entry = records.lines().find(|line| line.starts_with("{\"scanned\"")).unwrap();
    let mut fleet = replayed(&[serde_json::from_str(entry).unwrap()]);
    fleet.restore_scan(ReceivedScan::decode(read("scan.json").as_bytes()));
    assert_eq!(
        fleet.exposure(Some("CVE-2099-0001")).unwrap().scan.unwrap().sources[0].ecosystem,
        "crates.io"
    );
}

const LATER_FILES: [&str; 3] = ["/jre/bin/java", "/lib/libc.so.6", "/lib.so/app.jar"];

/// A rollout of these changes has completed, and the nodes now run the build `later`.
fn upgraded(changes: &str) -> World {
    let mut world = scanned(&[("CVE-1", "", fixable())]);
    add_bundle(&mut world, changes);
    world.act("operator", proposal(Readiness::Ready("fix".into()), ["old", "", "CVE-1", ""])).unwrap();
    world.start("fix", "").unwrap();
    world.run(20);
    world.describe = |_, _, report| {
        let mut later = service(&["later"; 3]);
        later.files.iter_mut().zip(LATER_FILES).for_each(|(file, path)| file.path = path.into());
        runs(report, later);
        let finding = Finding { state: Protection::Unknown, build: "later".into(), why: None };
        report.processes.as_mut().unwrap()[0].fixes.insert("fix".into(), finding);
        (report.patches[0].processes, report.patches[0].other_build) = (0, Some("later".into()));
    };
    world
}

#[test]
fn only_the_patch_of_a_jar_retires_beside_unchecked_native_code() {
    for (kind, expected) in [("jar", [2, 2, 0]), ("library", [0; 3])] {
        let fixed = LATER_FILES.map(|path| {
            let (mut world, mut scan) =
                (upgraded(&format!("f=1 CVE-1 kind={kind}")), scan_of(&["later"], &[]));
            scan.files.values_mut().for_each(|file| file.gaps.extend([Gap::new(path, "unknown", "")]));
            upload(&mut world, scan);
            world.run(3);
            world.fleet.view().rollouts[0].fixed
        });
        assert_eq!(fixed, expected, "{kind}");
    }
}

#[test]
fn a_patch_retires_once_the_scan_has_cleared_a_later_release() {
    let (mut world, open) = (upgraded("f=1 CVE-1"), [("CVE-1", "", fixable())]);
    for (build, findings, fixed) in
        [("old", &[][..], 0), ("later", &open, 0), ("later", &[], 2), ("later", &open, 0)]
    {
        upload(&mut world, scan_of(&[build], findings));
        world.run(3);
        assert_eq!(world.fleet.view().rollouts[0].fixed, fixed, "{build} {findings:?}");
    }
}

#[test]
fn a_vulnerability_is_not_loaded_only_where_a_fresh_answer_is_about_its_classes() {
    fn code(class: &str) -> VulnerableCode {
        VulnerableCode { build: "old".into(), classes: [class.to_owned()].into() }
    }
    let scan = |class: &str| {
        let mut scan = scan_of(&["old"], &[("CVE-1", "critical", fixable()), ("CVE-2", "low", fixable())]);
        for finding in scan.files.values_mut().flat_map(|file| &mut file.findings) {
            finding.component.ecosystem = Ecosystem::Maven;
        }
        let jar = |build: &str| (build.to_owned(), [("CVE-1".to_owned(), code(class))].into());
        Scan { classes: [jar("old"), jar("other")].into(), ..scan }
    };
    let seen = |world: &World| {
        let first = all(world).vulnerabilities.remove(0).id;
        (one(world, "CVE-1").not_loaded, first == "CVE-1", world.fleet.software().unloaded.len())
    };
    let mut world = scanned(&[]);
    upload(&mut world, scan("Gate"));
    assert_eq!(world.fleet.desired("a").classes.into_keys().collect::<Vec<_>>(), ["old"]);
    assert_eq!(seen(&world), (None, true, 0));

    world.describe = |node, _, report| {
        runs(report, service(&["old"]));
        report.unloaded.extend((node == "a").then(|| code("Gate").key()));
    };
    world.run(1);
    assert_eq!(seen(&world), (Some(1), true, 0));
    world.describe = |_, _, report| {
        runs(report, service(&["old"]));
        report.unloaded.insert(code("Gate").key());
    };
    world.run(1);
    assert_eq!((seen(&world), counts(&world, "CVE-1")), ((Some(2), false, 1), [2, 0, 0, 0]));

    upload(&mut world, scan("Door"));
    assert_eq!(seen(&world), (None, true, 0));
    upload(&mut world, scan("Gate"));
    world.peers.remove("b");
    world.run(120);
    assert_eq!(seen(&world), (Some(1), true, 0));
    upload(&mut world, Scan { classes: [].into(), ..scan("Gate") });
    assert!(world.fleet.desired("a").classes.is_empty() && seen(&world).0.is_none());
}
