//! Builds a project from its source tree, or from the record in a Go program.

use std::path::{Path, PathBuf};

use suture_backport::GoFixes;
use suture_builder::series::Series;
use suture_builder::{BuildError, Builds, Coverage, GoError, ModuleChange, ModuleFix, Order, Pair, Recipe};

use super::fixes::{Trials, Waits};
use super::series::Job;
use super::{Built, Observer, Outcome, Project, ProjectFix, Request, single_patch, stages};
use crate::Failure;
use crate::builds::{Tree, failure, place_of_build, running};
use crate::comparison::{PROJECT_FILE, Settings};

pub(super) fn run(
    project: &Project,
    request: &Request,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let Project { source: own_tree, run, artifact, running: runs, versions, fix } = project;
    let failed = |error| failure(&error);
    let running = runs.as_deref().map(|named| running(named, artifact.as_deref())).transpose()?;
    let recorded = Recipe::of(running.as_deref().unwrap_or_default()).ok();
    let findings =
        recorded.filter(|_| run.is_none()).map(|recipe| recipe.find(versions, own_tree.as_deref()));
    let recipe = || {
        let recipe = Recipe::of(running.as_deref().unwrap_or_default())?;
        Ok::<_, BuildError>(recipe.with(findings.as_deref().unwrap_or_default()))
    };
    let run = run.clone().map_or_else(|| recipe()?.command(own_tree.is_some()), Ok).map_err(failed)?;
    let tree = Tree::of(own_tree.as_deref(), running.as_deref(), &run)?;
    let source = tree.path();
    let artifact = &artifact.clone().map_or_else(|| Ok(recipe()?.artifact()), Ok).map_err(failed)?;
    observer.artifact(artifact)?;
    let order = Order {
        source,
        patch: source,
        run: &run,
        artifact,
        directory: None,
        environment: None,
        flags: None,
        running: running.as_deref(),
        recorded: recorded.as_ref(),
    };
    let settings = &with_project_marks(&request.comparison, source);
    let artifact = &place_of_build(runs.as_deref(), artifact);
    let series = match fix {
        ProjectFix::Advised { fixes, witnesses } => {
            suture_builder::require_sandbox().map_err(failed)?;
            let fixes = &mut GoFixes::fetch(
                recipe().map_err(failed)?,
                order,
                own_tree.as_deref(),
                fixes,
                &mut |what| {
                    observer.step(what);
                },
            );
            return Trials {
                fixes,
                artifact,
                settings,
                observer,
                witnesses,
                is_staged: request.is_staged,
                waits: Waits::default(),
            }
            .run();
        }
        ProjectFix::Modules { changes, only } => {
            if recipe().is_err() && suture_builder::has_locked_crates(source) && !only.is_empty() {
                return Err(Failure::usage("a crate is updated as a whole").help("leave --only out"));
            }
            suture_builder::require_sandbox().map_err(failed)?;
            observer.step("fetching both versions");
            let fix = module_fix(order, changes, only, own_tree.as_deref());
            fix.iter().try_for_each(|fix| observer.module_fix(&fix.diff))?;
            let built = fix.and_then(|fix| {
                let on_stage = &mut stages(observer);
                let mut builds = Builds::start_sandboxed(order, &fix.diff, on_stage)?;
                Ok((builds.with(&fix.diff, on_stage)?, builds, fix))
            });
            let unchanged = Outcome::Unchanged(artifact.clone(), Coverage::default());
            let (pair, builds, mut fix) = match built {
                Err(BuildError::SameArtifact { .. }) if request.if_changed => return Ok(unchanged),
                Err(BuildError::Go(GoError::Unchanged { .. })) if request.if_changed && only.is_empty() => {
                    return Ok(unchanged);
                }
                built => built.map_err(failed)?,
            };
            fix.add_newly_linked(&pair.old, &pair.new).map_err(failed)?;
            let built = unsplit(artifact, (builds, pair), settings, observer)?;
            return Ok(Built { fix: Some(fix.diff), raised: fix.raised, ..built }.into());
        }
        ProjectFix::Patches(paths) => {
            if let Some(patch) = single_patch(paths) {
                let pair = Builds::both(Order { patch, ..order }, &mut stages(observer));
                return unsplit(artifact, pair.map_err(failed)?, settings, observer).map(Outcome::from);
            }
            Series::of_files(source, paths)
        }
        ProjectFix::Commits(range) => Series::of_commits(source, range),
    };
    let series = &series.map_err(failed)?;
    let whole = series.fix(&series.whole()).map_err(failed)?;
    let mut builds = Builds::start(order, &whole, &mut stages(observer)).map_err(failed)?;
    let pair = builds.with(&whole, &mut stages(observer)).map_err(failed)?;
    Job { series, artifact, settings, lacks_commits: false }
        .run(pair, Some(whole), None, &mut |fix| builds.with(fix, &mut |_| ()), observer)
        .map(Outcome::from)
}

fn unsplit(
    artifact: &Path,
    (builds, pair): (Builds, Pair),
    settings: &Settings,
    observer: &mut dyn Observer,
) -> Result<Built, Failure> {
    // The builds catch signals for as long as they are kept.
    let mut builds = Recipe::of(&pair.old).is_ok().then_some(builds);
    observer.builds(&pair)?;
    let (compared, pair) = super::rewrite::compare(artifact, pair, builds.as_mut(), settings, observer)?;
    builds.map_or(Ok(()), |_| observer.builds(&pair)).map(|()| Built::new(compared))
}

fn module_fix(
    order: Order<'_>,
    changes: &[ModuleChange],
    only: &[PathBuf],
    own_tree: Option<&Path>,
) -> Result<ModuleFix, BuildError> {
    match Recipe::of(order.running.unwrap_or_default()) {
        Err(_) if suture_builder::has_locked_crates(order.source) => {
            suture_builder::update_crates(order.source, changes)
        }
        recipe => recipe?.as_in(order.run).fix(changes, only, own_tree),
    }
}

/// The critical marks default to the `suture.toml` in the source tree.
fn with_project_marks(settings: &Settings, source: &Path) -> Settings {
    let of_project = Some(source.join(PROJECT_FILE)).filter(|path| path.exists());
    Settings { critical: settings.critical.clone().or(of_project), ..settings.clone() }
}
