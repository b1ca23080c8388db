//! Process selection, and the messages about processes that can't be patched.

use std::path::Path;
use std::process::{Child, Command};

use serde_json::Value;

use crate::transcript::{directory, run, transcript};

/// No process can have this id (`PID_MAX_LIMIT`).
const NO_PROCESS: &str = "4194304";

/// A process that waits, under a name of its own.
struct Sleeper(Child);

impl Sleeper {
    fn start(program: &Path) -> Self {
        Self(Command::new(program).arg("600").spawn().unwrap())
    }

    fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The ids in the answer of `suture ps`.
fn listed(here: &Path, options: &[&str]) -> Vec<u32> {
    let output = run(here, &[&["--json", "ps"], options].concat());
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let processes = document["processes"].as_array().unwrap_or_else(|| panic!("{options:?}: {document}"));
    processes.iter().map(|process| u32::try_from(process["pid"].as_u64().unwrap()).unwrap()).collect()
}

#[test]
fn processes_are_chosen_by_id_and_name() {
    let here = directory("processes");
    // Longer than the name of a process can be.
    let name = format!("sleeper-of-a-long-name-{}", std::process::id());
    let program = here.join(&name);
    std::fs::copy("/bin/sleep", &program).unwrap();
    let sleepers = [Sleeper::start(&program), Sleeper::start(&program)];
    let mut pids = sleepers.each_ref().map(Sleeper::pid);
    pids.sort_unstable();
    let [one, two] = pids.map(|pid| pid.to_string());
    assert_eq!(listed(&here, &["--name", &name]), pids);
    assert_eq!(listed(&here, &["--name", &name, "--pid", &one]), pids);
    for ids in [
        &["--pid", &one, "--pid", &two][..],
        &["--pid", &format!("{one},{two}")],
        &["--pid", &format!("{two} {one}")],
    ] {
        assert_eq!(listed(&here, ids), pids, "{ids:?}");
    }
    // The same choice in a command that operates on them.
    let output = run(&here, &["--json", "revert", "--name", &name]);
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(document["results"].as_array().map(Vec::len), Some(2), "{document}");
}

/// Every process is in some control group; a unit is one.
#[test]
fn processes_are_chosen_by_unit() {
    let here = directory("units");
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap();
    let names = groups.lines().filter_map(|line| line.rsplit('/').next()).find(|name| !name.is_empty());
    if let Some(unit) = names {
        assert!(listed(&here, &["--unit", unit]).contains(&std::process::id()), "{unit}");
    }
    insta::assert_snapshot!(transcript(&here, &["ps", "--unit", "no-such-unit.service"]));
}

#[test]
fn a_wrong_choice_is_explained() {
    let here = directory("choice");
    for arguments in [
        &["ps", "--name", "no-such-program"][..],
        &["revert", "--pid", "nginx"],
        &["revert", "--pid", "0"],
        &["revert", "deadbeef", "1234"],
        &["apply", "x.delta", "nginx"],
        &["ps", "--pid", NO_PROCESS],
        &["revert", "deadbeef", "--pid", NO_PROCESS],
        &["doctor", NO_PROCESS],
    ] {
        insta::assert_snapshot!(transcript(&here, arguments));
    }
    let output = run(&here, &["--json", "revert", "1234", "5"]);
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(document["error"]["help"].as_str().unwrap().contains("--pid 5"), "{document}");
}

#[test]
fn a_kernel_thread_is_reported_as_such() {
    // In a container there may be none.
    if std::fs::read_to_string("/proc/2/comm").is_ok_and(|name| name.trim() == "kthreadd") {
        let here = directory("kernel-thread");
        for arguments in [&["ps", "--pid", "2"][..], &["revert", "deadbeef", "--pid", "2"], &["doctor", "2"]]
        {
            let told = transcript(&here, arguments);
            assert!(told.contains("thread of the kernel") && told.contains("exit 4"), "{told}");
        }
    }
}

#[test]
fn a_delta_made_the_wrong_way_round_is_recognised() {
    let here = directory("exchanged");
    let source = "#include <unistd.h>\n__attribute__((noipa)) int answer(int n) { return n * 5 + getpid(); }\n\
                  int main(void) { for (;;) { answer(1); pause(); } }\n";
    let compile = |name: &str, source: &str, flags: &str| {
        crate::refusals::compile(&here, name, source, &format!("gcc {flags}"))
    };
    let old = compile("old", source, crate::refusals::FLAGS);
    compile("new", &source.replace("n * 5", "n * 3"), crate::refusals::FLAGS);
    compile("bare", &source.replace("n * 5", "n * 3"), "-O2 -g -ffunction-sections -fdata-sections");
    insta::assert_snapshot!(transcript(&here, &["diff", "--old", "old", "--new", "old"]));
    insta::assert_snapshot!(transcript(&here, &["diff", "--old", "old", "--new", "bare"]));
    let made = run(&here, &["diff", "--old", "new", "--new", "old", "-o", "back.delta"]);
    assert_eq!(made.status.code(), Some(0), "{made:?}");
    let target = Sleeper(Command::new(&old).spawn().unwrap());
    let pid = target.pid().to_string();
    let told = |arguments: &[&str]| -> Value {
        let output = run(&here, &[&["--json"], arguments, &["--pid", &pid]].concat());
        assert_eq!(output.status.code(), Some(4), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["results"][0].clone()
    };
    let refusal = told(&["apply", "back.delta"]);
    assert_eq!(refusal["code"], "wrong-build");
    assert!(refusal["help"].as_str().unwrap().contains("--old and --new exchanged"), "{refusal}");
    let refusal = told(&["revert", "deadbeef"]);
    assert_eq!(refusal["code"], "not-applied");
    assert!(refusal["reason"].as_str().unwrap().contains("deadbeef"), "{refusal}");
}
