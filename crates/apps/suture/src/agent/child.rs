//! Waits for the agent's child processes, with a timeout.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

/// Bytes of a command's output that are kept.
const OUTPUT_MAX: u64 = 4096;
/// How long to wait for the end of stderr. A daemon that the command has started may keep it open.
const OUTPUT_WAIT: Duration = Duration::from_millis(500);

/// Runs a command, and kills whatever it leaves behind. The error has its status and its stderr.
pub(super) fn run(command: &mut Command, timeout: Duration) -> Result<(), String> {
    run_into(command, Stdio::null(), timeout)
}

/// Like [`run`], and returns the beginning of its stdout.
pub(super) fn output(mut command: Command, timeout: Duration) -> Result<String, String> {
    let (reader, writer) = io::pipe().map_err(|error| error.to_string())?;
    let output = beginning(reader);
    run_into(&mut command, writer.into(), timeout)?;
    // The command holds the pipe open.
    drop(command);
    let output = output.recv_timeout(timeout).map_err(|_| "its output doesn't end")?;
    Ok(String::from_utf8_lossy(&output).into_owned())
}

/// Reads the beginning of a stream. The rest is read too, so that the writer doesn't block.
fn beginning(mut stream: impl io::Read + Send + 'static) -> mpsc::Receiver<Vec<u8>> {
    let (send, output) = mpsc::channel();
    std::thread::spawn(move || {
        let mut begin = Vec::new();
        let _ = (&mut stream).take(OUTPUT_MAX).read_to_end(&mut begin);
        let _ = send.send(begin);
        let _ = io::copy(&mut stream, &mut io::sink());
    });
    output
}

fn run_into(command: &mut Command, stdout: Stdio, timeout: Duration) -> Result<(), String> {
    command.stdin(Stdio::null()).stdout(stdout).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn().map_err(|error| format!("it can't be started: {error}"))?;
    let group = pid(&child);
    let output = child.stderr.take().map(beginning);
    // The child is reaped last, so that its PID can't be reused before the group is killed.
    let end_group = || _ = killpg(group, Signal::SIGKILL);
    let ended = within(timeout, end_group, || {
        while waitid(Id::Pid(group), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT) == Err(Errno::EINTR) {}
    });
    end_group();
    let status = child.wait().map_err(|error| error.to_string())?;
    ended?;
    if status.success() {
        return Ok(());
    }
    let stderr = output.and_then(|output| output.recv_timeout(OUTPUT_WAIT).ok()).unwrap_or_default();
    let stderr = String::from_utf8_lossy(&stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    Err(if stderr.is_empty() { status.to_string() } else { format!("{status}: {stderr}") })
}

/// Calls `wait`. After `timeout` it calls `end`, which must make `wait` return.
pub(super) fn within<T>(
    timeout: Duration,
    end: impl FnOnce() + Send,
    wait: impl FnOnce() -> T,
) -> Result<T, String> {
    let (waiting, done) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        let timer =
            scope.spawn(move || (done.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout)).then(end));
        let result = wait();
        drop(waiting);
        match timer.join() {
            Ok(None) => Ok(result),
            _ => Err(format!("no answer within {} ms", timeout.as_millis())),
        }
    })
}

pub(super) fn pid(child: &Child) -> Pid {
    Pid::from_raw(child.id().cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Result<(), String> {
        run(Command::new("sh").args(["-c", script]), Duration::from_mins(1))
    }

    #[test]
    fn a_command_with_much_output_succeeds() {
        assert_eq!(shell("head -c 1000000 /dev/zero >&2"), Ok(()));
    }

    #[test]
    fn a_failure_is_reported_although_a_background_job_keeps_stderr_open() {
        assert!(shell("sleep 1000 & exit 3").unwrap_err().starts_with("exit status: 3"));
    }
}
