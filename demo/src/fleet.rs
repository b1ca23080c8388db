//! Three rollouts over six redis servers under load: two security fixes, and a patch that is subtly bad.
//!
//! ```text
//!  load ─► HAProxy ─► 6 × redis ◄─ 6 × suture agent ─► suture server ◄─ commands, dashboard
//!            ▲  ▲────────────────── drains ─────────────┘   │
//!            └─ Prometheus ◄─────── PromQL ─────────────────┘
//! ```

mod load;
mod release;
mod services;

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::Failure;
use crate::probe::Hole;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};
use load::Load;
use release::{BAD, FIX, Patch, SECOND};
use services::{NODES, Services};

/// The judge needs traffic from before the first patch.
const BASELINE_REQUESTS: u64 = 10_000;
const PATCHES: [Patch; 3] = [FIX, SECOND, BAD];
const FIXES: [(Patch, Hole); 2] = [(FIX, Hole::Rule), (SECOND, Hole::Reply)];

struct Demo<'a> {
    site: &'a Site,
    services: &'a Services,
    load: Load,
    /// Whether a person starts and promotes the rollouts.
    manual: bool,
}

/// Runs the scenario, printing and checking each step.
pub(crate) fn tell(suture: &Path, redis: &Path, out: &Path, manual: bool) -> Result<(), Failure> {
    let site = &Site::new(suture, redis, &out.join("fleet"), "127.0.0.1")?;
    crate::people::name(site)?;
    let services = &Services::start(site)?;
    let demo = Demo { site, services, load: Load::start(services.balancer), manual };
    say("start", &format!("{NODES} redis servers with an agent each, under load through HAProxy"));
    say("prometheus", &services.prometheus);
    let token = site.run("fleet token --role commander --key cora")?;
    say("dashboard", &format!("{}/#token={}", site.url(), token.trim()));
    say("", "the browser will warn, because the certificate comes from the fleet's own CA");

    PATCHES.iter().try_for_each(|patch| patch.bundle(site))?;
    site.until("the load", WAIT_MAX, || Ok(demo.load.tally().requests >= BASELINE_REQUESTS))?;
    site.write("plan.toml", include_str!("../fleet/plan.toml"))?;
    for Patch { name, .. } in PATCHES {
        site.run(&format!("rollout create {name} --bundle {name}.bundle --plan plan.toml --key cora"))?;
    }
    demo.fixes()?;
    demo.bad_patch()?;
    demo.report()?;
    if manual || io::stdin().is_terminal() {
        say("running", "the fleet and its dashboard run until you press Enter");
        let enter = std::thread::spawn(|| io::stdin().read_line(&mut String::new()));
        site.until("Enter", Duration::MAX, || Ok(enter.is_finished()))?;
        demo.probe()?;
    }
    Ok(())
}

fn require(holds: bool, otherwise: &str) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

impl Demo<'_> {
    fn fixes(&self) -> Result<(), Failure> {
        println!();
        require(self.probe()? == [NODES, NODES], "both vulnerabilities must be open at first")?;
        println!("\nA security fix: {}", FIX.title);
        self.roll_out(&FIX, "completed")?;
        require(self.probe()? == [0, NODES], "the fix has not closed its vulnerability everywhere")?;
        println!("\nA second fix, built without the first: {}", SECOND.title);
        self.roll_out(&SECOND, "completed")?;
        require(self.probe()? == [0, 0], "a vulnerability is open after the second fix")?;
        let tally = self.load.tally();
        say("load", &tally.to_string());
        require(tally.failed == 0, "requests failed under the fixes")
    }

    fn bad_patch(&self) -> Result<(), Failure> {
        println!("\nA made-up patch that is slower and refuses one value in 32: {}", BAD.title);
        let before = self.load.tally();
        let status = self.roll_out(&BAD, "rolled-back")?;
        say("verdict", status["alarms"][0].as_str().ok_or("no gate has caused the rollback")?);
        say("load", &self.load.tally().since(before).to_string());
        self.services.caches.iter().try_for_each(|port| load::read_back(*port))?;
        say("data", "each server answers for all of its keys again, and none was restarted");
        require(self.probe()? == [0, 0], "the rollback has taken a security fix out too")
    }

    /// Counts the servers that have each hole by trying it, and waits until `suture exposure` says the same.
    fn probe(&self) -> Result<Vec<usize>, Failure> {
        let count = |(Patch { name, id, .. }, hole): &(Patch, Hole)| {
            let answers = self.services.caches.iter().map(|port| hole.is_open(*port, 0).map(usize::from));
            let open = answers.sum::<Result<usize, _>>()?;
            let id = id.unwrap_or(name);
            let patched = NODES - open;
            self.site.until("`suture exposure` to agree with the probes", WAIT_MAX, || {
                // Its exit code tells whether the hole is open.
                let output = self.site.suture(&format!("exposure {id} --key cora --json")).output()?;
                let answer: Value = serde_json::from_slice(&output.stdout)?;
                let counts = &answer["vulnerabilities"][0];
                Ok(counts["exposed"] == open && counts["patched"] == patched)
            })?;
            say("exposure", &format!("{id}: {open} exposed, {patched} patched live; a probe confirms it"));
            Ok(open)
        };
        FIXES.iter().map(count).collect()
    }

    /// Has the patch reviewed, and follows its rollout to the expected end. Returns the last status.
    fn roll_out(&self, patch: &Patch, end: &str) -> Result<Value, Failure> {
        let (site, name) = (self.site, patch.name);
        site.run(&format!("sign --role reviewer --key rob {name}.bundle"))?;
        site.run(&format!("rollout upload {name}.bundle --key cora"))?;
        say("signed", "by its author, a rehearser and a reviewer, as the default policy asks");
        // Nobody approves the bad patch, and its gates act all the same.
        let approve = end == "completed";
        if self.manual {
            let then = if approve { ", and promote stage 1 when its gates pass" } else { "" };
            say("your turn", &format!("start {name} on the dashboard{then}"));
        } else {
            site.run(&format!("rollout start {name} --key cora"))?;
        }
        let status = self.follow(name, approve && !self.manual)?;
        require(
            status["state"] == end,
            &format!("{name} ended as {}: {}", status["state"], status["alarms"]),
        )?;
        Ok(status)
    }

    /// Prints each change until the rollout ends.
    fn follow(&self, name: &str, mut approve: bool) -> Result<Value, Failure> {
        let (mut status, mut told, begun) = (Value::Null, String::new(), Instant::now());
        let timeout = if self.manual { Duration::MAX } else { WAIT_MAX };
        let ended = self.site.until("the end of the rollout", timeout, || {
            status = self.site.json(&format!("rollout status {name} --key cora"))?;
            let state = status["state"].as_str().ok_or("the status has no state")?;
            let line =
                format!("stage {}, {} of {NODES} patched: {state}", status["stage"], status["patched"]);
            if line != told {
                say(&format!("{} s", begun.elapsed().as_secs()), &line);
                told = line;
            }
            if approve && awaits_approval(&status) {
                self.site.run(&format!("rollout promote {name} --key cora"))?;
                say("promote", "all gates pass, and the commander approves stage 1");
                approve = false;
            }
            Ok(matches!(state, "completed" | "rolled-back" | "aborted"))
        });
        match (ended, status["blockers"][0].as_str()) {
            (Err(why), Some(blocker)) => Err(format!("{why} ({name}: {blocker})").into()),
            (ended, _) => ended.map(|()| status),
        }
    }

    fn report(&self) -> Result<(), Failure> {
        println!();
        for Patch { name, .. } in PATCHES {
            for ending in ["md", "html", "json"] {
                let file = self.site.out.join(format!("{name}.{ending}"));
                self.site.run_with(
                    &format!("report {name} --key cora --log-key server/log.vkey -o"),
                    &[&file.to_string_lossy()],
                )?;
            }
            say("report", &format!("{}/{name}.html, .md and .json", self.site.out.display()));
        }
        Ok(())
    }
}

/// Whether the first stage has soaked, and all gates pass.
fn awaits_approval(status: &Value) -> bool {
    let mut gates = status["gates"].as_array().into_iter().flatten();
    status["state"] == "blocked" && status["patched"] == 1 && gates.all(|gate| gate["verdict"] == "pass")
}
