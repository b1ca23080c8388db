//! A connection to a Redis server or sentinel.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use suture_agent::RedisLogin;

use crate::resp::{self, Reply};
use crate::{password, probes};

/// What this process has had from one address.
#[derive(Default)]
struct Tally {
    /// The server's `run_id`, the same under each of its addresses.
    server: String,
    refusals: u64,
}

/// A server counts its refusals as errors, whichever signal, group or hand-over of the agent has asked.
static TALLIES: Mutex<BTreeMap<String, Tally>> = Mutex::new(BTreeMap::new());

fn tallies() -> MutexGuard<'static, BTreeMap<String, Tally>> {
    TALLIES.lock().unwrap_or_else(PoisonError::into_inner)
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

pub(crate) struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    address: String,
}

pub(crate) fn check(login: &RedisLogin) -> Result<(), String> {
    if login.address.starts_with('/') { Ok(()) } else { probes::host_and_port(&login.address).map(drop) }
}

impl Connection {
    pub(crate) fn open(login: &RedisLogin, timeout: Duration) -> io::Result<Self> {
        let stream: Box<dyn Stream> = if login.address.starts_with('/') {
            let stream = UnixStream::connect(&login.address)?;
            stream.set_read_timeout(Some(timeout))?;
            Box::new(stream)
        } else {
            let stream = probes::connect(&login.address, timeout)?;
            stream.set_read_timeout(Some(timeout))?;
            Box::new(stream)
        };
        let mut connection = Self { stream: BufReader::new(stream), address: login.address.clone() };
        if let Some(path) = &login.password_file {
            let password = password::read(path).map_err(io::Error::other)?;
            // A server without this command repeats the password in its refusal.
            let user = login.user.as_deref().unwrap_or("default");
            if let Reply::Refusal(_) = connection.call(&["AUTH", user, &password])? {
                return Err(io::Error::other("the server refuses the user or the password"));
            }
        }
        Ok(connection)
    }

    pub(crate) fn call(&mut self, words: &[&str]) -> io::Result<Reply> {
        self.stream.get_mut().write_all(resp::command(words).as_bytes())?;
        let reply = Reply::read(&mut self.stream).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io::Error::other("the server doesn't answer in time"),
            _ => error,
        })?;
        if let Reply::Refusal(_) = reply {
            tallies().entry(self.address.clone()).or_default().refusals += 1;
        }
        Ok(reply)
    }

    /// How many commands of this process the server has refused, by the addresses that it is known under.
    pub(crate) fn refusals(&self) -> BTreeMap<String, u64> {
        let tallies = tallies();
        let own = tallies.get(&self.address).map(|tally| &tally.server).filter(|id| !id.is_empty());
        let same =
            tallies.iter().filter(|(address, tally)| **address == self.address || Some(&tally.server) == own);
        same.map(|(address, tally)| (address.clone(), tally.refusals)).collect()
    }

    /// Like [`Self::call`], but a refusal is an error.
    pub(crate) fn require(&mut self, words: &[&str]) -> io::Result<Reply> {
        match self.call(words)? {
            Reply::Refusal(why) => Err(io::Error::other(format!("{}: {why}", words.join(" ")))),
            reply => Ok(reply),
        }
    }

    /// The answer to `INFO`, which [`field`] reads.
    pub(crate) fn info(&mut self) -> io::Result<String> {
        self.sections(&["INFO"])
    }

    /// The same with the statistics of commands.
    pub(crate) fn all_info(&mut self) -> io::Result<String> {
        self.sections(&["INFO", "all"])
    }

    fn sections(&mut self, words: &[&str]) -> io::Result<String> {
        let info = self.require(words)?.text().to_owned();
        field(&info, "run_id").clone_into(&mut tallies().entry(self.address.clone()).or_default().server);
        Ok(info)
    }

    pub(crate) fn setting(&mut self, name: &str) -> io::Result<String> {
        Ok(self.require(&["CONFIG", "GET", name])?.field(name).to_owned())
    }
}

/// The value in a line `key:value`, or an empty one.
pub(crate) fn field<'a>(info: &'a str, key: &str) -> &'a str {
    info.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).unwrap_or_default()
}

/// How much of its master's stream a replica has, if it is connected and has its data.
pub(crate) fn replicated(info: &str) -> Option<u64> {
    let is_linked = field(info, "master_link_status") == "up" && field(info, "loading") == "0";
    field(info, "slave_repl_offset").parse().ok().filter(|_| is_linked)
}
