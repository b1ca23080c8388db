//! A reviewer who leaves after a rollout, and a key that ends soon.

use std::fs;

use jiff::Timestamp;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::Completed;

use crate::harness::{Fleet, QUICK, running, until};
use crate::receiver::Receiver;

fn printed(fleet: &Fleet, arguments: &[&str]) -> String {
    let output = fleet.command(arguments).env("SUTURE_TOKEN", &fleet.token).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn only_what_a_leaver_signed_before_counts_on_all_nodes_and_the_end_of_a_key_is_announced() {
    let hook = Receiver::start("http", &[]);
    let mut fleet = Fleet::start("leaver", &format!("[[notify]]\n{}", hook.settings));
    let [first] = fleet.nodes(["a"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    let at = Timestamp::now().to_string();
    fleet.bundle("late", "\"late\"", str::to_owned);
    fleet.create("late", "late", QUICK).unwrap();
    fleet.start_server();
    fleet.await_state("fix", Completed);

    let list = printed(&fleet, &["fleet", "signer", "rob"]);
    assert!(list.contains("is needed for 2") && list.contains("rollout fix): reviewed"), "{list}");
    assert!(printed(&fleet, &["fleet", "signer", "cora"]).contains("is needed for 0"));
    assert!(printed(&fleet, &["fleet", "signer", "bob"]).contains("no principal"));
    let table = printed(&fleet, &["fleet", "signer", "rob", "--left", "--at", &at]);
    let path = fleet.here.join("trust/root.toml");
    fs::write(&path, fs::read_to_string(&path).unwrap() + &table).unwrap();

    let lacks = |text: &String| text.contains("its signer left");
    fleet.await_view("late", |view| view.approvals.missing.iter().any(lacks));
    fleet.steer("late", Steering::Start).unwrap_err();
    assert_eq!(fleet.await_state("fix", Completed).approvals.missing, [""; 0]);
    let [second] = fleet.nodes(["b"], "");
    let mut nodes = [first, second];
    nodes[0].start_target();
    until("the patch", || running(&mut nodes, "fixed"), |count| *count == 2);
    fleet.await_view("late", |view| {
        view.nodes.iter().filter(|node| node.problem.as_ref().is_some_and(lacks)).count() == 2
    });

    until("the first message", || hook.received(), |messages| !messages.is_empty());
    let (path, soon) =
        (fleet.here.join("trust/root.toml"), Timestamp::now() + std::time::Duration::from_hours(48));
    let root = fs::read_to_string(&path).unwrap();
    fs::write(path, root.replacen("2099-01-01T00:00:00Z", &soon.to_string(), 1)).unwrap();
    let tells = |message: &serde_json::Value| message.to_string().contains("of ann expires");
    until("the announcement", || hook.received(), |messages| messages.iter().any(tells));
}
