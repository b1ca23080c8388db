//! Cases on disk: `DIR/ID/case.toml` and `DIR/ID/timeline.jsonl`.
//!
//! A new case is written to a temporary directory and renamed into place. A change replaces the
//! case and then the timeline, each atomically. A crash in between leaves the timeline without its
//! last entry: the change is kept, and shows as a manual edit. A lock on the directory serializes
//! concurrent changes.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::Failure;
use crate::audit::act::{self, Act};
use crate::files;
use suture_audit_log::Subject;
use suture_case::names::CaseId;
use suture_case::read::CASE_BYTES_MAX;
use suture_case::timeline::{TIMELINE_BYTES_MAX, Timeline, TimelineEntry};
use suture_case::values::{Digest, Moment};
use suture_case::{Case, CaseError};

use super::unusable;

/// The file that makes a directory a case.
pub(crate) const CASE: &str = "case.toml";
const TIMELINE: &str = "timeline.jsonl";
/// The prefix of a case directory under construction. `list` skips it.
const UNFINISHED: &str = ".new-";

/// The directory of all cases.
pub struct Store<'a> {
    directory: &'a Path,
}

/// A case with its files.
pub struct Stored {
    /// Its directory.
    pub directory: PathBuf,
    /// Its facts.
    pub case: Case,
    /// Who has changed it, and when.
    pub timeline: Timeline,
    text: String,
    /// SHA-256 of the bytes of `case.toml`, whose encoding may differ from `text`.
    digest: Digest,
    /// The directory lock, held while the case may be changed.
    lock: Option<File>,
}

impl Stored {
    /// Whether `case.toml` has changed since the last timeline entry.
    pub fn is_edited_by_hand(&self) -> bool {
        self.timeline.acts().last().is_none_or(|act| act.case != self.digest)
    }

    /// Saves `case`, and appends `entry` to the timeline.
    pub fn change(self, case: &Case, entry: TimelineEntry, act: &Act) -> Result<Self, Failure> {
        let (case_path, timeline_path) = (self.directory.join(CASE), self.directory.join(TIMELINE));
        let text = case.edit(&self.text).map_err(|error| unusable(&case_path, &error))?;
        // Parse before writing: an unreadable file must not replace a readable one.
        if Case::parse(&text).as_ref() != Ok(case) {
            return Err(Failure::unexpected(format!("`{}` can't be edited", case_path.display()))
                .why("the edited text does not say what it should; nothing was changed")
                .help("report this as a fault of suture, with the file"));
        }
        let mut timeline = self.timeline;
        let digest = Digest::of(text.as_bytes());
        let entry = TimelineEntry { case: digest.clone(), ..entry };
        timeline.append(entry).map_err(|error| unusable(&timeline_path, &error))?;
        act.ignore_interruptions();
        files::write(&case_path, text.as_bytes())?;
        files::write(&timeline_path, timeline.text().as_bytes())?;
        sync(&self.directory);
        Ok(Self { directory: self.directory, case: case.clone(), timeline, text, digest, lock: self.lock })
    }

    /// The case as a subject for the audit log. Others read the log, so an embargoed id is omitted.
    pub fn subject(&self) -> Subject {
        let now = jiff::Timestamp::now().as_second();
        let is_secret = self.case.embargo_until.is_some_and(|until| until.unix_s() > now);
        let id = (!is_secret).then(|| self.case.id.to_string());
        Subject { id, ..Subject::digest("case", self.digest.as_str()) }
    }

    /// The digest of the last timeline entry, for the audit log. That entry names its author, and
    /// is chained to all earlier ones.
    pub fn last_act(&self) -> Option<Subject> {
        let last = self.timeline.text().lines().next_back();
        last.map(|line| act::content("timeline", line.as_bytes()))
    }

    /// The time of the last timeline entry.
    pub fn changed_at(&self) -> Moment {
        self.timeline.acts().last().map_or(self.case.opened, |act| act.at)
    }
}

impl<'a> Store<'a> {
    /// The cases in `directory`, which need not exist yet.
    pub fn at(directory: &'a Path) -> Self {
        Self { directory }
    }

    /// The ids of all directories with a `case.toml`, in ascending order.
    pub fn ids(&self) -> Result<Vec<CaseId>, Failure> {
        let unreadable = |error: std::io::Error| {
            Failure::usage(format!("the cases in `{}` can't be listed", self.directory.display()))
                .why(&error)
                .help("name the directory of the cases with --cases, or open one with `suture case new`")
        };
        let mut ids = Vec::new();
        for entry in fs::read_dir(self.directory).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let id = entry.file_name().to_str().and_then(|name| name.parse::<CaseId>().ok());
            if let Some(id) = id.filter(|_| entry.path().join(CASE).exists()) {
                ids.push(id);
            }
        }
        ids.sort_unstable();
        Ok(ids)
    }

    /// Fails if the id is taken.
    pub fn refuse_existing(&self, id: &CaseId) -> Result<(), Failure> {
        if self.path(id).exists() { Err(self.existing(id)) } else { Ok(()) }
    }

    fn existing(&self, id: &CaseId) -> Failure {
        Failure::usage(format!("`{}` is there already", self.path(id).display()))
            .help(format!("`suture case classify {id}` changes it; a new case needs another id"))
    }

    /// Reads a case.
    pub fn open(&self, id: &CaseId) -> Result<Stored, Failure> {
        self.read(id, None)
    }

    /// Locks and reads a case.
    pub fn open_to_change(&self, id: &CaseId) -> Result<Stored, Failure> {
        let directory = self.path(id);
        if !directory.join(CASE).exists() {
            return self.open(id);
        }
        let lock = File::open(&directory).and_then(|file| file.lock().map(|()| file));
        let lock = lock.map_err(|error| {
            Failure::unexpected(format!("`{}` can't be locked", directory.display())).why(&error)
        })?;
        self.read(id, Some(lock))
    }

    /// Writes a new case atomically.
    pub fn create(&self, case: &Case, entry: TimelineEntry, act: &Act) -> Result<Stored, Failure> {
        let target = self.path(&case.id);
        let unwritable = |error: &std::io::Error| {
            let (why, help) = files::obstacle(&target, error);
            Failure::unexpected(format!("`{}` can't be written", target.display()))
                .why(&why)
                .help(format!("{help} with --cases"))
        };
        let text = case.to_text().map_err(|error| unusable(&target.join(CASE), &error))?;
        let mut timeline = Timeline::default();
        let digest = Digest::of(text.as_bytes());
        let entry = TimelineEntry { case: digest.clone(), ..entry };
        timeline.append(entry).map_err(|error| unusable(&target.join(TIMELINE), &error))?;
        act.ignore_interruptions();
        fs::create_dir_all(self.directory).map_err(|error| unwritable(&error))?;
        let unfinished = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o777))
            .tempdir_in(self.directory)
            .map_err(|error| unwritable(&error))?;
        files::write(&unfinished.path().join(CASE), text.as_bytes())?;
        files::write(&unfinished.path().join(TIMELINE), timeline.text().as_bytes())?;
        // Fails if another process was faster: `rename` does not replace a non-empty directory.
        fs::rename(unfinished.path(), &target).map_err(|error| match error.kind() {
            ErrorKind::DirectoryNotEmpty | ErrorKind::AlreadyExists => self.existing(&case.id),
            _ => unwritable(&error),
        })?;
        // The directory was renamed, so there is nothing to clean up.
        let _ = unfinished.keep();
        sync(self.directory);
        Ok(Stored { directory: target, case: case.clone(), timeline, text, digest, lock: None })
    }

    fn read(&self, id: &CaseId, lock: Option<File>) -> Result<Stored, Failure> {
        let directory = self.path(id);
        let (case_path, timeline_path) = (directory.join(CASE), directory.join(TIMELINE));
        if !case_path.exists() {
            return Err(Failure::usage(format!("there is no case `{id}` in `{}`", self.directory.display()))
                .help("`suture case list` shows those that are there; --cases names another directory"));
        }
        let content = files::read_bytes_up_to(&case_path, "the case", CASE_BYTES_MAX as u64)?;
        let text = files::text(&case_path, "the case", &content)?;
        let case = Case::parse(&text).map_err(|error| unusable(&case_path, &error))?;
        if case.id != *id {
            let what = format!("the case in the directory `{id}` calls itself `{}`", case.id);
            let error = CaseError { line: 1, column: 1, what, help: "make both the same".to_owned() };
            return Err(unusable(&case_path, &error));
        }
        let acts = files::read_text_up_to(&timeline_path, "the timeline", TIMELINE_BYTES_MAX as u64)?;
        let timeline = Timeline::parse(&acts).map_err(|error| unusable(&timeline_path, &error))?;
        Ok(Stored { directory, case, timeline, text, digest: Digest::of(&content), lock })
    }

    fn path(&self, id: &CaseId) -> PathBuf {
        self.directory.join(id.as_str())
    }
}

/// Syncs a directory so that its entries survive a power cut, if the file system supports that.
fn sync(directory: &Path) {
    let _ = File::open(directory).and_then(|directory| directory.sync_all());
}
