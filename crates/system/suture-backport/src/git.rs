//! Reads other people's repositories with `git`, so that the user's mirrors count. Nothing is checked out.
//!
//! An advisory can link to any host. That host gets only HTTPS requests, and only the logins that are meant for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_os::command::Run;

use suture_builder::cleanup::{WorkDirectory, download};

const TIMEOUT: Duration = Duration::from_mins(10);
/// A host that is silent for a minute is given up.
const STALL: [&str; 2] = ["http.lowSpeedLimit=1", "http.lowSpeedTime=60"];
const DOWNLOAD_BYTES_MAX: u64 = 1 << 30;
/// A security fix is seldom merged long before its release.
const HISTORY_DEPTH: &str = "--depth=300";

const FETCH_WITHOUT_FILES: [&str; 5] =
    ["fetch", "--quiet", "--no-tags", "--no-auto-gc", "--filter=blob:none"];
/// Their hashes must fit on a command line.
const FILES_PER_REQUEST: usize = 2000;

/// A redirect may lead to these too.
const UNENCRYPTED: [&str; 2] = ["http", "ftp"];
/// Credential helpers that answer only for the hosts whose logins they have stored.
const HELPERS_BY_HOST: [&str; 3] = ["cache", "libsecret", "store"];
/// Overrides the settings of protocols.
const ALLOWED_PROTOCOLS: &str = "GIT_ALLOW_PROTOCOL";

/// The hashes and messages of commits, the oldest first.
pub(super) type History = Vec<(String, String)>;

/// A temporary bare repository that fetches from one address.
pub(super) struct Git {
    directory: WorkDirectory,
    /// The options that all commands get.
    options: Vec<String>,
    variables: Vec<(&'static str, String)>,
}

impl Git {
    pub(super) fn new(repository: &str) -> Result<Self, String> {
        let directory = suture_os::files::private_directory().map_err(|error| error.to_string())?;
        let mut git =
            Self { directory: WorkDirectory::new(directory), options: Vec::new(), variables: Vec::new() };
        for setting in STALL {
            git.set(setting.to_owned());
        }
        git.run(&["init", "--quiet", "--bare", "--template="])?;
        // The user has chosen a mirror, with its protocol.
        let address = git.text(&["ls-remote", "--get-url", "--", repository])?;
        if address.starts_with("https://") {
            git.require_encryption();
        }
        if address.trim_end() == repository {
            git.withhold_general_logins()?;
        }
        Ok(git)
    }

    fn set(&mut self, setting: String) {
        self.options.extend(["-c".to_owned(), setting]);
    }

    fn require_encryption(&mut self) {
        for protocol in UNENCRYPTED {
            self.set(format!("protocol.{protocol}.allow=never"));
        }
        if let Some(list) = std::env::var_os(ALLOWED_PROTOCOLS) {
            let list = list.to_string_lossy();
            let allowed: Vec<_> = list.split(':').filter(|name| !UNENCRYPTED.contains(name)).collect();
            self.variables.push((ALLOWED_PROTOCOLS, allowed.join(":")));
        }
    }

    /// Empties the lists of helpers and headers, and adds those helpers again that are limited to certain hosts.
    /// Git lets no general setting clear the headers for a certain host.
    fn withhold_general_logins(&mut self) -> Result<(), String> {
        let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let mut text = "[http]\nextraHeader =\n[credential]\nhelper =\n".to_owned();
        let settings = self.text(&["config", "--null", "--list"])?;
        for (key, helper) in settings.split('\0').filter_map(|entry| entry.split_once('\n')) {
            let Some(section) = key.strip_suffix(".helper") else { continue };
            let is_by_host =
                helper.split_whitespace().next().is_none_or(|name| HELPERS_BY_HOST.contains(&name));
            let section = match section.strip_prefix("credential.") {
                Some(address) => format!("credential \"{}\"", quoted(address)),
                None if section == "credential" && is_by_host => section.to_owned(),
                None => continue,
            };
            let _ = writeln!(text, "[{section}]\nhelper = \"{}\"", quoted(helper));
        }
        // A helper's text may hold a password, which other users could read on a command line.
        let file = self.path().join("logins");
        std::fs::write(&file, text).map_err(|error| error.to_string())?;
        self.set(format!("include.path={}", file.display()));
        self.variables.push(("GIT_ASKPASS", String::new()));
        Ok(())
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(super) fn run(&self, arguments: &[&str]) -> Result<Vec<u8>, String> {
        let mut git = Command::new("git");
        git.env("GIT_DIR", self.path()).envs([("GIT_TERMINAL_PROMPT", "0"), ("LC_ALL", "C")]);
        for variable in ["GIT_WORK_TREE", "GIT_OBJECT_DIRECTORY", "GIT_COMMON_DIR"] {
            git.env_remove(variable);
        }
        git.envs(self.variables.iter().cloned()).args(&self.options);
        let run = download(git.args(arguments), TIMEOUT, || self.fits());
        if !self.fits() {
            return Err(format!("its repository sends more than {} MiB", DOWNLOAD_BYTES_MAX >> 20));
        }
        run.and_then(Run::succeed).map(|run| run.stdout.bytes()).map_err(|why| format!("`git` {why}"))
    }

    fn fits(&self) -> bool {
        let files =
            walkdir::WalkDir::new(self.path()).into_iter().flatten().flat_map(|entry| entry.metadata());
        files.map(|file| file.len()).sum::<u64>() <= DOWNLOAD_BYTES_MAX
    }

    pub(super) fn text(&self, arguments: &[&str]) -> Result<String, String> {
        self.run(arguments).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Downloads a commit and its parents, without the contents of their files if the host can leave those out.
    pub(super) fn download_commit(&self, repository: &str, hash: &str) -> Result<(), String> {
        let name = format!("{hash}:refs/fixes/{hash}");
        self.run(&[&FETCH_WITHOUT_FILES[..], &["--depth=2", "--", repository, &name]].concat()).map(drop)
    }

    /// Downloads some contents of such a commit, or of a directory in it, together. Git would ask for each by itself when it is read.
    pub(super) fn download_files(
        &self,
        repository: &str,
        object: &str,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<(), String> {
        let listed = self.text(&["rev-list", "--objects", "--missing=print", "--quiet", object])?;
        let missing = listed.lines().filter_map(|line| line.strip_prefix('?'));
        let missing: Vec<_> = missing.filter(|blob| is_wanted(blob)).collect();
        // Otherwise the host would take it that all files of the known commits are here.
        let setting = ["-c", "fetch.negotiationAlgorithm=noop"];
        missing.chunks(FILES_PER_REQUEST).try_for_each(|blobs| {
            self.run(&[&setting[..], &FETCH_WITHOUT_FILES, &["--", repository], blobs].concat()).map(drop)
        })
    }

    /// The files that each of the last commits of a history changes, by its hash.
    pub(super) fn changed_files(
        &self,
        repository: &str,
        commits: &History,
    ) -> Result<BTreeMap<String, Vec<PathBuf>>, String> {
        let hashes: Vec<_> = commits.iter().map(|(hash, _)| &**hash).collect();
        let (depth, last) =
            (format!("--depth={}", hashes.len() + 1), hashes.last().copied().unwrap_or_default());
        self.run(&[&FETCH_WITHOUT_FILES[..], &[&depth, "--", repository, last]].concat())?;
        let log =
            ["log", "--no-walk", "--no-renames", "--no-show-signature", "--name-only", "--format=%x00%H"];
        let listed = self.text(&[&log[..], &hashes].concat())?;
        let entry = |text: &str| {
            let mut lines = text.lines().filter(|line| !line.is_empty());
            Some((lines.next()?.to_owned(), lines.map(PathBuf::from).collect()))
        };
        Ok(listed.split('\0').filter_map(entry).collect())
    }

    /// The hashes of the ancestors of all tags that have a version in their name.
    pub(super) fn released(&self, repository: &str) -> Result<BTreeSet<String>, String> {
        let tags = "refs/tags/*:refs/tags/*";
        self.run(&["fetch", "--quiet", "--no-tags", "--filter=tree:0", "--", repository, tags])?;
        let listed = self.text(&["rev-list", "--ignore-missing", "--tags=*[0-9][._][0-9]*"])?;
        Ok(listed.lines().map(str::to_owned).collect())
    }

    /// The last commits before a release. It is empty if that has no tag.
    pub(super) fn history(&self, repository: &str, version: &str) -> Result<History, String> {
        let tags = self.text(&["ls-remote", "--tags", "--refs", "--", repository])?;
        let Some(tag) = tag_of(version, &tags) else {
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

/// The tag of a release among those that `ls-remote` has listed. Older projects write `1.2.3` as `REL_1_2_3` or `NSD_1_2_3_REL`.
fn tag_of<'t>(version: &str, listed: &'t str) -> Option<&'t str> {
    let version = version.trim_start_matches('v').trim_end_matches("+incompatible");
    let find = |version: &str, separator: char| {
        let is_release = |tag: &&str| {
            let Some(name) = tag.strip_prefix("refs/tags/").map(str::to_lowercase) else { return false };
            let name = ["_rel", "_release"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(&name);
            name.strip_suffix(version).is_some_and(|prefix| {
                !prefix.ends_with('.')
                    && !prefix.trim_end_matches(separator).ends_with(|last: char| last.is_ascii_digit())
            })
        };
        listed.split_whitespace().filter(is_release).min_by_key(|tag| tag.len())
    };
    let version = version.to_lowercase();
    let plain = version.replace('.', "_");
    // OpenSSH has `V_10_0_P2` for 10.0p2.
    find(&version, '.').or_else(|| find(&plain, '_')).or_else(|| find(&plain.replace('p', "_p"), '_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_found_by_the_usual_forms_of_tags() {
        let all = [
            ("v1.6.0", "v1.6.0"),
            ("1.0.8", "bzip2-1.0.8"),
            ("4.1.9.Final", "netty-4.1.9.Final"),
            ("17.6", "REL_17_6"),
            ("8.14.1", "curl-8_14_1"),
            ("4.12.0", "NSD_4_12_0_REL"),
            ("10.0p2", "V_10_0_P2"),
            ("1.1.1w", "OpenSSL_1_1_1w"),
        ];
        let listed =
            all.map(|(_, tag)| format!("0123\trefs/tags/{tag}\n")).concat() + "0123\trefs/tags/api/v1.6.0\n";
        for (version, tag) in all {
            assert_eq!(tag_of(version, &listed), Some(&*format!("refs/tags/{tag}")));
        }
        for part in ["6.0", "7.6", "14.1", "12.0", "10.0", "1.1.1"] {
            assert_eq!(tag_of(part, &listed), None, "{part}");
        }
    }
}
