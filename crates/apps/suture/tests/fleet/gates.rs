//! Gates that decide on what agents and a real Prometheus measure.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Command;

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_fleet_api::view::{GateVerdict, RolloutView};

use crate::harness::{APPROVED, Fleet, Node, QUICK, Running, answered, free_address, running, until};

/// Starts a Prometheus that scrapes the fleet's file `metrics`.
fn prometheus(fleet: &Fleet, address: &str) -> Running {
    let (listener, page) = (TcpListener::bind("127.0.0.1:0").unwrap(), fleet.here.join("metrics"));
    let target = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let body = fs::read_to_string(&page).unwrap_or_default();
            let _ = write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n{body}");
        }
    });
    let job = format!("{{job_name: web, scrape_interval: 1s, static_configs: [{{targets: ['{target}']}}]}}");
    fs::write(fleet.here.join("prometheus.yml"), format!("scrape_configs: [{job}]")).unwrap();
    let mut command = Command::new("prometheus");
    command.args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=tsdb",
        "--web.listen-address",
        address,
    ]);
    Running::start(command.current_dir(&fleet.here), &fleet.here.join("prometheus.log"))
}

#[test]
fn a_query_holds_a_rollout_until_it_passes_and_an_operator_resumes() {
    let address = free_address();
    let fleet = Fleet::start("promql", &format!("prometheus = \"http://{address}\"\n"));
    let _prometheus = prometheus(&fleet, &address);
    let mut nodes = fleet.nodes(["web.1", "web.2"], "");
    let publish = |length: u32| {
        // The last two are no nodes, but an unescaped dot would match them.
        let series = [("web.1", length), ("web.2", length), ("webx1", 99), ("webx2", 99)];
        let lines = series.map(|(node, length)| format!("queue{{node=\"{node}\"}} {length}\n"));
        fs::write(fleet.here.join("metrics"), lines.concat()).unwrap();
    };
    let gate = "[[gate]]\nname = 'queue'\npromql = 'queue{node=~\"$canary\"}'\nmax = 5\naction = 'hold'";
    fleet.roll_out("fix", &format!("{QUICK}{gate}"));
    assert_eq!(fleet.await_blocker("fix", "finds no series").alarms, [] as [String; 0]);
    publish(7);
    fleet.await_blocker("fix", "is 7, and must be at most 5");
    publish(3);
    let view = fleet.await_view("fix", |view| view.gates[0].verdict == GateVerdict::Pass);
    assert_eq!((view.alarms.len(), running(&mut nodes, "fixed")), (1, 1));
    fleet.steer("fix", Steering::Resume).unwrap();
    fleet.await_state("fix", Completed);
    assert_eq!(running(&mut nodes, "fixed"), 2);
}

#[test]
fn a_sum_waits_for_a_patched_node_without_a_series() {
    let address = free_address();
    let fleet = Fleet::start("promql-sum", &format!("prometheus = \"http://{address}\"\n"));
    let _prometheus = prometheus(&fleet, &address);
    let _nodes = fleet.nodes(["a", "b", "c"], "");
    let publish = |lines: &str| fs::write(fleet.here.join("metrics"), lines).unwrap();
    publish("jobs_total{node=\"a:80\"} 1\n");
    let query = "sum(rate(jobs_total{node=~\"$canary:80\"}[1m]))";
    let stages = "stage = [{ nodes = ['a', 'b'], soak = '1s' }, { percent = 100, soak = '0s' }]";
    fleet.roll_out("fix", &format!("{stages}\ngate = [{{ name = 'jobs', promql = '{query}', max = 5 }}]"));
    fleet.await_blocker("fix", "finds no series of b");
    publish("jobs_total{node=\"a:80\"} 1\njobs_total{node=\"b:80\"} 1\njobs_total{node=\"c:80\"} 1\n");
    fleet.await_state("fix", Completed);
}

/// Sends requests until the view `holds`, and logs each with its kind and the code that answered.
fn load(fleet: &Fleet, nodes: &mut [Node], kind: &str, holds: impl Fn(&RolloutView) -> bool) -> RolloutView {
    let look = || {
        for node in nodes.iter_mut() {
            let mut log = File::options().create(true).append(true).open(node.here.join("requests")).unwrap();
            writeln!(log, "{kind} {}", node.runs()).unwrap();
        }
        answered(|| fleet.client.rollout(&fleet.credentials(), "fix")).unwrap()
    };
    until("the verdict", look, holds)
}

#[test]
fn a_comparison_rolls_back_while_the_stage_waits_for_approval() {
    let fleet = Fleet::start("compare", "");
    let mut nodes =
        fleet.nodes(["a", "b", "c"], "[[signal]]\nname = 'errors'\nlog = 'requests'\nbad = 'hard fixed'\n");
    let gates = "[[gate]]\nname = 'errors'\ncompare = 'errors'\nmin_requests = 10\naction = 'roll-back'\n\
                 [[gate]]\nname = 'threads'\nthreshold = 'threads'\nmin = 1\nmax = 1";
    fleet.roll_out("fix", &format!("{APPROVED}{gates}"));
    load(
        &fleet,
        &mut nodes,
        "easy",
        |view| matches!(&view.blockers[..], [only] if only.contains("approval")),
    );
    assert_eq!(running(&mut nodes, "fixed"), 1);
    let view = load(&fleet, &mut nodes, "hard", |view| view.summary.state == RolledBack);
    assert!(view.alarms[0].starts_with("gate errors failed: the canary had"), "{view:?}");
    assert_eq!(running(&mut nodes, "old"), 3);
    assert!(view.gates[0].points.iter().any(|point| point.canary > Some(0.0) && point.control == Some(0.0)));
}
