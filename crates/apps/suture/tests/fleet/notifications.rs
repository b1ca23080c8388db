//! What real receivers of webhooks and mail hear of a rollout.

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::harness::{APPROVED, Fleet, until};
use crate::receiver::Receiver;

/// The text at `pointer` in each message, as soon as the last one contains `last`.
#[track_caller]
fn heard(receiver: &Receiver, pointer: &str, last: &str) -> Vec<String> {
    let text = |message: &serde_json::Value| message.pointer(pointer).unwrap().as_str().unwrap().to_owned();
    let texts = || receiver.received().iter().map(text).collect::<Vec<_>>();
    until(last, texts, |texts| texts.last().is_some_and(|text| text.contains(last)))
}

#[test]
fn messages_arrive_in_order_after_an_outage_of_the_receiver_and_a_crash_of_the_server() {
    let (hook, mail) = (Receiver::start("http", &[]), Receiver::start("plain", &[]));
    let settings =
        format!("[[notify]]\n{}[[notify]]\n{}events = ['rollbacks']\n", hook.settings, mail.settings);
    let mut fleet = Fleet::start("notifications", &settings);
    let _nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    heard(&hook, "/data/text", "soaks");

    hook.answer(503);
    fleet.steer("fix", Steering::Promote(1)).unwrap();
    fleet.await_state("fix", Completed);
    let refused = until("a second attempt", || hook.refused(), |refused| refused.len() > 1);
    fleet.start_server();
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(
        heard(&mail, "/Subject", "finished"),
        [
            "[Suture] fix: the rollback of all stages began",
            "[Suture] fix: the rollback finished on every node"
        ],
        "one receiver doesn't hold up another"
    );

    hook.answer(204);
    assert_eq!(
        heard(&hook, "/data/text", "finished"),
        [
            "cora (commander) started the rollout: a test",
            "stage 1 began",
            "the stage has all of its nodes, and soaks",
            "cora (commander) promoted stage 1: a test",
            "stage 2 began",
            "the stage has all of its nodes, and soaks",
            "the rollout completed",
            "cora (commander) ordered a rollback: a test",
            "the rollback of all stages began",
            "the rollback finished on every node",
        ]
    );
    assert_eq!(hook.received()[3], refused[0], "the id stays the same");
}
