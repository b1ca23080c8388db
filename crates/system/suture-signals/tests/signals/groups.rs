//! Real etcd members, and groups that describe themselves in metrics.

use std::process::Command;

use serde_json::{Value, json};
use suture_agent::GroupSettings;
use suture_rollout::{Membership, Quorum};
use suture_signals::groups::{discover, hand_over, voting_state};

use crate::rig::{Daemon, member, ports, sees, serve, until, votes};

struct Etcd {
    host: String,
    port: u16,
}

impl Etcd {
    fn url(&self, number: u16) -> String {
        format!("http://{}:{}", self.host, self.port + number)
    }

    fn start(&self, number: u16, count: u16, state: &str) -> (Option<Daemon>, GroupSettings) {
        let all: Vec<_> = (0..count).map(|other| format!("m{other}={}", self.url(other + 10))).collect();
        let (client, peer) = (self.url(number), self.url(number + 10));
        let command = format!(
            "etcd --name m{number} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {} \
             --initial-cluster-state {state} --election-timeout 5000 --logger zap --log-outputs log",
            all.join(",")
        );
        (Some(Daemon::start(&command, "")), member(&format!("preset = 'etcd'; url = '{client}'")))
    }

    fn change(&self, number: u16, path: &str, body: &Value) {
        let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
        let post = || client.post(format!("{}/v3/{path}", self.url(number))).json(body).send();
        until(|| post().ok().filter(|answer| answer.status().is_success()));
    }
}

#[test]
fn etcd_with_a_learner_a_hand_over_and_members_that_stop() {
    let (host, port) = ports();
    let etcd = Etcd { host, port };
    let (mut daemons, members): (Vec<_>, Vec<_>) = (0..3).map(|number| etcd.start(number, 3, "new")).unzip();
    let all = || members.iter().map(|one| sees(one, |seen| seen.caught_up && votes(seen) == (3, 3)));
    let leader = until(|| all().position(|seen| seen.leads));
    let before: Vec<Membership> = all().collect();
    assert!(before.iter().all(|seen| seen.peers == before[0].peers && seen.quorum == Quorum::Majority));
    assert_eq!(before.iter().filter(|seen| seen.leads).count(), 1);
    assert!(voting_state(&members[0]).unwrap_err().contains("name it with `voting_state`"));

    etcd.change(0, "cluster/member/add", &json!({ "peerURLs": [etcd.url(13)], "isLearner": true }));
    let (_daemon, learner) = etcd.start(3, 4, "existing");
    let own = sees(&learner, |seen| seen.caught_up && votes(seen) == (3, 3));
    assert_eq!((own.peers[&own.member].power, own.leads), (0, false));
    sees(&members[0], |seen| seen.peers == own.peers);

    // Of the other two voters, one is on the same node.
    let (neighbour, other) = ((leader + 1) % 3, (leader + 2) % 3);
    assert_eq!(hand_over(&members[other..=other]), Ok(Vec::new()));
    let notes = hand_over(&[members[leader].clone(), members[neighbour].clone()]).unwrap();
    assert!(notes[0].ends_with(&format!("handed the lead over to {}", before[other].member)), "{notes:?}");
    sees(&members[other], |seen| seen.leads);

    etcd.change(0, "auth/user/add", &json!({ "name": "root", "password": "secret" }));
    etcd.change(0, "auth/role/add", &json!({ "name": "root" }));
    etcd.change(0, "auth/user/grant", &json!({ "user": "root", "role": "root" }));
    etcd.change(0, "auth/enable", &json!({}));
    daemons[leader] = None;
    let seen = sees(&members[other], |seen| seen.caught_up && votes(seen) == (2, 3));
    assert_eq!(seen.peers[&before[leader].member].is_up, Some(false));
    assert!(hand_over(&members[leader..=leader]).unwrap_err().contains("can't be asked"));
    daemons[neighbour] = None;
    sees(&members[other], |seen| !seen.caught_up && votes(seen) == (1, 3));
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

const PAGE: &str = r#"consensus_member_power{member="a"} 10
consensus_member_power{member="b"} 20
consensus_member_power{member="c"} 5
consensus_member_up{member="a"} 1
consensus_member_up{member="b"} 0
consensus_member_self{member="a"} 1
consensus_leader 1
consensus_caught_up 1
consensus_timeout_seconds 0.25
"#;

fn with_pages(pages: &[&str], keys: &str) -> GroupSettings {
    member(&format!("url = '{}'; {keys}", serve(pages.iter().map(|page| (*page).to_owned()).collect())))
}

#[test]
fn metrics_describe_a_group() {
    let seen = discover(&with_pages(&[PAGE], "preset = 'malachite'")).unwrap();
    let peers: Vec<_> = seen.peers.values().map(|peer| (peer.power, peer.is_up)).collect();
    assert_eq!(peers, [(10, Some(true)), (20, Some(false)), (5, None)]);
    assert_eq!((seen.group.as_str(), seen.member.as_str(), seen.quorum), ("g", "a", Quorum::Bft));
    assert_eq!((seen.leads, seen.caught_up, seen.timeout_ms), (true, true, Some(250)));

    let page = PAGE
        .replace("member=", "id=")
        .replace("consensus_leader 1", "role{is=\"leader\"} 1\nrole{is=\"x\"} 0");
    let keys = "preset = 'prometheus'; quorum = 'majority'; round_timeout = '2s'; \
                metrics = { label = 'id', leader = 'role{is=\"leader\"}' }";
    let expected = Membership { quorum: Quorum::Majority, timeout_ms: Some(2000), ..seen };
    assert_eq!(discover(&with_pages(&[&page], keys)), Ok(expected));
}

#[test]
fn metrics_that_could_make_a_group_look_safe_are_refused() {
    for (old, new, why) in [
        ("} 20", "} -20", "no whole number"),
        ("} 20", "} NaN", "no whole number"),
        ("} 20", "} 0.5", "no whole number"),
        ("power{member=\"c\"}", "power{member=\"b\",chain=\"2\"}", "several series for one member"),
        ("power{member=\"c\"}", "power", "no label `member`"),
        ("power{member=\"c\"}", "power{member=\"\\n\"}", "unprintable"),
        ("_power", "_weight", "no series of consensus_member_power"),
        ("_self", "_other", "one series of consensus_member_self"),
        ("caught_up", "synced", "no series of consensus_caught_up"),
    ] {
        let error = discover(&with_pages(&[&PAGE.replace(old, new)], "preset = 'malachite'")).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_command_hands_over_and_the_member_has_to_confirm_it() {
    let follows = PAGE.replace("leader 1", "leader 0");
    let hands_over = |pages: &[&str], script: &str, timeout: &str| {
        let keys = format!(
            "preset = 'malachite'; hand_over = ['sh', '-c', '{script}']; hand_over_timeout = '{timeout}'"
        );
        format!("{:?}", hand_over(&[with_pages(pages, &keys)]))
    };
    let checks = "test $SUTURE_MEMBER$SUTURE_SUCCESSOR = ac";
    assert!(hands_over(&[PAGE, PAGE, &follows], checks, "1m").contains("a has handed the lead over"));
    assert!(hands_over(&[PAGE], "echo busy >&2 && false", "1m").contains("failed or took too long: busy"));
    assert!(hands_over(&[PAGE], "true", "1s").starts_with("Err"));
    assert_eq!(hands_over(&[&follows], "false", "1m"), "Ok([])");
    let alone = format!("{PAGE}consensus_member_up{{member=\"c\"}} 0");
    assert!(hands_over(&[&alone], "true", "1m").contains("all other voters are down"));
}
