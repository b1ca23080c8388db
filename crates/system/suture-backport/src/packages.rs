//! Fetches upstream's commits for the vulnerabilities of a distribution's package.
//!
//! No advisory names their functions, so somebody must vouch for a commit: Debian's tracker, or its own message.

use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::FixLocation;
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
        let mut repositories = Repositories::with_all_tests();
        let places = fixes.values().flat_map(FixLocation::repositories).collect();
        let mut all = Self { by_id: BTreeMap::new(), is_incomplete: false };
        for (id, fix) in fixes {
            on_step(&format!("fetching the commits of {id}"));
            let commits =
                commits(&mut repositories, &places, (id, fix), releases, on_step).unwrap_or_else(|error| {
                    all.is_incomplete = true;
                    Err(error.to_string())
                });
            all.by_id.insert(id.clone(), commits);
        }
        all
    }
}

/// `places` are the repositories in which messages may name the vulnerability.
/// The outer error is a failed download, and the inner one says why no commit is known.
fn commits(
    repositories: &mut Repositories,
    places: &BTreeSet<String>,
    (id, fix): (&str, &FixLocation),
    [running, fixed]: [&str; 2],
    on_step: &mut dyn FnMut(&str),
) -> Result<Result<Vec<Commit>, String>, PortError> {
    let (mut found, mut unread, mut is_searched) = (fix.tracked.clone(), Vec::new(), false);
    for repository in places {
        match [running, fixed]
            .map(|release| repositories.naming(repository, &[id.to_owned()].into(), release))
        {
            [Ok(earlier), Ok(named)] => {
                is_searched |= named.is_some();
                if named.is_none() && fix.tracked.iter().any(|own| own.repository == *repository) {
                    on_step(&format!(
                        "{repository} has no tag for {fixed}, so no commits beside the tracker's are known"
                    ));
                }
                found.extend(
                    named.into_iter().flatten().filter(|own| earlier.iter().flatten().all(|old| old != own)),
                );
            }
            [Err(error), _] | [_, Err(error)] => unread.push((repository, error)),
        }
    }
    // A history that can't be read may name the fix, or another part of it.
    let matters = |repository: &String| {
        found.iter().any(|own| own.repository == *repository) || found.is_empty() && !is_searched
    };
    if let Some((_, error)) = unread.into_iter().find(|(repository, _)| matters(repository)) {
        return Err(error);
    }
    // An advisory's link may be another part of the fix, but by itself it proves nothing.
    for link in &fix.commits {
        match repositories.resolve(std::slice::from_ref(link), fixed) {
            Ok([inside, _]) if !found.is_empty() => found.extend(inside),
            Err(error @ PortError::NoCommit { .. }) => return Err(error),
            _ => {}
        }
    }
    if found.is_empty() {
        return Ok(Err(match places.first().filter(|_| !is_searched) {
            Some(repository) => {
                format!("Debian's tracker doesn't name its fix, and {repository} has no tag for {fixed}")
            }
            None => "neither Debian's tracker nor the message of a commit names its fix".to_owned(),
        }));
    }
    let mut seen = BTreeSet::new();
    found.retain(|commit| seen.insert(commit.hash.clone()));
    let fetch = |commit| {
        let fetched = repositories.fetch(&commit)?;
        Ok(Commit { name: commit.to_string(), subject: fetched.subject, changes: fetched.changes })
    };
    found.into_iter().map(fetch).collect::<Result<_, _>>().map(Ok)
}
