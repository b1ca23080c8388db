//! Guards every `-o`: an existing file is replaced only by one of the same kind, and never if it is
//! an input of the command.
//!
//! The path is checked before the work begins, and again when the file is written.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use suture_audit_log::{ConsistencyFile, EXPORT_HEADER, ProofFile};
use suture_delta::format;
use suture_host::Failure;
use suture_host::files;

/// How many bytes of a text are searched for the marker of its kind. Suture writes none longer.
const TEXT_BYTES_MAX: u64 = 16 << 20;

/// The kind of an output file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The difference between two builds.
    Delta,
    /// Deltas with their documents.
    Bundle,
    /// The diff of the patches that a delta has.
    Fix,
    /// The file of a full update.
    Update,
    /// A linked program or library.
    Build,
    /// All entries of an audit log.
    LogExport,
    /// The state of an audit log, signed.
    Checkpoint,
    /// A proof that an entry is in an audit log.
    EntryProof,
    /// A proof that an audit log extends an earlier state.
    ConsistencyProof,
    /// An advisory in one of its formats.
    Advisory,
    /// A dossier or a runbook, rendered.
    Paper,
    /// The report on a rollout, or one of its plots.
    Report,
}

impl Kind {
    /// The name for messages, with its article.
    fn name(self) -> &'static str {
        match self {
            Self::Delta => "a delta",
            Self::Bundle => "a bundle",
            Self::Build => "a linked program or library",
            Self::LogExport => "an exported audit log",
            Self::Checkpoint => "a checkpoint of an audit log",
            Self::EntryProof | Self::ConsistencyProof => "a proof from an audit log",
            Self::Advisory => "a rendered advisory",
            Self::Paper => "a rendered dossier",
            Self::Fix => "a diff that Suture has written",
            Self::Update => "a full update",
            Self::Report => "a report on a rollout",
        }
    }

    /// How much of a file has to be read to know whether it is of this kind.
    fn bytes_to_read(self) -> u64 {
        const HEAD: u64 = 4096;
        match self {
            Self::Delta => format::FILE_BYTES_MAX as u64,
            Self::Advisory | Self::Paper | Self::Report => TEXT_BYTES_MAX,
            _ => HEAD,
        }
    }

    /// Whether a file with this content, or this beginning, is of this kind.
    fn is_one(self, content: &[u8]) -> bool {
        let text = || String::from_utf8_lossy(content);
        let has = |marks: &[&str]| marks.iter().any(|mark| text().contains(mark));
        match self {
            Self::Delta => format::is_one(content),
            Self::Bundle => suture_bundle::begins_like_a_bundle(content),
            Self::Fix => content.starts_with(b"--- a/") || content.starts_with(b"--- /dev/null"),
            Self::Update => suture_bundle::update::Update::is_one(content),
            Self::Build => is_linked(content) || suture_classes::jar::is_one(content),
            Self::LogExport => content.starts_with(EXPORT_HEADER.as_bytes()),
            // Three lines, an empty one, and signatures (C2SP tlog-checkpoint, signed-note).
            Self::Checkpoint => text().split("\n\n").nth(1).is_some_and(|rest| rest.starts_with("\u{2014} ")),
            Self::EntryProof => ProofFile::is_one(content),
            Self::ConsistencyProof => ConsistencyFile::is_one(content),
            Self::Advisory => has(&[
                "\"csaf_version\"",
                "\"schema_version\"",
                "openvex.dev/ns",
                "## Which versions",
                "<h2>Which versions",
            ]),
            Self::Paper => has(&["content=\"suture\"", "# Runbook: ", "| Consensus class |"]),
            Self::Report => has(&[suture_fleet::report::MARK, "\"time_to_protect\":["]),
        }
    }
}

/// `ET_EXEC` or `ET_DYN`.
fn is_linked(content: &[u8]) -> bool {
    content.starts_with(b"\x7fELF") && content.get(16).is_some_and(|kind| matches!(kind, 2 | 3))
}

/// Where a command writes its result.
#[derive(Debug, Clone)]
pub(crate) struct Output {
    path: PathBuf,
    kind: Kind,
}

impl Output {
    /// Refuses a path that holds another kind of file, is one of `inputs`, or can't be written.
    pub(crate) fn new<'p>(
        path: &Path,
        kind: Kind,
        inputs: impl IntoIterator<Item = &'p Path>,
    ) -> Result<Self, Failure> {
        if inputs.into_iter().any(|input| is_same(input, path)) {
            return Err(taken(path, "the command reads it"));
        }
        let output = Self { path: path.to_owned(), kind };
        output.check()?;
        Ok(output)
    }

    /// The path as it was given.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the result atomically.
    pub(crate) fn write(&self, content: &[u8]) -> Result<(), Failure> {
        self.check()?;
        files::write(&self.path, content)
    }

    fn check(&self) -> Result<(), Failure> {
        let Ok(metadata) = self.path.metadata() else { return files::check_directory_of(&self.path) };
        if metadata.is_dir() {
            return Err(taken(&self.path, "it is a directory"));
        }
        // An empty file has nothing to lose, and a device or pipe is written to, not replaced.
        if !metadata.is_file() || metadata.len() == 0 {
            return Ok(());
        }
        let mut content = Vec::new();
        let read = File::open(&self.path)
            .and_then(|file| file.take(self.kind.bytes_to_read()).read_to_end(&mut content));
        if let Err(error) = read {
            return Err(taken(&self.path, &format!("it can't be read: {error}")));
        }
        if self.kind.is_one(&content) {
            return Ok(());
        }
        Err(taken(&self.path, &format!("it is not {}, so it would be lost", self.kind.name())))
    }
}

fn taken(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("`{}` is not overwritten", path.display()))
        .why(why)
        .help("name another file with -o, or remove this one first")
}

/// Whether two paths lead to one file, also by links.
fn is_same(one: &Path, other: &Path) -> bool {
    let (Ok(one), Ok(other)) = (one.metadata(), other.metadata()) else { return false };
    one.is_file() && (one.dev(), one.ino()) == (other.dev(), other.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_knows_its_own_files_and_no_others() {
        let samples: [(Kind, &[u8]); 8] = [
            (Kind::Build, b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x03\0"),
            (Kind::LogExport, b"suture-audit-log@v1\n"),
            (Kind::Checkpoint, "example.org/log\n3\nabc=\n\n\u{2014} example.org/log abc=\n".as_bytes()),
            (Kind::EntryProof, b"c2sp.org/tlog-proof@v1\nindex 3\n"),
            (Kind::ConsistencyProof, b"old 3\nabc=\n"),
            (Kind::Advisory, b"# A hole\n\n## Which versions\n"),
            (Kind::Report, b"# Report\n<!-- suture report -->\n"),
            (Kind::Paper, b"# Runbook: a fix\n"),
        ];
        let others: [&[u8]; 4] =
            [b"int main(void) { return 0; }\n", b"# Notes\n", b"{}\n", b"--- a/x.c\n+++ b/x.c\n"];
        for (kind, own) in samples {
            assert!(kind.is_one(own), "{kind:?}");
            for (other, sample) in samples.iter().filter(|(other, _)| *other != kind) {
                assert!(!kind.is_one(sample), "{kind:?} takes {other:?}");
            }
            assert!(others.iter().all(|other| !kind.is_one(other)), "{kind:?}");
        }
    }
}
