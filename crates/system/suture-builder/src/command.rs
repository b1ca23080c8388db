//! Running the user's build command.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use crate::error::BuildError;
use crate::interrupt::{Watch, wait};
use crate::scratch::Scratch;

/// An untrusted build must not block the builder for ever.
const SANDBOX_HOURS: u64 = 6;
/// Only this much of the end of a log is read.
const LOG_BYTES_MAX: u64 = 64 << 20;
/// Lines of a failed command's output that are shown.
const LAST_LINES: usize = 20;
/// Characters shown of each end of a long line. Compiler calls would bury the error.
const LINE_END_LEN: usize = 150;

/// Runs `script` in the copy of the source tree, with the wrappers first in `PATH`. `which` names
/// the build in errors.
pub(crate) fn run(
    watch: &Watch,
    scratch: &Scratch,
    script: &str,
    which: &'static str,
) -> Result<(), BuildError> {
    let failed = || BuildError::doing("running the build command");
    let log = scratch.open_log().map_err(failed())?;
    let mut command = scratch.shell(script).map_err(failed())?;
    let timeout = scratch.sandbox().map_or(Duration::MAX, |_| Duration::from_hours(SANDBOX_HOURS));
    let both = log.try_clone().map_err(failed())?;
    command.stdin(Stdio::null()).stdout(log).stderr(both);
    let status = watch.run(&mut command, |child| wait(child, timeout)).map_err(failed())?;
    watch.check().map_err(failed())?;
    if status.is_some_and(|status| status.success()) {
        return Ok(());
    }
    let log = keep(scratch).map_err(failed())?;
    let last_lines = last_lines(&log).map_err(failed())?;
    Err(BuildError::CommandFailed {
        which,
        status: status
            .map_or_else(|| format!("a timeout after {SANDBOX_HOURS} hours"), |status| status.to_string()),
        sees_listed_paths: scratch.sandbox().is_some(),
        last_lines,
        log,
        left_out: scratch.left_out().to_vec(),
    })
}

/// Moves a log to where it outlives the scratch directory.
fn keep(scratch: &Scratch) -> io::Result<PathBuf> {
    let (mut kept, path) = scratch.persistent_file()?;
    kept.write_all(&tail(&scratch.log())?)?;
    Ok(path)
}

fn tail(log: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_BYTES_MAX)))?;
    file.take(LOG_BYTES_MAX).read_to_end(&mut bytes).map(|_| bytes)
}

/// The last lines of a command's log, without control characters.
pub(crate) fn last_lines(log: &Path) -> io::Result<String> {
    let clean = |line| suture_text::page::clean(&shortened(line).replace('\t', "    "));
    let bytes = tail(log)?;
    let text = String::from_utf8_lossy(&bytes);
    let mut lines: Vec<String> = text.lines().rev().take(LAST_LINES).map(clean).collect();
    lines.reverse();
    Ok(lines.join("\n"))
}

fn shortened(line: &str) -> String {
    match (line.char_indices().nth(LINE_END_LEN), line.char_indices().nth_back(LINE_END_LEN - 1)) {
        (Some((from, _)), Some((to, _))) if from < to => format!("{}…{}", &line[..from], &line[to..]),
        _ => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_loses_its_middle() {
        let [start, end] = ["ä", "z"].map(|letter| letter.repeat(LINE_END_LEN));
        assert_eq!(shortened(&format!("{start} -Wall {end}")), format!("{start}…{end}"));
        for whole in [String::new(), format!("{start}{end}")] {
            assert_eq!(shortened(&whole), whole);
        }
    }
}
