//! Real etcd members: 3.4 of the machine, and later versions built from their Go modules.

use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use suture_agent::GroupSettings;
use suture_rollout::{Membership, Quorum, Unit};
use suture_signals::groups::{discover, hand_over, position, voting_state};
use tempfile::TempDir;

use crate::rig::{Daemon, common_identity, go_program, member, ports, sees, until, votes};

fn built(version: &str) -> String {
    go_program(&format!("go.etcd.io/etcd/server/v3@v{version}"))
}

/// Three voters, and then a learner.
struct Cluster {
    program: String,
    host: String,
    port: u16,
    daemons: Vec<Daemon>,
    folder: TempDir,
}

impl Cluster {
    fn start(program: &str) -> Self {
        let ((host, port), folder) = (ports(), tempfile::tempdir().unwrap());
        std::fs::write(folder.path().join("secret"), "secret\n").unwrap();
        std::fs::write(folder.path().join("wrong"), "wrong").unwrap();
        let mut cluster = Self { program: program.to_owned(), host, port, daemons: Vec::new(), folder };
        (0..3).for_each(|_| cluster.add(3, "new"));
        cluster
    }

    fn url(&self, number: usize) -> String {
        format!("http://{}:{}", self.host, self.port + number as u16)
    }

    fn add(&mut self, count: usize, state: &str) {
        let all: Vec<_> = (0..count).map(|other| format!("m{other}={}", self.url(other + 10))).collect();
        let number = self.daemons.len();
        let (client, peer) = (self.url(number), self.url(number + 10));
        let command = format!(
            "{} --name m{number} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {} \
             --initial-cluster-state {state} --election-timeout 5000 --bcrypt-cost 4 --logger zap --log-outputs log",
            self.program,
            all.join(",")
        );
        self.daemons.push(Daemon::start(&command, ""));
    }

    fn login(&self, number: usize, user: &str, file: &str) -> GroupSettings {
        let (url, file) = (self.url(number), self.folder.path().join(file));
        let group = member(&format!(
            "preset = 'etcd'; url = '{url}'; user = '{user}'; password_file = '{}'",
            file.display()
        ));
        GroupSettings { timeout: std::time::Duration::from_secs(3), ..group }
    }

    fn member(&self, number: usize) -> GroupSettings {
        self.login(number, "root", "secret")
    }

    fn change(&self, path: &str, body: &Value) {
        let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
        let post = || client.post(format!("{}/v3/{path}", self.url(0))).json(body).send();
        until(|| post().ok().filter(|answer| answer.status().is_success()));
    }

    fn whole(&self, number: usize) -> Membership {
        sees(&self.member(number), |seen| seen.caught_up && votes(seen) == (3, 3))
    }

    fn leader(&self) -> usize {
        until(|| (0..3).position(|number| self.whole(number).leads))
    }

    fn signal(&self, number: usize, signal: Signal) {
        self.daemons[number].signal(signal);
    }

    fn add_learner(&mut self) {
        let height = || position(&self.member(0), Unit::Height).unwrap();
        let before = height();
        self.change("cluster/member/add", &json!({ "peerURLs": [self.url(13)], "isLearner": true }));
        until(|| (height() > before).then_some(()));
        self.add(4, "existing");
        let own = self.learner();
        assert!(common_identity(&[0, 1, 2, 3].map(|number| self.member(number))).parse::<u64>().is_ok());
        for number in 0..3 {
            sees(&self.member(number), |seen| {
                seen.peers.get(&own.member).is_some_and(|peer| peer.power == 0)
            });
        }
    }

    /// It names no voter, so it can't count one that is gone.
    fn learner(&self) -> Membership {
        let own = sees(&self.member(3), |seen| seen.caught_up);
        assert_eq!((own.peers[&own.member].power, own.leads), (0, false));
        assert_eq!((own.peers.len(), own.peers["voters"].is_up), (2, Some(true)));
        own
    }

    fn require_logins(&self) {
        for user in ["root", "reader"] {
            self.change("auth/user/add", &json!({ "name": user, "password": "secret" }));
        }
        self.change("auth/role/add", &json!({ "name": "root" }));
        self.change("auth/user/grant", &json!({ "user": "root", "role": "root" }));
        self.change("auth/enable", &json!({}));
    }

    fn logins(&self, number: usize) -> Option<String> {
        let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
        let page = client.get(format!("{}/metrics", self.url(number))).send().unwrap().text().unwrap();
        let is_login =
            |line: &&str| line.starts_with("grpc_server_started_total{grpc_method=\"Authenticate\"");
        page.lines().find(is_login).map(str::to_owned)
    }

    fn check_logins(&self) {
        let nobody = member(&format!("preset = 'etcd'; url = '{}'", self.url(0)));
        assert!(until(|| discover(&nobody).err()).contains("give the group a `user`"));
        sees(&self.login(0, "reader", "secret"), |seen| seen.caught_up && votes(seen) == (3, 3));
        let wrong = self.login(0, "stranger", "wrong");
        assert!(discover(&wrong).unwrap_err().contains("the login of `stranger` fails"));
        self.whole(0);
        let before = self.logins(0).unwrap();
        assert!(discover(&wrong).is_err() && discover(&self.member(0)).is_ok());
        assert_eq!(self.logins(0).unwrap(), before, "a token and a refusal are kept");
    }

    /// Nobody vouches for a frozen follower, from the first look on.
    fn check_frozen(&self) {
        let leader = self.leader();
        let (frozen, follower) = ((leader + 1) % 3, (leader + 2) % 3);
        let name = self.whole(frozen).member;
        self.signal(frozen, Signal::SIGSTOP);
        assert!(discover(&self.member(frozen)).is_err());
        for number in [leader, follower] {
            let seen = sees(&self.member(number), |seen| seen.caught_up);
            assert_ne!(seen.peers[&name].is_up, Some(true));
            assert!(!seen.leads || seen.peers[&name].is_up == Some(false));
        }
        self.signal(frozen, Signal::SIGCONT);
    }
}

fn learner_logins_freeze_hand_over_and_loss(program: &str, wants_logins: bool) {
    let mut cluster = Cluster::start(program);
    let before: Vec<_> = (0..3).map(|number| cluster.whole(number)).collect();
    assert!(before.iter().all(|seen| seen.peers == before[0].peers && seen.quorum == Quorum::Majority));
    assert!(voting_state(&cluster.member(0)).unwrap_err().contains("name it with `voting_state`"));
    cluster.add_learner();
    cluster.require_logins();
    if wants_logins {
        cluster.check_logins();
    }
    cluster.check_frozen();
    cluster.learner();

    // Of the other two voters, one is on the same node.
    let leader = cluster.leader();
    let (neighbour, other) = ((leader + 1) % 3, (leader + 2) % 3);
    assert_eq!(hand_over(&[cluster.member(other)]), Ok(Vec::new()));
    let notes = until(|| hand_over(&[cluster.member(leader), cluster.member(neighbour)]).ok());
    assert!(notes[0].ends_with(&format!("handed the lead over to {}", before[other].member)), "{notes:?}");
    sees(&cluster.member(other), |seen| seen.leads);

    cluster.signal(leader, Signal::SIGKILL);
    let seen = sees(&cluster.member(other), |seen| seen.caught_up && votes(seen) == (2, 3));
    assert_eq!(seen.peers[&before[leader].member].is_up, Some(false));
    assert!(hand_over(&[cluster.member(leader)]).unwrap_err().contains("can't be asked"));
    cluster.signal(neighbour, Signal::SIGKILL);
    sees(&cluster.member(other), |seen| !seen.caught_up && votes(seen) == (1, 3));
    cluster.signal(other, Signal::SIGSTOP);
    sees(&cluster.member(3), |seen| !seen.caught_up);
}

#[test]
fn etcd_3_4() {
    learner_logins_freeze_hand_over_and_loss("etcd", false);
}

#[test]
fn etcd_3_5() {
    learner_logins_freeze_hand_over_and_loss(&built("3.5.30"), true);
}

#[test]
fn etcd_3_6() {
    learner_logins_freeze_hand_over_and_loss(&built("3.6.17"), true);
}

#[test]
fn etcd_with_client_certificates() {
    let (folder, (host, port)) = (tempfile::tempdir().unwrap(), ports());
    let script = format!(
        "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
         $new -subj /CN=ca -keyout ca.key -out ca.pem
         $new -subj /CN=etcd -keyout key.pem -out own.pem -CA ca.pem -CAkey ca.key \
           -addext basicConstraints=CA:false -addext subjectAltName=IP:{host},IP:127.0.0.1"
    );
    let made = Command::new("sh").args(["-ec", &script]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let (here, url) = (folder.path().display(), format!("https://{host}:{port}"));
    let command = format!(
        "etcd --data-dir={here}/data --listen-client-urls {url} --advertise-client-urls {url} \
         --listen-peer-urls http://{host}:{} --cert-file {here}/own.pem --key-file {here}/key.pem \
         --client-cert-auth --trusted-ca-file {here}/ca.pem --logger zap --log-outputs log",
        port + 1
    );
    let _daemon = Daemon::start(&command, "");
    let keys = format!("preset = 'etcd'; url = '{url}'; ca = '{here}/ca.pem'");
    let own = member(&format!("{keys}; certificate = '{here}/own.pem'; key = '{here}/key.pem'"));
    sees(&own, |seen| seen.leads && seen.caught_up);
    assert!(discover(&member(&keys)).is_err());
    assert!(voting_state(&own).unwrap()[0].join("0000000000000000-0000000000000000.wal").exists());
    assert!(hand_over(&[own]).unwrap()[0].contains("no member on another node could take over"));
}
