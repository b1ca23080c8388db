//! The agent of a machine on real processes: it patches, patches again, takes back, and loses
//! nothing when it is killed.

mod harm;

use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use serde_json::Value;

use crate::asks_three;
use crate::support::{FLAGS, Pair, Ran, Target, compilation, finish, root, run};
use crate::surroundings::{Helper, assert_new, assert_old, own_build, require_root, until};

/// A probation that outlasts every test.
const LONG_PROBATION: &str = "probation = \"1h\"\n";

/// An agent with a folder of bundles and a directory of its own.
pub(crate) struct Agent<'p> {
    pair: &'p Pair,
    process: Option<Helper>,
}

impl<'p> Agent<'p> {
    /// Starts an agent configured for the delta of `pair`, with `more` settings.
    pub(crate) fn start(pair: &'p Pair, more: &str) -> Self {
        let agent = Self::prepare(pair, more);
        agent.restarted()
    }

    /// The same without starting it.
    fn prepare(pair: &'p Pair, more: &str) -> Self {
        let agent = Self { pair, process: None };
        std::fs::create_dir_all(agent.folder()).unwrap();
        std::fs::copy(&pair.delta, agent.bundle()).unwrap();
        agent.write_settings(&format!("unverified = true\n[[patch]]\nbundle = \"fix.*\"\n{more}"));
        agent
    }

    fn restarted(mut self) -> Self {
        // The old agent must release its lock first.
        self.process = None;
        let mut command = self.command(&[]);
        command.arg("--settings").arg(self.settings()).env("SUTURE_LOG", "info").stderr(Stdio::null());
        self.process = Some(Helper(command.spawn().expect("suture starts")));
        self.is_heard();
        self
    }

    fn write_settings(&self, text: &str) {
        let text = format!("version = 1\nfolder = \"{}\"\n{text}", self.folder().display());
        // Replace the file atomically, since the agent may be reading it.
        let new = self.settings().with_extension("new");
        std::fs::write(&new, text).unwrap();
        std::fs::rename(new, self.settings()).unwrap();
    }

    fn folder(&self) -> PathBuf {
        self.pair.directory().join("bundles")
    }

    fn bundle(&self) -> PathBuf {
        self.folder().join("fix.delta")
    }

    fn settings(&self) -> PathBuf {
        self.pair.directory().join("agent.toml")
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = self.pair.suture();
        // A machine without a trust root, whatever this one has.
        command.env("SUTURE_TRUST_DIR", "").args(["--json", "agent"]).args(words);
        command.arg("--state").arg(self.pair.directory().join("agent"));
        command
    }

    fn ask(&self, words: &[&str]) -> Ran {
        finish(&mut self.command(words))
    }

    fn is_heard(&self) {
        until("the agent", || self.ask(&["status"]).exit == Some(0));
    }

    /// Returns the status of the agent's only bundle.
    pub(crate) fn bundle_status(&self) -> Value {
        self.ask(&["status"]).json["bundles"][0].clone()
    }

    fn until_patch_is(&self, target: &Target, state: &str) {
        until(&format!("the patch, {state}"), || self.pair.state(target) == state);
    }
}

#[test]
fn a_program_is_patched_and_again_when_it_is_started_again() {
    let pair = own_build("c/answers.c");
    let mut first = pair.start();
    assert_old(&mut first);
    let agent = Agent::start(&pair, "");
    agent.until_patch_is(&first, "on");
    assert_new(&mut first);
    for _ in 0..3 {
        let mut next = pair.start();
        agent.until_patch_is(&next, "on");
        assert_new(&mut next);
    }
    assert_new(&mut first);
    // Restarting the agent changes nothing.
    let agent = agent.restarted();
    assert_new(&mut first);
    until("its look at the process", || agent.bundle_status()["processes"][0]["state"] == "on");
}

#[test]
fn it_does_what_the_settings_say_and_goes_on_when_they_are_wrong() {
    let pair = own_build("c/answers.c");
    let mut target = pair.start();
    let agent = Agent::start(&pair, "state = \"off\"\n");
    agent.until_patch_is(&target, "dark");
    assert_old(&mut target);
    let say = |state: &str| {
        agent.write_settings(&format!("unverified = true\n[[patch]]\nbundle = \"*\"\nstate = \"{state}\"\n"));
    };
    say("on");
    agent.until_patch_is(&target, "on");
    say("sometimes");
    until("the mistake", || {
        let problems = agent.ask(&["status"]).json["problems"].to_string();
        problems.contains("line 6, column 9") && problems.contains("sometimes")
    });
    assert_new(&mut target);
    say("removed");
    agent.until_patch_is(&target, "none");
    assert_old(&mut target);
}

#[test]
fn a_patch_is_rolled_back_when_a_check_fails() {
    let pair = own_build("c/answers.c");
    let ill = pair.directory().join("ill");
    let check = format!(
        "{LONG_PROBATION}[[patch.check]]\ncommand = [\"test\", \"!\", \"-e\", \"{}\"]\nevery = \"50ms\"\nfailures = 2\n",
        ill.display()
    );
    let mut target = pair.start();
    let agent = Agent::start(&pair, &check);
    agent.until_patch_is(&target, "on");
    assert_new(&mut target);
    assert_eq!(agent.bundle_status()["probation"], "running");
    std::fs::write(&ill, "").unwrap();
    agent.until_patch_is(&target, "none");
    assert_old(&mut target);
    let status = agent.bundle_status();
    assert_eq!(status["probation"], "failed", "{status}");
    assert!(status["why"].as_str().unwrap().contains("exit status 1"), "{status}");
    // The patch is not retried until a person asks for it.
    std::fs::remove_file(&ill).unwrap();
    let agent = agent.restarted();
    let mut second = pair.start();
    until("its look at the process", || {
        agent.bundle_status()["processes"].as_array().is_some_and(|processes| processes.len() == 2)
    });
    assert_old(&mut second);
    assert_eq!(agent.ask(&["retry", "other.delta"]).exit, Some(2));
    assert_eq!(agent.ask(&["retry", "fix.delta"]).exit, Some(0));
    agent.until_patch_is(&target, "on");
    agent.until_patch_is(&second, "on");
}

#[test]
fn an_unapproved_patch_is_not_applied() {
    let pair = own_build("c/answers.c");
    let mut target = pair.start();
    let agent = Agent::prepare(&pair, "");
    agent.write_settings("[[patch]]\nbundle = \"*\"\n");
    let agent = agent.restarted();
    until("the verdict", || agent.bundle_status()["why"].to_string().contains("no trust root"));
    until("its look at the process", || agent.bundle_status()["processes"][0]["state"] == "absent");
    assert_old(&mut target);
}

#[test]
fn there_is_one_agent_and_its_settings_are_its_owner_s() {
    let pair = own_build("c/answers.c");
    let agent = Agent::start(&pair, "");
    let start = || {
        let mut command = agent.command(&[]);
        finish(command.arg("--settings").arg(agent.settings())).json["error"].clone()
    };
    assert_eq!(start()["code"], "running");
    let Agent { process, .. } = &agent;
    let id = process.as_ref().expect("an agent").0.id();
    assert!(Command::new("kill").arg(id.to_string()).status().unwrap().success());
    until("its end", || agent.ask(&["status"]).json["error"]["code"] == "not-running");
    std::fs::set_permissions(agent.settings(), std::fs::Permissions::from_mode(0o666)).unwrap();
    let error = start();
    assert_eq!(error["code"], "unsafe-settings", "{error}");
    std::fs::set_permissions(agent.settings(), std::fs::Permissions::from_mode(0o644)).unwrap();
    std::fs::write(agent.settings(), "version = 1\n").unwrap();
    assert_eq!(start()["code"], "bad-input");
}

/// Killed again and again, whatever it is doing: each process runs on, and the next agent finishes
/// what was begun.
#[test]
fn an_agent_that_is_killed_at_any_moment_loses_nothing() {
    let runs = 200_u64;
    let pair = own_build("c/answers.c");
    let mut agent = Agent::prepare(&pair, "");
    let mut target = pair.start();
    for run in 0..runs {
        let state = if run % 2 == 0 { "on" } else { "removed" };
        agent.write_settings(&format!("unverified = true\n[[patch]]\nbundle = \"*\"\nstate = \"{state}\"\n"));
        let mut command = agent.command(&[]);
        command.arg("--settings").arg(agent.settings()).stderr(Stdio::null()).process_group(0);
        let killed = Helper(command.spawn().expect("suture starts"));
        // The moments are spread over what it does from its start to its first operation.
        std::thread::sleep(std::time::Duration::from_micros(run * 7919 % 90_000));
        // In two of three runs its workers die with it; otherwise they outlive it.
        if run % 3 != 0 {
            killpg(Pid::from_raw(killed.0.id() as i32), Signal::SIGKILL).unwrap();
        }
        drop(killed);
        // It is answered by the old or the new code, and by nothing else.
        asks_three(&mut target);
    }
    agent.write_settings("unverified = true\n[[patch]]\nbundle = \"*\"\n");
    agent = agent.restarted();
    agent.until_patch_is(&target, "on");
    assert_new(&mut target);
}

#[test]
fn a_newer_bundle_takes_the_place_of_the_older() {
    let pair = own_build("c/answers.c");
    let mut target = pair.start();
    let agent = Agent::start(&pair, "probation = \"1s\"\n");
    agent.until_patch_is(&target, "on");
    // A fix whose new function has another name: another delta for the same build.
    let (build, newer) = (pair.directory().join("newer"), pair.directory().join("newer.delta"));
    let mut gcc = compilation("gcc -O2 -DFIX -Dextra=more", &build, &root().join("fixtures/c/answers.c"));
    run(gcc.args(FLAGS).arg("-lm"));
    let mut command = pair.suture();
    command.args(["--json", "diff", "--old"]).arg(&pair.old).arg("--new").arg(&build);
    let ran = finish(command.arg("-o").arg(&newer));
    assert_eq!(ran.exit, Some(0), "{ran:?}");
    let id = ran.json["id"].as_str().expect("an id").to_owned();
    assert_new(&mut target);
    std::fs::rename(newer, agent.folder().join("fix.newer.delta")).unwrap();
    until("the newer patch", || pair.ps(&target)["patches"][0]["id"] == id.as_str());
    assert_eq!(pair.ps(&target)["patches"].as_array().map(Vec::len), Some(1));
    assert_new(&mut target);
}

/// Runs the agent under a wrapper that drops privileges or changes its environment.
fn wrapped(agent: &Agent<'_>, words: &[&str]) -> Helper {
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).arg(env!("CARGO_BIN_EXE_suture")).args(["agent", "--settings"]);
    command.arg(agent.settings()).arg("--state").arg(agent.pair.directory().join("agent"));
    command.env("SUTURE_STATE_DIR", agent.pair.directory().join("state")).env("SUTURE_TRUST_DIR", "");
    let helper = Helper(command.stderr(Stdio::null()).spawn().expect("it starts"));
    agent.is_heard();
    helper
}

/// A program of another user.
fn somebody_s(pair: &Pair) -> Target {
    let mut command = Command::new("setpriv");
    command.args(["--reuid", "65534", "--regid", "65534", "--clear-groups"]).arg(&pair.old);
    Target::start(command)
}

#[test]
fn without_its_rights_the_agent_says_whom_it_can_not_patch() {
    const RIGHTS: [&str; 4] = ["+sys_ptrace", "+dac_override", "+checkpoint_restore", "+net_admin"];
    require_root();
    let pair = own_build("c/answers.c");
    for missing in [None].into_iter().chain(RIGHTS.map(Some)) {
        let mut target = somebody_s(&pair);
        assert_old(&mut target);
        let agent = Agent::prepare(&pair, "");
        let rights = RIGHTS.iter().filter(|right| Some(**right) != missing).copied();
        let rights = ["-all"].into_iter().chain(rights).collect::<Vec<_>>().join(",");
        let _running = wrapped(&agent, &["setpriv", "--bounding-set", &rights]);
        // The other two only give names in stack traces, and exec events instead of polling.
        let is_enough = !matches!(missing, Some("+sys_ptrace" | "+dac_override"));
        if is_enough {
            for target in [&mut target, &mut somebody_s(&pair)] {
                agent.until_patch_is(target, "on");
                assert_new(target);
            }
        } else {
            until("word of this very process", || {
                let status = agent.ask(&["status"]).json;
                let mut unexamined = status["unexamined"].as_array().unwrap().iter();
                let processes = status["bundles"][0]["processes"].as_array().into_iter().flatten();
                let mut refused = processes.filter(|process| process["why"].is_string());
                unexamined.any(|pid| *pid == target.pid())
                    || refused.any(|process| process["pid"] == target.pid())
            });
            assert_old(&mut target);
        }
    }
}

#[test]
fn without_exec_events_the_agent_polls() {
    require_root();
    let pair = own_build("c/answers.c");
    let agent = Agent::prepare(&pair, "");
    // The kernel sends exec events only in the initial network namespace.
    let _running = wrapped(&agent, &["unshare", "--net"]);
    until("the problem", || agent.ask(&["status"]).json["told_by_kernel"] == false);
    let mut script = Command::new("sh");
    script.args(["-c", "read line; echo starting; exec \"$0\""]).arg(&pair.old);
    let mut late = Target::start(script);
    for _ in 0..2 {
        let mut target = pair.start();
        agent.until_patch_is(&target, "on");
        assert_new(&mut target);
    }
    // The agent has seen the start script by now. The program takes over its PID.
    late.ask("start");
    late.ask("pointer");
    agent.until_patch_is(&late, "on");
}

#[test]
fn a_program_in_a_container_is_patched_from_outside() {
    require_root();
    let pair = own_build("c/answers.c");
    let agent = Agent::start(&pair, "");
    let mut command = Command::new("unshare");
    command.args(["--mount", "--pid", "--net", "--fork", "--kill-child"]).arg(&pair.old);
    let mut target = Target::start_as_child(&mut command);
    agent.until_patch_is(&target, "on");
    assert_new(&mut target);
}

#[test]
fn on_a_full_disk_the_agent_goes_on_and_says_so() {
    require_root();
    let pair = own_build("c/answers.c");
    let agent = Agent::prepare(&pair, "probation = \"100ms\"\n");
    let state = pair.directory().join("agent");
    std::fs::create_dir_all(&state).unwrap();
    let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", "size=4k", "none"]).arg(&state).status();
    assert!(mounted.unwrap().success());
    std::fs::write(state.join("fill"), [0; 4096]).unwrap();
    let mut target = pair.start();
    let running = wrapped(&agent, &["env"]);
    agent.until_patch_is(&target, "on");
    assert_new(&mut target);
    until("the problem", || agent.ask(&["status"]).json["problems"].to_string().contains("memory.json"));
    drop(running);
    assert!(Command::new("umount").arg("--lazy").arg(&state).status().unwrap().success());
}

#[test]
fn the_status_is_reported_in_numbers() {
    let pair = own_build("c/answers.c");
    let target = pair.start();
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let agent = Agent::prepare(&pair, "");
    agent.write_settings(&format!(
        "metrics = \"127.0.0.1:{port}\"\nunverified = true\n[[patch]]\nbundle = \"*\"\n"
    ));
    let agent = agent.restarted();
    agent.until_patch_is(&target, "on");
    let page = |path: &str| {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).unwrap();
        page
    };
    let line = "suture_agent_processes{bundle=\"fix.delta\",state=\"on\"} 1";
    until("the number", || page("/metrics").lines().any(|found| found == line));
    assert!(page("/").starts_with("HTTP/1.1 404"));
}

#[test]
fn a_library_is_patched_in_programs_that_load_it_later() {
    // Use a unique build, because the agent patches every process that has it.
    let unlike = format!("{}=/agent-{}", env!("CARGO_MANIFEST_DIR"), std::process::id());
    let pair = Pair::build("c/library.c", &format!("gcc -O2 -shared -fPIC -fdebug-prefix-map={unlike}"));
    pair.diff();
    let first = pair.start_host("c/library_host.c", "gcc -O2");
    let agent = Agent::start(&pair, "");
    agent.until_patch_is(&first, "on");
    let second = pair.start_opener("c/library_host.c", "gcc -O2");
    agent.until_patch_is(&second, "on");
}

#[test]
fn a_worker_that_hangs_or_dies_is_replaced() {
    let pair = own_build("c/answers.c");
    let agent = Agent::prepare(&pair, "");
    agent.write_settings("worker_timeout = \"3s\"\nunverified = true\n[[patch]]\nbundle = \"*\"\n");
    let agent = agent.restarted();
    let id = agent.process.as_ref().expect("an agent").0.id();
    until("the catalog", || agent.bundle_status().is_object());
    for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
        let mut worker = 0;
        until("the one worker that waits", || {
            let children = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap();
            worker = children.trim().parse().unwrap_or(0);
            worker > 0 && kill(Pid::from_raw(worker), signal).is_ok()
        });
        let mut target = pair.start();
        agent.until_patch_is(&target, "on");
        assert_new(&mut target);
        until("the end of the worker", || !PathBuf::from(format!("/proc/{worker}")).exists());
    }
}

#[test]
fn bundles_that_are_too_large_or_writable_by_others_are_refused_by_name() {
    let pair = own_build("c/answers.c");
    let mut target = pair.start();
    let agent = Agent::prepare(&pair, "");
    std::fs::File::create(agent.folder().join("fix.large.bundle")).unwrap().set_len(64 << 30).unwrap();
    let set_mode = |mode| {
        std::fs::set_permissions(
            pair.directory().join("bundles/fix.delta"),
            std::fs::Permissions::from_mode(mode),
        )
        .unwrap();
    };
    set_mode(0o666);
    let agent = agent.restarted();
    let says = |why: &str| until(why, || agent.ask(&["status"]).json["bundles"].to_string().contains(why));
    says("longer than");
    says("others may write");
    require_root();
    std::os::unix::fs::chown(agent.bundle(), Some(65534), None).unwrap();
    set_mode(0o644);
    says("belongs to the user with the id 65534");
    assert_old(&mut target);
    std::os::unix::fs::chown(agent.bundle(), Some(suture_os::process::effective_uid()), None).unwrap();
    set_mode(0o644);
    agent.until_patch_is(&target, "on");
}

/// Each start is two programs in quick succession, and most have ended before the agent looks.
#[test]
fn a_storm_of_short_starts_through_a_wrapper_hides_no_program() {
    let pair = own_build("c/answers.c");
    let agent = Agent::start(&pair, "");
    until("the catalog", || agent.bundle_status().is_object());
    let storm = r#"for _ in $(seq 300); do env "$0" < /dev/null > /dev/null & done; wait"#;
    run(Command::new("sh").args(["-c", storm]).arg(&pair.old));
    let mut target = pair.start();
    agent.until_patch_is(&target, "on");
    assert_new(&mut target);
}

#[test]
fn a_replaced_file_is_patched_in_memory_and_a_fixed_build_is_left_alone() {
    let pair = own_build("c/answers.c");
    let mut before = pair.start();
    assert_old(&mut before);
    std::fs::rename(&pair.new, &pair.old).unwrap();
    let mut after = pair.start();
    assert_new(&mut after);
    let agent = Agent::start(&pair, "");
    agent.until_patch_is(&before, "on");
    assert_new(&mut before);
    assert_eq!(pair.state(&after), "none");
}
