//! Finds the recipes and probes that Suture ships, and the user's recipes.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_advisory::incoming::Probe;
use suture_advisory::recipe::{BYTES_MAX, Recipe};
use suture_fleet_api::software::Gap;
use suture_host::comparison::Choices;
use suture_host::{Failure, files};
use suture_proposal::update::Update;
use walkdir::{DirEntry, WalkDir};

use crate::sources::Sources;

/// The rehearsal file that the recipes of a directory share.
pub(crate) const REHEARSAL: &str = "rehearsal.toml";
/// The user's directory, below that of the sources.
pub(crate) const FOLDER: &str = "recipes";
const SHIPPED: &[&str] = include!(concat!(env!("OUT_DIR"), "/recipes.rs"));
/// The tests for each package of Go's standard library.
const PROBES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/probes.rs"));

/// The probe for a vulnerability of Go's standard library.
pub(crate) fn probe(id: &str) -> Option<Probe> {
    let name = format!("Test{}", id.replace('-', "_"));
    let (package, source) = PROBES.iter().find(|(_, source)| source.contains(&format!("\nfunc {name}(")))?;
    Some(Probe { package: (*package).to_owned(), name, source: (*source).to_owned() })
}

/// The shipped recipes and then the user's, with the files that can't be used.
pub(crate) fn all(sources: &Sources) -> (Vec<Recipe>, Vec<Gap>) {
    let shipped = SHIPPED.iter().filter(|_| !sources.own_recipes_only).flat_map(|text| Recipe::parse(text));
    let (own, gaps) = own(sources);
    (shipped.chain(own.into_iter().map(|(_, recipe)| recipe)).collect(), gaps)
}

pub(crate) fn is_shipped(recipe: &Recipe) -> bool {
    SHIPPED.iter().any(|text| text.contains(&recipe.advisory) && Recipe::parse(text).as_ref() == Ok(recipe))
}

/// A recipe that a build will use.
#[derive(Debug, Serialize)]
pub struct UsedRecipe {
    /// Its file, unless Suture ships it.
    pub file: Option<PathBuf>,
    /// Who answers for it.
    pub author: String,
    /// What the patch does.
    pub summary: String,
}

/// The recipes that change code for an update, by the ids of their vulnerabilities.
pub(crate) fn used(update: &Update, sources: &Sources) -> BTreeMap<String, UsedRecipe> {
    let own = LazyCell::new(|| own(sources).0);
    let recipes =
        update.steps().flat_map(|step| step.holes.iter().filter_map(|id| Some((id, step.recipe(id)?))));
    let describe = |(id, recipe): (&String, &Recipe)| {
        let file = own.iter().rfind(|(_, own)| own == recipe).map(|(file, _)| file.clone());
        (id.clone(), UsedRecipe { file, author: recipe.author.clone(), summary: recipe.summary.clone() })
    };
    recipes.filter(|(_, recipe)| recipe.needs_restart.is_none()).map(describe).collect()
}

/// The user's recipes, and the files that can't be used.
fn own(sources: &Sources) -> (Vec<(PathBuf, Recipe)>, Vec<Gap>) {
    let (mut recipes, mut gaps, top) = (Vec::new(), Vec::new(), sources.place(FOLDER));
    let is_visible = |entry: &DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b".");
    let entries =
        WalkDir::new(&top).follow_links(true).sort_by_file_name().into_iter().filter_entry(is_visible);
    for entry in entries.take_while(|_| files::may_exist(&top)) {
        let result = match &entry {
            Ok(entry) if !is_recipe(entry.path()) => continue,
            Ok(entry) => read_protected(entry.path()).map(|recipe| (entry.path().to_owned(), recipe)),
            Err(error) => Err(unusable(error.path().unwrap_or(&top), &error.to_string())),
        };
        match result {
            Ok(recipe) => recipes.push(recipe),
            Err(gap) => gaps.push(gap),
        }
    }
    (recipes, gaps)
}

/// A recipe is code for the target process, and can also close a finding.
fn read_protected(path: &Path) -> Result<Recipe, Gap> {
    if let Some(why) = suture_os::owners::others_may_replace(path) {
        return Err(Gap::new(
            path.display().to_string(),
            format!("the recipe is ignored, because other users can change it: {why}"),
            format!(
                "review it, and keep it where only you or root can write, such as {}/{FOLDER}",
                Sources::SOURCES
            ),
        ));
    }
    read(path).map_err(|failure| unusable(path, &failure.why.unwrap_or(failure.what)))
}

fn unusable(path: &Path, why: &str) -> Gap {
    Gap::new(path.display().to_string(), format!("the recipe can't be used: {why}"), "correct or remove it")
}

pub(crate) fn is_recipe(path: &Path) -> bool {
    path.extension().is_some_and(|end| end.eq_ignore_ascii_case("toml")) && !path.ends_with(REHEARSAL)
}

pub(crate) fn read(path: &Path) -> Result<Recipe, Failure> {
    let text = files::text(path, "the recipe", &files::read_regular_up_to(path, "the recipe", BYTES_MAX)?)?;
    parse(&text).map_err(|why| {
        Failure::usage(format!("the recipe `{}` can't be used", path.display()))
            .why(&why)
            .help("`suture check-recipe --help` lists its keys")
    })
}

fn parse(text: &str) -> Result<Recipe, String> {
    Recipe::parse(text).and_then(|recipe| Choices::read(&recipe.options).map(|_| recipe))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_probe_is_found_by_its_whole_id() {
        let package = |id| super::probe(id).map(|probe| probe.package);
        assert_eq!(package("CVE-2026-39825").as_deref(), Some("net/http/httputil"));
        assert_eq!(package("CVE-2026-3982"), None);
    }

    #[test]
    fn each_shipped_recipe_is_labelled_and_has_a_probe() {
        assert!(super::SHIPPED.len() > 10);
        for text in super::SHIPPED {
            let recipe = super::parse(text).unwrap_or_else(|why| panic!("{why} in {text}"));
            assert_eq!(recipe.author, "model-labelled");
            assert!(!recipe.probe.is_empty() || recipe.takes.is_empty() && recipe.edits.is_empty(), "{text}");
        }
    }
}
