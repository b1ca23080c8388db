//! What the JVMs of a fleet have: the server is told the vulnerable classes, and a build learns what is loaded beside its jar.

use std::collections::BTreeMap;

use suture_builder::Release;
use suture_fleet_api::classes::VulnerableJar;
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{Ecosystem, LoadedFile, SoftwareView};
use suture_fleet_api::view::FleetView;
use suture_proposal::bundle::Record;
use suture_proposal::update::{FixStatus, Update};

use super::propose::{Needs, standing};
use crate::patches::Sources;
use crate::patches::records::vulnerable_code;

/// The value of `Scan::classes`.
pub(super) fn unpatched(
    needs: &Needs,
    fleet: &FleetView,
    sources: &Sources,
) -> BTreeMap<String, VulnerableJar> {
    let mut all = BTreeMap::<_, VulnerableJar>::new();
    for service in needs.software.services.iter().map(|view| &view.service) {
        for file @ LoadedFile { build, .. } in &service.files {
            for finding in
                needs.scan.files.get(&service.key_of(file)).into_iter().flat_map(|own| &own.findings)
            {
                let id = &finding.id;
                if finding.component.ecosystem == Ecosystem::Maven
                    && !matches!(finding.impact, Impact::NotAffected(_))
                    && !standing(fleet).any(|known| known.covers(build, id) && known.closed.contains(id))
                {
                    let code = || vulnerable_code(Some(sources), (build, id), &needs.offered);
                    all.entry(build.clone()).or_default().entry(id.clone()).or_insert_with(code);
                }
            }
        }
    }
    all
}

/// Gives each jar the others of its daemons, and marks the fixes whose classes no JVM has loaded.
/// A patch must keep the fixes of the `earlier` ones that it replaces, about whose classes the nodes are no longer asked.
pub(super) fn describe_jvms(
    update: &mut Update,
    software: &SoftwareView,
    earlier: &[Record],
    sources: &Sources,
) {
    let known = [update.clone()];
    for target in update.targets.iter_mut().filter(|target| target.is_jar()) {
        let services = software.services.iter().map(|view| &view.service).filter(|own| target.is_in(own));
        let name = |file: &LoadedFile| {
            let own = file.components.first().filter(|own| own.ecosystem == Ecosystem::Maven)?;
            (file.build != target.build).then(|| (file.build.clone(), Release::coordinates(own, &file.path)))
        };
        target.beside = services.flat_map(|service| &service.files).filter_map(name).collect();
        for (id, fix) in target.steps.iter_mut().flat_map(|step| &mut step.fixes) {
            let code = vulnerable_code(Some(sources), (&target.build, id), &known);
            let was_unloaded = |Record { update, fates, .. }: &Record| {
                let mut fixes = update.steps_of(&target.build).filter_map(|step| step.fixes.get(id));
                fates.get(id) == Some(&FixStatus::Live) && fixes.any(|fix| fix.is_unloaded)
            };
            fix.is_unloaded = software.unloaded.contains(&code.key()) || earlier.iter().any(was_unloaded);
        }
    }
}
