//! Finds, reads and appends to statements files, without ever losing a line.
//!
//! The size limit for appending is higher than the limit for decisions. Filling a file therefore
//! can't keep a statement out: a file that full is refused.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_audit_store::lock_within;
use suture_trust::{
    Digest, Envelope, FILE_LEN_MAX, LimitExceeded, Lines, TrustRoot, WRITTEN_LEN_MAX, is_untrusted, lines,
    read_lines, read_lines_for,
};

use crate::{Failure, files};

/// The name of the file that holds a trust root in its directory.
const ROOT_FILE: &str = "root.toml";
/// The longest wait for the directory lock. Each writer holds it for a few syncs.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(10);
/// Longest file that is pruned, in bytes.
const PRUNED_LEN_MAX: u64 = 1 << 30;

/// A statements file: either named by the user, or next to its subject.
#[derive(Debug, Clone)]
pub struct StatementFile {
    path: PathBuf,
    is_named: bool,
}

impl StatementFile {
    /// The file that is named, or else the one beside `file`.
    pub fn of(file: &Path, named: Option<&Path>) -> Self {
        match named {
            Some(named) => Self { path: named.to_owned(), is_named: true },
            None => Self { path: beside(file), is_named: false },
        }
    }

    /// A statements file that need not exist.
    pub fn perhaps(path: PathBuf) -> Self {
        Self { path, is_named: false }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads all statements. A missing file counts as empty, unless the user named it.
    pub fn read(&self) -> Result<Lines, Failure> {
        read_lines(&self.content(FILE_LEN_MAX)?).map_err(|error| {
            Failure::usage(self.unusable()).why(&error).help(
                "give --trust DIR to ignore lines of unknown signers; `suture statements FILE --trust DIR --prune` removes them",
            )
        })
    }

    /// Reads the statements to verify against `root`. An oversized file is refused, as its content
    /// is unknown.
    pub fn read_for(&self, root: &TrustRoot) -> Result<Lines, Failure> {
        let too_much = |error: LimitExceeded| {
            Failure::refused(self.unusable()).with_code("statements-too-long").why(&error).help(PRUNE)
        };
        let length = fs::metadata(&self.path).map_or(0, |metadata| metadata.len());
        if length > FILE_LEN_MAX as u64 {
            return Err(too_much(LimitExceeded::Bytes(usize::try_from(length).unwrap_or(usize::MAX))));
        }
        read_lines_for(&self.content(FILE_LEN_MAX)?, root).map_err(too_much)
    }

    /// Calls `look` for every line, with no limit on their number. It gets `None` for an invalid
    /// envelope.
    pub fn each(&self, mut look: impl FnMut(Option<&Envelope>)) -> Result<(), Failure> {
        let content = self.content(WRITTEN_LEN_MAX)?;
        lines(&content).for_each(|(_, envelope)| look(envelope.as_ref().ok()));
        Ok(())
    }

    /// Returns a message if the file doesn't exist.
    pub fn absent(&self) -> Option<String> {
        self.is_absent().then(|| format!("there is no statements file `{}`", self.path.display()))
    }

    /// Fails if the user named a file that doesn't exist, even if it won't be read.
    pub fn require_exists(&self) -> Result<(), Failure> {
        match self.absent().filter(|_| self.is_named) {
            None => Ok(()),
            Some(absent) => {
                Err(Failure::usage(absent).help("name one that is there, or leave --statements out"))
            }
        }
    }

    fn is_absent(&self) -> bool {
        fs::metadata(&self.path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    fn content(&self, limit: usize) -> Result<Vec<u8>, Failure> {
        self.require_exists()?;
        if self.is_absent() {
            return Ok(Vec::new());
        }
        files::read_lines_up_to(&self.path, "the statements file", limit as u64)
    }

    fn unusable(&self) -> String {
        format!("the statements file `{}` can't be used", self.path.display())
    }
}

/// The help text for a file that untrusted signers have filled.
const PRUNE: &str =
    "`suture statements FILE --trust DIR --prune` removes the lines that no key of the trust root has signed";

/// The default path of the statements about `file` (in-toto, `bundle.md`, "File naming
/// convention").
pub fn beside(file: &Path) -> PathBuf {
    with_suffix(file, ".intoto.jsonl")
}

/// The default path of the signed verification summary of `file`.
pub fn summary_beside(file: &Path) -> PathBuf {
    with_suffix(file, ".vsa.intoto.jsonl")
}

/// Appends `suffix` to the file name.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// The trust root in `path`, a directory with a `root.toml` or that file.
pub fn read_root(path: &Path) -> Result<TrustRoot, Failure> {
    let path = if path.is_dir() { path.join(ROOT_FILE) } else { path.to_owned() };
    let text = files::read_text(&path, "the trust root")?;
    TrustRoot::parse(&text).map_err(|error| {
        Failure::usage(format!("the trust root `{}` can't be used", path.display()))
            .why(&error)
            .help("`suture help trust-root-format` describes the format")
    })
}

/// Appends envelopes to `path`, skipping exact duplicates. Concurrent appends are safe. The file is
/// replaced atomically, so a failed write leaves the old one.
pub fn append(path: &Path, envelopes: &[Envelope]) -> Result<(), Failure> {
    let added = envelopes.iter().map(added_line).collect::<Result<Vec<_>, _>>()?;
    rewrite(path, WRITTEN_LEN_MAX as u64, |mut content| {
        let mut is_there = vec![false; envelopes.len()];
        for (_, line) in lines(&content) {
            let Ok(line) = line else { continue };
            envelopes.iter().zip(&mut is_there).for_each(|(new, is_there)| *is_there |= *new == line);
        }
        if content.last().is_some_and(|last| *last != b'\n') {
            content.push(b'\n');
        }
        for (line, _) in added.iter().zip(is_there).filter(|(_, is_there)| !is_there) {
            content.extend_from_slice(line.as_bytes());
            content.push(b'\n');
        }
        if content.len() > WRITTEN_LEN_MAX {
            let why = format!("with what is added it would be longer than {} MiB", WRITTEN_LEN_MAX >> 20);
            return Err(Failure::usage(format!("the statements file `{}` is full", path.display()))
                .why(&why)
                .help(PRUNE));
        }
        Ok(content)
    })
}

/// Removes the lines that no key of `root` can have signed, and returns their payload digests. All
/// other lines stay, even damaged ones.
pub fn prune(path: &Path, root: &TrustRoot) -> Result<Vec<Digest>, Failure> {
    let mut gone = Vec::new();
    rewrite(path, PRUNED_LEN_MAX, |content| {
        let mut kept = Vec::with_capacity(content.len());
        for line in content.split_inclusive(|byte| *byte == b'\n') {
            match lines(line).next() {
                Some((_, Ok(envelope))) if is_untrusted(root, &envelope) => {
                    gone.push(Digest::of(&envelope.payload));
                }
                _ => kept.extend_from_slice(line),
            }
        }
        Ok(kept)
    })?;
    Ok(gone)
}

/// Serializes an envelope and checks that it can be parsed again.
fn added_line(envelope: &Envelope) -> Result<String, Failure> {
    let line = envelope.to_json();
    match Envelope::parse(1, line.as_bytes()) {
        Ok(read) => {
            assert_eq!(read, *envelope, "what is written is read again as it is");
            Ok(line)
        }
        Err(error) => {
            Err(Failure::usage("the statement can't be written").why(&error.why).help("shorten it"))
        }
    }
}

/// Replaces the content of a file of statements, which may not be there yet, by what `change` makes
/// of it.
fn rewrite(
    path: &Path,
    limit: u64,
    change: impl FnOnce(Vec<u8>) -> Result<Vec<u8>, Failure>,
) -> Result<(), Failure> {
    // A link to the file goes on pointing to it.
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let failed = |error: io::Error| {
        let (why, help) = files::obstacle(&path, &error);
        Failure::unexpected(format!("the statements file `{}` can't be written", path.display()))
            .why(&why)
            .help(format!("nothing was changed; {help} with --statements"))
    };
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // Lock the directory, because the file itself is replaced. The lock lasts until the end of the
    // scope.
    let lock = File::open(directory).and_then(|file| lock_within(file, LOCK_WAIT_MAX)).map_err(failed)?;
    let lock = lock.ok_or_else(|| busy(&path, directory))?;
    let before = match fs::metadata(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Ok(metadata) if metadata.len() > limit => {
            let help =
                if limit < PRUNED_LEN_MAX { PRUNE } else { "remove the lines of unknown signers by hand" };
            return Err(Failure::usage(format!("the statements file `{}` can't be used", path.display()))
                .why(&format!("it is longer than {} MiB", limit >> 20))
                .help(help));
        }
        _ => files::read_lines_up_to(&path, "the statements file", limit)?,
    };
    let content = change(before)?;
    suture_os::files::replace(&path, |file| file.write_all(&content))
        .and_then(|()| lock.sync_all())
        .map_err(failed)
}

fn busy(path: &Path, directory: &Path) -> Failure {
    let waited =
        format!("another process has had `{}` locked for {} s", directory.display(), LOCK_WAIT_MAX.as_secs());
    Failure::unexpected(format!("the statements file `{}` can't be written", path.display()))
        .why(&waited)
        .help("nothing was changed; wait for that process or end it (`fuser DIRECTORY` shows which), or name another directory with --statements")
}
