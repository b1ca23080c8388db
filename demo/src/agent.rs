//! The agent on a redis under a supervisor: it patches, patches again after each restart, takes a
//! bad patch back, and may be killed at any moment.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::probe::Hole;
use crate::resp::{Client, Reply};
use crate::scenario::say;
use crate::server::last_words;
use crate::{Failure, server};

/// Timeout of every wait.
const WAIT_MAX: Duration = Duration::from_mins(1);
const RESTARTS: usize = 10;
const KILLS: u64 = 20;

/// A program that is killed when this is dropped.
struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Where everything is.
struct Stage {
    suture: PathBuf,
    /// The directory of `demo/build-redis` and `demo/build-bad-redis`.
    redis: PathBuf,
    directory: tempfile::TempDir,
    /// Where the logs stay.
    out: PathBuf,
    port: u16,
}

/// Runs the scenario, printing and checking each step.
pub(crate) fn tell(suture: &Path, redis: &Path, out: &Path) -> Result<(), Failure> {
    let out = out.join("agent");
    let _ = std::fs::remove_dir_all(&out);
    std::fs::create_dir_all(&out)?;
    let stage = Stage {
        suture: suture.canonicalize()?,
        redis: redis.canonicalize()?,
        directory: tempfile::tempdir()?,
        out,
        port: server::free_port()?,
    };
    std::fs::create_dir(stage.path("bundles"))?;
    let _supervisor = stage.supervise()?;
    stage.until("the server", || stage.is_open().is_some())?;
    say("start", "a redis with CVE-2024-51741, under a supervisor that starts it again");

    let agent = stage.agent()?;
    stage.offer("new", "1-fix")?;
    stage.until("the fix", || stage.is_open() == Some(false))?;
    say("patch", "the agent has found the fix in its folder, and put it in");

    let mut most = 0;
    for _ in 0..RESTARTS {
        most = most.max(stage.restart()?);
    }
    say(
        "restart",
        &format!("restarted {RESTARTS} times, and patched again within {most} requests each time"),
    );

    stage.offer("bad", "2-bad")?;
    stage.until("the rollback", || {
        stage.bundle("2-bad").is_some_and(|bundle| bundle["probation"] == "failed")
    })?;
    stage.until("the older fix", || stage.is_open() == Some(false))?;
    let why = stage.bundle("2-bad").and_then(|bundle| bundle["why"].as_str().map(str::to_owned));
    say("rollback", &format!("a bad update has given its place back: {}", why.unwrap_or_default()));
    drop(agent);

    for run in 0..KILLS {
        let agent = stage.agent()?;
        if run % 4 == 0 {
            stage.stop()?;
        }
        // The moments are spread over its start and its first operations.
        std::thread::sleep(Duration::from_millis(run * 37 % 150));
        drop(agent);
    }
    let _agent = stage.agent()?;
    stage.until("the fix", || stage.is_open() == Some(false))?;
    say("killed", &format!("the agent was killed {KILLS} times; the server answers, and the fix is in"));
    Ok(())
}

impl Stage {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn log(&self, name: &str) -> Result<File, Failure> {
        Ok(File::options().create(true).append(true).open(self.out.join(name))?)
    }

    fn until(&self, what: &str, mut holds: impl FnMut() -> bool) -> Result<(), Failure> {
        let begun = Instant::now();
        while !holds() {
            if begun.elapsed() > WAIT_MAX {
                return Err(self.failure(&format!("{what} did not come")));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Adds what the agent and the server have to say.
    fn failure(&self, what: &str) -> Failure {
        let status = self.command(&["agent", "status"]).output().map_or_default(|output| output.stdout);
        let logs = ["agent.log", "redis.log"].map(|name| last_words(&self.out.join(name))).concat();
        format!("{what}{logs}\n{}", String::from_utf8_lossy(&status)).into()
    }

    /// A shell that starts the server again whenever it ends.
    fn supervise(&self) -> Result<Killed, Failure> {
        let script = "while :; do setpriv --pdeathsig KILL \"$0\" \"$@\" & echo $! > pid; wait $!; done";
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "sh", "-c", script]).arg(self.redis.join("redis-server.old"));
        command.args(["--port", &self.port.to_string(), "--bind", "127.0.0.1", "--save", ""]);
        command.current_dir(self.directory.path()).stdin(Stdio::null()).stdout(self.log("redis.log")?);
        Ok(Killed(command.stderr(self.log("redis.log")?).spawn()?))
    }

    /// Makes the delta from the build that runs to another, and puts it into the agent's folder as
    /// a whole.
    fn offer(&self, build: &str, name: &str) -> Result<(), Failure> {
        let made = self.path("made.delta");
        let mut command = Command::new(&self.suture);
        command.args(["--json", "diff", "--old"]).arg(self.redis.join("redis-server.old"));
        command.arg("--new").arg(self.redis.join(format!("redis-server.{build}"))).arg("-o").arg(&made);
        let output = command.output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stdout).into_owned().into());
        }
        Ok(std::fs::rename(made, self.path("bundles").join(format!("{name}.delta")))?)
    }

    fn agent(&self) -> Result<Killed, Failure> {
        let (folder, ping) = (self.path("bundles"), self.redis.join("redis-cli"));
        let settings = format!(
            "version = 1\nfolder = \"{}\"\nunverified = true\n[[patch]]\nbundle = \"*\"\nprobation = \"2s\"\n\
             [[patch.check]]\ncommand = [\"{}\", \"-e\", \"-p\", \"{}\", \"ping\"]\nevery = \"100ms\"\n",
            folder.display(),
            ping.display(),
            self.port
        );
        std::fs::write(self.path("agent.toml"), settings)?;
        let mut command = self.command(&["agent"]);
        command.arg("--settings").arg(self.path("agent.toml")).stderr(self.log("agent.log")?);
        Ok(Killed(command.spawn()?))
    }

    /// Returns the agent's status of the bundle `name`.
    fn bundle(&self, name: &str) -> Option<Value> {
        let output = self.command(&["--json", "agent", "status"]).output().ok()?;
        let status: Value = serde_json::from_slice(&output.stdout).ok()?;
        let mut bundles = status["bundles"].as_array()?.iter();
        bundles.find(|bundle| bundle["file"] == format!("{name}.delta")).cloned()
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.suture);
        command.args(words).arg("--state").arg(self.path("agent"));
        command.env("SUTURE_STATE_DIR", self.path("state")).env("SUTURE_TRUST_DIR", "");
        command
    }

    /// Whether the server is vulnerable, or `None` while it does not answer.
    fn is_open(&self) -> Option<bool> {
        Hole::Rule.is_open(self.port, 0).ok()
    }

    /// Ends the server as a supervisor does. Repeated kills would be harm.
    fn stop(&self) -> Result<(), Failure> {
        // The id is written a moment after the start, into a file that is emptied first.
        let pid = || std::fs::read_to_string(self.path("pid")).ok().filter(|pid| pid.ends_with('\n'));
        self.until("the id of the server", || pid().is_some())?;
        let old = pid().unwrap_or_default();
        Command::new("kill").arg(old.trim()).status()?;
        self.until("the next server", || pid().is_some_and(|new| new != old))
    }

    /// Ends the server, and counts the requests that the next one answers with the old code.
    fn restart(&self) -> Result<usize, Failure> {
        self.stop()?;
        let begun = Instant::now();
        let mut old = 0;
        let mut client = None;
        while begun.elapsed() < WAIT_MAX {
            let Some(connected) = client.as_mut() else {
                client = Client::connect(self.port).ok();
                continue;
            };
            match connected.ask(&["ACL", "SETUSER", "probe", "%"]) {
                Ok(Reply::Text(_)) => old += 1,
                Ok(Reply::Error(_)) => return Ok(old),
                Ok(other) => return Err(format!("the probe was answered {other:?}").into()),
                Err(_) => client = None,
            }
        }
        Err(self.failure("the server was not patched again"))
    }
}
