//! Gets the programs that nodes run, so that nobody copies them to a machine that builds.
//!
//! An agent hands a program over. If none does, it is pulled from its image.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use suture_fleet_api::software::{Ecosystem, LoadedFile, Service, SoftwareView};
use suture_host::{Failure, software};
use suture_kube::pull::Access;
use suture_proposal::update::{Target, Update};
use tempfile::NamedTempFile;

use super::member::Member;
use crate::sources::{Sources, reason};

/// A program that is still needed is fetched again.
const UNUSED_MAX: Duration = Duration::from_hours(90 * 24);

/// Jars and packages are left out, because their repositories have the same files.
pub(super) fn fetch_programs(
    update: &Update,
    fleet: &SoftwareView,
    sources: &Sources,
    member: &Member<'_>,
) -> Result<(), Failure> {
    let is_linked = |target: &&Target| {
        target.steps.iter().any(|step| matches!(step.from.ecosystem, Ecosystem::Go | Ecosystem::Cargo))
    };
    update
        .targets
        .iter()
        .filter(is_linked)
        .try_for_each(|target| fetch_program(target, fleet, sources, member))
}

/// The scan needs the Go programs that don't record their versions. A failure leaves their gaps.
pub(super) fn fetch_checkouts(
    services: &[&Service],
    fleet: &SoftwareView,
    sources: &Sources,
    member: &Member<'_>,
) {
    let is_checkout = |file: &&LoadedFile| {
        !file.gaps.is_empty() && file.components.iter().any(|part| part.ecosystem == Ecosystem::Go)
    };
    for file in services.iter().filter_map(|service| service.files.first()).filter(is_checkout) {
        let target = Target { path: file.path.clone(), build: file.build.clone(), ..Target::default() };
        fetch_program(&target, fleet, sources, member)
            .unwrap_or_else(|failure| member.progress.note(&failure.in_one_line()));
    }
}

fn fetch_program(
    target: &Target,
    fleet: &SoftwareView,
    sources: &Sources,
    member: &Member<'_>,
) -> Result<(), Failure> {
    let running = fleet
        .services
        .iter()
        .filter_map(|view| Some((view, view.service.files.iter().find(|file| file.build == target.build)?)));
    let is_wanted = running.clone().any(|(view, _)| !view.nodes.is_empty() || !view.images.is_empty());
    if target.build.is_empty() || !is_wanted || sources.program(target).is_some() {
        return Ok(());
    }
    let to = sources.pulled(target);
    let unwritable = |error: std::io::Error| {
        Failure::unexpected(format!("`{}` can't be written", to.display()))
            .why(&error)
            .help("make room there, or name another directory with --cache")
    };
    let mut file = temporary(&to).map_err(unwritable)?;
    let is_the_build = |file: &NamedTempFile| software::build_id(file.path()).as_ref() == Some(&target.build);
    let keep = |file: NamedTempFile| file.persist(&to).map(drop).map_err(|error| unwritable(error.error));

    member.progress.step(&format!("asking an agent for {}", target.path));
    let unsent = match member.server.ask(|client, login| client.program(login, &target.build)) {
        Ok(content) => {
            file.write_all(&content).map_err(unwritable)?;
            if is_the_build(&file) {
                return keep(file);
            }
            "an agent has sent another build".to_owned()
        }
        Err(failure) => reason(&failure),
    };
    let places: BTreeSet<_> = running
        .flat_map(|(view, file)| view.images.iter().map(|image| (image.as_str(), file.path.as_str())))
        .collect();
    let (access, mut first) = (Access::from_environment(), None);
    for place @ (image, _) in places {
        member.progress.step(&format!("pulling {image}"));
        match suture_kube::image::copy_file(place, &access, file.as_file(), &|| is_the_build(&file)) {
            Ok(()) => return keep(file),
            Err(error) => _ = first.get_or_insert((image, error)),
        }
    }
    member.progress.note(&format!("{} was not handed over: {unsent}", target.path));
    // Without an image, the build says which file it lacks, and where to copy it.
    let Some((image, error)) = first else { return Ok(()) };
    Err(Failure::unexpected("the program can't be taken from an agent or from its image")
        .why(&format!("{image} can't be used: {}", error.why))
        .help(format!("{}; or copy the program to {}", error.remedy, sources.place(target.name()).display())))
}

/// A file beside `to`, which vanishes unless it is kept.
fn temporary(to: &Path) -> std::io::Result<NamedTempFile> {
    let directory = suture_os::files::directory_of(to);
    suture_builder::cache::prune(suture_os::files::directory_of(directory), UNUSED_MAX);
    std::fs::create_dir_all(directory)?;
    NamedTempFile::new_in(directory)
}
