//! Takes the programs that pods run out of their images, so that nobody copies them to a machine that builds.

use std::path::Path;
use std::time::Duration;

use suture_fleet_api::software::{Ecosystem, LoadedFile, Service, SoftwareView};
use suture_host::{Failure, software};
use suture_proposal::update::{Target, Update};

use crate::Progress;
use crate::sources::Sources;

/// A program that is still needed is pulled again.
const UNUSED_MAX: Duration = Duration::from_hours(90 * 24);

/// Jars and packages need no image, because their registries have the same files.
pub(super) fn fetch_programs(
    update: &Update,
    fleet: &SoftwareView,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<(), Failure> {
    let is_linked = |target: &&Target| {
        target.steps.iter().any(|step| matches!(step.from.ecosystem, Ecosystem::Go | Ecosystem::Cargo))
    };
    update
        .targets
        .iter()
        .filter(is_linked)
        .try_for_each(|target| fetch_program(target, fleet, sources, progress))
}

/// The scan needs the Go programs that don't record their versions. A failure leaves their gaps.
pub(super) fn fetch_checkouts(
    services: &[&Service],
    fleet: &SoftwareView,
    sources: &Sources,
    progress: &dyn Progress,
) {
    let is_checkout = |file: &&LoadedFile| {
        !file.gaps.is_empty() && file.components.iter().any(|part| part.ecosystem == Ecosystem::Go)
    };
    for file in services.iter().filter_map(|service| service.files.first()).filter(is_checkout) {
        let target = Target { path: file.path.clone(), build: file.build.clone(), steps: Vec::new() };
        fetch_program(&target, fleet, sources, progress)
            .unwrap_or_else(|failure| progress.note(&failure.in_one_line()));
    }
}

fn fetch_program(
    target: &Target,
    fleet: &SoftwareView,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<(), Failure> {
    let places = fleet.services.iter().flat_map(|view| {
        let files = view.service.files.iter().filter(|file| file.build == target.build);
        files.flat_map(|file| view.images.iter().map(|image| (image, &file.path)))
    });
    let mut result = Ok(());
    for (image, path) in places.take_while(|_| sources.program(target).is_none()) {
        progress.step(&format!("pulling {image}"));
        result = fetch(image, path, target, &sources.pulled(target)).map_err(|why| {
            Failure::unexpected("the program can't be taken from its image")
                .why(&format!("{image} can't be used: {why}"))
                .help(format!(
                    "log in to the registry, as with `docker login`, or copy the program to {}",
                    sources.place(target.name()).display()
                ))
        });
    }
    result
}

fn fetch(image: &str, path: &str, target: &Target, to: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let directory = suture_os::files::directory_of(to);
    suture_builder::cache::prune(suture_os::files::directory_of(directory), UNUSED_MAX);
    std::fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    suture_kube::image::copy_file(image, path, &mut file)?;
    if software::build_id(file.path()).as_ref() != Some(&target.build) {
        return Err(format!("its {path} is not the build that runs").into());
    }
    Ok(file.persist(to).map(drop)?)
}
