//! Finds the commits of a fix in its release, when the advisory has no link to them.

use std::collections::BTreeSet;

use suture_advisory::incoming::words::{self, Change};
use suture_advisory::incoming::{FixLocation, mentions};
use suture_advisory::recipe::Commit;

use super::classes;
use super::reference::Reference;
use crate::commits::Described;

/// How commits were found.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Match {
    /// The release notes give them an id of the vulnerability.
    Id,
    /// They have the advisory's words, which is hardly a coincidence.
    Close,
    /// They are only the best guess.
    Loose,
}

/// Only those commits count that change a source file of the jar.
pub(super) fn find(all: &[Described], location: &FixLocation, reference: &Reference) -> (Vec<Commit>, Match) {
    let released = reference.changed_files();
    let sources: Vec<_> = all.iter().map(|own| own.changes(released.iter().copied())).collect();
    let noted = all.iter().zip(&sources).filter(|(own, sources)| {
        !sources.is_empty() && location.names.iter().any(|id| mentions(&own.notes, id))
    });
    let noted: Vec<_> = noted.map(|(own, _)| own.commit.clone()).collect();
    if !noted.is_empty() {
        return (noted, Match::Id);
    }
    let mut names: BTreeSet<_> = classes::named(&location.words, reference)
        .into_iter()
        .filter_map(|own| own.rsplit('/').next())
        .collect();
    let foreign = classes::foreign(&location.words, reference);
    names.extend(foreign.into_iter().filter(|name| !reference.files_with(name).is_empty()));
    let change = |(own, sources): (&Described, &Vec<&str>)| {
        let files = own.files.iter().filter(|file| file.extension().is_some_and(|end| end == "java"));
        Change {
            message: own.message.clone(),
            notes: own.notes.clone(),
            classes: files.filter_map(|file| Some(file.file_stem()?.to_str()?.to_owned())).collect(),
            is_in_jar: !sources.is_empty(),
        }
    };
    let changes: Vec<_> = all.iter().zip(&sources).map(change).collect();
    let (found, is_close) = words::matching(&location.words, &names, &changes);
    let found = found.into_iter().map(|at| all[at].commit.clone()).collect();
    (found, if is_close { Match::Close } else { Match::Loose })
}
