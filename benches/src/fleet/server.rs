//! The processes of a server and its database. They end when it is dropped.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_host::audit::log_key::LogKey;
use suture_server::database::Store;
use suture_transport::Endpoint;
use tempfile::TempDir;

use super::cluster::Cluster;
use crate::Failure;
use crate::authorization::COMMANDER_KEY;
use crate::program::{Pair, Running, succeed};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Database {
    Sqlite,
    Postgresql,
}

impl Database {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Sqlite => "SQLite",
            Self::Postgresql => "PostgreSQL",
        }
    }
}

/// What a server is made from.
#[derive(Clone, Copy)]
pub(super) struct Setup<'a> {
    /// Has the signed bundle, the keys and the trust root.
    pub(super) pair: &'a Pair,
    pub(super) directory: &'a Path,
    pub(super) database: Database,
}

pub(super) struct Server<'a> {
    pub(super) endpoint: Endpoint,
    pair: &'a Pair,
    replicas: Vec<Option<Running>>,
    cluster: Option<Cluster>,
    directory: TempDir,
}

impl<'a> Server<'a> {
    /// Writes the settings of all replicas, and starts the first.
    pub(super) fn new(setup: Setup<'a>, replicas: usize) -> Result<Self, Failure> {
        let (pair, directory) = (setup.pair, tempfile::tempdir_in(setup.directory)?);
        pair.run(&["server", "init", &directory.path().to_string_lossy(), "--trust", "trust"])?;
        let cluster = (setup.database == Database::Postgresql).then(durable_cluster);
        let database = cluster.as_ref().map_or("fleet.db".to_owned(), Cluster::url);
        let mut endpoint =
            Endpoint { urls: Vec::new(), ca: fs::read_to_string(directory.path().join("ca.pem"))? };
        for replica in 0..replicas {
            // Agents connect from 127.0.0.1, so none takes this port while the server is down.
            let address = TcpListener::bind("127.0.0.2:0")?.local_addr()?;
            let settings = format!(
                "version = 1\nlisten = '{address}'\nnames = ['{}']\ntrust = '{}'\ndatabase = '{database}'\n",
                address.ip(),
                pair.path("trust").display()
            );
            fs::write(directory.path().join(format!("{replica}.toml")), settings)?;
            endpoint.urls.push(format!("https://{address}"));
        }
        let replicas = endpoint.urls.iter().map(|_| None).collect();
        let mut server = Self { endpoint, pair, replicas, cluster, directory };
        server.start(0)?;
        Ok(server)
    }

    pub(super) fn start(&mut self, replica: usize) -> Result<(), Failure> {
        let log = File::options().create(true).append(true).open(self.directory.path().join("log"))?;
        let mut command = self.pair.command(&["server", "--settings"]);
        command
            .arg(self.directory.path().join(format!("{replica}.toml")))
            .stdout(log.try_clone()?)
            .stderr(log);
        self.replicas[replica] = Some(Running { child: command.spawn()? });
        Ok(())
    }

    /// `kill -9`.
    pub(super) fn kill(&mut self, replica: usize) {
        self.replicas[replica] = None;
    }

    /// `SIGTERM`, on which a leader gives its lease up.
    pub(super) fn stop(&mut self, replica: usize) -> Result<(), Failure> {
        if let Some(mut running) = self.replicas[replica].take() {
            kill(Pid::from_raw(running.child.id() as i32), Signal::SIGTERM)?;
            running.child.wait()?;
        }
        Ok(())
    }

    /// The most memory that a replica has had, in MiB.
    pub(super) fn peak_memory(&self, replica: usize) -> Result<u64, Failure> {
        let running = self.replicas[replica].as_ref().ok_or("the server doesn't run")?;
        let status = fs::read_to_string(format!("/proc/{}/status", running.child.id()))?;
        let peak =
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or("the server has ended")?;
        Ok(peak.trim().trim_end_matches(" kB").parse::<u64>()? >> 10)
    }

    /// How often the replicas have logged this.
    pub(super) fn said(&self, text: &str) -> usize {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default().matches(text).count()
    }

    /// Its database, and the key of its log.
    pub(super) fn log(&self) -> Result<(Store, LogKey), Failure> {
        let file = || self.directory.path().join("fleet.db").to_string_lossy().into_owned();
        let store = Store::open(&self.cluster.as_ref().map_or_else(file, Cluster::url))?;
        let origin = format!("suture-fleet/{:.16}", self.endpoint.fleet_id()?);
        let key = LogKey::of_log(&self.directory.path().join("log.key"), &origin);
        Ok((store, key.map_err(|failure| failure.in_one_line())?))
    }

    /// A command of the commander against the first replica.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.pair.command(arguments);
        command.args(["--key", COMMANDER_KEY, "--server", &self.endpoint.urls[0], "--ca"]);
        command.arg(self.directory.path().join("ca.pem"));
        command
    }

    /// A new token of the commander.
    pub(super) fn token(&self) -> Result<String, Failure> {
        succeed(&mut self.command(&["fleet", "token", "--role", "commander"]))
    }

    /// Adds the end of the server's log to a failure.
    pub(super) fn explain(&self, failure: &Failure) -> Failure {
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        format!("{failure}\n{}", lines[lines.len().saturating_sub(10)..].join("\n")).into()
    }

    /// The first replica, and then the processes of PostgreSQL.
    pub(super) fn pids(&self) -> Vec<u32> {
        let others = "select pid from pg_stat_activity where pid <> pg_backend_pid()";
        let others = self.cluster.as_ref().map_or_default(|cluster| cluster.sql(others));
        self.replicas[0]
            .iter()
            .map(|running| running.child.id())
            .chain(others.lines().flat_map(str::parse))
            .collect()
    }

    /// SQLite's file with its write-ahead log, or PostgreSQL's tables with their indexes.
    pub(super) fn database_bytes(&self) -> Result<u64, Failure> {
        if let Some(cluster) = &self.cluster {
            return Ok(cluster
                .sql("select sum(pg_total_relation_size(relid)) from pg_stat_user_tables")
                .parse()?);
        }
        let files = ["fleet.db", "fleet.db-wal"].map(|name| self.directory.path().join(name));
        Ok(files.iter().flat_map(fs::metadata).map(|file| file.len()).sum())
    }
}

/// A PostgreSQL with its default settings, so commits wait for the disk.
fn durable_cluster() -> Cluster {
    let mut cluster = Cluster::start();
    cluster.sql("alter system set fsync = on");
    cluster.sql("alter system set shared_buffers = '128MB'");
    cluster.restart();
    cluster
}
