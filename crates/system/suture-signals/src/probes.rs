//! Tries a service: with a command, an HTTP request or a TCP connection.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use reqwest::Method;
use suture_fleet_api::signal::Reading;

use crate::http::{self, Resource};
use crate::source::{self, Outcome, Source};

const OUTPUT_BYTES_MAX: u64 = 4096;
const LONG_OUTPUT_BYTES_MAX: u64 = 1 << 20;
const EXCERPT_CHARS: usize = 200;
const POLL: Duration = Duration::from_millis(2);

/// One request that succeeds or fails. Its duration is a second signal.
pub(crate) enum Check {
    Command(Vec<String>, Duration),
    Http(Resource),
    Tcp(String, Duration),
}

impl Source for Check {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let begun = Instant::now();
        let is_good = match self {
            Self::Command(words, timeout) => succeeds(words, Stdio::null(), *timeout)?,
            Self::Http(page) => {
                http::send(page.request(Method::GET)).is_ok_and(|(status, _)| status.as_u16() < 400)
            }
            Self::Tcp(address, timeout) => connect(address, *timeout).is_ok(),
        };
        let latency = source::histogram(&[begun.elapsed().as_secs_f64()]);
        Ok(vec![Ok(Some(source::counts(1, (!is_good).into()))), Ok(Some(latency))])
    }
}

/// A command that prints a number.
pub(crate) struct Value(pub(crate) Vec<String>, pub(crate) Duration);

impl Source for Value {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let (reader, writer) = io::pipe().map_err(|error| error.to_string())?;
        // A daemon that the command starts may keep the pipe open, so its end isn't awaited.
        fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).map_err(|error| error.to_string())?;
        if !succeeds(&self.0, writer.into(), self.1)? {
            return Err("the command failed or took too long".into());
        }
        let mut output = Vec::new();
        let _ = reader.take(OUTPUT_BYTES_MAX).read_to_end(&mut output);
        let value =
            String::from_utf8_lossy(&output).trim().parse().ok().filter(|value: &f64| value.is_finite());
        Ok(vec![Ok(Some(Reading::Gauge(value.ok_or("the command must print one number")?)))])
    }
}

fn succeeds(words: &[String], stdout: Stdio, timeout: Duration) -> Result<bool, String> {
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    run(command.args(arguments).stdout(stdout).stderr(Stdio::null()), timeout)
}

/// Whether a command succeeds, and what it writes to stdout and stderr.
pub(crate) fn output(mut command: Command, timeout: Duration) -> Result<(bool, String), String> {
    let failed = |error: io::Error| format!("the output of a command can't be kept: {error}");
    // Unlike a pipe, a file takes any output without a reader.
    let file = memfd_create("output", MFdFlags::MFD_CLOEXEC).map_err(|error| failed(error.into()))?;
    let (mut file, mut bytes) = (File::from(file), Vec::new());
    command.stdout(file.try_clone().map_err(failed)?).stderr(file.try_clone().map_err(failed)?);
    let is_good = run(&mut command, timeout)?;
    file.rewind().and_then(|()| file.take(LONG_OUTPUT_BYTES_MAX).read_to_end(&mut bytes)).map_err(failed)?;
    Ok((is_good, String::from_utf8_lossy(&bytes).into_owned()))
}

/// The beginning of an output, in one line.
pub(crate) fn excerpt(output: &str) -> String {
    output.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(EXCERPT_CHARS).collect()
}

/// Runs a command, and kills whatever it leaves behind.
fn run(command: &mut Command, timeout: Duration) -> Result<bool, String> {
    let child = command.stdin(Stdio::null()).process_group(0).spawn();
    let mut child =
        child.map_err(|error| format!("{} can't be started: {error}", command.get_program().display()))?;
    let (group, begun) = (Pid::from_raw(child.id().cast_signed()), Instant::now());
    // The child is reaped last, so that its PID can't be reused before the group is killed.
    let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
    while waitid(Id::Pid(group), peek) == Ok(WaitStatus::StillAlive) && begun.elapsed() < timeout {
        std::thread::sleep(POLL);
    }
    let _ = killpg(group, Signal::SIGKILL);
    Ok(child.wait().map_err(|error| error.to_string())?.success())
}

pub(crate) fn host_and_port(address: &str) -> Result<String, String> {
    match address.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() => {
            Ok(address.to_owned())
        }
        _ => Err(format!("`{address}` is no address; write HOST:PORT")),
    }
}

/// `localhost` has two addresses, and a server may listen on either.
pub(crate) fn connect(address: &str, timeout: Duration) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the name has no address"));
    for address in address.to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, timeout));
    }
    result
}
