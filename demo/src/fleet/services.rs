//! Starts redis, HAProxy, Prometheus, the server and the agents.

use std::fmt::Write as _;
use std::net::TcpStream;
use std::os::unix::fs::symlink;

use super::load;
use crate::Failure;
use crate::server::free_port;
use crate::site::{Site, WAIT_MAX};

pub(super) const NODES: usize = 6;

/// Where the daemons listen.
pub(super) struct Services {
    pub(super) caches: Vec<u16>,
    pub(super) balancer: u16,
    pub(super) prometheus: String,
}

impl Services {
    pub(super) fn start(site: &Site) -> Result<Self, Failure> {
        let caches = (1..=NODES).map(|number| redis(site, number)).collect::<Result<Vec<_>, _>>()?;
        let (balancer, metrics) = haproxy(site, &caches)?;
        let prometheus = prometheus(site, metrics)?;
        server(site, &prometheus)?;
        let listens = |port: &u16| TcpStream::connect(("127.0.0.1", *port)).is_ok();
        site.until("redis and HAProxy", WAIT_MAX, || Ok(caches.iter().chain([&balancer]).all(listens)))?;
        caches.iter().try_for_each(|port| load::fill(*port))?;
        (1..).zip(&caches).try_for_each(|(number, port)| agent(site, number, *port))?;
        site.until("the agents", WAIT_MAX, || {
            let fleet = site.json("fleet nodes --key cora")?;
            let nodes = fleet["nodes"].as_array().ok_or("the fleet has no list of nodes")?;
            Ok(nodes.iter().all(|node| node["state"] == "online"))
        })?;
        Ok(Self { caches, balancer, prometheus })
    }
}

/// The agents share a machine, so each finds its process by a name that no other has.
fn process_name(port: u16) -> String {
    format!("redis-{port}")
}

fn redis(site: &Site, number: usize) -> Result<u16, Failure> {
    let port = free_port()?;
    let program = site.path(&process_name(port));
    symlink(site.builds.join("redis-server.old"), &program)?;
    let mut command = site.command(program, &format!("--bind 127.0.0.1 --port {port}"));
    site.spawn(&format!("redis-{number}"), command.args(["--save", ""]))?;
    Ok(port)
}

/// Returns the ports for clients and for metrics.
fn haproxy(site: &Site, caches: &[u16]) -> Result<(u16, u16), Failure> {
    let mut settings = include_str!("../../fleet/haproxy.cfg").to_owned();
    for (number, port) in (1..).zip(caches) {
        writeln!(settings, "    server cache-{number} 127.0.0.1:{port}")?;
    }
    site.write("haproxy.cfg", &settings)?;
    let (clients, metrics) = (free_port()?, free_port()?);
    let ports = [("CACHE_PORT", clients.to_string()), ("METRICS_PORT", metrics.to_string())];
    site.spawn("haproxy", site.command("haproxy", "-db -f haproxy.cfg").envs(ports))?;
    Ok((clients, metrics))
}

/// Returns its URL.
fn prometheus(site: &Site, haproxy: u16) -> Result<String, Failure> {
    let settings = format!(
        "global: {{ scrape_interval: 1s }}\n\
         scrape_configs: [{{ job_name: haproxy, static_configs: [{{ targets: ['127.0.0.1:{haproxy}'] }}] }}]\n"
    );
    site.write("prometheus.yml", &settings)?;
    let address = format!("127.0.0.1:{}", free_port()?);
    let line =
        format!("--config.file=prometheus.yml --storage.tsdb.path=series --web.listen-address={address}");
    site.spawn("prometheus", &mut site.command("prometheus", &line))?;
    Ok(format!("http://{address}"))
}

fn server(site: &Site, prometheus: &str) -> Result<(), Failure> {
    site.run(&format!("server init server --trust trust --listen {} --name 127.0.0.1", site.server))?;
    let settings = format!(
        "prometheus = '{prometheus}'\n{}\n[traffic]\nkind = 'haproxy'\nsocket = '{}'\n",
        site.read("server/server.toml")?,
        site.path("haproxy.sock").display()
    );
    site.write("server/server.toml", &settings)?;
    site.spawn("server", &mut site.suture("server --settings server/server.toml"))?;
    site.until("the server", WAIT_MAX, || Ok(site.run("fleet nodes --key cora").is_ok()))
}

fn agent(site: &Site, number: usize, port: u16) -> Result<(), Failure> {
    let node = format!("cache-{number}");
    let region = ["west", "east"][number % 2];
    let token =
        site.run(&format!("fleet invite {node} --label service=cache --region {region} --key cora"))?;
    site.write(&format!("{node}.token"), &token)?;
    let settings = format!(
        "version = 1\ntrust = '{}'\n\
         [[patch]]\nbundle = '*'\nnames = ['{}']\n\
         [[signal]]\npreset = 'redis'\naddress = '127.0.0.1:{port}'\n",
        site.path("trust").display(),
        process_name(port)
    );
    site.write(&format!("{node}.toml"), &settings)?;
    let line = format!(
        "agent --server {} --ca server/ca.pem --token-file {node}.token --settings {node}.toml --state {node}",
        site.url()
    );
    site.spawn(&format!("agent-{number}"), &mut site.suture(&line))
}
