//! One validator process, and the ways to talk to it.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};

use serde_json::Value;

use crate::{PATIENCE, built, command, succeeds, wait_until};

/// A validator. Dropping it kills its process.
pub struct Validator {
    /// Its directory.
    pub home: PathBuf,
    /// The address of its API.
    pub http: SocketAddr,
    pub(crate) process: Option<Child>,
}

impl Validator {
    /// Starts a built program, and waits for its API.
    pub fn start(&mut self, program: &str) {
        let log = OpenOptions::new().create(true).append(true).open(self.home.join("log")).unwrap();
        let mut run = command(program);
        run.arg("run").arg(&self.home).arg("--outbox").arg(self.home.join("outbox"));
        self.process = Some(run.stderr(log).spawn().unwrap());
        wait_until("the validator answers", || {
            assert!(self.is_running(), "{}", self.log());
            self.request("GET", "/status", b"").is_ok()
        });
    }

    /// Kills the process, if there is one.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Whether the process exists.
    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.try_wait().unwrap().is_none())
    }

    /// The id of the process.
    pub fn pid(&self) -> String {
        self.process.as_ref().unwrap().id().to_string()
    }

    /// Sends a signal, such as `STOP`.
    pub fn signal(&self, name: &str) {
        succeeds(Command::new("sh").args(["-c", "kill -s $0 $1", name, &self.pid()]));
    }

    /// Everything that it has written to standard error.
    pub fn log(&self) -> String {
        fs::read_to_string(self.home.join("log")).unwrap_or_default()
    }

    /// Sends bytes to the API, and returns the status and the body of the answer.
    pub fn send(&self, bytes: &[u8]) -> io::Result<(u16, Vec<u8>)> {
        let mut stream = TcpStream::connect(self.http)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(bytes)?;
        stream.shutdown(Shutdown::Write)?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        let end =
            answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((String::from_utf8_lossy(&answer[9..12]).parse().unwrap(), answer.split_off(end + 4)))
    }

    /// Has it send messages to all peers, as a faulty validator could.
    pub fn send_to_peers(&self, messages: &[Vec<u8>]) {
        let (draft, outbox) = (self.home.join("draft"), self.home.join("outbox"));
        fs::create_dir(&draft).unwrap();
        for (number, message) in messages.iter().enumerate() {
            fs::write(draft.join(format!("{number:06}")), message).unwrap();
        }
        fs::rename(draft, &outbox).unwrap();
        wait_until("it has sent them", || fs::remove_dir(&outbox).is_ok());
    }

    /// Makes an HTTP request.
    pub fn request(&self, method: &str, path: &str, body: &[u8]) -> io::Result<(u16, Vec<u8>)> {
        self.send(
            &[format!("{method} {path} HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes(), body]
                .concat(),
        )
    }

    /// The body of a page, unless it is missing.
    pub fn get(&self, path: &str) -> Option<Vec<u8>> {
        let (status, body) = self.request("GET", path, b"").unwrap();
        (status == 200).then_some(body)
    }

    /// A page in JSON.
    pub fn json(&self, path: &str) -> Value {
        serde_json::from_slice(&self.get(path).unwrap_or_else(|| panic!("no {path}"))).unwrap()
    }

    /// Submits one transaction, and returns the status.
    pub fn put(&self, key: &str, value: &str) -> u16 {
        self.request("PUT", &format!("/keys/{key}"), value.as_bytes()).unwrap().0
    }

    /// Submits a batch, and returns the status.
    pub fn post(&self, frames: &[u8]) -> u16 {
        self.request("POST", "/transactions", frames).unwrap().0
    }

    /// Whether the key has this value in the committed state.
    pub fn has(&self, key: &str, value: &str) -> bool {
        self.get(&format!("/keys/{key}")).is_some_and(|found| found == value.as_bytes())
    }

    /// The value of a series, named with its labels.
    pub fn metric(&self, series: &str) -> Option<f64> {
        let text = String::from_utf8(self.get("/metrics").unwrap()).unwrap();
        text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    /// Whether a series has the value 1.
    pub fn says(&self, series: &str) -> bool {
        self.metric(series) == Some(1.0)
    }

    /// The last decided height.
    pub fn height(&self) -> u64 {
        self.json("/status")["height"].as_u64().unwrap()
    }

    /// Waits until it has decided a height. A slow chain is no failure, but one that halts is.
    #[track_caller]
    pub fn reach(&self, height: u64) {
        for next in self.height() + 1..=height {
            wait_until(&format!("{} has height {next}", self.home.display()), || self.height() >= next);
        }
    }

    /// Sends a line to the activation socket, and returns the reply.
    pub fn ask(&self, line: &str) -> String {
        let mut stream = UnixStream::connect(self.home.join("activation.sock")).unwrap();
        stream.write_all(format!("{line}\n").as_bytes()).unwrap();
        io::read_to_string(stream).unwrap().trim_end().to_owned()
    }

    /// Runs `suture VERB DELTA OPTIONS` on the process, and returns its JSON.
    pub fn suture(&self, verb: &str, patch: &str, options: &[&str]) -> Value {
        let mut suture = command("suture");
        suture.env("SUTURE_STATE_DIR", self.home.join("suture")).env("SUTURE_TRUST_DIR", "");
        suture.arg(verb).arg(built(&format!("{patch}.delta"))).args(options);
        suture.args(["--json", "--timeout", "2m", "--pid", &self.pid()]);
        let mut answer = Value::Null;
        // Suture refuses while a thread is in a long `fsync`, and advises to try again.
        wait_until("no thread is in the kernel", || {
            let output = suture.output().unwrap();
            answer = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
            answer["results"][0]["code"] != "unstoppable"
        });
        assert_eq!(answer["results"][0]["outcome"], "done", "{answer}");
        answer
    }

    /// Applies a patch live.
    pub fn apply(&self, patch: &str) -> Value {
        self.suture("apply", patch, &[])
    }
}

impl Drop for Validator {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log
                .lines()
                .filter(|line| {
                    !["_network", "_discovery", " - Conn"].iter().any(|noise| line.contains(noise))
                })
                .collect();
            eprintln!("{}:\n{}", self.home.display(), lines[lines.len().saturating_sub(20)..].join("\n"));
        }
    }
}
