//! The agent applies the bundles that the machine's policy allows, from a directory or a channel.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::fixture::{Server, open, sign, sign_all};
use crate::other_clock::{clocked, jump};
use crate::patch;
use crate::publishing::{add, prepared, publish};
use crate::transcript::{run, suture};

/// An agent; it ends when this is dropped.
struct Agent(Child);

impl Drop for Agent {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start(here: &Path, settings: &str) -> Agent {
    fs::write(here.join("agent.toml"), format!("version = 1\n{settings}")).unwrap();
    let mut command = suture(here, &["agent", "--settings", "agent.toml", "--state", "agent"]);
    Agent(command.stderr(Stdio::null()).spawn().unwrap())
}

/// Waits until the status of the agent's only bundle satisfies `holds`.
fn until(here: &Path, what: &str, holds: impl Fn(&Value) -> bool) {
    let begun = Instant::now();
    loop {
        let output = run(here, &["--json", "agent", "status", "--state", "agent"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap();
        if holds(&status["bundles"][0]) {
            return;
        }
        assert!(begun.elapsed() < Duration::from_mins(1), "{what} did not come: {status}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn the_agent_waits_for_those_who_have_to_approve() {
    let here = open("agent-approved");
    patch::bundle(&here);
    let server = Server::start(&here, "server");
    let settings =
        format!("folder = \"{}\"\ntrust = \"trust\"\n[[patch]]\nbundle = \"*.bundle\"\n", here.display());
    let _agent = start(&here, &settings);
    until(&here, "the refusal", |bundle| bundle["why"].to_string().contains("independent-review"));
    server.awaits("count");
    sign_all(&here, "fix.bundle");
    server.awaits("fixed");
    // A refusal keeps the patch out of new processes. Operators decide about those already patched.
    sign(&here, "fix.bundle", "cora", "commander", &["--refuse", "--reason", "it breaks the cache"]);
    until(&here, "the objection", |bundle| bundle["why"].to_string().contains("it breaks the cache"));
    fs::copy(here.join("server"), here.join("server-2")).unwrap();
    let second = Server::start(&here, "server-2");
    until(&here, "a look at both", |bundle| {
        bundle["processes"].as_array().is_some_and(|processes| processes.len() == 2)
    });
    second.awaits("count");
    until(&here, "the patch", |bundle| {
        let mut processes = bundle["processes"].as_array().unwrap().iter();
        processes
            .any(|process| process["pid"].as_i64() == server.pid().parse().ok() && process["state"] == "on")
    });
}

#[test]
fn the_agent_follows_a_channel() {
    let here = prepared("agent-channel", &[]);
    sign_all(&here, "fix.bundle");
    let url = format!("file://{}/channel/public", here.display());
    publish(&here, "cora", &[]).unwrap();
    let settings = format!(
        "trust = \"agent/channel/trust\"\n[channel]\nurl = \"{url}\"\nroot = \"channel/public/metadata/1.root.json\"\n\
         every = \"200ms\"\n[[patch]]\nbundle = \"*\"\n"
    );
    let server = Server::start(&here, "server");
    let _agent = start(&here, &settings);
    add(&here, &[]);
    publish(&here, "cora", &[]).unwrap();
    server.awaits("fixed");
    // A missing channel is reported and reverts nothing.
    fs::rename(here.join("channel/public"), here.join("channel/elsewhere")).unwrap();
    let begun = Instant::now();
    loop {
        let output = run(&here, &["--json", "agent", "status", "--state", "agent"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap();
        if status["problems"].to_string().contains("the channel can't be fetched") {
            assert_eq!(status["bundles"][0]["processes"][0]["state"], "on", "{status}");
            break;
        }
        assert!(begun.elapsed() < Duration::from_mins(1), "{status}");
        std::thread::sleep(Duration::from_millis(10));
    }
    server.awaits("fixed");
}

#[test]
fn expired_metadata_keeps_patches_in_place_and_lets_no_new_one_in() {
    let here = prepared("agent-expired", &[]);
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    publish(&here, "cora", &[]).unwrap();
    let settings = format!(
        "trust = \"agent/channel/trust\"\n[channel]\nurl = \"file://{}/channel/public\"\n\
         root = \"channel/public/metadata/1.root.json\"\n[[patch]]\nbundle = \"*\"\n",
        here.display()
    );
    let server = Server::start(&here, "server");
    let agent = start(&here, &settings);
    until(&here, "the patch", |bundle| bundle["processes"][0]["state"] == "on");
    drop(agent);
    fs::copy(here.join("server"), here.join("server-2")).unwrap();
    let second = Server::start(&here, "server-2");
    let _agent = start_years_later(&here, 5);
    until(&here, "the refusal", |bundle| {
        let state = |server: &Server| {
            let mut processes = bundle["processes"].as_array()?.iter();
            processes.find(|process| process["pid"].as_i64() == server.pid().parse().ok())?["state"].as_str()
        };
        bundle["why"].to_string().contains("was good until")
            && [state(&server), state(&second)] == [Some("on"), Some("absent")]
    });
    second.awaits("count");
}

#[test]
fn a_clock_that_jumps_neither_ends_a_probation_nor_stops_its_checks() {
    let here = open("agent-clock");
    patch::bundle(&here);
    let settings = "version = 1\nfolder = \".\"\nunverified = true\n[[patch]]\nbundle = \"fix.bundle\"\nprobation = \"1h\"\n\
                    [[patch.check]]\ncommand = [\"test\", \"!\", \"-e\", \"ill\"]\nevery = \"20ms\"\n";
    fs::write(here.join("agent.toml"), settings).unwrap();
    let server = Server::start(&here, "server");
    let agent = start_years_later(&here, 1);
    server.awaits("fixed");
    for years in [10, -10] {
        jump(agent.0.id(), years);
        until(&here, "the probation", |bundle| bundle["probation"] == "running");
    }
    fs::write(here.join("ill"), "").unwrap();
    until(&here, "the rollback", |bundle| {
        bundle["probation"] == "failed" && bundle["processes"][0]["state"] == "absent"
    });
}

fn start_years_later(here: &Path, years: i64) -> Agent {
    let mut command = clocked(here, years, &["agent", "--settings", "agent.toml", "--state", "agent"]);
    Agent(command.stderr(Stdio::null()).spawn().unwrap())
}
