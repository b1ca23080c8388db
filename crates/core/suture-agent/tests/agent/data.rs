//! Checkpoints, restores and untouched paths.

use suture_agent::DataBoundary;
use suture_rollout::Desired::{Off, On, Removed};
use suture_rollout::Observed;

use crate::node::{Fault, Node, assignment};

const SAVE: &str = "[patch.checkpoint]\ncommand = ['save']";
const RESTORE: &str = "[patch.checkpoint]\ncommand = ['save']\nrestore = ['restore']";

fn node(rule: &str, modified: &str) -> Node {
    let mut node = Node::new(rule);
    node.bundles[0].data =
        DataBoundary::of(&[modified.to_owned()], &["/etc/web".to_owned(), "all keys".to_owned()]);
    node
}

#[test]
fn a_patch_that_modifies_data_needs_a_way_to_restore_it() {
    for (rule, ready) in [("", false), (SAVE, false), (RESTORE, true)] {
        let mut node = node(rule, "sessions");
        node.order(&[("a", 1, On)]);
        assert_eq!((node.report("a").ready, node.running(1) == "a"), (ready, ready));
    }
}

#[test]
fn data_is_saved_and_restored_once_wherever_the_agent_restarts() {
    for tasks in 0..16 {
        let mut node = node(RESTORE, "sessions");
        let mut notes = Vec::new();
        for order in [("a", 1, On), ("a", 2, Off), ("a", 3, Removed)] {
            node.send(vec![assignment(&order)]);
            node.work(tasks);
            node.restart();
            node.order(&[order]);
            notes.extend(node.report("a").notes);
        }
        assert_eq!(node.done, ["save", "apply a", "off a", "restore", "revert a"]);
        let same = "declared untouched, and unchanged: /etc/web";
        assert_eq!(notes, ["saved", same, same, "restored the checkpoint sha256:1"]);
    }
}

#[test]
fn data_that_the_patch_cannot_have_modified_is_not_restored() {
    let mut refusing = node(RESTORE, "sessions");
    refusing.faults.insert(Fault::RefusesApply);
    for mut node in [node(RESTORE, " None"), refusing] {
        node.order(&[("a", 1, On)]);
        node.order(&[("a", 2, Removed)]);
        assert_eq!(node.state("a"), (2, Observed::Removed));
        assert!(node.done[0] == "save" && node.done.iter().all(|done| done != "restore"));
    }
}

#[test]
fn a_failed_checkpoint_fails_the_order_and_a_failed_restore_keeps_it_open() {
    let mut node = node(RESTORE, "sessions");
    node.faults.insert(Fault::FailedJob);
    node.order(&[("a", 1, On)]);
    assert_eq!(node.state("a"), (1, Observed::Removed));
    node.faults.clear();
    node.order(&[("a", 2, On)]);
    node.faults.insert(Fault::FailedJob);
    node.order(&[("a", 3, Off)]);
    node.order(&[("a", 4, Removed)]);
    assert_eq!(node.state("a"), (3, Observed::Removed));
    node.assert_error("a", "the job failed");
    node.faults.clear();
    node.pass(10);
    assert_eq!((node.state("a").0, node.done.last().unwrap().as_str()), (4, "restore"));
}

#[test]
fn a_changed_path_is_harm_until_the_probation_is_over() {
    for (seconds, harm) in [(59, Some("declared untouched, but changed: /etc/web")), (70, None)] {
        let mut node = node("", "none");
        node.order(&[("a", 1, On)]);
        node.pass(seconds);
        node.faults.insert(Fault::ChangedPath);
        node.pass(10);
        assert_eq!(node.report("a").harm.as_deref(), harm);
    }
}

#[test]
fn the_older_checkpoint_is_restored_last() {
    let mut node = Node::new(RESTORE);
    (node.bundles[0].data.modifies, node.bundles[1].data.modifies) = (true, true);
    node.order(&[("a", 1, On)]);
    node.order(&[("a", 1, On), ("b", 1, On)]);
    node.order(&[("a", 2, Removed), ("b", 2, Removed)]);
    let first = node.reports.iter().find(|report| report.generation.serial == 2).unwrap();
    assert_eq!((first.rollout.as_str(), node.state("a")), ("b", (2, Observed::Removed)));
}
