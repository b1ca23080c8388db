//! A real PostgreSQL for one test. The tests of other crates include this file too.

use std::fs::{self, File, Permissions};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use tempfile::TempDir;

pub(crate) const PASSWORD: &str = "correct-horse";
/// Killing processes loses nothing without `fsync`, and `mmap` leaves nothing in `/dev/shm`.
const SETTINGS: &str =
    "fsync = off\nshared_buffers = 8MB\ndynamic_shared_memory_type = mmap\nunix_socket_directories = ''\n";

/// One PostgreSQL server, which ends when this is dropped.
pub(crate) struct Cluster {
    pub(crate) address: SocketAddr,
    directory: TempDir,
    postmaster: Option<Child>,
}

impl Cluster {
    /// Starts an empty primary.
    pub(crate) fn start() -> Self {
        let mut cluster = Self::empty();
        cluster.write("password", PASSWORD);
        let options =
            ["--no-sync", "--no-locale", "--encoding=UTF8", "--auth=scram-sha-256", "--pwfile=password"];
        run(cluster.command("initdb").args(options).arg("--username=suture"));
        cluster.write("data/postgresql.conf", SETTINGS);
        cluster.restart();
        cluster
    }

    /// Starts an asynchronous standby of this primary.
    pub(crate) fn standby(&self) -> Self {
        let mut standby = Self::empty();
        let options = ["--pgdata=data", "--no-sync", "--checkpoint=fast", "--write-recovery-conf"];
        run(standby.command("pg_basebackup").args(options).args(["--dbname", &self.url()]));
        standby.restart();
        standby
    }

    fn empty() -> Self {
        let directory = tempfile::tempdir().unwrap();
        chown(&directory, owner(), owner()).unwrap();
        // On a loopback address of its own, no other test takes the port while the server is down.
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let listener = TcpListener::bind((Ipv4Addr::new(127, high + 1, middle, low), 0)).unwrap();
        Self { address: listener.local_addr().unwrap(), directory, postmaster: None }
    }

    pub(crate) fn url(&self) -> String {
        Self::url_of(&[self])
    }

    /// One URL with several hosts.
    pub(crate) fn url_of(clusters: &[&Self]) -> String {
        let hosts: Vec<_> = clusters.iter().map(|cluster| cluster.address.to_string()).collect();
        format!("postgresql://suture:{PASSWORD}@{}/postgres", hosts.join(","))
    }

    /// Sends a signal to all of its processes.
    pub(crate) fn signal(&self, signal: Signal) {
        let Some(pid) = self.postmaster.as_ref().map(Child::id) else { return };
        let send = |pid: u32, signal| kill(Pid::from_raw(pid as i32), signal);
        let _ = send(pid, Signal::SIGSTOP);
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
        for pid in children.split_whitespace().flat_map(str::parse).chain([pid]) {
            let _ = send(pid, signal);
        }
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self) {
        self.signal(Signal::SIGKILL);
        let Some(mut postmaster) = self.postmaster.take() else { return };
        let _ = postmaster.wait();
        // The seventh line names its shared memory, which would stay until the next boot.
        let lock = fs::read_to_string(self.directory.path().join("data/postmaster.pid")).unwrap_or_default();
        if let Some(id) = lock.lines().nth(6).and_then(|line| line.split_whitespace().nth(1)) {
            let _ = Command::new("ipcrm").args(["-m", id]).output();
        }
    }

    /// Kills it if it runs, starts it at the same address, and waits until it answers.
    pub(crate) fn restart(&mut self) {
        self.kill();
        let log = File::create(self.directory.path().join("log")).unwrap();
        let options = ["-h", &self.address.ip().to_string(), "-p", &self.address.port().to_string()];
        self.postmaster = Some(self.command("postgres").args(options).stderr(log).spawn().unwrap());
        self.wait_until("true");
    }

    /// Waits until this standby has all that `primary` has now.
    pub(crate) fn catch_up(&self, primary: &Self) {
        let position = primary.sql("select pg_current_wal_flush_lsn()");
        self.wait_until(&format!("pg_last_wal_replay_lsn() >= '{position}'"));
    }

    /// From now on this standby gets nothing from its primary.
    pub(crate) fn cut_replication(&mut self) {
        self.sql("alter system set primary_conninfo = ''");
        self.restart();
    }

    /// Makes this standby a primary.
    pub(crate) fn promote(&self) {
        assert_eq!(self.sql("select pg_promote()"), "t");
    }

    pub(crate) fn sql(&self, statement: &str) -> String {
        run(self.psql().args(["--command", statement]))
    }

    pub(crate) fn psql(&self) -> Command {
        let mut psql = self.command("psql");
        psql.args(["--no-psqlrc", "--no-align", "--tuples-only", "--dbname", &self.url()]);
        psql
    }

    /// Waits until an expression in SQL is true.
    pub(crate) fn wait_until(&self, condition: &str) {
        let start = Instant::now();
        while self.psql().arg(format!("--command=select {condition}")).output().unwrap().stdout != b"t\n" {
            let log = fs::read_to_string(self.directory.path().join("log")).unwrap();
            assert!(start.elapsed() < Duration::from_mins(2), "never true: {condition}\n{log}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Writes a private file for the server. Its data directory is `data`.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        chown(&path, owner(), owner()).unwrap();
        path
    }

    fn command(&self, program: &str) -> Command {
        // Debian keeps the server's programs out of the PATH.
        let versions = Path::new("/usr/lib/postgresql").read_dir().into_iter().flatten().flatten();
        let bin = versions
            .map(|version| version.path().join("bin"))
            .filter(|bin| bin.join("initdb").exists())
            .max();
        let mut command = Command::new(bin.unwrap_or_default().join(program));
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("PGDATA", "data");
        command.current_dir(&self.directory);
        if let Some(id) = owner() {
            command.uid(id).gid(id);
        }
        command
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.kill();
    }
}

/// PostgreSQL refuses to run as root, so root runs it as nobody.
fn owner() -> Option<u32> {
    geteuid().is_root().then_some(65534)
}

fn run(command: &mut Command) -> String {
    let output = command.output().expect("PostgreSQL is installed by `make setup`");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
