//! A replicated patch of three programs that link no library. The server decides.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::Completed;
use suture_rollout::Progress;

use super::{approve, await_code, compile, steer};
use crate::agents::await_status;
use crate::harness::{Fleet, Node, running};

/// Answers each byte with the rule for the height after that in the file `height`.
const MEMBER: &str = r#"use std::io::Read as _;
#[inline(never)]
fn rule(height: u64) -> &'static str { std::hint::black_box(height); std::hint::black_box("old") }
fn main() {
    let file = std::env::current_exe().unwrap().parent().unwrap().join("../height");
    for _ in std::io::stdin().lock().bytes() {
        let decided: u64 = std::fs::read_to_string(&file).unwrap().parse().unwrap();
        println!("{} code", std::hint::black_box(rule as fn(u64) -> &'static str)(decided + 1));
    }
}"#;
const ASKS: &str = r#"suture_hooks::point!(suture_point_keys); if suture_point_keys.is_reached(height) { "new" } else { "ready" }"#;

const PLAN: &str = r#"
attempts = 1
stage = [
    { count = 1, soak = "1s", dark = true },
    { percent = 100, soak = "0s", dark = true },
    { percent = 100, soak = "0s" },
]
activation = { group = "chain", feature = "keys", version = 1, at = "height", wait = 4, decided_by = "server" }
"#;

/// Serves the metrics of a member, and returns their URL.
fn metrics(here: &Path, member: &'static str) -> String {
    let (listener, file) = (TcpListener::bind("127.0.0.1:0").unwrap(), here.join("height"));
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let powers =
            ["a", "b", "c"].map(|name| format!("consensus_member_power{{member=\"{name}\"}} 1\n")).concat();
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let height = fs::read_to_string(&file).unwrap_or_default();
            let own = format!(
                "consensus_member_self{{member=\"{member}\"}} 1\nconsensus_caught_up 1\nconsensus_height {height}"
            );
            let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{powers}{own}\n");
        }
    });
    url
}

/// Makes `height` the next one.
fn reach(fleet: &Fleet, height: u64) {
    fs::write(fleet.here.join("next"), (height - 1).to_string()).unwrap();
    fs::rename(fleet.here.join("next"), fleet.here.join("height")).unwrap();
}

fn arm_and_approve(fleet: &Fleet, at: &str) {
    steer(fleet, "arm", at, "cora");
    fleet.await_blocker("keys", "needs an approval");
    steer(fleet, "activate", at, "amy");
}

fn await_progress(fleet: &Fleet, progress: Progress) {
    fleet.await_view("keys", |view| view.activation.as_ref().unwrap().progress == Some(progress));
}

#[test]
fn a_rule_changes_after_a_call_off_and_members_wait_for_a_lost_server() {
    let mut fleet = Fleet::prepare("decided", "");
    let here = &fleet.here.clone();
    let hooks = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../hooks/src/lib.rs");
    compile(here, "--crate-name suture_hooks --crate-type rlib", &hooks);
    for (output, source) in
        [("target", MEMBER), ("new", &MEMBER.replace(r#"std::hint::black_box("old")"#, ASKS))]
    {
        fs::write(here.join("member.rs"), source).unwrap();
        let arguments = "--extern suture_hooks=libsuture_hooks.rlib -C link-arg=-Wl,--emit-relocs,--build-id";
        compile(here, &format!("{arguments} -o {output}"), Path::new("member.rs"));
    }
    approve(&mut fleet, "replicated");
    reach(&fleet, 2);
    let mut nodes: [Node; 3] = ["a", "b", "c"].map(|name| {
        let group = "probation = '1h'\n[[group]]\nname = 'chain'\npreset = 'prometheus'\nquorum = 'majority'\ntimeout = '30s'";
        let [node] = fleet.nodes([name], &format!("{group}\nurl = '{}'\n", metrics(here, name)));
        await_status(&node, "/fleet/groups/0/caught_up", "true");
        node
    });
    fleet.roll_out("keys", PLAN);
    fleet.await_blocker("keys", "needs a point");

    arm_and_approve(&fleet, "10");
    fleet.steer("keys", Steering::CallOff).unwrap();
    reach(&fleet, 12);
    assert_eq!(running(&mut nodes, "ready"), 3);
    await_progress(&fleet, Progress::CalledOff);

    arm_and_approve(&fleet, "20");
    reach(&fleet, 17);
    assert_eq!(running(&mut nodes, "ready"), 3);
    // Nobody knows the outcome when the members come to the point.
    fleet.server = None;
    reach(&fleet, 20);
    std::thread::scope(|scope| {
        let answers = nodes.each_mut().map(|node| scope.spawn(|| node.runs()));
        fleet.start_server();
        assert_eq!(answers.map(|answer| answer.join().unwrap()), ["new"; 3]);
    });
    fleet.await_state("keys", Completed);

    fleet.server = None;
    nodes[1].start_agent();
    nodes[1].start_target();
    await_code(&mut nodes[1], "new");
}
