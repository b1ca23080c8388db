//! Three members of a released `ZooKeeper`. Clients with lasting sessions write through each of them all the time.

mod first_patch;

use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::{Group, Restartable, jvm};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::network::Network;
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// The members talk to each other ten and twenty ports higher.
const FIRST_PORT: usize = 17600;
const BETWEEN_WRITES: Duration = Duration::from_millis(10);
const COMMON: &str = "tickTime=1000\ninitLimit=20\nsyncLimit=5\nadmin.enableServer=false\nforceSync=no\n";
const CREATE: u32 = 1;
const EXISTS: u32 = 3;
const SET: u32 = 5;
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Tell a watcher only of the nodes that it may read",
    program: Ensemble::PROGRAM,
    script: "demo/build-jars",
    source: "zookeeper.old",
    diff: "zookeeper.new",
};
const BAD: Patch<'static> =
    Patch { role: "bad", title: "Tell no watcher of a guarded node", diff: "zookeeper.bad.patch", ..FIX };

/// The load ends when this is dropped.
pub(super) struct Ensemble(Arc<Clients>);

struct Clients {
    /// Each member's address and idle sessions. They are used in turn, so none expires.
    members: Vec<(SocketAddr, Mutex<VecDeque<TcpStream>>)>,
    written: AtomicU64,
    failed: AtomicU64,
    lost: AtomicU64,
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
}

impl Clients {
    /// Whether an operation on a node succeeds.
    fn ask(&self, member: usize, operation: u32, key: &str, rest: &[u8]) -> bool {
        let (address, idle) = &self.members[member];
        let idle = || idle.lock().unwrap_or_else(PoisonError::into_inner);
        let open = || {
            let mut stream = jvm::connect(*address).ok()?;
            jvm::ask(&mut stream, &[&[0; 12][..], &20_000_u32.to_be_bytes(), &[0; 12]].concat())
                .ok()
                .map(|_| stream)
        };
        let known = idle().pop_front();
        let Some(mut session) = known.or_else(open) else { return false };
        let request = [
            &1_u32.to_be_bytes()[..],
            &operation.to_be_bytes(),
            &text(&format!("/{}", key.replace('/', "-"))),
            rest,
        ]
        .concat();
        let answer = jvm::ask(&mut session, &request);
        self.lost.fetch_add(answer.is_err().into(), Relaxed);
        idle().extend(answer.is_ok().then_some(session));
        answer.is_ok_and(|answer| answer.get(12..16) == Some(&[0; 4]))
    }

    fn create(&self, member: usize, key: &str) -> bool {
        let for_all = [&[0, 0, 0, 1, 0, 0, 0, 31][..], &text("world"), &text("anyone")].concat();
        self.ask(member, CREATE, key, &[text(""), for_all, vec![0; 4]].concat())
    }

    fn write(&self, member: usize) -> bool {
        self.ask(member, SET, "load", &[text("value"), vec![0xff; 4]].concat())
    }

    /// The epoch of a member that serves. Each election begins one.
    fn epoch(&self, member: usize) -> Option<u64> {
        let mut stream = jvm::connect(self.members[member].0).ok()?;
        let status = stream.write_all(b"srvr").and_then(|()| io::read_to_string(stream)).ok()?;
        Some(
            u64::from_str_radix(status.lines().find_map(|line| line.strip_prefix("Zxid: 0x"))?, 16).ok()?
                >> 32,
        )
    }

    fn keep_writing(self: &Arc<Self>, member: usize) {
        let clients = Arc::downgrade(self);
        std::thread::spawn(move || {
            while let Some(clients) = clients.upgrade() {
                clients.written.fetch_add(1, Relaxed);
                clients.failed.fetch_add(u64::from(!clients.write(member)), Relaxed);
                drop(clients);
                std::thread::sleep(BETWEEN_WRITES);
            }
        });
    }
}

impl Store for Ensemble {
    fn put(&self, member: usize, key: &str) -> bool {
        self.0.create(member, key)
    }

    fn has(&self, member: usize, key: &str) -> bool {
        self.0.ask(member, EXISTS, key, &[0])
    }
}

fn spawn(site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure> {
    let line = |own: usize| {
        let (host, port) = (network.host(own), FIRST_PORT + own);
        format!("server.{own}={host}:{}:{}", port + 10, port + 20)
    };
    let (servers, directory) =
        ((0..Ensemble::MEMBERS).map(line).collect::<Vec<_>>().join("\n"), site.path(&format!("v{member}")));
    let own = format!(
        "dataDir={}\nclientPortAddress={}\nclientPort={}",
        directory.display(),
        network.host(member),
        FIRST_PORT + member
    );
    let main = "-Dlogback.configurationFile=logback.xml org.apache.zookeeper.server.quorum.QuorumPeerMain";
    let mut command = jvm::command(site, network, member, &format!("{COMMON}{own}\n{servers}\n"), main)?;
    std::fs::write(directory.join("myid"), member.to_string())?;
    site.spawn(&format!("v{member}"), &mut command)
}

impl Restartable for Ensemble {
    fn pace(&self) -> [Duration; 2] {
        [BETWEEN_WRITES, Duration::from_millis(100)]
    }

    fn commit(&self, member: usize, _: &str) -> bool {
        self.0.write(member)
    }

    fn start_member(&self, site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure> {
        spawn(site, network, member)
    }

    fn is_back(&self, member: usize) -> bool {
        self.0.write(member)
    }

    fn upsets(&self) -> Option<u64> {
        self.0.epoch(0)
    }

    fn lost_connections(&self) -> Option<u64> {
        Some(self.0.lost.load(Relaxed))
    }
}

impl Group for Ensemble {
    const PROGRAM: &str = "zookeeper";
    const RUNS: &str = "stock";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX), ("bad", BAD)];
    const CHOICES: &str = " --class DataTree --class org.apache.zookeeper.server.watch";
    const PROTOCOL: &str = "*/quorum/QuorumCnxManager.java";

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        let settings = format!("{COMMON}dataDir=data\nclientPort=2181\n");
        jvm::prepare_rehearsal(site, include_str!("../../../drill/zookeeper/rehearsal.toml"), &settings)
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        site.write("logback.xml", include_str!("../../../drill/zookeeper/logback.xml"))?;
        (0..Self::MEMBERS).try_for_each(|member| spawn(site, network, member))?;
        let member =
            |own| Ok((format!("{}:{}", network.host(own), FIRST_PORT + own).parse()?, Mutex::default()));
        let members = (0..Self::MEMBERS).map(member).collect::<Result<_, Failure>>()?;
        let clients = Arc::new(Clients { members, written: 0.into(), failed: 0.into(), lost: 0.into() });
        site.until("the members", WAIT_MAX, || {
            clients.create(0, "load");
            Ok((0..Self::MEMBERS).all(|member| clients.write(member)))
        })?;
        (0..Self::MEMBERS).for_each(|member| clients.keep_writing(member));
        Ok(Self(clients))
    }

    fn preset(&self, site: &Site, member: usize) -> Option<String> {
        Some(jvm::preset(site, "zookeeper", member))
    }

    fn check(&self, site: &Site, member: usize) -> Option<String> {
        Some(jvm::check(site, self.0.members[member].0))
    }

    fn restartable(&self) -> Option<&dyn Restartable> {
        Some(self)
    }

    fn show_first_patch(&self, site: &Site, network: &Network<'_>) -> Result<(), Failure> {
        first_patch::show(self, site, network)
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| self.0.epoch(member).is_some())
    }

    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let epochs: Option<Vec<_>> =
            (0..Self::MEMBERS).map(|member| Some(self.0.epoch(member)?.to_string())).collect();
        let (failed, lost) = (self.0.failed.load(Relaxed), self.0.lost.load(Relaxed));
        let epochs = epochs.ok_or("a member doesn't serve")?.join(", ");
        Ok(format!(
            "{failed} failed, {lost} connections were lost, and the members are in the epochs {epochs}"
        ))
    }

    fn summary(&self, network: &Network<'_>) -> Result<Option<String>, Failure> {
        Ok(Some(format!("of {} writes {}", self.0.written.load(Relaxed), self.history(network)?)))
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        jvm::is_vulnerable(network, member, self.0.members[member].0)
    }
}
