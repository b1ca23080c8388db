//! A real HAProxy for one test. The tests of other crates include this file too.

use std::fs;
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// It ends when this is dropped.
pub(crate) struct Haproxy {
    pub(crate) socket: PathBuf,
    pub(crate) process: Child,
    _directory: TempDir,
}

impl Haproxy {
    pub(crate) fn start(sections: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (socket, file) = (directory.path().join("admin"), directory.path().join("haproxy.cfg"));
        let global = format!("global\n maxconn 100\n stats socket {} level admin", socket.display());
        let defaults = "defaults\n mode http\n timeout connect 5m\n timeout client 5m\n timeout server 5m";
        fs::write(&file, format!("{global}\n{defaults}\n{sections}\n")).unwrap();
        let process = Command::new("/usr/sbin/haproxy").args(["-q", "-db", "-f"]).arg(file).spawn().unwrap();
        let (haproxy, start) = (Self { socket, process, _directory: directory }, Instant::now());
        while UnixStream::connect(&haproxy.socket).is_err() {
            assert!(start.elapsed() < Duration::from_mins(1), "HAProxy didn't start");
            std::thread::sleep(Duration::from_millis(10));
        }
        haproxy.ask("show info");
        haproxy
    }

    pub(crate) fn ask(&self, command: &str) -> String {
        let mut stream = UnixStream::connect(&self.socket).unwrap();
        stream.write_all(format!("{command}\n").as_bytes()).unwrap();
        io::read_to_string(stream).unwrap()
    }

    /// The status and weight of each server as the statistics show them, such as `DRAIN 7`.
    pub(crate) fn states(&self) -> Vec<String> {
        let table = self.ask("show stat -1 4 -1").replace("no check", "UP");
        table
            .trim()
            .lines()
            .skip(1)
            .map(|line| line.split(',').collect::<Vec<_>>()[17..19].join(" "))
            .collect()
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A free port on a loopback address that only this process uses.
pub(crate) fn free_address() -> SocketAddr {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    TcpListener::bind((Ipv4Addr::new(127, high + 1, middle, low), 0)).unwrap().local_addr().unwrap()
}
