//! Fetches upstream's commits for the vulnerabilities of a distribution's package.
//!
//! No advisory names their functions, so somebody must vouch for a commit: Debian's tracker, or its own message.

use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::{FixLink, FixLocation};
use suture_builder::PortError;
use suture_builder::series::Commit;

use crate::commits::Repositories;

/// The commits of each vulnerability, or why they are not known.
pub struct PackageCommits {
    /// By the ids of the vulnerabilities.
    pub by_id: BTreeMap<String, Result<Vec<Commit>, String>>,
    /// Whether a download has failed, which may work another time.
    pub is_incomplete: bool,
}

impl PackageCommits {
    /// `releases` are upstream's running and fixed version.
    pub fn fetch(
        fixes: &BTreeMap<String, FixLocation>,
        releases: [&str; 2],
        on_step: &mut dyn FnMut(&str),
    ) -> Self {
        let mut repositories = Repositories::default();
        let tracked = fixes.values().flat_map(|fix| &fix.tracked).map(|commit| commit.repository.clone());
        let linked = fixes.values().flat_map(|fix| &fix.commits).map(FixLink::repository);
        let places = tracked.chain(linked).collect();
        let mut all = Self { by_id: BTreeMap::new(), is_incomplete: false };
        for (id, fix) in fixes {
            on_step(&format!("fetching the commits of {id}"));
            let commits = match commits(&mut repositories, &places, (id, fix), releases) {
                Ok(commits) if commits.is_empty() => {
                    Err("neither Debian's tracker nor the message of a commit names its fix".to_owned())
                }
                result => result.map_err(|error| {
                    all.is_incomplete = true;
                    error.to_string()
                }),
            };
            all.by_id.insert(id.clone(), commits);
        }
        all
    }
}

/// `places` are the repositories in which messages may name the vulnerability.
fn commits(
    repositories: &mut Repositories,
    places: &BTreeSet<String>,
    (id, fix): (&str, &FixLocation),
    [running, fixed]: [&str; 2],
) -> Result<Vec<Commit>, PortError> {
    let mut found = fix.tracked.clone();
    for repository in places {
        let [earlier, named] =
            [running, fixed].map(|release| repositories.naming(repository, &[id.to_owned()].into(), release));
        found.extend(named.into_iter().filter(|link| !earlier.contains(link)).filter_map(
            |link| match link {
                FixLink::Commit(commit) => Some(commit),
                FixLink::Review(_) => None,
            },
        ));
    }
    // An advisory's link may be another part of the fix, but by itself it proves nothing.
    for link in &fix.commits {
        match repositories.resolve(std::slice::from_ref(link), fixed) {
            Ok([inside, _]) if !found.is_empty() => found.extend(inside),
            Err(error @ PortError::NoCommit { .. }) => return Err(error),
            _ => {}
        }
    }
    let mut seen = BTreeSet::new();
    found.retain(|commit| seen.insert(commit.hash.clone()));
    let fetch = |commit| {
        let fetched = repositories.fetch(&commit)?;
        Ok(Commit { name: commit.to_string(), subject: fetched.subject, changes: fetched.changes })
    };
    found.into_iter().map(fetch).collect()
}
