//! Plans are held against a real fleet, and settings are checked without a start.

use std::fs;

use crate::commands::says;
use crate::harness::{Fleet, QUICK, answered, until};

#[test]
fn a_plan_is_held_against_the_fleet() {
    let fleet = Fleet::start("plans-fit", "");
    // Nothing writes this log, and its signal is known all the same.
    let _nodes = fleet.nodes(["web-1", "web-2"], "[[signal]]\nname = 'errors'\nlog = 'none'\nbad = 'x'\n");
    let sources = || answered(|| fleet.client.fleet(&fleet.credentials())).unwrap().sources;
    until("the signals", sources, |sources| sources.iter().all(|own| own.is_complete));
    let plan = |more: &str| {
        fs::write(fleet.here.join("plan.toml"), format!("version = 1\n{more}\n{QUICK}")).unwrap();
    };
    let create = "rollout create fix --bundle fix.bundle --plan plan.toml";
    for (more, text) in [
        ("gate = [{ name = 'g', compare = 'Errors' }]", "the nearest is `errors`"),
        ("labels = { tier = 'web' }", "no node has the label"),
        ("window = [{ region = 'eu', zone = 'UTC', from = '22:00', to = '04:00' }]", "--nodes-to-come"),
        ("deadline = { at = 2001-01-01T00:00:00Z }", "has passed"),
    ] {
        plan(more);
        says(&fleet, "rollout check plan.toml", 2, text);
        says(&fleet, create, 2, text);
    }
    says(&fleet, "rollout list", 0, "no rollouts");
    plan(
        "window = [{ region = 'eu', zone = 'UTC', from = '22:00', to = '04:00' }]\ngate = [{ name = 'g', threshold = 'errors', max = '5%' }]",
    );
    says(&fleet, "rollout check plan.toml --nodes-to-come", 0, "it is for 2 nodes");
    let answer = says(&fleet, &format!("{create} --nodes-to-come --json"), 0, "no node is in the region");
    assert!(answer.contains("above 5 %") && answer.contains("to 04:00 of the next day"), "{answer}");
    says(&fleet, "rollout replace fix --plan plan.toml", 2, "doesn't fit the fleet");
}

#[test]
fn settings_are_checked_without_a_start() {
    let fleet = Fleet::prepare("plans-settings", "");
    let server = fs::read_to_string(fleet.here.join("server/server.toml")).unwrap();
    for (more, exit, text) in [
        ("certificate_life = '1d12h'", 0, "is valid"),
        ("prometheus = 'nonsense'", 2, "prometheus"),
        ("colour = 1", 2, "colour"),
    ] {
        fs::write(fleet.here.join("server/other.toml"), format!("{more}\n{server}")).unwrap();
        says(&fleet, "server --check --settings server/other.toml", exit, text);
    }
    fs::write(fleet.here.join("server/other.toml"), server.replace("fleet.db", "mysql://localhost/x"))
        .unwrap();
    says(&fleet, "server --check --settings server/other.toml", 2, "`database`");
    let signal = "[[signal]]\npreset = 'nginx'\nlog = 'access.log'\n";
    let patch = "folder = '.'\n[[patch]]\nbundle = '*'\nprobation = '1d'\n";
    for (more, exit, text) in [
        (signal.to_owned(), 0, "latency"),
        (signal.repeat(2), 2, "already"),
        ("colour = 1".to_owned(), 2, "colour"),
    ] {
        fs::write(fleet.here.join("agent.toml"), format!("version = 1\n{patch}{more}")).unwrap();
        says(&fleet, "agent --check --settings agent.toml --state unused", exit, text);
    }
    assert!(!fleet.here.join("unused").exists());
}
