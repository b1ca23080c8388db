//! Finds the updates that advisories name for Go modules, crates and jars.

use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::{Published, Standing, compare};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};

use crate::update::{Hole, Step, Target, Update};

/// The name of an ecosystem in OSV, if advisories are what tells of its updates.
pub fn ecosystem(own: Ecosystem) -> Option<&'static str> {
    match own {
        Ecosystem::Go => Some("Go"),
        Ecosystem::Maven => Some("Maven"),
        Ecosystem::Cargo => Some("crates.io"),
        Ecosystem::Debian | Ecosystem::Other => None,
    }
}

/// What an advisory says about a vulnerability.
pub fn hole(advisory: &Published) -> Hole {
    let vectors = advisory
        .cvss_v3
        .iter()
        .map(ToString::to_string)
        .chain(advisory.cvss_v4.iter().map(ToString::to_string));
    Hole {
        title: advisory.title.clone(),
        severity: advisory.rating().unwrap_or_default().to_owned(),
        vectors: vectors.collect(),
    }
}

/// One update for each program and each jar. It has all fixes so far, so that its patch can replace an earlier one.
pub fn updates(files: &[&LoadedFile], advisories: &[Published]) -> Vec<Update> {
    let mut all = BTreeMap::<String, Update>::new();
    for file in files {
        let mut holes = BTreeMap::new();
        let steps: Vec<_> =
            file.components.iter().flat_map(|own| steps(own, advisories, &mut holes)).collect();
        if steps.is_empty() {
            continue;
        }
        let subject = plain(match file.components.as_slice() {
            [jar] if jar.ecosystem == Ecosystem::Maven => jar.name.rsplit(':').next().unwrap_or_default(),
            _ => file.name(),
        });
        let update = all.entry(subject.clone()).or_insert_with(|| Update { subject, ..Update::default() });
        update.holes.append(&mut holes);
        update.targets.push(Target { path: file.path.clone(), build: file.build.clone(), steps });
    }
    all.into_values().map(described).collect()
}

fn described(update: Update) -> Update {
    let version = |step: &Step| {
        let (name, to) = (step.from.name.rsplit(['/', ':']).next()?, step.to.as_ref()?);
        Some(if plain(name) == update.subject { to.clone() } else { format!("{name} {to}") })
    };
    let to = Vec::from_iter(update.steps().filter_map(version).collect::<BTreeSet<_>>()).join(", ");
    let log = update.holes.iter().map(|(id, hole)| format!("{id}: {}", hole.title)).collect();
    Update { to, log, ..update }
}

/// The step to the first version with all published fixes, and one for what stays open there.
fn steps(from: &Component, advisories: &[Published], holes: &mut BTreeMap<String, Hole>) -> Vec<Step> {
    let Some(ecosystem) = ecosystem(from.ecosystem) else { return Vec::new() };
    let standing = |at: usize, version: &str| {
        let own =
            advisories[at].packages.iter().filter(|own| own.name == from.name && own.ecosystem == ecosystem);
        own.map(|own| own.standing(version)).find(|own| *own != Standing::Unaffected)
    };
    let open: Vec<_> = (0..advisories.len()).filter(|at| standing(*at, &from.version).is_some()).collect();
    // The fix of one may lie on a later branch, where another is open again.
    let next = |version: &&str| {
        let fixes = open.iter().filter_map(|at| {
            if let Standing::FixedIn(to) = standing(*at, version)? { Some(to) } else { None }
        });
        fixes.max_by(|one, other| compare(ecosystem, one, other))
    };
    let to = std::iter::successors(next(&from.version.as_str()), next).last();
    let mut by_version = BTreeMap::<Option<&str>, BTreeSet<String>>::new();
    for at in open.iter().copied() {
        for id in advisories[at].names() {
            by_version.entry(to.filter(|to| standing(at, to).is_none())).or_default().insert(id.to_owned());
            if holes.get(id).is_none_or(|known| known.severity.is_empty()) {
                holes.insert(id.to_owned(), hole(&advisories[at]));
            }
        }
    }
    by_version
        .into_iter()
        .map(|(to, holes)| Step { from: from.clone(), to: to.map(str::to_owned), holes })
        .collect()
}
