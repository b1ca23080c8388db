//! A hole is open from the moment that an author reports it.

use suture_fleet::Bundle;
use suture_fleet_api::act::Command;
use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::proposal::{Proposal, Readiness};

use crate::world::{World, assert_snapshot_is_replay};

const ID: &str = "CVE-2099-0001";

fn proposal(progress: Readiness) -> Command {
    let (name, subject, title) = ("web-2".into(), "web".into(), "web 2".into());
    Command::Propose(Box::new(Proposal {
        name,
        subject,
        title,
        vulnerabilities: [ID.into()].into(),
        builds: ["a".into()].into(),
        progress,
        ..Proposal::default()
    }))
}

#[test]
fn a_hole_is_open_before_it_has_a_patch_and_only_its_nodes_get_the_label() {
    let mut world = World::new(&["a", "b"]);
    world.describe = |node, _, report| {
        report.processes = Some(vec![ProcessGroup {
            name: node.into(),
            count: 1,
            builds: vec![node.into()],
            ..ProcessGroup::default()
        }]);
    };
    world.run(1);
    let why = |world: &World| {
        let view = world.fleet.exposure(None).unwrap().vulnerabilities;
        assert_eq!((view.len(), &*view[0].id, &*view[0].processes[0].node), (1, ID, "a"));
        view[0].processes[0].why.clone().unwrap()
    };
    assert!(world.act("reviewer", proposal(Readiness::Building)).is_err());
    world.act("operator", proposal(Readiness::Building)).unwrap();
    assert!(why(&world).contains("is being built"));
    world.act("operator", proposal(Readiness::Failed("no source".into()))).unwrap();
    world.restart(0, 1);
    assert!(why(&world).contains("doesn't report"));
    world.run(1);
    assert!(why(&world).contains("no source"));

    assert!(world.act("operator", proposal(Readiness::Ready("fix".into()))).is_err());
    world.fix("fix", ("a", "new"), &format!("parse=1 {ID}"));
    world.fleet.uploaded(
        "operator",
        "fix",
        Bundle { statements: "statements".into(), title: "a fix".into() },
    );
    world.act("operator", proposal(Readiness::Ready("fix".into()))).unwrap();
    assert!(world.act("operator", proposal(Readiness::NotNeeded)).is_err());
    let Command::Propose(derived) = proposal(Readiness::Ready("fix".into())) else { unreachable!() };
    let answered = Proposal { is_answered: true, ..*derived.clone() };
    world.act("operator", Command::Propose(answered.into())).unwrap();
    assert!(world.act("operator", Command::Propose(derived)).is_err());
    assert!(world.fleet.exposure(None).unwrap().vulnerabilities[0].next.contains("`suture approve web-2`"));
    let view = world.fleet.view();
    assert_eq!(
        view.nodes.iter().map(|own| own.node.labels.contains_key("runs-web")).collect::<Vec<_>>(),
        [true, false]
    );
    assert!(view.proposals[0].is_open && world.fleet.desired("a").assignments.is_empty());
    let log = world.log();
    assert_snapshot_is_replay(log, log.len() - 1);
}
