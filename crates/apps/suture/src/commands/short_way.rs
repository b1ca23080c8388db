//! The commands of the short way, and the questions and lists that they share.

pub(super) mod approve;
pub(super) mod fix;
pub(super) mod people;
pub(super) mod propose;
pub(super) mod setup;

use std::io::Write as _;
use std::path::{Path, PathBuf};

use suture_host::Failure;
use suture_proposal::update::{Fate, Fates, Update};
use suture_text::page::{INDENT, Page, Tone, listed};
use suture_workflow::patches::Supply;

use crate::args::short_way::{PlacesArgs, SearchArgs, answer};
use crate::console::Console;

const BUILD_TIME: &str = "The first build of a package takes some minutes.";

fn directory(path: &Path) -> Result<PathBuf, Failure> {
    let found = path.read_dir().and_then(|_| path.canonicalize());
    found.map_err(|error| {
        Failure::usage(format!("the directory `{}` can't be read", path.display())).why(&error)
    })
}

fn places(args: &PlacesArgs) -> Result<Supply, Failure> {
    let sources =
        args.sources.as_deref().map(directory).transpose()?.or(directory(Path::new(Supply::SOURCES)).ok());
    let cache = std::path::absolute(&args.cache)
        .map_err(|error| Failure::usage("--cache names no directory").why(&error))?;
    Ok(Supply { sources, archives: args.archives.clone(), cache, ..Supply::default() })
}

fn supply(args: &SearchArgs) -> Result<Supply, Failure> {
    let advisories = args.advisories.as_deref().map(directory).transpose()?;
    Ok(Supply {
        advisories,
        accepted: args.accept.clone(),
        new_releases: args.new_releases,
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
        return Err(Failure::usage("nobody can be asked, and nothing was changed")
            .help("give --yes to go on, or --dry-run to only look"));
    }
    Ok(yes || matches!(ask(&format!("{question} [y/N]")).to_lowercase().as_str(), "y" | "yes"))
}

/// Asks until the answer is a sentence, or empty.
fn sentence(question: &str, console: &Console) -> Option<String> {
    let typed = std::iter::repeat_with(|| if console.may_ask() { ask(question) } else { String::new() });
    typed
        .take_while(|text| !text.is_empty())
        .find_map(|text| answer(&text).inspect_err(|why| console.note(why)).ok())
}

/// Lists the vulnerabilities of an update. `live` is the word for one that the patch closes.
fn holes(page: &mut Page, update: &Update, fates: &Fates, live: &str) {
    let mut open = std::collections::BTreeMap::<&String, Vec<String>>::new();
    for id in update.holes.keys().chain(fates.keys().filter(|id| !update.holes.contains_key(*id))) {
        let title = update.holes.get(id).map_or("", |hole| &hole.title);
        let mut row = |mark: &str, tone, text: &str| {
            page.prose(INDENT, &format!("{mark:11}"), tone, &format!("{id}: {text}"));
        };
        match fates.get(id) {
            None => row("to build", Tone::Warn, title),
            Some(Fate::Live) => row(live, Tone::Good, title),
            Some(Fate::NotInProgram) => row("not here", Tone::Faint, "its fix changes no code that runs"),
            Some(Fate::Open(why)) => open.entry(why).or_default().push(id.clone()),
        }
    }
    for (why, ids) in open {
        page.prose(INDENT, "stays open ", Tone::Bad, &format!("{}: {why}", listed(&ids, 8)));
    }
}

pub(super) fn unchecked(page: &mut Page, sentences: &[String]) {
    if !sentences.is_empty() {
        page.heading("Not checked");
    }
    for sentence in sentences {
        page.prose(INDENT, "-", Tone::Warn, sentence);
    }
}
