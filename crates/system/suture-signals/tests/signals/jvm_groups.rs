//! Real servers of `ZooKeeper` and controllers of Kafka, from Maven.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use suture_signals::groups::{discover, voting_state};
use suture_test_support::foreign;

use crate::rig::{Daemon, common_identity, member, ports, sees, until, votes};

const JAVA: &str = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m -cp";

#[test]
fn zookeeper() {
    let needed = ["io.dropwizard.metrics:metrics-core:4.1.12.1", "org.xerial.snappy:snappy-java:1.1.10.5"];
    let jars = foreign("maven", &["org.apache.zookeeper:zookeeper:3.8.3", needed[0], needed[1]]);
    let jars = jars.display();
    let ((host, port), folder) = (ports(), tempfile::tempdir().unwrap());
    let lines = [0, 1, 2]
        .map(|id| format!("server.{id} = {host}:{}:{};{host}:{}", port + 10 + id, port + 20 + id, port + id));
    let start = |id: u16| {
        let data = folder.path().join(id.to_string());
        fs::create_dir(&data).and_then(|()| fs::write(data.join("myid"), format!("{id}\r\n"))).unwrap();
        let own = "tickTime=2000\r\ninitLimit=20\nsyncLimit=5\nadmin.enableServer=false\n4lw.commands.whitelist=srvr, mntr";
        let settings = format!("{own}\ndataDir={}\n{}", data.display(), lines.join("\n"));
        Daemon::start(
            &format!("{JAVA} {jars}/* org.apache.zookeeper.server.quorum.QuorumPeerMain conf"),
            &settings,
        )
    };
    let servers = [0, 1, 2].map(start);
    let groups = servers
        .each_ref()
        .map(|own| member(&format!("preset = 'zookeeper'; file = '{}/conf'", own.folder.path().display())));
    let leader = until(|| (0..3).position(|id| sees(&groups[id], |seen| seen.caught_up).leads));
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    assert_eq!(sees(&groups[leader], |seen| votes(seen) == (3, 3)).timeout_ms, Some(10_000));
    let seen = sees(&groups[first], |seen| seen.caught_up);
    assert_eq!((&seen.member, seen.leads, votes(&seen)), (&first.to_string(), false, (1, 3)));
    assert!(voting_state(&groups[first]).unwrap()[0].join("currentEpoch").is_file());

    servers[first].signal(Signal::SIGKILL);
    sees(&groups[leader], |seen| seen.caught_up && votes(seen) == (1, 3));
    assert!(discover(&groups[first]).is_err());
    servers[second].signal(Signal::SIGKILL);
    sees(&groups[leader], |seen| !seen.caught_up);
}

fn kraft(version: &str) {
    let java = format!(
        "{JAVA} {}/*",
        foreign("maven", &[&format!("org.apache.kafka:kafka_2.13:{version}")]).display()
    );
    let ((host, port), folder) = (ports(), tempfile::tempdir().unwrap());
    let voters = [0, 1, 2].map(|id| format!("{id}@{host}:{}", port + id)).join(",");
    let file = |id| folder.path().join(format!("{id}.properties"));
    let start = |id: u16| {
        let own = format!(
            "node.id={id}\nlisteners=CONTROLLER://{host}:{}\nlog.dirs={}/{id}",
            port + id,
            folder.path().display()
        );
        fs::write(file(id), format!("process.roles=controller\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.voters={voters}\n{own}")).unwrap();
        let format = format!(
            "{java} kafka.tools.StorageTool format -t c3V0dXJlLWRyaWxsLTAwMQ -c {}",
            file(id).display()
        );
        let output = Command::new("java").args(format.split(' ').skip(1)).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        Daemon::start(&format!("{java} kafka.Kafka {}", file(id).display()), "")
    };
    let servers = [0, 1, 2].map(start);
    let groups = [0, 1, 2].map(|id| member(&format!("preset = 'kraft'; file = '{}'", file(id).display())));
    let leader = until(|| {
        (0..3).position(|id| sees(&groups[id], |seen| seen.caught_up && votes(seen) == (3, 3)).leads)
    });
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    assert!(voting_state(&groups[first]).unwrap()[0].join("quorum-state").is_file());
    assert_eq!(common_identity(&groups), "c3V0dXJlLWRyaWxsLTAwMQ");

    servers[first].signal(Signal::SIGSTOP);
    sees(&groups[second], |seen| {
        seen.caught_up && seen.peers[&first.to_string()].is_up == Some(false) && votes(seen) == (2, 3)
    });
    sees(&groups[first], |seen| !seen.caught_up);
    servers[leader].signal(Signal::SIGKILL);
    sees(&groups[second], |seen| !seen.caught_up && votes(seen) == (0, 3));
}

#[test]
fn deep_kraft_3_7() {
    kraft("3.7.1");
}

#[test]
fn deep_kraft_3_9() {
    kraft("3.9.0");
}
