//! `suture drill` on a real fleet. A fault's commands make and remove a file, and the test obeys it.

use std::fs::{self, File};
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use serde_json::Value;
use suture_fleet_api::view::RolloutState::RolledBack;

use crate::harness::{APPROVED, Fleet, Node, QUICK, Running, answered, running, until};
use crate::isolation::shell;
use crate::receiver::Receiver;
use crate::transcript::run;

const TARGET: &str = r#"
version = 1
name = "small"
for_drills = true
ca = "server/ca.pem"
consensus = false
timeout = "90s"
keys = { commander = "cora" }
plans = { staged = "staged.toml", held = "held.toml" }
bundles = { good = "fix.bundle", crashing = "bad.bundle", unsigned = "fix.bundle", writing = "writes.bundle" }

[faults]
agent-lost = { inject = ["touch", "{canary}/no agent"], heal = ["rm", "{canary}/no agent"] }
server-lost = { inject = ["touch", "no server"], heal = ["rm", "no server"] }
load = { inject = ["touch", "load"], heal = ["rm", "load"] }
damage = { inject = ["redis-cli", "-s", "redis.sock", "set", "key", "damaged"], heal = ["true"] }
stolen-server = { inject = ["mv", "policy", "lax"], heal = ["rm", "-r", "lax/policy"] }
expired-approvals = { inject = ["cp", "expired.toml", "trust/root.toml"], heal = ["cp", "root.toml", "trust"] }

[probes]
writes = ["test", "!", "-e", "lost"]
data = ["sh", "-c", "redis-cli -s redis.sock get key | grep -x sound"]
vulnerable = ["grep", "-q", "old", "answers"]
"#;

struct Site {
    fleet: Fleet,
    nodes: [Node; 2],
    /// A target that dies is started again. Unless it is `may_crash`, its request counts as lost.
    may_crash: bool,
}

impl Site {
    fn start(name: &str, settings: &str) -> Self {
        Self::of(Fleet::start(&format!("drill-{name}"), settings), "")
    }

    fn of(fleet: Fleet, node_settings: &str) -> Self {
        let site = Self { nodes: fleet.nodes(["a", "b"], node_settings), fleet, may_crash: false };
        site.write("target.toml", &format!("server = '{}'{TARGET}", site.fleet.endpoint.urls[0]));
        site.write("staged.toml", &format!("version = 1\n{QUICK}"));
        site.write("held.toml", &format!("version = 1\nfresh_for = '8s'\n{APPROVED}"));
        site
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.fleet.here.join("new.txt"), text).unwrap();
        fs::rename(self.fleet.here.join("new.txt"), self.fleet.here.join(name)).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.fleet.here.join(name)).unwrap()
    }

    /// Sends requests to each node, and makes the faults real.
    fn serve(&mut self) {
        let mut answers = Vec::new();
        let requests = if self.fleet.here.join("load").exists() { 200 } else { 1 };
        for node in &mut self.nodes {
            answers.extend((0..requests).map(|_| node.runs()));
            if answers.last().unwrap().is_empty() {
                node.start_target();
            }
            match (node.here.join("no agent").exists(), node.agent.is_some()) {
                (true, true) => node.agent = None,
                (false, false) => node.start_agent(),
                _ => {}
            }
        }
        match (self.fleet.here.join("no server").exists(), self.fleet.server.is_some()) {
            (true, true) => self.fleet.server = None,
            (false, false) => self.fleet.start_server(),
            _ => {}
        }
        if answers.contains(&String::new()) && !self.may_crash {
            self.write("lost", "");
        }
        self.write("answers", &answers.join("\n"));
    }

    fn begin(&mut self, words: &str) -> Running {
        self.serve();
        let words: Vec<_> = words.split(' ').collect();
        let mut command = self
            .fleet
            .command(&[&["drill", "run", "--json", "--target", "target.toml"], &words[..]].concat());
        // Only the target file names the server.
        command.env("SUTURE_SERVER", "").stdout(File::create(self.fleet.here.join("drill.json")).unwrap());
        Running::start(&mut command, &self.fleet.here.join("drill.log"))
    }

    /// Returns the reports. No rollout and no fault may be left.
    #[track_caller]
    fn end(&mut self, mut drill: Running, exit: i32) -> Value {
        let look = || {
            self.serve();
            drill.0.try_wait().unwrap()
        };
        let status = until("the end of the drill", look, Option::is_some).unwrap();
        assert_eq!(status.code(), Some(exit), "{}{}", self.read("drill.json"), self.read("drill.log"));
        let rollouts = answered(|| self.fleet.client.fleet(&self.fleet.credentials())).unwrap().rollouts;
        assert!(rollouts.iter().all(|rollout| rollout.state == RolledBack), "{rollouts:?}");
        assert_eq!(running(&mut self.nodes, "old"), 2);
        for fault in ["a/no agent", "b/no agent", "no server", "load"] {
            assert!(!self.fleet.here.join(fault).exists(), "{fault}");
        }
        serde_json::from_str::<Value>(&self.read("drill.json")).unwrap()["reports"].take()
    }

    #[track_caller]
    fn drill(&mut self, words: &str, exit: i32) -> Value {
        let drill = self.begin(words);
        self.end(drill, exit)
    }

    #[track_caller]
    fn passes(&mut self, scenario: &str) -> Value {
        let report = self.drill(scenario, 0)[0].take();
        assert_eq!((report["outcome"].as_str(), report["score"].as_u64()), (Some("passed"), Some(100)));
        report
    }

    #[track_caller]
    fn says(&self, words: &[&str], exit: i32, wanted: &str) -> String {
        let output = run(&self.fleet.here, &[&["drill"], words, &["--target", "target.toml"]].concat());
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(exit) && text.contains(wanted), "{text}");
        text
    }
}

#[track_caller]
fn line<'r>(report: &'r Value, name: &str) -> &'r Value {
    report["lines"].as_array().unwrap().iter().find(|line| line["name"] == name).unwrap()
}

#[test]
fn a_good_patch_and_a_rollback_under_load_pass_and_are_kept_in_the_log() {
    let mut site = Site::start("good", "");
    site.says(&["report"], 2, "has no drill");
    assert_eq!(line(&site.passes("good-patch"), "no fork")["mark"], "not-applicable");
    site.passes("rollback-under-load");
    let reports = site.drill("slow-patch", 2);
    assert_eq!(reports[0]["outcome"], "not-applicable");
    assert_eq!(reports[0]["lacks"][0], "bundles.slow");
    assert_eq!(site.fleet.count("operator.report-drill"), 2);
    site.says(&["report"], 0, "rollback-under-load at small: passed, score 100");
    site.says(&["report", "good-patch"], 0, "the vulnerability is closed");
    site.says(&["list"], 0, "the target lacks bundles.slow");
}

#[test]
fn a_crashing_patch_passes_and_fails_with_a_budget_that_nobody_can_meet() {
    let mut site = Site::start("crash", "");
    site.may_crash = true;
    site.fleet.bundle("bad", "(char *)8", str::to_owned);
    site.write("staged.toml", &format!("version = 1\n{}", QUICK.replace("1s", "1h")));
    let report = site.passes("crashing-patch");
    assert!(line(&report, "detected")["detail"].as_str().unwrap().contains("reports"), "{report}");

    let file = site.says(&["list", "--print", "crashing-patch"], 0, "detected_within = \"1m\"");
    let file = file.replace("detected_within = \"1m\"", "detected_within = \"1ms\"");
    site.write("strict.toml", &format!("\u{feff}{}", file.replace('\n', "\r\n")));
    let report = site.drill("strict.toml", 1)[0].take();
    assert_eq!(report["outcome"], "failed");
    assert_eq!(line(&report, "detected")["mark"], "late");
    let text = site.says(&["report"], 0, "against the mean");
    assert!(text.contains(&format!("100  {} (failed)", report["score"])), "{text}");
}

#[test]
fn a_rollout_waits_for_a_lost_agent() {
    Site::start("agent", "").passes("agent-lost");
}

#[test]
fn a_rollout_survives_a_lost_server() {
    let mut site = Site::start("server", "");
    site.passes("server-lost");
    assert_eq!(site.fleet.count("server.lead"), 2);
}

#[test]
fn expired_approvals_keep_a_rollout_from_starting() {
    let mut site = Site::start("expired", "");
    let root = site.read("trust/root.toml");
    let (others, reviewer) = root.split_at(root.find("name = \"rob\"").unwrap());
    site.write("root.toml", &root);
    site.write("expired.toml", &(others.to_owned() + &reviewer.replacen("2099", "2021", 1)));
    site.passes("expired-approvals");
}

#[test]
fn nodes_refuse_what_a_stolen_server_allows() {
    let mut site = Site::start("stolen", "");
    shell(
        &site.fleet.here,
        r#": > fix.bundle.intoto.jsonl; cp -r trust lax; mkdir policy
           echo '@id("all") @says("All may run.") permit (principal, action, resource);' > policy/all.cedar
           sed -i 's|^trust = .*|trust = "../lax"|' server/server.toml"#,
    );
    site.fleet.start_server();
    site.passes("stolen-server-key");
}

const CHECKPOINT: &str = r#"
[patch.checkpoint]
preset = "redis"
client = ["redis-cli", "-s", "../redis.sock"]
restore = ["sh", "-ec", 'cp "$SUTURE_CHECKPOINT" ../dump.rdb; redis-cli -s ../redis.sock debug reload nosave']
"#;

#[test]
fn a_rollback_restores_damaged_data_from_the_checkpoint() {
    let fleet = Fleet::start("drill-restore", "");
    fleet.bundle("writes", "\"writing\"", |dossier| {
        dossier.replace("modified = [\"none\"]", "modified = [\"all keys\"]")
    });
    let mut redis = Command::new("redis-server");
    redis.args(["--port", "0", "--unixsocket", "redis.sock", "--save", "", "--enable-debug-command", "yes"]);
    let _redis =
        Running::start(redis.current_dir(&fleet.here).stdout(Stdio::null()), &fleet.here.join("redis.log"));
    let mut set = Command::new("redis-cli");
    set.args(["-s", "redis.sock", "set", "key", "sound"]).current_dir(&fleet.here);
    until("redis", || set.output().unwrap().stdout, |answer| answer == b"OK\n");
    Site::of(fleet, CHECKPOINT).passes("restore-from-checkpoint");
}

/// Its last step waits for a state that doesn't come.
const STUCK: &str = r#"
version = 1
name = "stuck"
about = "It waits in vain."
step = [
  { name = "start", roll_out = "good", plan = "held" },
  { name = "canary", wait = { patched = 1 } },
  { name = "fault", inject = "server-lost" },
  { name = "in vain", wait = { state = "completed" }, timeout = "1h" },
]
"#;

#[test]
fn a_drill_cleans_up_after_ctrl_c_a_timeout_and_a_command_that_hangs() {
    let mut site = Site::start("stuck", "");
    site.write("stuck.toml", STUCK);
    let drill = site.begin("stuck.toml good-patch");
    let look = || {
        site.serve();
        site.fleet.server.is_none()
    };
    until("the fault", look, |is_lost| *is_lost);
    drill.signal(Signal::SIGINT);
    let reports = site.end(drill, 1);
    assert_eq!(reports.as_array().unwrap().len(), 1);
    assert_eq!(reports[0]["outcome"], "interrupted");

    site.write("stuck.toml", &STUCK.replace("1h", "1s"));
    let reports = site.drill("stuck.toml", 1);
    assert!(line(&reports[0], "in vain")["detail"].as_str().unwrap().starts_with("not within 1s"));

    let hangs = "[faults.hangs]\ninject = ['sleep', '1000']\nheal = ['touch', 'healed']\n";
    site.write("target.toml", &(site.read("target.toml") + hangs));
    site.write("stuck.toml", &STUCK.replace("\"server-lost\"", "'hangs', timeout = '1s'"));
    let reports = site.drill("stuck.toml", 1);
    assert_eq!(line(&reports[0], "fault")["detail"], "`sleep` didn't end within 1s");
    assert_eq!(line(&reports[0], "in vain")["mark"], "skipped");
    assert!(site.fleet.here.join("healed").exists());
}

#[test]
fn an_overdue_drill_is_announced_and_run_when_due() {
    let hook = Receiver::start("http", &[]);
    let mut site = Site::start("due", &format!("[[notify]]\n{}events = ['alarms']\n", hook.settings));
    site.says(&["run", "--due"], 0, "no drill is due");
    site.says(&["schedule", "good-patch", "0 25 * * *"], 2, "is not a cron expression");
    site.says(&["schedule", "god-patch", "0 9 * * *"], 2, "no scenario `god-patch`");
    site.says(&["schedule", "good-patch", "* * * * * *", "--grace", "1s"], 0, "is next due at");
    let heard = until("the reminder", || hook.received(), |heard| !heard.is_empty());
    assert!(heard[0]["data"]["text"].as_str().unwrap().starts_with("the drill good-patch was due"));
    site.says(&["list"], 0, "overdue:");
    assert_eq!(site.fleet.count("drill.overdue"), 1);
    assert_eq!(site.passes("--due")["scenario"], "good-patch");
    site.says(&["schedule", "good-patch", "--remove"], 0, "no schedule now");
    site.says(&["run", "--due"], 0, "no drill is due");

    let target = site.read("target.toml");
    site.write("target.toml", &target.replace("\"fix.bundle\"", "\"gone.bundle\""));
    site.says(&["run", "good-patch"], 2, "gone.bundle");
    site.write("target.toml", &target.replace("for_drills = true", "for_drills = false"));
    site.says(&["run", "good-patch"], 2, "line 4: the file doesn't say that this fleet is for drills");
    assert_eq!(site.fleet.count("operator.create"), 1);
}
