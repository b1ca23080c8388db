//! Repeats the recorded builds, and compares them with the author's options.

use std::io::Write as _;
use std::path::Path;

use suture_builder::{Builds, Order as BuildOrder, Origins, Pair, Record, Release, Stage};
use suture_bundle::BundledDelta;
use suture_bundle::dossier::Origin;
use suture_delta::format::{self, DeltaId};
use suture_delta::go::Stores;
use suture_delta::model::Kind;
use suture_diff::critical::Marks;
use suture_diff::{Earlier, Options};
use suture_text::page::clean;

use super::order::Order;
use super::outcome::{Found, Outcome};
use super::{Request, Step};
use crate::builds::{self, Tree};
use crate::comparison::build_id;
use crate::comparison::{self, BuildFile, Choices, PROJECT_FILE};
use crate::{Failure, files};

/// The result of one [`Order`].
pub(super) struct Built {
    /// The provenance of the local builds, with the comparison options of the original record.
    pub(super) origin: Origin,
    pub(super) outcomes: Vec<Outcome>,
}

/// Makes both builds of `order`, and each of its deltas. Base patches may come from `bundled`.
pub(super) fn rebuild(
    order: &Order<'_>,
    request: &Request<'_>,
    bundled: &[BundledDelta],
    on_step: &mut dyn FnMut(Step<'_>),
) -> Result<Built, Failure> {
    let Order { origin: recorded, deltas, .. } = order;
    // Report missing inputs of the comparison before the two slow builds.
    let options = deltas.iter().map(|(delta, recorded)| options(delta, recorded, request, bundled));
    let mut options = options.collect::<Result<Vec<_>, _>>()?;
    let (jars, built);
    let (pair, path) = if Release::is_recorded(&recorded.command) {
        let release = Release::recorded(&recorded.command, Path::new(&recorded.artifact));
        let on_stage = &mut |stage| on_step(Step::Building(stage));
        let fetch = |release| match release {
            Release::Maven(name, running) if recorded.update.is_empty() => {
                suture_builder::Jars::patched(name, running, &order.patch)
            }
            release => release.fetch(&recorded.update, Origins::default(), on_stage),
        };
        jars = release.and_then(fetch).map_err(|error| builds::failure(&error))?;
        (&jars.pair, jars.path.as_path())
    } else {
        on_step(Step::Running(&recorded.command));
        built = build(order, request, &mut |stage| on_step(Step::Building(stage)))?;
        for options in &mut options {
            options.notes.clone_from(&built.1);
        }
        (&built.0, Path::new(&recorded.artifact))
    };
    let record = Record {
        builds: pair.provenance.clone(),
        choices: recorded.choices.clone(),
        critical_sha256: recorded.critical_sha256.clone(),
    };
    let origin = record.origin();
    let build_ids = (build_id(&pair.old), build_id(&pair.new));
    let path = &builds::place_of_build(request.running.filter(|_| request.source.is_some()), path);
    on_step(Step::Comparing);
    let mut outcomes = Vec::new();
    for ((delta, recorded), options) in deltas.iter().zip(&options) {
        let [old, new] = [&pair.old, &pair.new].map(|content| BuildFile { path, content });
        let mut comparison = comparison::compare(&old, &new, options)?;
        // The id covers the name of the release that made the delta. Another release may make the same code.
        if let Some(rebuilt) = &mut comparison.delta
            && is_release(&delta.delta.meta.tool)
        {
            rebuilt.meta.tool.clone_from(&delta.delta.meta.tool);
            if let Kind::Go(module) = &mut rebuilt.meta.kind
                && WITHOUT_STORES.iter().any(|release| rebuilt.meta.tool.starts_with(release))
            {
                module.stores = Stores::default();
                rebuilt.meta.schema = rebuilt.lowest_schema();
            }
        }
        if let Some((rebuilt, replaced)) =
            comparison.delta.as_mut().zip(crate::renewal::replaced(&delta.facts.notes))
        {
            crate::renewal::mark(rebuilt, replaced);
        }
        let rebuilt = comparison::written(&comparison)?.map(|file| format::id(&file).to_string());
        let found = Found { origin: &origin, build_ids: &build_ids, comparison: &comparison, id: rebuilt };
        outcomes.push(Outcome::of(delta, recorded, found));
    }
    Ok(Built { origin, outcomes })
}

/// The releases whose deltas for Go have no [`Stores`].
const WITHOUT_STORES: [&str; 3] = ["suture 0.1.", "suture 0.2.", "suture 0.3."];

/// Whether `tool` is `suture X.Y.Z`. Any other text must not end up in a reproduced delta.
fn is_release(tool: &str) -> bool {
    let is_number = |part: &str| part.parse::<u16>().is_ok_and(|number| number.to_string() == part);
    tool.strip_prefix("suture ").is_some_and(|version| version.split('.').map(is_number).eq([true; 3]))
}

/// Also returns the notes of a rewrite.
fn build(
    order: &Order<'_>,
    request: &Request<'_>,
    on_stage: &mut dyn FnMut(Stage),
) -> Result<(Pair, Vec<String>), Failure> {
    let origin = &order.origin;
    let written = tempfile::NamedTempFile::new()
        .and_then(|mut file| file.write_all(&order.patch).and_then(|()| file.flush()).map(|()| file));
    let patch = written
        .map_err(|error| Failure::unexpected("the fix can't be written to a temporary file").why(&error))?;
    let artifact = Path::new(&origin.artifact);
    let running = request.running.map(|named| builds::running(named, Some(artifact))).transpose()?;
    let tree = Tree::of(request.source, running.as_deref(), &origin.command)?;
    let recorded = running.as_deref().and_then(|running| suture_builder::Recipe::of(running).ok());
    let order = BuildOrder {
        source: tree.path(),
        patch: patch.path(),
        run: &origin.command,
        artifact,
        directory: Some(Path::new(&origin.directory)).filter(|path| !path.as_os_str().is_empty()),
        environment: Some(&origin.environment),
        flags: Some(&origin.flags),
        running: running.as_deref(),
        recorded: recorded.as_ref(),
    };
    let (mut both, pair) = Builds::both(order, on_stage).map_err(|error| builds::failure(&error))?;
    let choices = Choices::read(&origin.choices).ok().filter(|choices| choices.rewrite.is_some());
    let rewritten = choices
        .map(|choices| both.rewrite(&choices.decisions()))
        .transpose()
        .map_err(|error| builds::failure(&error))?
        .unwrap_or_default();
    Ok((rewritten.pair.unwrap_or(pair), rewritten.notes))
}

/// Restores the author's comparison options.
fn options(
    delta: &BundledDelta,
    recorded: &Origin,
    request: &Request<'_>,
    bundled: &[BundledDelta],
) -> Result<Options, Failure> {
    let choices = Choices::read(&recorded.choices).map_err(|why| {
        Failure::usage(format!("{} can't be built again", delta.name))
            .why(&why)
            .help("use the version of suture that it was made with")
    })?;
    let file = BuildFile { path: Path::new(&recorded.artifact), content: &[] };
    let options = comparison::options(&file, &file, &choices, &[], marks(recorded, request)?)?;
    Ok(Options { below: base_patches(delta, request, bundled)?, ..options })
}

/// Reads the critical marks, and checks that they are those that the author used.
fn marks(recorded: &Origin, request: &Request<'_>) -> Result<Marks, Failure> {
    if recorded.critical_sha256.is_empty() {
        return Ok(Marks::default());
    }
    let of_project = request.source.map(|source| source.join(PROJECT_FILE)).filter(|path| path.exists());
    let expected = format!("the dossier says that it has SHA-256 {}", clean(&recorded.critical_sha256));
    let help = "name the right one with --critical";
    let path = request.critical.map(Path::to_owned).or(of_project);
    let path = path
        .ok_or_else(|| Failure::usage("the file of critical marks is missing").why(&expected).help(help))?;
    let (marks, digest) = comparison::marks(&path)?;
    if digest == recorded.critical_sha256 {
        return Ok(marks);
    }
    let what = format!("`{}` is not the file of critical marks that the author used", path.display());
    Err(Failure::refused(what).why(&format!("{expected}, and this has {digest}")).help(help))
}

/// Finds the base patches that the delta names.
fn base_patches(
    delta: &BundledDelta,
    request: &Request<'_>,
    bundled: &[BundledDelta],
) -> Result<Vec<Earlier>, Failure> {
    let mut known: Vec<(DeltaId, suture_delta::Delta)> =
        bundled.iter().map(|bundled| (bundled.id, bundled.delta.clone())).collect();
    for path in request.bases {
        let (delta, id, _) = files::read_delta(path)?;
        known.push((id, delta));
    }
    let find = |wanted: &String| {
        let found = known.iter().find(|(id, _)| id.to_string() == *wanted);
        let earlier = found.map(|(id, delta)| Earlier { id: *id, delta: delta.clone() });
        earlier.ok_or_else(|| {
            Failure::usage(format!("{} is based on delta {wanted}, which is not in the bundle", delta.name))
                .help("name its file with --base")
        })
    };
    delta.delta.meta.on.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_a_release_is_taken_from_the_bundle() {
        assert!(is_release("suture 0.1.0") && is_release("suture 12.0.34"));
        for other in
            ["", "suture 0.1", "suture 0.1.0.0", "suture +0.1.0", "suture 0.1.0, audited", "gcc 0.1.0"]
        {
            assert!(!is_release(other), "{other}");
        }
    }
}
