//! A site whose rollouts show what a test says, and which notes all that is done to it.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use suture_drill::{Person, Scenario, Site, SiteError, Target, check_report};
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::drill::{Line, Report};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_fleet_api::view::RolloutView;

pub(crate) const TARGET: &str = r#"version = 1
name = "test"
for_drills = true
server = "https://127.0.0.1:1"
ca = "ca.pem"
timeout = "10s"
keys = { commander = "cora", approver = "abe" }
bundles = { good = "good", rule = "rule" }
plans = { staged = "staged", activation = "activation" }
[faults]
cut = { inject = ["cut", "ns-{canary} {leader}", "{unpatched}"], heal = ["join", "{canary}", "${x}"] }
load = { inject = ["load"], heal = ["unload"] }
[probes]
chain = ["chain", "{from}"]
writes = ["writes"]
"#;

#[derive(Default)]
pub(crate) struct Invented {
    pub(crate) clock: Duration,
    /// Acts and commands in their order, without samples.
    pub(crate) done: Vec<String>,
    /// Keys that replace those of the view.
    pub(crate) view: Value,
    /// Each with its millisecond.
    pub(crate) log: Vec<(i64, RolloutRecord)>,
    /// The acts and commands that begin so have this trouble.
    pub(crate) troubles: Vec<(&'static str, SiteError)>,
    /// A signal comes as soon as so much is done.
    pub(crate) interrupt_after: Option<usize>,
    pub(crate) halts_at: Option<u64>,
    pub(crate) rollouts: Vec<String>,
    pub(crate) rolled_back: Vec<String>,
}

impl Invented {
    /// `steps` are inline tables without names, and `rest` follows them.
    pub(crate) fn drill(&mut self, steps: &[&str], rest: &str) -> Report {
        let steps: Vec<_> = steps.iter().map(|step| format!("{{ name = 'step', {step} }}")).collect();
        self.run_file(&format!("version = 1\nname = 'x'\nabout = ''\nstep = [{}]\n{rest}", steps.join(",")))
    }

    pub(crate) fn run_file(&mut self, text: &str) -> Report {
        let (scenario, target) = (Scenario::parse(text).unwrap(), Target::parse(TARGET).unwrap());
        let report = suture_drill::run(&scenario, &target, self, "id");
        check_report(&report).unwrap();
        report
    }

    fn attempt(&mut self, what: String) -> Result<(), SiteError> {
        let trouble = self.troubles.iter().find(|(start, _)| what.starts_with(start));
        self.done.push(what);
        trouble.map_or(Ok(()), |(_, trouble)| Err(trouble.clone()))
    }
}

fn member(name: &str, stage: Option<usize>) -> Value {
    let desired = if stage.is_some() { "on" } else { "removed" };
    json!({ "name": name, "stage": stage, "desired": desired, "observed": desired,
            "unavailable": false, "skipped": false, "drained": false })
}

impl Site for Invented {
    fn clock(&self) -> Duration {
        self.clock
    }

    fn pause(&mut self) {
        self.clock += Duration::from_millis(250);
    }

    fn is_interrupted(&self) -> bool {
        self.interrupt_after.is_some_and(|count| self.done.len() >= count)
    }

    fn upload(&mut self, bundle: &str, plan: &str) -> Result<(String, String), SiteError> {
        Ok((bundle.to_owned(), plan.to_owned()))
    }

    fn act(&mut self, by: Person, command: Command, _: &str) -> Result<(), SiteError> {
        self.attempt(match &command {
            Command::Steer { request: Steering::Arm(terms) | Steering::Activate(terms), .. } => {
                format!("{} {} by {by:?}", command.name(), terms.at)
            }
            _ => command.name().to_owned(),
        })?;
        match command {
            Command::Create { rollout, .. } => self.rollouts.push(rollout),
            Command::Steer { rollout, request: Steering::RollBack(1) } => self.rolled_back.push(rollout),
            _ => {}
        }
        Ok(())
    }

    fn rollout(&mut self, name: &str) -> Result<RolloutView, SiteError> {
        if !self.rollouts.iter().any(|own| own == name) {
            return Err(SiteError::NotFound(name.to_owned()));
        }
        let voters = ["$(b)", "b"].map(|name| json!({ "name": name, "power": 1, "leads": true }));
        let mut view = json!({
            "name": name, "title": "", "created": Timestamp::UNIX_EPOCH, "state": "soaking", "stage": 1,
            "patched": 1, "targets": 3, "bundle": "", "plan": "", "blockers": [], "alarms": [], "stages": [],
            "gates": [], "nodes": [member("a", None), member("b", Some(2)), member("c", Some(1))],
            "approvals": { "present": [], "missing": [] },
            "groups": [{ "name": "g", "quorum": "bft", "power": 3, "tolerated": 0, "away": 0, "patched": 1,
                         "members": voters, "bands": [] }],
        });
        view.as_object_mut().unwrap().extend(self.view.as_object().cloned().unwrap_or_default());
        if self.rolled_back.iter().any(|own| own == name) {
            view["state"] = json!("rolled-back");
        }
        Ok(serde_json::from_value(view).unwrap())
    }

    fn log(&mut self) -> Result<Vec<(Timestamp, Record)>, SiteError> {
        let of = |name: &str, (millis, record): &(i64, RolloutRecord), shift: i64| {
            (
                Timestamp::from_millisecond(millis - shift).unwrap(),
                Record::Rollout(name.to_owned(), record.clone()),
            )
        };
        let others = self.log.iter().map(|entry| of("other", entry, 99_000));
        Ok(others.chain(self.log.iter().map(|entry| of(&self.rollouts[0], entry, 0))).collect())
    }

    fn run(&mut self, command: &[String], _: Duration) -> Result<String, SiteError> {
        if command[0] != "chain" {
            return self.attempt(command.join("|")).map(|()| String::new());
        }
        let top = 1 + self.clock.as_secs().min(self.halts_at.unwrap_or(u64::MAX));
        let heights = command[1].parse().unwrap()..=top;
        Ok(heights
            .flat_map(|height| ["a", "b"].map(|node| format!("{node} {height} 0 r{height}\n")))
            .collect())
    }

    fn tell(&mut self, _: &Line) {}
}
