//! Samplers made from settings, and the servers that they measure.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_agent::{GroupSettings, Settings, SignalSettings};
use suture_fleet_api::signal::Reading;
use suture_rollout::Membership;
use suture_signals::{Sampler, groups};
use suture_test_support::foreign;
use tempfile::TempDir;

pub(crate) fn parse(text: &str) -> Result<Sampler, String> {
    let file: BTreeMap<String, Vec<SignalSettings>> =
        toml::from_str(text).map_err(|error| error.message().to_owned())?;
    Sampler::new(&file["signal"]).map_err(|error| error.to_string())
}

/// A sampler with one source and the longest timeout.
pub(crate) fn sampler(keys: &str) -> Sampler {
    parse(&format!("[[signal]]\ntimeout = '5s'\n{keys}")).unwrap()
}

#[track_caller]
pub(crate) fn until<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(begun.elapsed() < Duration::from_mins(1), "it didn't happen");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// The next sample that has readings.
#[track_caller]
pub(crate) fn next(sampler: &mut Sampler) -> BTreeMap<String, Reading> {
    until(|| Some(sampler.sample(&[]).0).filter(|readings| !readings.is_empty()))
}

#[track_caller]
pub(crate) fn complains(sampler: &mut Sampler, part: &str) {
    let problems = until(|| Some(sampler.sample(&[]).1).filter(|problems| !problems.is_empty()));
    assert!(problems[0].contains(part), "{problems:?}");
}

/// The member `keys` of the group `g`. They are separated by `;`.
pub(crate) fn member(keys: &str) -> GroupSettings {
    let server = "version = 1\n[server]\nurls = ['https://127.0.0.1:1']\nca = 'ca.pem'";
    let text = format!("{server}\n[[group]]\nname = 'g'\ntimeout = '10s'\n{}", keys.replace(';', "\n"));
    let group = Settings::parse(&text).unwrap().groups.remove(0);
    groups::check(&group).unwrap();
    group
}

/// Asks a member until its answer `holds`.
#[track_caller]
pub(crate) fn sees(group: &GroupSettings, holds: impl Fn(&Membership) -> bool) -> Membership {
    let begun = Instant::now();
    loop {
        match groups::discover(group) {
            Ok(seen) if holds(&seen) => return seen,
            other => assert!(begun.elapsed() < Duration::from_mins(2), "{other:?}"),
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The identity of a group, on which all of these members must agree.
#[track_caller]
pub(crate) fn common_identity(members: &[GroupSettings]) -> String {
    let mut all: Vec<_> = members.iter().map(|member| groups::identity(member).unwrap()).collect();
    all.dedup();
    assert_eq!(all.len(), 1, "{all:?}");
    all.remove(0)
}

/// The voting power that is up, and all of it.
pub(crate) fn votes(seen: &Membership) -> (u64, u64) {
    let up = seen.peers.values().filter(|peer| peer.is_up == Some(true));
    (up.map(|peer| peer.power).sum(), seen.peers.values().map(|peer| peer.power).sum())
}

/// An address on loopback, and the first of 100 ports on it that no other test has.
pub(crate) fn ports() -> (String, u16) {
    static COUNT: AtomicU8 = AtomicU8::new(0);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let first = 12_000 + 100 * u16::from(COUNT.fetch_add(1, Ordering::Relaxed));
    (format!("127.{}.{middle}.{low}", 128 + high), first)
}

pub(crate) fn counts(requests: u32, bad: u32) -> Reading {
    Reading::Counts { requests, bad }
}

/// Answers each request with the next page, and then with the last one. Returns its URL.
pub(crate) fn serve(pages: Vec<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/metrics", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for (index, mut stream) in listener.incoming().flatten().enumerate() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{}", pages[index.min(pages.len() - 1)]);
        }
    });
    url
}

/// Builds the program of a Go package, once.
pub(crate) fn go_program(package: &str) -> String {
    format!("{}/program", foreign("go", &[package]).display())
}

/// A process in a folder of its own. It is killed when this is dropped.
pub(crate) struct Daemon {
    child: Child,
    pub(crate) folder: TempDir,
    pub(crate) address: String,
}

impl Daemon {
    /// `settings` is written to `conf`. In both texts, `PORT` becomes a free port.
    pub(crate) fn start(command: &str, settings: &str) -> Self {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let [command, settings] =
            [command, settings].map(|text| text.replace("PORT", &address.port().to_string()));
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("conf"), settings).unwrap();
        let words: Vec<_> = command.split(' ').collect();
        let child =
            Command::new(words[0]).args(&words[1..]).current_dir(&folder).stdout(Stdio::null()).spawn();
        Self { child: child.expect("`make setup` installs it"), folder, address: address.to_string() }
    }

    pub(crate) fn pid(&self) -> i32 {
        self.child.id().cast_signed()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.pid()), signal).unwrap();
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
