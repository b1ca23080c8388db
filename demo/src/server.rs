//! The server and the load on it: programs that end with the demo, whatever ends the demo.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::Failure;
use crate::resp::{Client, Reply};

/// Longest that the server may take to come up.
const START_MAX: Duration = Duration::from_secs(20);
/// Number of the database that the load writes to; the demo's own data is in 0.
const LOAD_DATABASE: &str = "9";

/// A program that is stopped when this is dropped.
pub(crate) struct Running {
    child: Child,
}

impl Running {
    /// Process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Ends it, and makes sure that it is gone.
    pub(crate) fn end(mut self) -> Result<(), Failure> {
        self.child.kill()?;
        self.child.wait()?;
        let pid = self.pid();
        if Path::new(&format!("/proc/{pid}")).exists() {
            return Err(format!("process {pid} has been ended and still runs").into());
        }
        Ok(())
    }

    /// Whether it still runs.
    pub(crate) fn runs(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Whether it has ended with the exit code 0.
    pub(crate) fn has_succeeded(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_some_and(|status| status.success()))
    }
}

impl From<Child> for Running {
    fn from(child: Child) -> Self {
        Self { child }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A port that nobody listens to now, and that no earlier call has returned.
pub(crate) fn free_port() -> io::Result<u16> {
    static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    loop {
        let port = TcpListener::bind(("127.0.0.1", 0))?.local_addr()?.port();
        if GIVEN.lock().unwrap_or_else(PoisonError::into_inner).insert(port) {
            return Ok(port);
        }
    }
}

/// Starts `program` as a server without persistence. Returns it and its port.
pub(crate) fn start(program: &Path, directory: &Path) -> Result<(Running, u16), Failure> {
    let port = free_port()?;
    let mut command = ending_with_us(program);
    command.current_dir(directory).args(["--port", &port.to_string(), "--bind", "127.0.0.1"]);
    command.args(["--save", "", "--appendonly", "no", "--loglevel", "warning"]);
    let log = directory.join(format!("redis-{port}.log"));
    let mut server = Running { child: command.stdout(File::create(&log)?).spawn()? };
    let failure = |what: &str| Err(format!("the server {what}{}", last_words(&log)).into());
    let begun = Instant::now();
    loop {
        let answer = Client::connect(port).and_then(|mut client| client.ask(&["PING"]));
        match answer {
            Ok(Reply::Text(pong)) if pong == "PONG" => return Ok((server, port)),
            _ if !server.runs() => return failure("ended when it was started"),
            _ if begun.elapsed() > START_MAX => return failure("does not answer"),
            _ => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Starts redis' own benchmark against the server; it goes on until it is dropped.
pub(crate) fn load(program: &Path, port: u16) -> io::Result<Running> {
    const REQUESTS: &str = "100000000";
    let mut command = ending_with_us(program);
    command.args(["-h", "127.0.0.1", "-p", &port.to_string(), "--dbnum", LOAD_DATABASE, "-n", REQUESTS]);
    command.args(["-c", "16", "-r", "10000", "-d", "64", "-q", "-t", "set,get,incr,lpush,hset"]);
    Ok(Running { child: command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()? })
}

/// The end of a log, on lines of their own, to follow a message. Nothing if the log is empty.
pub(crate) fn last_words(log: &Path) -> String {
    const LINES: usize = 5;
    let text = String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned();
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    match &lines[lines.len().saturating_sub(LINES)..] {
        [] => String::new(),
        last => format!("\n{} ends with:\n    {}", log.display(), last.join("\n    ")),
    }
}

/// The kernel ends it when the demo is killed.
pub(crate) fn ending_with_us(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).arg(program).stdin(Stdio::null());
    command
}
