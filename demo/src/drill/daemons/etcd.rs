//! Three members of Debian's etcd, a Raft store in Go. Clients write through each of them all the time.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Group, Restartable};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// The members talk to each other ten ports higher.
const FIRST_PORT: usize = 17500;
const ANSWER_MAX: Duration = Duration::from_secs(10);
const BETWEEN_WRITES: Duration = Duration::from_millis(10);
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Tell the keys of a lease only to those who may read them",
    program: Cluster::PROGRAM,
    script: "demo/build-etcd",
    source: "etcd.tar",
    diff: "etcd.new.patch",
};
const BAD: Patch<'static> =
    Patch { role: "bad", title: "Tell the keys of a lease to nobody", diff: "etcd.bad.patch", ..FIX };

/// The load ends when this is dropped.
pub(super) struct Cluster(Arc<Clients>);

struct Clients {
    http: reqwest::blocking::Client,
    urls: Vec<String>,
    /// That of root, once there are users.
    token: OnceLock<String>,
    written: AtomicU64,
    failed: AtomicU64,
}

impl Clients {
    fn ask(&self, member: usize, path: &str, body: &Value) -> Option<Value> {
        let request = self.http.post(format!("{}/v3/{path}", self.urls[member])).json(body);
        let request = self
            .token
            .get()
            .into_iter()
            .fold(request, |request, token| request.header("Authorization", token));
        serde_json::from_str(&http::text(request).ok()?).ok()
    }

    fn put(&self, member: usize, key: &str) -> bool {
        self.ask(member, "kv/put", &json!({"key": STANDARD.encode(key)})).is_some()
    }

    /// The term of a member that knows a leader.
    fn term(&self, member: usize) -> Option<String> {
        let status = self
            .ask(member, "maintenance/status", &json!({}))
            .filter(|status| status["leader"].is_string())?;
        status["raftTerm"].as_str().map(str::to_owned)
    }

    /// Writes through one member until the clients are gone.
    fn keep_writing(self: &Arc<Self>, member: usize) {
        let clients = Arc::downgrade(self);
        std::thread::spawn(move || {
            while let Some(clients) = clients.upgrade() {
                let is_taken =
                    clients.put(member, &format!("load/{}", clients.written.fetch_add(1, Relaxed) % 100));
                clients.failed.fetch_add(u64::from(!is_taken), Relaxed);
                drop(clients);
                std::thread::sleep(BETWEEN_WRITES);
            }
        });
    }
}

impl Store for Cluster {
    fn put(&self, member: usize, key: &str) -> bool {
        self.0.put(member, key)
    }

    fn has(&self, member: usize, key: &str) -> bool {
        let range = json!({"key": STANDARD.encode(key), "serializable": true});
        self.0.ask(member, "kv/range", &range).is_some_and(|found| found["count"] == "1")
    }
}

const PROBE: &str = include_str!("../../../drill/etcd/probe");

fn url(network: &Network<'_>, member: usize, above: usize) -> String {
    format!("http://{}:{}", network.host(member), FIRST_PORT + member + above)
}

fn spawn(site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure> {
    let peers: Vec<_> =
        (0..Cluster::MEMBERS).map(|own| format!("v{own}={}", url(network, own, 10))).collect();
    let (client, peer) = (url(network, member, 0), url(network, member, 10));
    let line = format!(
        "--name v{member} --data-dir v{member} --bcrypt-cost 4 --election-timeout 2500 --initial-cluster {} \
         --auth-token jwt,sign-method=HS256,priv-key=token.key,ttl=24h \
         --listen-client-urls {client} --advertise-client-urls {client} \
         --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}",
        peers.join(",")
    );
    site.spawn(&format!("v{member}"), &mut network.command(member, &site.path(&process_name(member)), &line))
}

impl Restartable for Cluster {
    fn pace(&self) -> [Duration; 2] {
        [BETWEEN_WRITES, Duration::from_millis(100)]
    }

    fn commit(&self, member: usize, key: &str) -> bool {
        self.0.put(member, key)
    }

    fn start_member(&self, site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure> {
        spawn(site, network, member)
    }

    fn is_back(&self, member: usize) -> bool {
        self.0.put(member, "back")
    }

    fn upsets(&self) -> Option<u64> {
        self.0.term(0)?.parse().ok()
    }
}

impl Group for Cluster {
    const PROGRAM: &str = "etcd";
    const RUNS: &str = "stock";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX), ("bad", BAD)];
    const PROTOCOL: &str = "*rafthttp/*";
    const TIMEOUT: Option<&str> = Some("2500ms");

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/etcd/rehearsal.toml"))?;
        super::write_probe(site, PROBE)
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        // Such tokens stay valid over a restart.
        site.write("token.key", "drill")?;
        (0..Self::MEMBERS).try_for_each(|member| spawn(site, network, member))?;
        let (http, urls) = (
            http::client(ANSWER_MAX, 3)?,
            (0..Self::MEMBERS).map(|member| url(network, member, 0)).collect(),
        );
        let cluster = Self(Arc::new(Clients {
            http,
            urls,
            token: OnceLock::new(),
            written: 0.into(),
            failed: 0.into(),
        }));
        site.until("the members", WAIT_MAX, || Ok(cluster.is_whole(network)))?;
        succeed(site.command("sh", "-c").args([PROBE, "probe", &cluster.0.urls[0], "prepare"]))?;
        let login = cluster.0.ask(0, "auth/authenticate", &json!({"name": "root", "password": "drill"}));
        let token = login.as_ref().and_then(|login| login["token"].as_str()).ok_or("root can't log in")?;
        cluster.0.token.get_or_init(|| token.to_owned());
        (0..Self::MEMBERS).for_each(|member| cluster.0.keep_writing(member));
        Ok(cluster)
    }

    fn check(&self, site: &Site, member: usize) -> Option<String> {
        let (probe, url) = (site.path("rehearsal/probe"), &self.0.urls[member]);
        Some(format!("command = ['{}', '{url}', 'sees', 'root']", probe.display()))
    }

    fn restartable(&self) -> Option<&dyn Restartable> {
        Some(self)
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| self.0.term(member).is_some())
    }

    /// Each election begins a term.
    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let terms: Option<Vec<_>> = (0..Self::MEMBERS).map(|member| self.0.term(member)).collect();
        let terms = terms.ok_or("a member doesn't tell its term")?.join(", ");
        Ok(format!("{} failed, and the members are in the terms {terms}", self.0.failed.load(Relaxed)))
    }

    fn summary(&self, network: &Network<'_>) -> Result<Option<String>, Failure> {
        Ok(Some(format!("of {} writes {}", self.0.written.load(Relaxed), self.history(network)?)))
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        super::probe(network, member, &format!("{} closed", self.0.urls[member]))
    }
}
