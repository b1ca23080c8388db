//! Three controllers of a released Kafka. The writes are settings for brokers, which go into the log of the metadata.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde_json::Value;

use super::{Group, jvm};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// Users log in ten ports higher.
const FIRST_PORT: u16 = 17700;
const FORMAT: &str = "kafka.tools.StorageTool format -t c3V0dXJlLWRyaWxsLTAwMQ --add-scram SCRAM-SHA-256=[name=root,password=drill] -c";
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Check the nonce of a login with SCRAM",
    program: Controllers::PROGRAM,
    script: "demo/build-jars",
    source: "kafka.old",
    diff: "kafka.new",
};
const BAD: Patch<'static> =
    Patch { role: "bad", title: "Expect the wrong nonce", diff: "kafka.bad.patch", ..FIX };

/// Each with its address, and the directory of its log.
pub(super) struct Controllers(Vec<(SocketAddr, PathBuf)>);

fn settings(member: usize, all: &[SocketAddr], directory: &str) -> String {
    let voters: Vec<_> = all.iter().enumerate().map(|(id, address)| format!("{id}@{address}")).collect();
    format!(
        "process.roles=controller\nnode.id={member}\nlog.dirs={directory}\ncontroller.quorum.voters={}\n\
         controller.quorum.fetch.timeout.ms=6000\nlisteners=CONTROLLER://{},USERS://{}\ncontroller.listener.names=CONTROLLER,USERS\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT\nsasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.users.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n",
        voters.join(","),
        all[member],
        for_users(all[member])
    )
}

fn for_users(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip(), address.port() + 10)
}

impl Controllers {
    /// The epoch of a member that knows a leader. Each election begins one.
    fn epoch(&self, member: usize) -> Option<u64> {
        let state: Value =
            serde_json::from_slice(&std::fs::read(self.0[member].1.join("quorum-state")).ok()?).ok()?;
        state["leaderId"].as_u64().and(state["leaderEpoch"].as_u64())
    }
}

impl Store for Controllers {
    /// `IncrementalAlterConfigs`, which only the leader takes.
    fn put(&self, _: usize, key: &str) -> bool {
        let name = format!("{key};");
        let head = b"\0\x2c\0\0\0\0\0\0\0\0\0\0\0\x01\x04\0\0\0\0\0\x01";
        let request =
            [&head[..], &(name.len() as u16).to_be_bytes(), name.as_bytes(), b"\0\0\x011\0"].concat();
        let ask = |address| jvm::ask(&mut jvm::connect(address)?, &request);
        self.0
            .iter()
            .any(|(address, _)| ask(*address).is_ok_and(|answer| answer.get(12..14) == Some(&[0; 2])))
    }

    fn has(&self, member: usize, key: &str) -> bool {
        let log = std::fs::read(self.0[member].1.join(format!("{:020}.log", 0))).unwrap_or_default();
        String::from_utf8_lossy(&log).contains(&format!("{key};"))
    }
}

impl Group for Controllers {
    const PROGRAM: &str = "kafka";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX), ("bad", BAD)];
    const CHOICES: &str = " --class ScramSaslServer";
    const PROTOCOL: &str = "*/message/Vote*";

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        let settings = settings(0, &[([127, 0, 0, 1], FIRST_PORT).into()], "data");
        jvm::prepare_rehearsal(site, include_str!("../../../drill/kafka/rehearsal.toml"), &settings)
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let all = (0..Self::MEMBERS)
            .map(|own| format!("{}:{}", network.host(own), usize::from(FIRST_PORT) + own).parse());
        let (all, mut controllers) = (all.collect::<Result<Vec<SocketAddr>, _>>()?, Self(Vec::new()));
        for member in 0..Self::MEMBERS {
            let directory = site.path(&format!("v{member}/data"));
            let settings = settings(member, &all, &directory.to_string_lossy());
            succeed(&mut jvm::command(site, network, member, &settings, FORMAT)?)?;
            site.spawn(
                &format!("v{member}"),
                &mut jvm::command(site, network, member, &settings, "kafka.Kafka")?,
            )?;
            controllers.0.push((all[member], directory.join("__cluster_metadata-0")));
        }
        site.until("the members", WAIT_MAX, || {
            Ok(controllers.is_whole(network) && controllers.put(0, "first"))
        })?;
        Ok(controllers)
    }

    fn preset(&self, site: &Site, member: usize) -> Option<String> {
        Some(jvm::preset(site, "kraft", member))
    }

    fn check(&self, site: &Site, member: usize) -> Option<String> {
        Some(jvm::check(site, for_users(self.0[member].0)))
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| self.epoch(member).is_some())
    }

    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let epochs: Option<Vec<_>> =
            (0..Self::MEMBERS).map(|member| Some(self.epoch(member)?.to_string())).collect();
        Ok(format!("the members are in the epochs {}", epochs.ok_or("a member knows no leader")?.join(", ")))
    }

    fn summary(&self, network: &Network<'_>) -> Result<Option<String>, Failure> {
        self.history(network).map(Some)
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        jvm::is_vulnerable(network, member, for_users(self.0[member].0))
    }
}
