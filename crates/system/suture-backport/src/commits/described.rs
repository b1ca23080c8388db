//! Lists the commits of one release, with all that tells what each is about.

use std::path::PathBuf;
use std::rc::Rc;

use suture_advisory::incoming::notes;
use suture_advisory::recipe::Commit;
use suture_builder::PortError;

use super::{Repositories, is_aside};
use crate::git::Git;

const NOTES_MAX: usize = 8;
const NOTES_BYTES_MAX: u64 = 4 << 20;

/// One commit of a release.
pub(crate) struct Described {
    pub(crate) commit: Commit,
    pub(crate) message: String,
    /// Its entries in the release notes.
    pub(crate) notes: String,
    /// The files that it changes. A merge has none.
    pub(crate) files: Vec<PathBuf>,
}

impl Described {
    /// Those of the `sources`, by their paths in a jar, that it changes.
    pub(crate) fn changes<'s>(&self, sources: impl Iterator<Item = &'s str>) -> Vec<&'s str> {
        sources.filter(|own| self.files.iter().any(|file| file.ends_with(own) && !is_aside(file))).collect()
    }
}

impl Repositories {
    /// The commits between two releases, with the notes of the `newest` one. There are none if either lacks its tag.
    pub(crate) fn described(
        &mut self,
        repository: &str,
        [before, release, newest]: [&str; 3],
    ) -> Result<Rc<[Described]>, PortError> {
        let key = [repository, before, release].map(str::to_owned);
        if let Some(known) = self.described.get(&key) {
            return Ok(Rc::clone(known));
        }
        let earlier = self.history(repository, &repository, before)?.clone();
        let mut all = self.history(repository, &repository, release)?.clone();
        all.retain(|(hash, _)| !earlier.is_empty() && earlier.iter().all(|(other, _)| other != hash));
        let Some(last) = all.last() else { return Ok(Rc::default()) };
        let newest = self.history(repository, &repository, newest)?.last().unwrap_or(last).0.clone();
        let (mut files, entries) = self.reach(repository, &repository, || {
            let git = Git::new(repository)?;
            Ok((
                git.changed_files(repository, &all)?,
                notes::entries(&read_notes(&git, repository, &newest)?),
            ))
        })?;
        let describe = |(hash, message): (String, String)| {
            let own = entries.iter().filter(|entry| entry.is_about(&message));
            Some(Described {
                commit: format!("{repository}/commit/{hash}").try_into().ok()?,
                notes: own.flat_map(|entry| [&entry.text, "\n"]).collect(),
                files: files.remove(&hash).unwrap_or_default(),
                message,
            })
        };
        Ok(Rc::clone(self.described.entry(key).or_insert(all.into_iter().filter_map(describe).collect())))
    }
}

fn read_notes(git: &Git, repository: &str, hash: &str) -> Result<String, String> {
    git.download_commit(repository, hash)?;
    let listed = git.text(&["ls-tree", "-r", "-z", hash])?;
    // Each entry is `MODE TYPE OBJECT`, a tab and a path.
    let entries = listed.split('\0').filter_map(|entry| entry.split_once(" blob ")?.1.split_once('\t'));
    let blobs: Vec<_> =
        entries.filter(|(_, path)| notes::is_notes(path)).map(|(blob, _)| blob).take(NOTES_MAX).collect();
    git.download_files(repository, &format!("{hash}^{{tree}}"), &|blob| blobs.contains(&blob))?;
    let mut all = String::new();
    for blob in blobs {
        if git.text(&["cat-file", "-s", blob])?.trim().parse().is_ok_and(|size: u64| size <= NOTES_BYTES_MAX)
        {
            all.extend([&git.text(&["cat-file", "blob", blob])?, "\n\n"]);
        }
    }
    Ok(all)
}
