//! Recognises a release that fixes a vulnerability by being built with a newer Go.

use std::fs;
use std::path::Path;

use semver::Version;
use suture_advisory::incoming::FixLocation;

use super::super::trees::{Trees, Versions};
use super::{Candidate, Compared, FileChange};
use suture_builder::BuildError;
use suture_builder::go::files::is_go;
use suture_builder::go::modules::{self, STANDARD, number};

/// Why no patch has the fix, if its release raises the toolchain and has no code to show for the fix.
///
/// `has_idle_commits` says that the commits which the advisory names change no code.
pub(super) fn as_fix(
    trees: &mut Trees<'_>,
    compared: &mut Compared,
    module: &str,
    fix: &FixLocation,
    has_idle_commits: bool,
) -> Result<Option<String>, BuildError> {
    if module == STANDARD || !fix.functions.is_empty() {
        return Ok(None);
    }
    let release = number(module, fix.release.as_ref().unwrap_or(&fix.version))?;
    let wanted_by = |trees: &mut Trees<'_>, version: &Version| {
        let versions = Versions::from([(module.to_owned(), modules::spelt(module, version))]);
        trees.tree(module, &versions).map(|tree| wanted(&tree))
    };
    let built_with = number(STANDARD, trees.recipe.info.toolchain())?;
    let Some(raised) = wanted_by(trees, &release)?.filter(|raised| *raised > built_with) else {
        return Ok(None);
    };
    let running = number(module, &trees.running(module)?)?;
    let before = trees.previous(module, &release)?;
    if wanted_by(trees, before.as_ref().unwrap_or(&running))?.is_some_and(|earlier| earlier >= raised) {
        return Ok(None);
    }
    let change = Candidate::between(trees, compared, module, before.as_ref(), &release, &fix.packages)?;
    Ok((has_idle_commits || change.files.iter().all(only_names_release)).then(|| {
        format!(
            "the fix in {module} v{release} is a build with Go {raised}, and a patch keeps the program's toolchain"
        )
    }))
}

/// The newest Go that the `go.mod` or the `.go-version` of a module asks for.
fn wanted(tree: &Path) -> Option<Version> {
    let [manifest, pinned] =
        ["go.mod", ".go-version"].map(|name| fs::read_to_string(tree.join(name)).unwrap_or_default());
    let stated = manifest.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| ["go", "toolchain"].contains(word)).and(words.next())
    });
    stated.chain([pinned.trim()]).filter_map(|version| number(STANDARD, version).ok()).max()
}

/// Whether a file changes only declarations such as `const Version`. A changed variable also counts as `init`.
fn only_names_release(file: &FileChange) -> bool {
    let is_version = |name: &String| name.to_ascii_lowercase().ends_with("version");
    is_go(&file.path) && file.declarations.keys().all(|name| name == "init" || is_version(name))
}
