//! A real etcd group of three goes to another version and back under load, beside a plain restart in turn.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use reqwest::blocking::Client;
use serde_json::{Value, json};
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_test_support::foreign;

use super::service::{FILE, Service};
use crate::harness::{Fleet, QUICK, free_address, until};

const VERSIONS: [&str; 2] = ["3.6.15", "3.6.17"];
const NAMES: [&str; 3] = ["a", "b", "c"];

fn built(version: &str) -> String {
    format!("{}/program", foreign("go", &[&format!("go.etcd.io/etcd/server/v3@v{version}")]).display())
}

struct Group {
    clients: [String; 3],
    http: Client,
    services: Vec<Service>,
}

/// What the clients of a group have seen.
#[derive(Debug, Default)]
struct Seen {
    acknowledged: usize,
    lost: usize,
    /// Writes that a member had taken and did not answer.
    failed: usize,
    longest_gap: Duration,
    most_away: usize,
    elections: u64,
}

impl Group {
    fn ask(&self, member: usize, path: &str, body: &Value) -> reqwest::Result<Value> {
        self.http
            .post(format!("http://{}/v3/{path}", self.clients[member]))
            .json(body)
            .send()?
            .error_for_status()?
            .json()
    }

    fn status(&self, member: usize, key: &str) -> String {
        let status = until(
            "a status",
            || self.ask(member, "maintenance/status", &json!({})).ok(),
            |status| status.as_ref().is_some_and(|status| status["leader"].is_string()),
        );
        status.unwrap()[key].as_str().unwrap().to_owned()
    }

    /// Writes to all members in turn until `is_over`. Any eight digits are Base64.
    fn write(&self, round: u32, is_over: &AtomicBool, seen: &mut Seen) -> BTreeSet<String> {
        let (mut keys, mut last) = (BTreeSet::new(), Instant::now());
        for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let key = format!("{round}{number:07}");
            match self.ask(number % 3, "kv/put", &json!({"key": key, "value": "eA=="})) {
                Ok(_) => {
                    seen.longest_gap =
                        seen.longest_gap.max(std::mem::replace(&mut last, Instant::now()).elapsed());
                    keys.insert(key);
                }
                Err(error) => seen.failed += usize::from(!error.is_connect()),
            }
        }
        keys
    }

    fn under_load(&self, round: u32, work: impl FnOnce()) -> Seen {
        let term = || self.status(0, "raftTerm").parse::<u64>().unwrap();
        let (before, is_over, mut seen) = (term(), AtomicBool::new(false), Seen::default());
        let (keys, most_away) = std::thread::scope(|scope| {
            let writer = scope.spawn(|| self.write(round, &is_over, &mut seen));
            let watcher = scope.spawn(|| {
                let away = || {
                    std::thread::sleep(Duration::from_millis(10));
                    self.clients.iter().filter(|client| TcpStream::connect(client).is_err()).count()
                };
                std::iter::repeat_with(away).take_while(|_| !is_over.load(Ordering::Relaxed)).max()
            });
            let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            is_over.store(true, Ordering::Relaxed);
            worked.unwrap();
            (writer.join().unwrap(), watcher.join().unwrap().unwrap())
        });
        let all =
            self.ask(0, "kv/range", &json!({"key": "AA==", "range_end": "AA==", "keys_only": true})).unwrap();
        let stored: BTreeSet<_> =
            all["kvs"].as_array().unwrap().iter().map(|kv| kv["key"].as_str().unwrap().to_owned()).collect();
        Seen {
            acknowledged: keys.len(),
            lost: keys.difference(&stored).count(),
            most_away,
            elections: term() - before,
            ..seen
        }
    }
}

#[test]
fn etcd_goes_to_another_version_and_back_with_one_change_of_leader_each_way() {
    let fleet = Fleet::start("update-etcd", "");
    for (version, name) in VERSIONS.iter().zip(["etcd", "etcd-new"]) {
        std::fs::copy(built(version), fleet.here.join(name)).unwrap();
    }
    fleet.update("fix", ["etcd", "etcd-new"], str::to_owned);
    let [clients, peers] = [(); 2].map(|()| NAMES.map(|_| free_address()));
    let cluster: Vec<_> =
        NAMES.iter().zip(&peers).map(|(name, peer)| format!("{name}=http://{peer}")).collect();
    let start = |at: usize| {
        let (name, client, peer) = (NAMES[at], &clients[at], &peers[at]);
        let arguments = format!(
            "--name {name} --listen-client-urls http://{client} --advertise-client-urls http://{client} \
             --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} --initial-cluster {} --election-timeout 3000",
            cluster.join(",")
        );
        let update = format!(
            "{FILE}\n[[group]]\nname = 'store'\npreset = 'etcd'\nhand_over = 'restarts'\nurl = 'http://{client}'\ntimeout = '5s'"
        );
        Service::start(&fleet, name, "etcd", &arguments, client, &update)
    };
    let (services, http) = (
        (0..3).map(start).collect(),
        Client::builder().no_proxy().tls_certs_only([]).timeout(Duration::from_secs(10)),
    );
    let group = Group { services, clients, http: http.pool_max_idle_per_host(0).build().unwrap() };
    fleet.create("fix", "fix", QUICK).unwrap();
    fleet.await_view("fix", |view| {
        view.groups.first().is_some_and(|group| (group.power, group.away) == (3, 0))
    });

    for (round, request, state, version) in
        [(1, Steering::Start, Completed, VERSIONS[1]), (2, Steering::RollBack(1), RolledBack, VERSIONS[0])]
    {
        let seen = group.under_load(round, || {
            fleet.steer("fix", request).unwrap();
            fleet.await_state("fix", state);
        });
        println!("to {version}: {seen:?}");
        assert_eq!([0, 1, 2].map(|member| group.status(member, "version")), [version; 3]);
        assert!(seen.acknowledged > 0, "{seen:?}");
        assert_eq!((seen.lost, seen.most_away, seen.elections), (0, 1, 1), "{seen:?}");
    }
    let seen = group.under_load(3, || {
        for (member, service) in group.services.iter().enumerate() {
            service.restart();
            group.status(member, "version");
        }
    });
    println!("a plain restart in turn: {seen:?}");
}
