//! Running the user's build command.

use std::collections::VecDeque;
use std::env;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::scratch::Scratch;
use crate::{environment, wrappers};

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
    let log = File::options().create(true).append(true).open(scratch.log()).map_err(failed())?;
    let mut command = scratch.shell(script);
    prepare(&mut command, scratch);
    let both = log.try_clone().map_err(failed())?;
    command.stdin(Stdio::null()).stdout(log).stderr(both);
    let status = watch.run(&mut command, |mut child| child.wait()).map_err(failed())?;
    watch.check().map_err(failed())?;
    if status.success() {
        return Ok(());
    }
    let log = keep(scratch).map_err(failed())?;
    let last_lines = last_lines(&log).map_err(failed())?;
    Err(BuildError::CommandFailed {
        which,
        status: status.to_string(),
        last_lines,
        log,
        left_out: scratch.left_out().to_vec(),
    })
}

fn prepare(command: &mut Command, scratch: &Scratch) {
    environment::apply(command, scratch.environment());
    let mut path = vec![scratch.wrappers()];
    path.extend(env::var_os("PATH").iter().flat_map(env::split_paths));
    if let Ok(path) = env::join_paths(path) {
        command.env("PATH", path);
    }
    command.env("RUSTC_WRAPPER", scratch.wrappers().join(wrappers::CARGO_WRAPPER));
    // An external target directory may hold objects compiled with other flags.
    command.env_remove("CARGO_TARGET_DIR");
    command.env("TMPDIR", scratch.temporary());
}

/// Moves a log to where it outlives the scratch directory.
fn keep(scratch: &Scratch) -> std::io::Result<PathBuf> {
    let (mut kept, path) = scratch.persistent_file()?;
    std::io::copy(&mut File::open(scratch.log())?, &mut kept)?;
    Ok(path)
}

/// The last lines of a command's log.
pub(crate) fn last_lines(log: &Path) -> std::io::Result<String> {
    let mut last = VecDeque::new();
    for line in BufReader::new(File::open(log)?).split(b'\n') {
        if last.len() == LAST_LINES {
            last.pop_front();
        }
        last.push_back(line?);
    }
    let lines: Vec<String> = last.iter().map(|line| shortened(&String::from_utf8_lossy(line))).collect();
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
