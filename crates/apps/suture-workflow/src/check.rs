//! `suture check-recipe`: builds recipes for one file, and rehearses each with its probe.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::Recipe;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::Vulnerability;
use suture_host::audit::act::INTERRUPTED;
use suture_host::comparison::build_id;
use suture_host::{Failure, files};
use suture_identify::Contents;
use suture_os::files::directory_of;
use suture_proposal::Authorship;
use suture_proposal::bundle::Made;
use suture_proposal::update::{FixStatus, Step, Target, Update};
use suture_rehearsal::Settings;
use toml::Table;

use crate::Progress;
use crate::machine::{scratch, write};
use crate::patches::make::Maker;
use crate::patches::{Sources, reason, rehearse};
use crate::recipes::{self, REHEARSAL};

/// The result for one recipe.
#[derive(Serialize)]
pub struct Checked {
    /// Its file.
    pub recipe: PathBuf,
    /// Its vulnerability.
    pub advisory: String,
    /// Why its probe has not verified the patch, if so.
    pub failure: Option<String>,
}

/// Puts all recipes into one patch for the program or the jar `running`. Those without a change are passed over.
pub fn run(
    paths: &[PathBuf],
    running: &Path,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Vec<Checked>, Failure> {
    let mut all = Vec::new();
    for path in paths.iter().filter(|path| !path.ends_with(REHEARSAL)) {
        let recipe = recipes::read(path)?;
        if recipe.not_affected.is_some() || recipe.needs_restart.is_some() {
            progress.note(&format!("{} has no change to check", path.display()));
        } else {
            all.push((path, settings(path, &recipe)?, recipe));
        }
    }
    if all.is_empty() {
        return Err(
            Failure::usage("there is nothing to check").help("name a recipe with a [[take]] or an [[edit]]")
        );
    }
    let update = update(all.iter().map(|(.., recipe)| recipe), running)?;
    let made = Maker { sources, marks: None, local: &[], is_reviewed: false, progress }.make(&update)?;
    let check = |(path, settings, Recipe { advisory, .. }): (&PathBuf, _, _)| {
        let failure = if let Some(FixStatus::Open(why)) = made.fates.get(&advisory) {
            Some(why.clone())
        } else {
            progress.step(&format!("probing {advisory}"));
            match probe(&advisory, (directory_of(path), settings), (&update, &made), sources, progress) {
                Err(failure) if failure.code != INTERRUPTED => Some(reason(&failure)),
                result => result?,
            }
        };
        Ok(Checked { recipe: path.clone(), advisory, failure })
    };
    all.into_iter().map(check).collect()
}

/// The rehearsal file beside a recipe, with the recipe's probe.
fn settings(path: &Path, recipe: &Recipe) -> Result<Table, Failure> {
    if recipe.probe.trim().is_empty() {
        return Err(Failure::usage(format!("the recipe `{}` has no `probe`", path.display())).help(
            "add a command that exits with 1 while the service is vulnerable, and with 0 once it is safe",
        ));
    }
    let file = path.with_file_name(REHEARSAL);
    let text = files::read_text(&file, "the rehearsal file")?;
    let table = Settings::parse(&text).and_then(|_| text.parse::<Table>().map_err(|error| error.to_string()));
    let mut table = table.map_err(|why| {
        Failure::usage(format!("the rehearsal file `{}` can't be used", file.display()))
            .why(&why)
            .help("`suture rehearse --help` lists its keys")
    })?;
    table.insert("probe".to_owned(), recipe.probe.as_str().into());
    table.insert("lasting_repair".to_owned(), recipe.hook().is_some().into());
    table.insert("verifies".to_owned(), vec![recipe.advisory.as_str()].into());
    if let Some(environment) = table.entry("environment").or_insert(Table::new().into()).as_table_mut() {
        environment.insert("ADVISORY".to_owned(), recipe.advisory.as_str().into());
    }
    Ok(table)
}

fn update<'r>(recipes: impl Iterator<Item = &'r Recipe>, running: &Path) -> Result<Update, Failure> {
    let content = files::read(running, "the program or jar")?;
    let path = std::path::absolute(running).unwrap_or_default().display().to_string();
    let (components, mut steps) = (Contents::of_file(&content, &path).into_parts().0, BTreeMap::new());
    for recipe in recipes {
        // A jar may not record its group.
        let is_meant = |name: &str| {
            name == recipe.component || name.starts_with(':') && recipe.component.ends_with(name)
        };
        let found = components
            .iter()
            .find(|part| is_meant(&part.name) && recipe.serves(&recipe.component, &part.version));
        let mut from = found.cloned().ok_or_else(|| {
            Failure::usage(format!(
                "`{path}` has no version of {} that the recipe for {} supports",
                recipe.component, recipe.advisory
            ))
            .help("give --running another file, or correct `component` and `serves`")
        })?;
        from.name.clone_from(&recipe.component);
        let fix = FixLocation {
            version: from.version.clone(),
            recipe: Some(recipe.clone()),
            ..FixLocation::default()
        };
        let (to, (holes, fixes)) = (Some(from.version.clone()), Default::default());
        let step =
            steps.entry(&recipe.component).or_insert(Step { from, to, holes, fixes, unavailable: None });
        step.holes.insert(recipe.advisory.clone());
        if step.fixes.insert(recipe.advisory.clone(), fix).is_some() {
            return Err(Failure::usage(format!("two recipes are for {}", recipe.advisory))
                .help("check each by itself"));
        }
    }
    let target =
        Target { path, build: build_id(&content), steps: steps.into_values().collect(), ..Target::default() };
    let holes =
        target.steps.iter().flat_map(|step| &step.holes).map(|id| (id.clone(), Vulnerability::default()));
    Ok(Update {
        subject: plain(target.name()),
        holes: holes.collect(),
        targets: vec![target],
        ..Update::default()
    })
}

/// Rehearses in a copy of the recipe's directory. The program lies there as `program`, or the jar with its neighbours in `lib`.
fn probe(
    advisory: &str,
    (directory, settings): (&Path, Table),
    (update, made): (&Update, &Made),
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Option<String>, Failure> {
    let (work, target) = (scratch()?, &update.targets[0]);
    let copy = |file: &Path, to: &Path| {
        let rights = file.metadata().map_or(0, |found| found.permissions().mode());
        write(&work.path().join(to), rights & 0o755, files::read(file, "the file of the rehearsal")?)
    };
    let named = settings.get("copy").and_then(toml::Value::as_array).into_iter().flatten();
    for name in
        named.filter_map(toml::Value::as_str).filter(|name| suture_advisory::recipe::is_inner_path(name))
    {
        let entries = walkdir::WalkDir::new(directory.join(name)).follow_links(true).into_iter().flatten();
        for entry in entries.filter(|entry| entry.file_type().is_file()) {
            entry.path().strip_prefix(directory).map_or(Ok(()), |inner| copy(entry.path(), inner))?;
        }
    }
    if target.is_jar() {
        let beside = fs::read_dir(directory_of(target.path.as_ref())).into_iter().flatten().flatten();
        for jar in beside.filter(|entry| entry.path().extension().is_some_and(|end| end == "jar")) {
            copy(&jar.path(), &Path::new("lib").join(jar.file_name()))?;
        }
    } else {
        copy(target.path.as_ref(), "program".as_ref())?;
    }
    let file = work.path().join(REHEARSAL);
    write(&file, 0o644, settings.to_string())?;
    let bundle = made.bundle(update, &[], Authorship { by: "author", ..Authorship::default() });
    let bundle = bundle.map_err(|why| Failure::unexpected("no bundle can be made").why(&why))?;
    let summary = rehearse::with_file(&bundle, made, &file, sources, progress)?;
    let is_verified = summary.verified.covers([&target.build], advisory);
    Ok(summary
        .failure()
        .or(summary.obstacle)
        .or((!is_verified).then(|| "the probe has not verified it".to_owned())))
}
