//! Runs a command of a target file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use suture_drill::Trouble;

const OUTPUT_BYTES_MAX: u64 = 16 << 20;
const POLL: Duration = Duration::from_millis(10);

/// A command that ends in time may leave processes behind, as one that restarts a server does. So its
/// output goes to files and not to pipes. It has its own process group, which Ctrl-C doesn't reach.
pub(super) fn run(words: &[String], directory: &Path, timeout: Duration) -> Result<String, Trouble> {
    let name = &words[0];
    attempt(words, directory, timeout)
        .unwrap_or_else(|error| Err(Trouble::Other(format!("`{name}` can't be run: {error}"))))
}

fn attempt(words: &[String], directory: &Path, timeout: Duration) -> io::Result<Result<String, Trouble>> {
    let (name, stdout, stderr) = (&words[0], tempfile::tempfile()?, tempfile::tempfile()?);
    let mut command = Command::new(if name.contains('/') { directory.join(name) } else { name.into() });
    command.args(&words[1..]).current_dir(directory).process_group(0);
    // These may name a fleet that isn't for drills.
    command.env_remove("SUTURE_SERVER").env_remove("SUTURE_SERVER_CA").env_remove("SUTURE_TOKEN");
    let mut child =
        command.stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?).spawn()?;
    let began = Instant::now();
    let status = loop {
        let status = child.try_wait()?;
        let excess = if [&stdout, &stderr].into_iter().any(|file| size(file) > OUTPUT_BYTES_MAX) {
            format!("printed more than {} MiB", OUTPUT_BYTES_MAX >> 20)
        } else if let Some(status) = status {
            break status;
        } else if began.elapsed() >= timeout {
            format!("didn't end within {timeout:?}")
        } else {
            std::thread::sleep(POLL);
            continue;
        };
        if status.is_none() {
            let _ = killpg(Pid::from_raw(child.id() as i32), Signal::SIGKILL);
            let _ = child.kill();
            child.wait()?;
        }
        return Ok(Err(Trouble::Other(format!("`{name}` {excess}"))));
    };
    let output = text(&stdout)?;
    if status.success() {
        return Ok(Ok(output));
    }
    let errors = text(&stderr)?;
    let last = output.lines().chain(errors.lines()).rfind(|line| !line.trim().is_empty());
    let why =
        format!("`{name}` ended with {status}{}", last.map(|line| format!(": {line}")).unwrap_or_default());
    Ok(Err(if status.code() == Some(1) { Trouble::Refused(why) } else { Trouble::Other(why) }))
}

fn size(file: &File) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}

fn text(file: &File) -> io::Result<String> {
    let mut bytes = vec![0; size(file).min(OUTPUT_BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
