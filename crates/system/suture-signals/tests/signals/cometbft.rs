//! Four real CometBFT validators, built from released versions of its Go module.

use std::process::Command;

use nix::sys::signal::Signal;
use suture_fleet_api::signal::Reading;
use suture_rollout::{Quorum, Unit};
use suture_signals::groups::position;

use crate::rig::{Daemon, common_identity, go_program, member, next, ports, sampler, sees, until, votes};

fn freeze_and_halt(version: &str) {
    let program = go_program(&format!("github.com/cometbft/cometbft/cmd/cometbft@{version}"));
    let ((host, port), folder) = (ports(), tempfile::tempdir().unwrap());
    let home = |number| format!("--home {}/node{number}", folder.path().display());
    let output = |line: &str| {
        let output = Command::new(&program).args(line.split(' ')).current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    };
    output("testnet --v 4 --o .");
    let peers = [0, 1, 2, 3].map(|number| {
        format!("{}@{host}:{}", output(&format!("show-node-id {}", home(number))), port + number)
    });
    let nodes = [0, 1, 2, 3].map(|number| {
        let (own, peers) = (port + number, peers.join(","));
        let metrics = format!("CMT_INSTRUMENTATION_PROMETHEUS=true CMT_INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR={host}:{}", own + 20);
        let network = format!("--p2p.pex=false --p2p.persistent_peers {peers} --p2p.laddr tcp://{host}:{own} --rpc.laddr tcp://{host}:{}", own + 10);
        Daemon::start(&format!("env {metrics} {program} start {} --proxy_app kvstore {network}", home(number)), "")
    });
    let groups = [0, 1, 2, 3]
        .map(|number| member(&format!("preset = 'cometbft'; url = 'http://{host}:{}'", port + 10 + number)));
    let seen = groups.each_ref().map(|group| sees(group, |seen| seen.caught_up && votes(seen) == (4, 4)));
    assert!(seen.iter().all(|own| own.quorum == Quorum::Bft && own.peers == seen[0].peers));
    assert!(common_identity(&groups).starts_with("chain-"));
    for leads in [true, false] {
        sees(&groups[0], |seen| seen.leads == leads);
    }
    let height = || position(&groups[0], Unit::Height).unwrap();
    let before = height();
    until(|| (height() > before).then_some(()));
    assert!(
        position(&groups[0], Unit::Time).unwrap().abs_diff(jiff::Timestamp::now().as_second() as u64) < 3600
    );

    let mut signals = sampler(&format!("preset = 'cometbft'\nurl = 'http://{host}:{}/metrics'", port + 20));
    until(|| {
        matches!(next(&mut signals).get("block_time"), Some(Reading::Histogram { counts, .. }) if counts.iter().any(|count| *count > 0)).then_some(())
    });
    nodes[3].signal(Signal::SIGSTOP);
    sees(&groups[0], |now| {
        now.caught_up && now.peers[&seen[3].member].is_up == Some(false) && votes(now) == (3, 4)
    });
    // Its turns to propose now fail.
    until(|| (next(&mut signals).get("rounds") == Some(&Reading::Gauge(1.0))).then_some(()));
    nodes[2].signal(Signal::SIGSTOP);
    until(|| (next(&mut signals).get("blocks") == Some(&Reading::Gauge(0.0))).then_some(()));
    sees(&groups[0], |now| !now.caught_up);
}

#[test]
fn deep_cometbft_0_38() {
    freeze_and_halt("v0.38.21");
}

#[test]
fn deep_cometbft_1_0() {
    freeze_and_halt("v1.0.0");
}
