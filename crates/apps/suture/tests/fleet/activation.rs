//! A replicated patch of three programs that link `suture-activation`: dark, armed, and active.

mod by_server;

use std::fs;
use std::path::Path;
use std::process::Command;

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_rollout::{Class, Observed, Progress};

use crate::agents::await_status;
use crate::fixture::{done, sign, sign_all};
use crate::harness::{Fleet, Node, QUICK, running, until};
use crate::isolation::shell;
use crate::patch;

const MEMBER: &str = include_str!("../../../../../fixtures/activation/member.rs");
const ASKS: &str =
    r#"if suture_activation::suture_activation_is_active(rules, "keys", 1) { "new" } else { "ready" }"#;

const SETTINGS: &str =
    "probation = \"1h\"\n[[group]]\nname = \"chain\"\nactivation = \"activation.sock\"\ntimeout = \"30s\"\n";

const PLAN: &str = r#"
attempts = 1
stage = [
    { count = 1, soak = "1s", dark = true },
    { percent = 100, soak = "0s", dark = true },
    { percent = 100, soak = "0s" },
]
activation = { group = "chain", feature = "keys", version = 1, at = "height", wait = 3 }
group = [{ name = "chain", quorum = "majority", members = { a = 1, b = 1, c = 1 } }]
"#;

fn compile(here: &Path, arguments: &str, source: &Path) {
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition", "2024", "-g", "-C", "opt-level=1"]).args(arguments.split(' ')).arg(source);
    assert!(rustc.current_dir(here).status().unwrap().success());
}

fn build(here: &Path, output: &str, source: &str) {
    fs::write(here.join("member.rs"), source).unwrap();
    let arguments =
        "--extern suture_activation=libsuture_activation.rlib -C link-arg=-Wl,--emit-relocs,--build-id";
    compile(here, &format!("{arguments} -o {output}"), Path::new("member.rs"));
}

/// Adds a principal with a new key of the same name to the trust directory.
fn enrol(here: &Path, trust: &str, name: &str, role: &str) {
    done(here, &["key", "new", "-o", name, "--no-passphrase", "--comment", name]);
    let (root, public) =
        (here.join(trust).join("root.toml"), fs::read_to_string(here.join(format!("{name}.pub"))));
    let principal = format!(
        "[[principal]]\nname = '{name}'\nteam = '{name}'\nroles = ['{role}']\n[[principal.key]]\npublic = '{}'\n\
         valid_from = 2020-01-01T00:00:00Z\nvalid_until = 2099-01-01T00:00:00Z\n",
        public.unwrap().trim()
    );
    fs::write(&root, fs::read_to_string(&root).unwrap() + &principal).unwrap();
}

/// A fleet with the approved bundle `keys`. `rule` is the patch's code for the rule.
fn with_patch(name: &str, rule: &str, class: &str) -> Fleet {
    let mut fleet = Fleet::prepare(name, "");
    let here = &fleet.here;
    let library = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/suture-activation/src/lib.rs");
    compile(here, "--crate-name suture_activation --crate-type rlib", &library);
    // As after an earlier activation, the old build has the library's function, and the patch calls that.
    let earlier = r#"black_box(suture_activation::suture_activation_is_active(rules, "earlier", 1));"#;
    build(here, "target", &MEMBER.replace("black_box(rules);", earlier));
    build(here, "new", &MEMBER.replace("black_box(0)", "black_box(1)").replace("\"old\"", rule));
    approve(&mut fleet, class);
    fleet
}

/// Makes and approves the bundle `keys` from the builds `target` and `new`, and starts the server.
fn approve(fleet: &mut Fleet, class: &str) {
    let here = &fleet.here.clone();
    done(here, &["diff", "--old", "target", "--new", "new", "-o", "keys.delta"]);
    patch::dossier(here, &["keys.delta"]);
    shell(
        here,
        &format!(r#"sed -i 's/answer to modified/none/; s/= "local"/= "{class}"/' dossier.toml; : > chain"#),
    );
    done(here, &["bundle", "create", "keys.delta", "--dossier", "dossier.toml", "-o", "keys.bundle"]);
    sign_all(here, "keys.bundle");
    for approver in ["amy", "abe"] {
        enrol(here, "trust", approver, "approver");
        sign(here, "keys.bundle", approver, "approver", &[]);
    }
    fleet.start_server();
    fleet.log_in();
}

/// A fleet on whose nodes the rollout `keys` is dark.
fn dark(name: &str, rule: &str) -> (Fleet, [Node; 3]) {
    let fleet = with_patch(name, rule, "replicated");
    let mut nodes = fleet.nodes(["a", "b", "c"], SETTINGS);
    fleet.roll_out("keys", PLAN);
    let view = fleet.await_blocker("keys", "needs a point");
    assert!(view.nodes.iter().all(|node| node.observed == Some(Observed::Dark)), "{view:?}");
    assert_eq!(running(&mut nodes, "old"), 3);
    (fleet, nodes)
}

/// Runs `suture rollout VERB keys --at AT` with somebody's key.
fn steer(fleet: &Fleet, verb: &str, at: &str, key: &str) {
    let output = fleet.command(&["rollout", verb, "keys", "--at", at, "--key", key]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn arm_and_activate(fleet: &Fleet, nodes: &[Node], at: &str) {
    steer(fleet, "arm", at, "cora");
    fleet.await_blocker("keys", "needs an approval");
    steer(fleet, "activate", at, "amy");
    for node in nodes {
        await_status(node, "/fleet/patches/0/activation/readiness", "committed");
    }
}

/// Decides the blocks before `height`, each with the signals that the members have now.
fn reach(fleet: &Fleet, height: usize) {
    let read = |path: &str| fs::read_to_string(fleet.here.join(path)).unwrap();
    let (chain, block) = (read("chain"), read("a/signals") + &read("b/signals") + &read("c/signals") + "\n");
    fs::write(fleet.here.join("next"), chain.clone() + &block.repeat(height - 1 - chain.lines().count()))
        .unwrap();
    fs::rename(fleet.here.join("next"), fleet.here.join("chain")).unwrap();
}

fn await_code(node: &mut Node, code: &str) {
    until(code, || node.runs(), |runs| runs == code);
}

#[test]
fn a_rule_changes_at_its_point_after_a_call_off_and_then_stays() {
    let (mut fleet, mut nodes) = dark("activation", ASKS);
    nodes[0].start_target();
    assert_eq!(nodes[0].runs(), "old");
    let pid = nodes[0].target.as_ref().unwrap().0.id();
    await_status(&nodes[0], "/bundles/0/processes/0/pid", &pid.to_string());
    await_status(&nodes[0], "/bundles/0/processes/0/state", "off");

    arm_and_activate(&fleet, &nodes, "10");
    reach(&fleet, 3);
    let signals = |node: &Node| fs::read_to_string(node.here.join("signals")).unwrap();
    until("the commits in the chain", || nodes.iter().map(signals).collect::<String>(), String::is_empty);
    fleet.steer("keys", Steering::CallOff).unwrap();
    until(
        "the call-offs",
        || nodes.iter().map(signals).collect::<Vec<_>>(),
        |all| !all.contains(&String::new()),
    );
    reach(&fleet, 12);
    fleet.await_view("keys", |view| view.activation.as_ref().unwrap().progress == Some(Progress::CalledOff));
    assert_eq!(running(&mut nodes, "ready"), 3);

    arm_and_activate(&fleet, &nodes, "20");
    reach(&fleet, 19);
    assert_eq!(running(&mut nodes, "ready"), 3);
    reach(&fleet, 20);
    assert_eq!(running(&mut nodes, "new"), 3);
    fleet.await_state("keys", Completed);
    assert!(fleet.steer("keys", Steering::RollBack(1)).unwrap_err().message.contains("higher version"));

    // A crash on probation would take any other patch off. Nor does the node need the server.
    fleet.server = None;
    await_status(&nodes[0], "/fleet/patches/0/activation/readiness", "active");
    nodes[0].target.as_ref().unwrap().signal(nix::sys::signal::Signal::SIGABRT);
    nodes[0].target.as_mut().unwrap().0.wait().unwrap();
    nodes[0].start_target();
    await_code(&mut nodes[0], "new");
    nodes[1].start_agent();
    nodes[1].start_target();
    await_code(&mut nodes[1], "new");

    shell(&nodes[2].here, "sed 's/^probation.*/state = \"removed\"/' agent.toml > new; mv new agent.toml");
    await_code(&mut nodes[2], "stopped");
}

#[test]
fn a_new_protocol_gets_no_warning_if_the_patch_asks_for_the_agreed_version() {
    let asks = r#"let agreed = std::hint::black_box(None).and_then(|(own, feature)| {
                      suture_activation::suture_activation_negotiated(own, feature)
                  });
                  if agreed == Some(2) { "new" } else { "plain" }"#;
    let fleet = with_patch("negotiated", asks, "wire");
    fleet.create("keys", "keys", QUICK).unwrap();
    let view = fleet.await_view("keys", |_| true);
    assert_eq!((view.class, view.warnings), (Class::Wire, vec![]));
}

#[test]
fn a_stolen_server_cannot_name_a_point() {
    let (mut fleet, mut nodes) = dark("forged-point", ASKS);
    shell(&fleet.here, r#"cd server; cp -r ../trust lax; sed -i 's/^trust = .*/trust = "lax"/' server.toml"#);
    enrol(&fleet.here, "server/lax", "eve", "commander");
    fleet.start_server();
    fleet.await_view("keys", |view| view.activation.as_ref().unwrap().position.is_some());
    steer(&fleet, "arm", "10", "eve");
    let blockers = fleet.await_blocker("keys", "failed too often").blockers;
    assert!(blockers.concat().contains("not in the node's trust root"), "{blockers:?}");
    assert_eq!(running(&mut nodes, "old"), 3);
}

#[test]
fn a_patch_that_changes_the_rule_without_asking_stays_dark() {
    let (fleet, mut nodes) = dark("never-asks", "\"new\"");
    steer(&fleet, "arm", "10", "cora");
    let blockers = fleet.await_blocker("keys", "failed too often").blockers.concat();
    assert!(
        blockers.contains("never calls `suture_activation_is_active`") && blockers.contains("member::rule"),
        "{blockers}"
    );
    assert_eq!(running(&mut nodes, "old"), 3);
    fleet.steer("keys", Steering::RollBack(1)).unwrap();
    fleet.await_state("keys", RolledBack);
}
