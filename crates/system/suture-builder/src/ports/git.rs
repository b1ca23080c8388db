//! Reads other people's repositories with `git`, so that the user's mirrors and logins count. Nothing is checked out.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use suture_os::command::{Leftovers, succeed};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_mins(10);
/// A security fix is seldom merged long before its release.
const HISTORY_DEPTH: &str = "--depth=300";

/// The hashes and messages of commits, the oldest first.
pub(super) type History = Vec<(String, String)>;

/// A temporary bare repository.
pub(super) struct Git(TempDir);

impl Git {
    pub(super) fn new() -> Result<Self, String> {
        let git = Self(suture_os::files::private_directory().map_err(|error| error.to_string())?);
        git.run(&["init", "--quiet", "--bare", "--template="]).map(|_| git)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn run(&self, arguments: &[&str]) -> Result<Vec<u8>, String> {
        let mut git = Command::new("git");
        git.env("GIT_DIR", self.path()).envs([("GIT_TERMINAL_PROMPT", "0"), ("LC_ALL", "C")]);
        for variable in ["GIT_WORK_TREE", "GIT_OBJECT_DIRECTORY", "GIT_COMMON_DIR"] {
            git.env_remove(variable);
        }
        let run = succeed(git.args(arguments), TIMEOUT, Leftovers::Kill);
        run.map(|run| run.stdout.bytes()).map_err(|why| format!("`git` {why}"))
    }

    pub(super) fn text(&self, arguments: &[&str]) -> Result<String, String> {
        self.run(arguments).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The last commits before a release. It is empty if no tag ends with that version.
    pub(super) fn history(&self, repository: &str, version: &str) -> Result<History, String> {
        let version = version.trim_start_matches('v').trim_end_matches("+incompatible");
        let tags = self.text(&["ls-remote", "--tags", "--refs", "--", repository, &format!("*{version}")])?;
        let is_release = |tag: &&str| {
            let prefix = tag.strip_suffix(version).filter(|prefix| prefix.starts_with("refs/tags/"));
            prefix.is_some_and(|prefix| !prefix.ends_with(|last: char| last.is_ascii_digit() || last == '.'))
        };
        let Some(tag) = tags.split_whitespace().filter(is_release).min_by_key(|tag| tag.len()) else {
            return Ok(History::new());
        };
        self.run(&[
            "fetch",
            "--quiet",
            "--no-tags",
            HISTORY_DEPTH,
            "--filter=tree:0",
            "--",
            repository,
            tag,
        ])?;
        let log = self.text(&["rev-list", "--topo-order", "--reverse", "--format=%B%x00", "FETCH_HEAD"])?;
        let commits =
            log.split('\0').filter_map(|entry| entry.trim_start().strip_prefix("commit ")?.split_once('\n'));
        Ok(commits.map(|(hash, message)| (hash.to_owned(), message.to_owned())).collect())
    }
}
