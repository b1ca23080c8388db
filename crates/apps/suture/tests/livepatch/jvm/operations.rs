//! Attaching harms no process, and a JVM counts as protected only if no old code can run.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use super::{INSTALLED, OLDEST, command, done, jars, start};
use crate::agent::Agent;
use crate::support::{Pair, Target, finish};
use crate::surroundings::{require_root, until};

const GATE: &str = r#"
// app/Main
public class Main {
    static final java.util.concurrent.SynchronousQueue<String> TURNS = new java.util.concurrent.SynchronousQueue<>();
    static void session() { try { TURNS.take(); TURNS.take(); System.out.println("«old|new» session"); } catch (InterruptedException e) {} }
    public static String answer(String line) throws Exception {
        if (line.equals("connect")) new Thread(Main::session).start();
        if (!line.equals("ask")) TURNS.put(line);
        return "«old|new»";
    }
}
"#;

fn gate() -> Pair {
    let pair = jars(GATE, 8);
    pair.diff();
    pair
}

#[test]
fn a_frame_in_old_code_is_counted_until_it_returns() {
    let pair = gate();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("connect"), "old");
    done(&pair, &["apply", "--dark"], &target);
    assert_eq!((pair.state(&target).as_str(), target.ask("ask").as_str()), ("dark", "old"));
    let ran = pair.operate(&["apply"], &target, &[]);
    assert_eq!(ran.exit, Some(6), "{ran:?}");
    let old_code = |target: &Target| pair.ps(target)["patches"][0]["old_code"].clone();
    assert_eq!(
        (&old_code(&target)[0]["function"], &old_code(&target)[0]["frames"]),
        (&"app.Main.session".into(), &1.into())
    );
    let mut said = [target.ask("close"), target.hear()];
    said.sort();
    assert_eq!(said, ["new", "old session"]);
    until("the frame has returned", || old_code(&target).is_null());
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(0));
    let reverted = finish(pair.suture().args(["--json", "revert", "--pid", &target.pid().to_string()]));
    assert_eq!((reverted.outcome(), pair.state(&target).as_str()), ("done", "none"));
}

#[test]
fn another_version_in_a_later_loader_is_told_and_left_alone() {
    let (pair, other) = (gate(), jars(&GATE.replace("«old|", "«older|"), 8));
    other.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(other.operate(&["apply"], &target, &[]).code(), "wrong-build");
    done(&pair, &["apply"], &target);
    assert_eq!(
        [target.ask(&format!("loader {}", other.old.display())), target.ask("ask")],
        ["loader", "older"]
    );
    assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
}

#[test]
fn a_second_fix_of_a_class_replaces_the_first_also_after_the_jar_is_gone() {
    let (pair, second) = (gate(), jars(&GATE.replace("|new»", "|newer»"), 8));
    second.diff();
    let jar = pair.directory().join("running.jar");
    fs::copy(&pair.old, &jar).unwrap();
    let mut target = start(INSTALLED, &jar, &[]);
    assert_eq!(target.ask("ask"), "old");
    fs::rename(&pair.new, &jar).unwrap();
    done(&pair, &["apply"], &target);
    assert_eq!(second.operate(&["apply"], &target, &[]).code(), "order");
    done(&second, &["apply", "--replace"], &target);
    assert_eq!(target.ask("ask"), "newer");
    assert_eq!(pair.ps(&target)["patches"].as_array().unwrap().len(), 1);
}

#[test]
fn patchers_that_attach_at_once_load_one_agent() {
    let pair = gate();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "old");
    let apply = || pair.operation(&["apply"], &target, &crate::support::LONG);
    let mut outcomes = std::thread::scope(|scope| {
        [apply(), apply(), apply()]
            .map(|mut own| scope.spawn(move || finish(&mut own).outcome().to_owned()))
            .map(|own| own.join().unwrap())
    });
    outcomes.sort();
    assert_eq!(outcomes, ["already", "already", "done"]);
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("ask"), "old");
}

#[test]
fn a_record_that_cannot_be_read_is_told() {
    let pair = gate();
    let target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply"], &target);
    let mut files =
        fs::read_dir(format!("/proc/{}/fd", target.pid())).unwrap().map(|file| file.unwrap().path());
    let record = files
        .find(|file| fs::read_link(file).is_ok_and(|path| path.to_string_lossy().contains("suture-jvm")));
    let pid = target.pid().to_string();
    for (text, code) in [("damaged", "home"), ("serial 1\n", "home"), ("", "starting")] {
        fs::write(record.as_ref().unwrap(), text).unwrap();
        assert_eq!(pair.ps(&target)["patchable"], false);
        assert_eq!(pair.operate(&["apply"], &target, &["--timeout", "1ms"]).code(), code);
        assert_eq!(
            finish(pair.suture().args(["--json", "revert", "--timeout", "1ms", "--pid", &pid])).code(),
            code
        );
        assert_eq!(suture_host::engine::engine().examine(target.pid()).unwrap_err().code, code);
    }
}

#[test]
fn a_process_that_takes_no_agent_gets_no_signal() {
    let pair = gate();
    for option in ["-XX:+DisableAttachMechanism", "-XX:-EnableDynamicAgentLoading", "-Xrs"] {
        let mut target = start(INSTALLED, &pair.old, &[option]);
        if option == "-Xrs" {
            fs::remove_file(format!("/tmp/.java_pid{}", target.pid())).unwrap();
        } else {
            assert_eq!(
                finish(pair.suture().args(["--json", "doctor", &target.pid().to_string()])).exit,
                Some(4)
            );
        }
        assert_eq!(pair.operate(&["apply"], &target, &[]).code(), "attach-disabled", "{option}");
        // A signal would have ended it, or have put a dump of its threads before this answer.
        assert_eq!(target.ask("ask"), "old");
    }
    let mut other = Target::start(Command::new("cat"));
    assert_eq!(pair.operate(&["apply"], &other, &[]).code(), "wrong-build");
    assert_eq!(other.ask("alive"), "alive");
}

#[test]
fn the_start_option_needs_no_attachment() {
    let pair = gate();
    let written = finish(
        pair.suture().args(["--json", "doctor", "--jvm-agent"]).arg(pair.directory().join("suture-agent.so")),
    );
    for version in [INSTALLED, OLDEST] {
        let mut target = start(
            version,
            &pair.old,
            &["-XX:+DisableAttachMechanism", written.json["option"].as_str().unwrap()],
        );
        assert_eq!(pair.ps(&target)["patchable"], true);
        for (verb, answer) in [("apply", "new"), ("revert", "old"), ("apply", "new")] {
            done(&pair, &[verb], &target);
            assert_eq!(target.ask("ask"), answer);
        }
    }
}

/// Each patcher lives a little longer than the last.
#[test]
fn a_killed_patcher_leaves_a_running_jvm_with_a_true_record() {
    let pair = gate();
    let mut target = start(INSTALLED, &pair.old, &[]);
    let mut wait = std::time::Duration::from_millis(1);
    for verb in ["apply", "revert"].into_iter().cycle() {
        let mut patcher = pair
            .operation(&[verb], &target, &[])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(wait);
        patcher.kill().unwrap();
        let has_finished = patcher.wait().unwrap().success();
        until("the record is true", || (pair.state(&target) == "on") == (target.ask("ask") == "new"));
        assert_eq!(pair.operate(&[verb], &target, &crate::support::LONG).exit, Some(0));
        if has_finished && verb == "apply" {
            break;
        }
        wait = wait.mul_f32(1.25);
    }
    until("the patch is on", || {
        pair.operate(&["apply"], &target, &[]).exit == Some(0) && target.ask("ask") == "new"
    });
}

#[test]
fn a_jvm_of_another_user_in_a_container_is_patched_although_its_tmp_runs_no_code() {
    require_root();
    let pair = gate();
    fs::set_permissions(pair.directory(), fs::Permissions::from_mode(0o755)).unwrap();
    let java = command(INSTALLED, &pair.old, &[]);
    let script = "mount --bind . /mnt; cd /mnt; mount -t tmpfs -o noexec none /tmp; mount -t tmpfs none /var/tmp
        exec setpriv --reuid 65534 --regid 65534 --clear-groups --pdeathsig keep java -Xint -cp .:app.old.jar Shell";
    let mut contained = Command::new("unshare");
    contained
        .args(["--mount", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", script])
        .current_dir(java.get_current_dir().unwrap());
    let mut target = Target::start(contained);
    assert_eq!(target.ask("ask"), "old");
    let pid = fs::read_to_string(format!("/proc/{0}/task/{0}/children", target.pid())).unwrap();
    let ran = finish(
        pair.suture()
            .args(["--json", "apply", "--pid", pid.trim()])
            .args(crate::support::LONG)
            .arg(&pair.delta),
    );
    assert_eq!(ran.outcome(), "done", "{ran:?}");
    assert_eq!(target.ask("ask"), "new");
    assert_eq!(fs::read_dir(format!("/proc/{}/root/var/tmp", pid.trim())).unwrap().count(), 0);

    let doctor = || finish(pair.suture().args(["--json", "doctor", pid.trim()]));
    assert_eq!(doctor().exit, Some(0));
    let remount =
        ["--target", pid.trim(), "--mount", "--pid", "mount", "--read-only", "-t", "tmpfs", "none", "/tmp"];
    crate::support::run(Command::new("nsenter").args(remount));
    assert!(doctor().json.to_string().contains("/tmp is read-only"), "{:?}", doctor());
}

#[test]
fn the_agent_of_the_machine_patches_each_start() {
    // Its own text makes this jar another build than those of other tests.
    let pair = jars(&GATE.replace(" session\"", " session of the agent\""), 8);
    pair.diff();
    let _agent = Agent::start(&pair, "");
    for _ in 0..2 {
        let mut target = start(INSTALLED, &pair.old, &[]);
        until("the patch is on", || target.ask("ask") == "new");
    }
}
