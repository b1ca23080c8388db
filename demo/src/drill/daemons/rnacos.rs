//! Three members of rnacos, a Raft store in Rust. Clients write through each of them all the time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde_json::Value;

use super::Group;
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::Network;
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// The members talk to each other a thousand ports higher.
const FIRST_PORT: usize = 17400;
const ANSWER_MAX: Duration = Duration::from_secs(10);
const BETWEEN_WRITES: Duration = Duration::from_millis(10);
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Update actix-http against request smuggling",
    program: Cluster::PROGRAM,
    script: "demo/build-rnacos",
    source: "rnacos.crate",
    diff: "rnacos.patch",
};

/// The load ends when this is dropped.
pub(super) struct Cluster(Arc<Clients>);

struct Clients {
    http: reqwest::blocking::Client,
    /// `HOST:PORT` of each member.
    addresses: Vec<String>,
    written: AtomicU64,
    failed: AtomicU64,
}

impl Clients {
    fn get(&self, member: usize, path: &str) -> Option<String> {
        http::text(self.http.get(format!("http://{}/nacos/v1/{path}", self.addresses[member]))).ok()
    }

    fn publish(&self, member: usize, key: &str, value: &str) -> bool {
        let request = self.http.post(format!("http://{}/nacos/v1/cs/configs", self.addresses[member]));
        let form = [("group", "drill"), ("dataId", key), ("content", value)];
        http::text(request.form(&form)).is_ok_and(|text| text == "true")
    }

    fn raft(&self, member: usize) -> Option<Value> {
        serde_json::from_str(&self.get(member, "raft/metrics")?).ok()
    }

    /// Whether a member knows a leader, and so many voters.
    fn sees(&self, member: usize, voters: usize) -> bool {
        self.raft(member).is_some_and(|raft| {
            let members = raft["membership_config"]["members"].as_array();
            raft["current_leader"].is_u64() && members.is_some_and(|members| members.len() == voters)
        })
    }

    /// Writes through one member until the clients are gone.
    fn keep_writing(self: &Arc<Self>, member: usize) {
        let clients = Arc::downgrade(self);
        std::thread::spawn(move || {
            while let Some(clients) = clients.upgrade() {
                let number = clients.written.fetch_add(1, Relaxed);
                let is_taken =
                    clients.publish(member, &format!("load-{}", number % 100), &number.to_string());
                clients.failed.fetch_add(u64::from(!is_taken), Relaxed);
                drop(clients);
                std::thread::sleep(BETWEEN_WRITES);
            }
        });
    }
}

impl Store for Cluster {
    fn put(&self, member: usize, key: &str) -> bool {
        self.0.publish(member, &key.replace('/', "-"), key)
    }

    fn has(&self, member: usize, key: &str) -> bool {
        self.0
            .get(member, &format!("cs/configs?group=drill&dataId={}", key.replace('/', "-")))
            .is_some_and(|value| value == key)
    }
}

impl Group for Cluster {
    const PROGRAM: &str = "rnacos";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX)];
    const PROTOCOL: &str = "*raft/network/core.rs";
    const TIMEOUT: Option<&str> = Some("2500ms");

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/rnacos/rehearsal.toml"))
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let address =
            |member: usize, above: usize| format!("{}:{}", network.host(member), FIRST_PORT + member + above);
        let http = http::client(ANSWER_MAX, 3)?;
        let addresses = (0..Self::MEMBERS).map(|member| address(member, 0)).collect();
        let clients = Arc::new(Clients { http, addresses, written: 0.into(), failed: 0.into() });
        for member in 0..Self::MEMBERS {
            let (name, file) = (format!("v{member}"), format!("v{member}.env"));
            let settings = [
                format!(
                    "RNACOS_DATA_DIR={name}\nRNACOS_HTTP_CONSOLE_PORT=0\nRNACOS_HTTP_WORKERS=2\nRUST_LOG=warn"
                ),
                format!("RNACOS_SDK_HOST={}\nRNACOS_HTTP_PORT={}", network.host(member), FIRST_PORT + member),
                format!(
                    "RNACOS_RAFT_NODE_ID={}\nRNACOS_RAFT_NODE_ADDR={}",
                    member + 1,
                    address(member, 1000)
                ),
                if member == 0 {
                    String::new()
                } else {
                    format!("RNACOS_RAFT_JOIN_ADDR={}", address(0, 1000))
                },
            ];
            site.write(&file, &settings.join("\n"))?;
            site.spawn(
                &name,
                &mut network.command(
                    member,
                    &site.path(&process_name(member)),
                    &format!("--env-file {file}"),
                ),
            )?;
            site.until("a member", WAIT_MAX, || {
                Ok(clients.sees(member, member + 1) && clients.publish(member, "start", &name))
            })?;
        }
        (0..Self::MEMBERS).for_each(|member| clients.keep_writing(member));
        Ok(Self(clients))
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| self.0.sees(member, Self::MEMBERS))
    }

    /// Each election begins a term.
    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let terms = (0..Self::MEMBERS).map(|member| self.0.raft(member)?["current_term"].as_u64());
        let terms: Vec<_> = terms.collect::<Option<_>>().ok_or("a member doesn't tell its term")?;
        Ok(format!("{} failed, and the members are in the terms {terms:?}", self.0.failed.load(Relaxed)))
    }

    fn summary(&self, network: &Network<'_>) -> Result<Option<String>, Failure> {
        Ok(Some(format!("of {} writes {}", self.0.written.load(Relaxed), self.history(network)?)))
    }

    /// A request that gives its length twice, and smuggles nothing.
    fn is_vulnerable(&self, _: &Network<'_>, member: usize) -> Result<bool, Failure> {
        let mut stream = TcpStream::connect(&self.0.addresses[member])?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        let head = "GET /nacos/v1/raft/metrics HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: chunked";
        stream.write_all(format!("{head}\r\n\r\n0\r\n\r\n").as_bytes())?;
        let status = BufReader::new(stream).lines().next().ok_or("the probe got no answer")??;
        match status.split(' ').nth(1) {
            Some(code @ ("200" | "400")) => Ok(code == "200"),
            _ => Err(format!("the probe was answered {status:?}").into()),
        }
    }
}
