//! Ends downloads and removes their files when this process dies, even of a signal that it can't handle.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use suture_os::command::{Error, Leftovers, Run};
use tempfile::TempDir;

/// A temporary directory for long work.
pub struct WorkDirectory {
    directory: TempDir,
    _cleanup: Cleanup,
}

impl WorkDirectory {
    /// Makes sure that the directory is removed however this process ends.
    pub fn new(directory: TempDir) -> Self {
        // A dying process may still create a file.
        let cleanup = Cleanup::new(r#"rm -rf -- "$0" || rm -rf -- "$0""#, directory.path().as_os_str());
        Self { directory, _cleanup: cleanup }
    }

    /// Where it lies.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// A shell that waits for the end of this process, and then cleans up. Dropping it cancels that.
struct Cleanup(Option<Child>);

impl Cleanup {
    /// Without a shell, only the cleanup is lost.
    fn new(script: &str, argument: &OsStr) -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!("read _; {script}")]).arg(argument).current_dir("/");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // Ctrl-C doesn't reach another process group.
        Self(shell.process_group(0).spawn().ok())
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        if let Some(shell) = &mut self.0 {
            // It may have been killed already.
            let _ = shell.kill().and_then(|()| shell.wait());
        }
    }
}

/// Runs a download to its end, or until `may_go_on` is false. It doesn't outlive this process.
pub fn download(
    command: &mut Command,
    timeout: Duration,
    may_go_on: impl Fn() -> bool,
) -> Result<Run, Error> {
    let mut run = Run::start(command, timeout, Leftovers::Kill)?;
    let _cleanup = Cleanup::new(r#"kill -s KILL -- "-$0""#, run.group().to_string().as_ref());
    if run.wait_while(may_go_on) {
        let _ = nix::sys::signal::killpg(run.group(), nix::sys::signal::Signal::SIGKILL);
    }
    run.wait().map(|_| run)
}
