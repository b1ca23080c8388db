//! Gathers the fixes of components into updates.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::Vulnerability;
use suture_fleet_api::software::{Ecosystem, LoadedFile};
use suture_proposal::advisories::{Advisories, Matches};
use suture_proposal::update::{Step, Target, Update};

#[derive(Default)]
pub(super) struct Updates(BTreeMap<(String, Ecosystem), Update>);

impl Updates {
    pub(super) fn add(&mut self, subject: &str, file: &LoadedFile, matches: &Matches) {
        // Nothing can patch a file without a build-id, such as a script. Its findings stay open.
        let Some(first) = matches.steps.first().filter(|_| !file.build.is_empty()) else { return };
        let update = self.0.entry((plain(subject), first.from.ecosystem)).or_default();
        update.introduces.extend(matches.introduced.iter().map(|id| (id.clone(), Vulnerability::default())));
        if matches.log.len() > update.log.len() {
            update.log.clone_from(&matches.log);
        }
        let at = update.targets.iter().position(|target| target.build == file.build).unwrap_or_else(|| {
            update.targets.push(Target {
                path: file.path.clone(),
                build: file.build.clone(),
                ..Target::default()
            });
            update.targets.len() - 1
        });
        // A build comes twice if only some of its processes have a patch. The steps that cover more count.
        let steps = &mut update.targets[at].steps;
        let is_same = |step: &Step| matches.steps.iter().any(|new| new.from == step.from);
        let known: usize = steps.iter().filter(|step| is_same(step)).map(|step| step.holes.len()).sum();
        if matches.steps.iter().map(|step| step.holes.len()).sum::<usize>() > known {
            steps.retain(|step| !is_same(step));
            steps.extend_from_slice(&matches.steps);
        }
    }

    pub(super) fn finish(self, advisories: &Advisories) -> Vec<Update> {
        let mut all: Vec<_> = self
            .0
            .into_iter()
            .map(|((subject, _), update)| described(Update { subject, ..update }, advisories))
            .collect();
        note_shared(&mut all);
        all.sort_by_key(|update| update.targets.iter().all(|target| target.path.contains(".so")));
        all
    }
}

/// Tells the fix of each jar which other artifacts of its release have the same vulnerability.
fn note_shared(all: &mut [Update]) {
    let release = |step: &Step| {
        let (group, artifact) =
            step.from.name.split_once(':').filter(|_| step.from.ecosystem == Ecosystem::Maven)?;
        Some(([group, &step.from.version].map(str::to_owned), artifact.to_owned()))
    };
    let mut artifacts = BTreeMap::<_, BTreeSet<_>>::new();
    for (step, (release, artifact)) in
        all.iter().flat_map(Update::steps).filter_map(|step| Some((step, release(step)?)))
    {
        for id in &step.holes {
            artifacts.entry((release.clone(), id.clone())).or_default().insert(artifact.clone());
        }
    }
    for step in all.iter_mut().flat_map(|update| &mut update.targets).flat_map(|target| &mut target.steps) {
        let Some((release, own)) = release(step) else { continue };
        for (id, fix) in &mut step.fixes {
            let others = artifacts.get(&(release.clone(), id.clone())).into_iter().flatten();
            fix.also_in = others.filter(|other| **other != own).cloned().collect();
        }
    }
}

fn described(mut update: Update, advisories: &Advisories) -> Update {
    update.targets.sort_by(|one, other| one.build.cmp(&other.build));
    let version = |step: &Step| {
        let (name, to) = (step.from.name.rsplit(['/', ':']).next()?, step.to.as_ref()?);
        let is_subject = [name, &step.from.source].iter().any(|name| plain(name) == update.subject);
        Some(if is_subject { to.clone() } else { format!("{name} {to}") })
    };
    let to = Vec::from_iter(update.steps().filter_map(version).collect::<BTreeSet<_>>()).join(", ");
    let describe = |id: &String| (id.clone(), advisories.vulnerability(id));
    let holes: BTreeMap<_, _> = update.steps().flat_map(|step| &step.holes).map(describe).collect();
    if update.log.is_empty() {
        update.log =
            holes.iter().map(|(id, vulnerability)| format!("{id}: {}", vulnerability.title)).collect();
    }
    Update { to, holes, introduces: update.introduces.keys().map(describe).collect(), ..update }
}
