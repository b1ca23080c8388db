//! Groups that describe themselves in metrics, and the answers and files of other presets.

use serde_json::json;
use suture_agent::GroupSettings;
use suture_rollout::{Membership, Quorum};
use suture_signals::groups::{cometbft, discover, hand_over, identity, nats};

use crate::rig::{member, serve, votes};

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
        ("caught_up 1", "caught_up 1 1700000000000", "s old"),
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

#[test]
fn servers_in_java_take_their_identity_from_their_files() {
    let folder = tempfile::tempdir().unwrap();
    let of = |preset: &str, settings: &str| {
        let file = folder.path().join("settings");
        std::fs::write(&file, settings).unwrap();
        identity(&member(&format!("preset = '{preset}'; file = '{}'", file.display()))).unwrap()
    };
    for (settings, expected) in [
        ("server.2=a:2888:3888\nserver.3=b:2888:3888", "2 a 2888"),
        ("server.10=c:2888:3888\r\nserver.2 = A:2888:3888:participant;[::]:2181\r\n", "2 a 2888"),
        ("server.2=[fd00::1]:2889:3888", "2 fd00::1 2889"),
        ("server.1=0.0.0.0:2888:3888\nserver.2=b:2888:3888", "1  2888"),
        ("server.1=a:2888:3888\nserver.2=[::]:2888:3888", "1  2888"),
    ] {
        assert_eq!(of("zookeeper", settings), expected);
    }
    std::fs::write(folder.path().join("meta.properties"), "node.id=1\ncluster.id=abc").unwrap();
    assert_eq!(of("kraft", &format!("log.dirs={},/other", folder.path().display())), "abc");
}

#[test]
fn a_vote_for_nil_is_no_signature_of_the_block() {
    let now = jiff::Timestamp::UNIX_EPOCH;
    for (flag, signs) in [(1, false), (2, true), (3, false)] {
        let signatures = json!([{ "block_id_flag": flag, "validator_address": "A" }]);
        let answers = cometbft::Answers {
            status: json!({ "sync_info": { "catching_up": false }, "validator_info": { "address": "A" } }),
            state: json!({ "round_state": { "start_time": now.to_string() } }),
            validators: vec![json!({ "validators": [{ "address": "A", "voting_power": "1" }] })],
            commits: vec![json!({ "signed_header": { "commit": { "signatures": signatures } } })],
        };
        let seen = cometbft::membership(&answers, std::time::Duration::from_secs(3), now).unwrap();
        assert_eq!((seen.peers["A"].is_up, seen.caught_up), (Some(signs), signs));
    }
}

#[test]
fn only_the_leader_judges_the_servers_behind_a_gateway() {
    let replicas = ["b", "c", "d"].map(|name| json!({ "name": name, "active": 1, "current": name != "d" }));
    let view = |name: &str, gateway| {
        let pages = nats::Pages {
            server: json!({ "server_name": name, "gateway": gateway }),
            jetstream: json!({ "meta_cluster": { "cluster_size": 4, "leader": "a", "replicas": replicas } }),
            routes: json!({ "routes": [{ "remote_id": "x" }] }),
            is_healthy: true,
        };
        nats::membership(&pages).unwrap()
    };
    let [leader, follower] = ["a", "b"].map(|name| view(name, json!({ "name": "east" })));
    assert_eq!((votes(&follower), follower.peers["remote"].is_up), ((2, 4), None));
    assert_eq!((votes(&leader), leader.peers["remote"].is_up), ((3, 4), Some(true)));
    assert_eq!(view("b", json!({})).peers["unreached"].is_up, Some(false));
}
