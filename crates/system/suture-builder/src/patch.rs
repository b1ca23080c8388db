//! Applies the fix with the system's `patch`, which reads every diff format but not the encodings
//! of Windows shells.

use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use suture_os::command::{Leftovers, Run};

use crate::error::BuildError;
use crate::interrupt::Watch;

/// How many leading directories are taken off the names in a diff: `git diff` has one.
const STRIPS: [&str; 2] = ["-p1", "-p0"];
const NO_FILE: &str = "/dev/null";
const DIFF_TIMEOUT: Duration = Duration::from_mins(5);

/// Checks that the fix applies to `tree` without fuzz. Hunks may have moved.
pub(crate) fn check(watch: &Watch, tree: &Path, temporary: &Path, patch: &[u8]) -> Result<(), BuildError> {
    strip(watch, tree, temporary, patch).map(drop)
}

/// Applies the fix to `tree`.
pub(crate) fn apply(watch: &Watch, tree: &Path, temporary: &Path, patch: &[u8]) -> Result<(), BuildError> {
    let strip = strip(watch, tree, temporary, patch)?;
    let output = run(watch, tree, temporary, patch, &[strip])?;
    if output.status.success() { Ok(()) } else { Err(does_not_apply(&output)) }
}

/// The directory in which [`apply_and_keep`] leaves the files as they were. A new file is empty there.
pub(crate) fn originals(temporary: &Path) -> PathBuf {
    temporary.join("originals")
}

/// As [`apply`], and keeps the [`originals`].
pub(crate) fn apply_and_keep(
    watch: &Watch,
    tree: &Path,
    temporary: &Path,
    patch: &[u8],
) -> Result<(), BuildError> {
    crate::tree::remove(&originals(temporary)).map_err(BuildError::doing("running `patch`"))?;
    let (strip, prefix) =
        (strip(watch, tree, temporary, patch)?, format!("--prefix={}/", originals(temporary).display()));
    let output = run(watch, tree, temporary, patch, &[strip, "--backup", &prefix])?;
    if output.status.success() { Ok(()) } else { Err(does_not_apply(&output)) }
}

/// Takes a fix out again. It is one of a series, so its names begin with one directory.
pub(crate) fn undo(watch: &Watch, tree: &Path, temporary: &Path, patch: &[u8]) -> Result<(), BuildError> {
    let output = run(watch, tree, temporary, patch, &["-p1", "--reverse"])?;
    let failed = || std::io::Error::other("the build has changed a file of the last fix");
    if output.status.success() { Ok(()) } else { Err(BuildError::doing("taking a fix out again")(failed())) }
}

/// The diff between two versions of a file, of which one may be missing.
pub(crate) fn between(name: &str, [old, new]: &[PathBuf; 2]) -> Result<Vec<u8>, BuildError> {
    let sides = [("a", old), ("b", new)].map(|(side, path)| {
        if path.is_file() {
            (format!("{side}/{name}"), path.as_path())
        } else {
            (NO_FILE.to_owned(), Path::new(NO_FILE))
        }
    });
    let mut diff = Command::new("diff");
    diff.args(["--text", "--unified"]).args(sides.iter().flat_map(|(label, _)| ["--label", label]));
    let failed = |why| BuildError::doing("running `diff`")(std::io::Error::other(why));
    let mut run = Run::start(diff.args(sides.iter().map(|(_, path)| path)), DIFF_TIMEOUT, Leftovers::Kill)
        .map_err(failed)?;
    // It ends with 1 if the files differ.
    let run =
        if run.wait().map_err(failed)?.code() == Some(1) { run } else { run.succeed().map_err(failed)? };
    Ok(run.stdout.bytes())
}

/// Merges the change from the second text to the third into the first. `None` if they conflict.
pub fn merge(sides: [&[u8]; 3]) -> Result<Option<Vec<u8>>, BuildError> {
    let (merged, has_conflicts) = compare("diff3", &["--merge", "--show-overlap"], &sides)?;
    Ok((!has_conflicts).then_some(merged))
}

/// The lines that each hunk of a diff without context removes and adds, counted from 0.
pub fn hunks(sides: [&[u8]; 2]) -> Result<Vec<[Range<usize>; 2]>, BuildError> {
    let range = |word: &str| {
        let (first, len) = word.split_once(',').unwrap_or((word, "1"));
        let (first, len): (usize, usize) = (first.parse().ok()?, len.parse().ok()?);
        let start = first.checked_sub(len.min(1))?;
        Some(start..start + len)
    };
    let hunk = |line: &str| {
        let (removed, added) = line.strip_prefix("@@ -")?.strip_suffix(" @@")?.split_once(" +")?;
        Some([range(removed)?, range(added)?])
    };
    Ok(String::from_utf8_lossy(&compare("diff", &["--unified=0"], &sides)?.0)
        .lines()
        .filter_map(hunk)
        .collect())
}

/// The output of a program of diffutils for these texts, and whether it has exited with 1.
fn compare(program: &str, options: &[&str], sides: &[&[u8]]) -> Result<(Vec<u8>, bool), BuildError> {
    let unwritable = || BuildError::doing("writing a temporary file");
    let (directory, mut command) =
        (suture_os::files::private_directory().map_err(unwritable())?, Command::new(program));
    command.current_dir(&directory).arg("--text").args(options);
    for (at, text) in sides.iter().enumerate() {
        std::fs::write(directory.path().join(at.to_string()), text).map_err(unwritable())?;
        command.arg(at.to_string());
    }
    let failed = |why| BuildError::doing(format!("running `{program}`"))(std::io::Error::other(why));
    let mut run = Run::start(&mut command, DIFF_TIMEOUT, Leftovers::Kill).map_err(failed)?;
    if run.wait().map_err(failed)?.code() == Some(1) {
        return Ok((run.stdout.bytes(), true));
    }
    Ok((run.succeed().map_err(failed)?.stdout.bytes(), false))
}

fn strip(watch: &Watch, tree: &Path, temporary: &Path, patch: &[u8]) -> Result<&'static str, BuildError> {
    let mut first = None;
    for strip in STRIPS {
        let output = run(watch, tree, temporary, patch, &[strip, "--dry-run"])?;
        if output.status.success() && !output.stdout.is_empty() {
            return Ok(strip);
        }
        first.get_or_insert(output);
    }
    Err(first.as_ref().map_or(BuildError::PatchDoesNotApply { said: String::new() }, does_not_apply))
}

fn does_not_apply(output: &Output) -> BuildError {
    let said = [&output.stdout[..], &output.stderr[..]].concat();
    let said = String::from_utf8_lossy(&said).trim_end().to_owned();
    let said = if said.is_empty() { "it changes no file".to_owned() } else { said };
    BuildError::PatchDoesNotApply { said }
}

fn run(
    watch: &Watch,
    tree: &Path,
    temporary: &Path,
    patch: &[u8],
    options: &[&str],
) -> Result<Output, BuildError> {
    let failed = || BuildError::doing("running `patch`");
    let mut command = Command::new("patch");
    command.args(["--forward", "--batch", "--fuzz=0", "--no-backup-if-mismatch"]).args(options);
    command
        .env("TMPDIR", temporary)
        .current_dir(tree)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let wait = |mut child: Child| {
        if let Some(mut stdin) = child.stdin.take() {
            // `patch` may exit before it has read everything. Its status reports that.
            let _ = stdin.write_all(&suture_text::unmarked(patch));
        }
        child.wait_with_output()
    };
    watch.run(&mut command, wait).map_err(failed())
}
