//! The commands of the short way, and the questions and lists that they share.

pub(super) mod approve;
pub(super) mod check_recipe;
pub(super) mod fix;
pub(super) mod leave;
mod overview;
pub(super) mod people;
pub(super) mod propose;
pub(super) mod setup;
mod story;
pub(super) mod verdicts;

use std::io::Write as _;
use std::path::{Path, PathBuf};

use suture_host::Failure;
use suture_text::page::{INDENT, Page, Tone};
use suture_workflow::footprint::Installed;
use suture_workflow::patches::{AdvisoryOrigin, Sources};

use crate::args::short_way::{PlacesArgs, SearchArgs};
use crate::console::Console;

const BUILD_TIME: &str = "The first build of a package takes some minutes.";

fn directory(path: &Path) -> Result<PathBuf, Failure> {
    let found = path.read_dir().and_then(|_| path.canonicalize());
    found.map_err(|error| {
        Failure::usage(format!("the directory `{}` can't be read", path.display())).why(&error)
    })
}

fn places(args: &PlacesArgs) -> Result<Sources, Failure> {
    let sources =
        args.sources.as_deref().map(directory).transpose()?.or(directory(Path::new(Sources::SOURCES)).ok());
    let cache = std::path::absolute(&args.cache)
        .map_err(|error| Failure::usage("--cache names no directory").why(&error))?;
    Ok(Sources { directory: sources, archives: args.archives.clone(), cache, ..Sources::default() })
}

pub(super) fn advisories(named: Option<&Path>) -> Result<AdvisoryOrigin, Failure> {
    let Some(named) = named else { return Ok(AdvisoryOrigin::Osv) };
    match named.to_str().filter(|url| url.starts_with("https://") || url.starts_with("http://")) {
        Some(url) => Ok(AdvisoryOrigin::Mirror(url.to_owned())),
        None => directory(named).map(AdvisoryOrigin::Folder),
    }
}

fn sources(args: &SearchArgs) -> Result<Sources, Failure> {
    let advisories = advisories(args.advisories.as_deref())?;
    Ok(Sources {
        advisories,
        accepted: args.accept.clone(),
        new_releases: args.new_releases,
        own_recipes_only: args.own_recipes_only,
        unconfirmed: args.unconfirmed.clone(),
        ..places(&args.places)?
    })
}

/// The line that the user types. It is empty at the end of the input.
fn ask(question: &str) -> String {
    let mut line = String::new();
    let _ = write!(std::io::stderr(), "\n{question} ").and_then(|()| std::io::stdin().read_line(&mut line));
    line.trim().to_owned()
}

fn confirm(question: &str, yes: bool, console: &Console) -> Result<bool, Failure> {
    if !yes && !console.may_ask() {
        return Err(Failure::usage("confirmation is needed, so nothing was changed")
            .help("give --yes to continue, or --dry-run for a preview"));
    }
    Ok(yes || matches!(ask(&format!("{question} [y/N]")).to_lowercase().as_str(), "y" | "yes"))
}

/// Asks until the answer is a sentence, or empty.
fn sentence(question: &str, answer: fn(&str) -> Result<String, String>, console: &Console) -> Option<String> {
    let typed = std::iter::repeat_with(|| if console.may_ask() { ask(question) } else { String::new() });
    typed
        .take_while(|text| !text.is_empty())
        .find_map(|text| answer(&text).inspect_err(|why| console.note(why)).ok())
}

/// Lists paths, each with a text that wraps beside it.
fn paths(page: &mut Page, rows: &[(&Path, &str)], tone: Tone) {
    const WIDTH_MAX: usize = 44;
    let names: Vec<_> =
        rows.iter().map(|(path, _)| suture_text::page::clean(&path.to_string_lossy())).collect();
    let width = names.iter().map(String::len).filter(|width| *width <= WIDTH_MAX).max().unwrap_or_default();
    for (name, (_, text)) in names.iter().zip(rows) {
        page.prose(INDENT, &format!("{name:width$} "), tone, text);
    }
}

fn installs(page: &mut Page, installs: &[Installed]) {
    page.heading("To be installed; `sudo suture leave` uninstalls");
    let rows: Vec<_> = installs.iter().map(|part| (part.path.as_path(), part.purpose.as_str())).collect();
    paths(page, &rows, Tone::Plain);
}

pub(super) fn unchecked(page: &mut Page, sentences: &[String]) {
    if !sentences.is_empty() {
        page.heading("Not checked");
    }
    for sentence in sentences {
        page.prose(INDENT, "-", Tone::Warn, sentence);
    }
}
