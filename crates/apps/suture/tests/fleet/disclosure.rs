//! An advisory waits for the patched voting power that the policy names.

use std::fs;

use serde_json::Value;
use suture_fleet_api::act::{Command, Steering, digest};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::fixture::done;
use crate::harness::{Fleet, QUICK};

/// Any four of the six members have exactly two thirds.
const GROUP: &str = "[[group]]\nname = \"validators\"\nquorum = \"bft\"\n\
                     members = { a = 10, b = 10, c = 10, d = 10, e = 10, f = 10 }\n";
const DEMAND: &str = r#"@id("all-nodes") @says("All nodes first.") @needs("the patch on all nodes")
forbid (principal, action == Action::"disclose", resource)
unless { context has protection && context.protection.patched == context.protection.targets };"#;

/// A fleet with the case `hole`, its advisory, and `hole.bundle`.
fn with_case(name: &str) -> Fleet {
    let fleet = Fleet::start(name, "");
    fleet.bundle("hole", "\"closed\"", |dossier| dossier.replace("\"answer to id\"", "\"hole\""));
    for line in [
        "case new hole --title Hole --program target --affected 1.0 --by ann",
        "advisory new hole --publisher Us --namespace https://example.org --summary Bad --by ann",
        "audit init audit --origin example.org/log --key cora",
    ] {
        done(&fleet.here, &line.split(' ').collect::<Vec<_>>());
    }
    fleet
}

#[track_caller]
fn run(fleet: &Fleet, exit: i32, line: &str) -> Value {
    let mut command = fleet.command(&line.split(' ').chain(["--json"]).collect::<Vec<_>>());
    let output = command.env("SUTURE_TOKEN", &fleet.token).env("SUTURE_AUDIT_DIR", "audit").output().unwrap();
    assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[track_caller]
fn refused(fleet: &Fleet, line: &str, why: &str) {
    let before = file(fleet, "advisory.toml");
    let error = &run(fleet, 5, line)["error"];
    assert!(error["code"] == "disclosure" && error["why"].as_str().unwrap().contains(why), "{error}");
    assert_eq!(file(fleet, "advisory.toml"), before);
}

fn file(fleet: &Fleet, name: &str) -> String {
    fs::read_to_string(fleet.here.join("cases/hole").join(name)).unwrap()
}

#[test]
fn an_advisory_waits_for_more_than_two_thirds_of_the_voting_power() {
    const PUBLISH: &str = "advisory publish hole --rollout hole --hot-patch hole.bundle --by ann";
    let fleet = with_case("disclosure");
    let _nodes = fleet.nodes(["a", "b", "c", "d", "e", "f"], "");
    let stages = "[[stage]]\ncount = 1\nsoak = \"1s\"\n[[stage]]\ncount = 4\nsoak = \"1s\"\napproval = true\n\
                  [[stage]]\ncount = 5\nsoak = \"1s\"\napproval = true\n[[stage]]\npercent = 100\nsoak = \"0s\"\n";
    fleet.create("hole", "hole", &format!("{stages}{GROUP}")).unwrap();
    refused(&fleet, PUBLISH, "group validators has 0 of its voting power of 60");

    fleet.steer("hole", Steering::Start).unwrap();
    let awaits_approval = |power| {
        fleet.await_view("hole", |view| {
            view.groups[0].patched == power
                && view.blockers.iter().any(|blocker| blocker.contains("approval"))
        })
    };
    awaits_approval(40);
    refused(
        &fleet,
        PUBLISH,
        "more than two thirds of the voting power of each BFT group; group validators has 40 of",
    );

    fleet.steer("hole", Steering::Promote(2)).unwrap();
    awaits_approval(50);
    run(&fleet, 0, PUBLISH);
    assert!(file(&fleet, "advisory.toml").contains("stage = \"published\""));
    assert!(
        file(&fleet, "timeline.jsonl")
            .contains("50 of its voting power of 60 patched; the patch is in effect on 5 of 6")
    );
    let log = run(&fleet, 0, "audit show").to_string();
    assert!(log.matches("advisory.stage").count() == 3 && log.contains("disclosure"), "{log}");
}

#[test]
fn a_pack_that_demands_protection_is_overruled_only_on_record() {
    let fleet = with_case("disclosure-demanded");
    fs::create_dir_all(fleet.here.join("strict/policy")).unwrap();
    fs::copy(fleet.here.join("trust/root.toml"), fleet.here.join("strict/root.toml")).unwrap();
    fs::write(fleet.here.join("strict/policy/own.cedar"), DEMAND).unwrap();
    let _nodes = fleet.nodes(["a"], "");
    let update = "advisory update hole --stage published --note Out --trust strict --by ann";
    refused(&fleet, update, "needs the patch on all nodes; no rollout is named");

    // The rollout of another case's bundle proves nothing.
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    let publish = "advisory publish hole --trust strict --by ann --hot-patch hole.bundle --rollout";
    assert_eq!(run(&fleet, 2, &format!("{publish} fix"))["error"]["code"], "other-case");
    let named = run(&fleet, 2, &format!("{publish} fix --hot-patch fix.bundle"));
    assert!(named.to_string().contains("its dossier is about the case"), "{named}");
    assert_eq!(run(&fleet, 2, &format!("{publish} none"))["error"]["code"], "not-found");

    fleet.roll_out("hole", QUICK);
    fleet.await_state("hole", Completed);
    fleet.steer("hole", Steering::RollBack(1)).unwrap();
    fleet.await_state("hole", RolledBack);
    refused(&fleet, &format!("{publish} hole --rollout hole"), "on 0 of 1 nodes");

    run(&fleet, 0, &format!("{publish} hole --force leaked"));
    assert!(file(&fleet, "advisory.toml").contains("forced = \"leaked\""));
    let timeline = file(&fleet, "timeline.jsonl");
    assert!(
        timeline.contains("against the policy (the rule `all-nodes`")
            && !timeline.contains("against the time"),
        "{timeline}"
    );
    // What is public already can be corrected.
    run(&fleet, 0, &format!("{update} --summary Worse"));
}

#[test]
fn a_group_whose_members_are_unknown_is_unprotected() {
    let fleet = with_case("disclosure-unknown");
    let node = suture_rollout::Node {
        name: "a".to_owned(),
        groups: ["ring".to_owned()].into(),
        ..Default::default()
    };
    let mut agent = fleet.prepare_node("a", "");
    let token = suture_transport::secret();
    fs::write(agent.here.join("token"), &token).unwrap();
    let token = digest(token.as_bytes());
    let expires = jiff::Timestamp::now() + std::time::Duration::from_hours(1);
    fleet.act(Command::Invite { node, token, expires }).unwrap();
    agent.start_agent();
    fleet.await_node("a", suture_fleet_api::view::NodeState::Online);
    fleet.create("hole", "hole", QUICK).unwrap();
    let publish = "advisory publish hole --rollout hole --hot-patch hole.bundle --by ann";
    refused(&fleet, publish, "the members of the group ring are unknown");

    // A patch that changes messages is for a group, even if nobody has named one.
    fleet.bundle("wire", "\"new\"", |dossier| {
        dossier
            .replace("\"answer to id\"", "\"hole\"")
            .replace("consensus_class = \"local\"", "consensus_class = \"wire\"")
    });
    fleet.steer("hole", Steering::Start).unwrap();
    fleet.await_state("hole", Completed);
    fleet.create("wire", "wire", QUICK).unwrap();
    refused(
        &fleet,
        &format!("{publish} --rollout wire --hot-patch wire.bundle"),
        "the group of node a are unknown",
    );
    run(&fleet, 0, publish);
}
