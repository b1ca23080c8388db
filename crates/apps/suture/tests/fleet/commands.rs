//! The commands of operators, as they type them.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use suture_fleet_api::view::{NodeState, RolloutState};

use crate::fixture::sign_all;
use crate::harness::{APPROVED, Fleet, QUICK, Running, free_address, running, until};

const GATE: &str = "[[gate]]\nname = \"threads\"\nthreshold = \"threads\"\nmax = 5\n";

/// A command line with the commander's token. A `--key` in it takes precedence.
fn command(fleet: &Fleet, line: &str) -> Command {
    let mut command = fleet.command(&line.split(' ').collect::<Vec<_>>());
    command.env("SUTURE_TOKEN", &fleet.token);
    command
}

/// Checks the exit code, and that stdout or stderr has `text`. Returns stdout.
#[track_caller]
pub(crate) fn says(fleet: &Fleet, line: &str, exit: i32, text: &str) -> String {
    let output = command(fleet, line).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let all = format!("{out}{err}");
    assert!(
        output.status.code() == Some(exit) && all.contains(text) && !all.contains('\x1b'),
        "{line}: {}\n{all}",
        output.status
    );
    out
}

#[track_caller]
fn document(fleet: &Fleet, line: &str, exit: i32) -> Value {
    serde_json::from_str(&says(fleet, &format!("{line} --json"), exit, "\"schema\":1")).unwrap()
}

fn write_plan(fleet: &Fleet, plan: &str) {
    fs::write(fleet.here.join("plan.toml"), format!("version = 1\n{plan}")).unwrap();
}

/// Starts a command whose output goes to `file`.
fn start(fleet: &Fleet, line: &str, file: &str) -> Running {
    let path = fleet.here.join(file);
    let output = File::options().create(true).append(true).open(&path).unwrap();
    Running::start(command(fleet, line).stdout(output), &path)
}

#[track_caller]
fn await_text(fleet: &Fleet, file: &str, text: &str) -> String {
    until(text, || fs::read_to_string(fleet.here.join(file)).unwrap_or_default(), |all| all.contains(text))
}

fn exit_of(mut process: Running) -> Option<i32> {
    until("the end", || process.0.try_wait().unwrap(), Option::is_some).unwrap().code()
}

#[test]
fn nodes_are_invited_changed_and_retired() {
    let fleet = Fleet::start("commands-nodes", "");
    says(&fleet, "fleet nodes", 0, "has no nodes");
    let mut node = fleet.prepare_node("a", "");
    let token = says(
        &fleet,
        "fleet invite web --label service=web --label old=1 --region eu --group g --key cora",
        0,
        "",
    );
    fs::write(node.here.join("token"), &token).unwrap();
    node.start_agent();
    fleet.await_node("web", NodeState::Online);
    says(
        &fleet,
        "fleet label web --label tier=edge --remove-label old --group h --remove-group g",
        0,
        "web is changed",
    );
    says(&fleet, "fleet nodes", 0, "eu      service=web, tier=edge  h ");
    says(&fleet, "fleet label web --remove-label old", 2, "has no label `old`");
    says(&fleet, "fleet label db --region us", 2, "has no node `db`");
    says(&fleet, "fleet retire db", 2, "db");
    for (verb, state) in [("revoke", "revoked"), ("retire", "retired")] {
        says(&fleet, &format!("fleet {verb} web --reason stolen"), 0, state);
        assert_eq!(document(&fleet, "fleet nodes", 0)["nodes"][1]["state"], state);
    }
    let log = says(&fleet, "fleet log", 0, "cora (commander) retired web: stolen");
    assert_eq!(says(&fleet, "fleet log --from 0", 0, ""), log);
    says(&fleet, "fleet log --rollout typo", 2, "no rollout");
    says(&fleet, "fleet export -o cora", 2, "is not overwritten");
    says(&fleet, "fleet export -o export", 0, "is in export");
    says(&fleet, "audit verify export --key server/log.vkey", 0, "as they were signed");
    assert!(!fs::read_to_string(fleet.here.join("export")).unwrap().contains(token.trim()));
}

#[test]
fn roles_bound_keys_and_tokens_and_refusals_are_logged() {
    let mut fleet = Fleet::start("commands-roles", "");
    says(&fleet, "key new -o eve --no-passphrase", 0, "");
    assert_eq!(document(&fleet, "fleet nodes --key eve", 5)["error"]["code"], "unauthenticated");
    says(&fleet, "fleet token --role commander", 5, "sign with your key");
    says(&fleet, "fleet token --role commander --key rob", 5, "doesn't have the role");
    assert_eq!(document(&fleet, "fleet invite a --key ann", 5)["error"]["code"], "forbidden");
    fleet.token = says(&fleet, "fleet token --role reviewer --key rob", 0, "");
    says(&fleet, "rollout list", 0, "no rollouts");
    says(&fleet, "audit fleet", 5, "needs the role");
    for refusal in ["unknown sender was refused", "ann was refused `invite`", "rob was refused `audit`"] {
        says(&fleet, "fleet log", 0, refusal);
    }
    says(&fleet, "fleet revoke-tokens rob --key cora", 0, "revoked");
    says(&fleet, "rollout list", 5, "revoked");
    says(&fleet, "server init other --trust trust", 0, "");
    says(&fleet, "fleet nodes --key cora --ca other/ca.pem --timeout 0", 1, "certificate");
}

#[test]
fn bad_input_is_refused_without_a_server() {
    let mut fleet = Fleet::prepare("commands-input", "");
    let saved = format!("\u{feff}version = 1\n{APPROVED}{GATE}").replace('\n', "\r\n");
    fs::write(fleet.here.join("good.toml"), saved).unwrap();
    says(&fleet, "rollout check good.toml", 0, "1. 1 node, soaks 1s, needs an approval");
    assert_eq!(
        document(&fleet, "rollout check good.toml", 0)["gates"],
        json!([{"name": "threads", "action": "hold"}])
    );
    write_plan(&fleet, &QUICK.replace("count", "amount"));
    for (line, text) in [
        ("rollout check plan.toml", "line 3"),
        ("rollout create x --bundle fix.bundle --plan plan.toml", "amount"),
        ("rollout replace x --plan gone\x1b[2J", "can't be read"),
        ("rollout create x --bundle fix.delta --plan good.toml", "not a bundle"),
        ("rollout upload fix.bundle --statements gone", "no statements file"),
        ("rollout rollback x --from-stage 0", "the first is 1"),
        ("rollout skip x a", "give --reason"),
        ("fleet invite a --label web", "NAME=VALUE"),
        ("fleet label a", "required"),
        ("fleet nodes --server nonsense", "https://HOST:PORT"),
        ("fleet nodes --ca cora", "not a CA certificate"),
        ("report x --log fix.bundle", "not an export"),
        ("report x --log-key cora.pub", "not a public key of a log"),
    ] {
        says(&fleet, line, 2, text);
    }
    assert_eq!(document(&fleet, "rollout watch x --timeout 300ms", 1)["error"]["code"], "unavailable");
    fleet.token.clear();
    says(&fleet, "fleet nodes", 2, "no key or token");
    fleet.endpoint.urls.clear();
    says(&fleet, "fleet nodes", 2, "no server");
    says(&fleet, "rollout check good.toml", 0, "valid");
}

#[test]
fn a_rollout_is_steered_watched_over_a_restart_and_reported() {
    let mut fleet = Fleet::start("commands-rollout", "");
    let mut nodes = fleet.nodes(["a", "b"], "");
    write_plan(&fleet, &format!("{APPROVED}{GATE}"));
    fs::remove_file(fleet.here.join("fix.bundle.intoto.jsonl")).unwrap();
    says(
        &fleet,
        "rollout create fix --bundle fix.bundle --plan plan.toml --start --key cora",
        5,
        "fix is planned, but",
    );
    says(&fleet, "rollout status fix", 0, "missing:");
    sign_all(&fleet.here, "fix.bundle");
    assert!(!says(&fleet, "rollout upload fix.bundle", 0, "rob").contains("missing"));
    let watch = start(&fleet, "rollout watch fix --key rob", "watched");
    says(&fleet, "rollout skip fix b --reason busy", 0, "leaves b out");
    says(&fleet, "rollout start fix --key cora", 0, "has started");
    await_text(&fleet, "watched", "waits: the stage needs an approval");
    await_text(&fleet, "watched", "gate threads passes");
    says(&fleet, "rollout status fix", 0, "█");

    fleet.server = None;
    await_text(&fleet, "watched", "the server is unavailable");
    let pause = start(&fleet, "rollout pause fix --reason lunch --key cora --timeout 2m", "paused");
    await_text(&fleet, "paused", "waiting up to");
    fleet.start_server();
    assert_eq!(exit_of(pause), Some(0));
    let status = document(&fleet, "rollout status fix", 0);
    assert_eq!((&status["state"], &status["nodes"][1]["skipped"]), (&json!("paused"), &json!(true)));

    write_plan(&fleet, &format!("attempts = 7\n{APPROVED}"));
    for (line, logged) in [
        ("waive fix threads", "waived gate threads"),
        ("hold fix", "held the rollout"),
        ("retry fix b", "had b tried again"),
        ("replace fix --plan plan.toml", "replaced the plan"),
        ("resume fix", "resumed the rollout"),
    ] {
        says(&fleet, &format!("rollout {line}"), 0, "fix");
        says(&fleet, "fleet log --rollout fix", 0, logged);
    }
    fleet.await_blocker("fix", "approval");
    assert_eq!(document(&fleet, "rollout promote fix --stage 2", 4)["error"]["code"], "conflict");
    says(&fleet, "rollout promote fix", 0, "stage 1 of fix is promoted");
    assert_eq!((exit_of(watch), running(&mut nodes, "fixed")), (Some(0), 2));
    let watched = await_text(&fleet, "watched", "fix is completed: 2 of 2 nodes patched");
    for line in ["a runs the patch", "paused the rollout: lunch", "the rollout completed"] {
        assert!(watched.matches(line).count() == 1 && !watched.contains('\x1b'), "{line}: {watched}");
    }
    says(&fleet, "rollout list", 0, "2/2");
    check_reports(&mut fleet);
}

fn check_reports(fleet: &mut Fleet) {
    let report = document(fleet, "report fix --log-key server/log.vkey", 0);
    assert_eq!((&report["verified"], &report["decisions"][0]["by"]), (&json!(true), &json!("cora")));
    assert_eq!(report["time_to_protect"][2]["after_ms"], report["nodes"][1]["exposed_ms"]);
    assert!(report["nodes"][1]["operations"][0]["pause_us"].is_u64(), "{report}");
    says(fleet, "fleet export -o export", 0, "");
    fleet.server = None;
    let offline = "report fix --log export --log-key server/log.vkey";
    assert_eq!(document(fleet, offline, 0), report);
    says(fleet, "report fix --log export", 0, "were not checked");
    says(fleet, "report other --log export", 2, "name one of these: fix");
    says(fleet, &format!("{offline} -o export"), 2, "is not overwritten");
    let read = |file| fs::read_to_string(fleet.here.join(file)).unwrap();
    for (file, text) in
        [("r.md", "(r.progress.svg)"), ("r.html", "<svg"), ("r.json", "{\"schema\":1")].repeat(2)
    {
        says(fleet, &format!("{offline} -o {file}"), 0, file);
        assert!(read(file).contains(text) && read(file).contains("the server restarted"), "{file}");
    }
    assert!(read("r.progress.svg").contains("stage 2"));
    fs::write(fleet.here.join("export"), read("export").replace("lunch", "storm")).unwrap();
    says(fleet, offline, 5, "does not match its signatures");
}

#[test]
fn a_terminal_shows_a_rollback_within_its_size() {
    let fleet = Fleet::start("commands-terminal", "");
    let mut nodes = fleet.nodes(["a", "b"], "");
    write_plan(&fleet, &format!("{QUICK}approval = true\n{GATE}"));
    says(&fleet, "rollout create fix --bundle fix.bundle --plan plan.toml --start", 0, "present:");
    let size = nix::pty::Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
    let terminal = nix::pty::openpty(&size, None).unwrap();
    let (mut screen, mut copy) =
        (File::from(terminal.master), File::create(fleet.here.join("screen")).unwrap());
    std::thread::spawn(move || std::io::copy(&mut screen, &mut copy));
    let mut watch = command(&fleet, "rollout watch fix --color never");
    let watch =
        Running::start(watch.env("TERM", "xterm").stdout(terminal.slave), &fleet.here.join("watch.log"));
    await_text(&fleet, "screen", "█");
    await_text(&fleet, "screen", "2 of 2 nodes patched");
    says(&fleet, "rollout rollback fix --from-stage 2", 0, "pauses there");
    fleet.await_state("fix", RolloutState::Paused);
    assert_eq!(running(&mut nodes, "fixed"), 1);
    says(&fleet, "rollout rollback fix", 0, "is rolling back");
    assert_eq!((exit_of(watch), running(&mut nodes, "old")), (Some(4), 2));
    let shown = await_text(&fleet, "screen", "the rollback finished");
    assert!(shown.contains("Approvals"), "{shown:?}");
    for frame in shown.split("\x1b[H\x1b[?7l").skip(1).map(|frame| frame.replace("\x1b[K", "")) {
        assert!(
            frame.lines().count() <= 24 && frame.lines().all(|line| line.chars().count() <= 80),
            "{frame:?}"
        );
    }
}

/// Passes a TLS connection on. Unless it `answers`, the client gets nothing after the handshake.
fn relay(mut client: TcpStream, server: &str, answers: bool) -> std::io::Result<u64> {
    let mut server = TcpStream::connect(server)?;
    let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
    if answers {
        std::thread::spawn(move || std::io::copy(&mut from, &mut to));
        return std::io::copy(&mut client, &mut server);
    }
    let mut buffer = [0; 16 << 10];
    for (source, sink) in [(&mut client, &mut server), (&mut from, &mut to)] {
        let length = source.read(&mut buffer)?;
        sink.write_all(&buffer[..length])?;
    }
    client.set_read_timeout(Some(Duration::from_millis(300)))?;
    std::io::copy(&mut client, &mut server)
}

#[test]
fn an_act_whose_answers_get_lost_is_carried_out_once() {
    let fleet = Fleet::start("commands-repeated", "");
    fleet.create("fix", "fix", QUICK).unwrap();
    let (address, server, repaired) =
        (free_address(), fleet.endpoint.urls[0].replace("https://", ""), fleet.here.join("repaired"));
    let listener = TcpListener::bind(&address).unwrap();
    std::thread::spawn(move || {
        listener.incoming().flatten().for_each(|client| drop(relay(client, &server, repaired.exists())));
    });
    let abort =
        start(&fleet, &format!("rollout abort fix --server https://{address} --timeout 2m"), "aborted");
    fleet.await_state("fix", RolloutState::Aborted);
    await_text(&fleet, "aborted", "waiting up to");
    fs::write(fleet.here.join("repaired"), "").unwrap();
    assert_eq!(exit_of(abort), Some(0));
    says(&fleet, "rollout abort fix", 4, "has ended");
    assert_eq!(document(&fleet, "rollout watch fix", 4)["state"], "aborted");
}

#[test]
fn an_audit_names_drift_and_nodes_that_do_not_answer() {
    let fleet = Fleet::start("commands-audit", "");
    let [mut a, b] = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", QUICK);
    says(&fleet, "rollout watch fix", 0, "completed");
    says(&fleet, "audit fleet --key cora", 0, "no drift: 2 of 2 nodes answered, and compared 2 processes");
    a.agent = None;
    says(&fleet, "audit fleet --wait 1s", 1, "No answer\n  - a ");
    says(&fleet, "fleet retire a", 0, "");

    // The first code of a program runs only at its start.
    let pid = b.target.as_ref().unwrap().0.id();
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
    let code = maps.lines().find(|line| line.contains("r-xp") && line.contains("commands-audit")).unwrap();
    let address = u64::from_str_radix(code.split('-').next().unwrap(), 16).unwrap();
    File::options()
        .write(true)
        .open(format!("/proc/{pid}/mem"))
        .unwrap()
        .write_all_at(&[0x90], address)
        .unwrap();
    says(&fleet, "audit fleet", 5, "Drift\n  - b: ");
    let audit = document(&fleet, "audit fleet", 5);
    assert_eq!((&audit["clean"], &audit["unanswered"]), (&json!(false), &json!({})));
    assert!(audit["nodes"]["b"]["drift"][0].as_str().unwrap().contains(&pid.to_string()), "{audit}");
}

#[test]
fn a_commander_rescues_a_node_whose_check_fails_without_the_fix() {
    let fleet = Fleet::start("rescue", "");
    let check = "[[patch.check]]\ncommand = ['false']\nevery = '20ms'\nfailures = 1\n";
    let mut nodes = fleet.nodes(["a"], &format!("startup = '1ms'\n{check}"));
    fleet.roll_out("fix", &format!("attempts = 1\n{QUICK}"));
    fleet.await_blocker("fix", "rescue");
    says(&fleet, "rollout rescue fix a", 2, "--reason");
    says(&fleet, "rollout rescue fix a --reason attacked --key rob", 5, "commander");
    says(&fleet, "rollout rescue fix a z --reason attacked", 2, "no node \"z\"");
    assert_eq!(running(&mut nodes, "old"), 1);
    says(&fleet, "rollout rescue fix a --reason attacked --key cora", 0, "health of a");
    assert_eq!(fleet.await_state("fix", RolloutState::Completed).alarms, [""; 0]);
    assert_eq!(running(&mut nodes, "fixed"), 1);
    says(&fleet, "fleet log --rollout fix", 0, "as a rescue to a");
    says(&fleet, "report fix --log-key server/log.vkey", 0, "as a rescue to a");
}
