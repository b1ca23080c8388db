//! Compares two builds with the engine that they are for.

mod choices;
mod compared;
mod data_choice;
mod type_choice;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use suture_bundle::Digest;
use suture_classes::{Input, jar};
use suture_delta::format;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{Report, Verdict};
use suture_diff::compare::{self, Comparison, Debug};
use suture_diff::critical::Marks;
use suture_diff::{DataAction, Earlier, Options};
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_elf::runtime::Runtime;
use suture_elf::{Build, ElfError};
use suture_go::GoBuild;

pub use self::choices::{Choices, field_value};
pub(crate) use self::compared::explained;
pub use self::compared::{Compared, Settings};
pub use self::data_choice::DataChoice;
pub use self::type_choice::TypeChoice;
use crate::{Failure, files, java_library};

/// A linked build, as a file.
pub struct BuildFile<'a> {
    /// Its name, and for a jar the place of its libraries.
    pub path: &'a Path,
    /// Its bytes.
    pub content: &'a [u8],
}

/// Serializes the delta, if there is one.
pub fn written(comparison: &Comparison) -> Result<Option<Vec<u8>>, Failure> {
    comparison
        .delta
        .as_ref()
        .map(format::write)
        .transpose()
        .map_err(|error| Failure::unexpected("the delta can't be encoded").why(&error).help(error.help()))
}

/// Compares two builds. The result has a delta if the change can be a hot patch.
pub fn compare(old: &BuildFile<'_>, new: &BuildFile<'_>, options: &Options) -> Result<Comparison, Failure> {
    if jar::is_one(old.content) && jar::is_one(new.content) {
        let library = java_library::beside(old.path);
        let fixed = if new.path == old.path {
            suture_builder::Jars::fixed_beside(old.path)
        } else {
            new.path.to_owned()
        };
        let new_library = java_library::new_versions(&fixed, &library);
        let input = Input { jars: [old.content, new.content], library: &library, new_library: &new_library };
        return suture_classes::compare(input, options).map_err(|(side, error)| {
            let (role, path) = [("old", old.path), ("new", new.path)][side];
            Failure::usage(format!("the {role} build `{}` can't be read", path.display()))
                .why(&error)
                .help("name a whole jar, as the program loads it")
        });
    }
    if !options.only.is_empty() || !options.values.is_empty() {
        return Err(Failure::usage("--class and --value are about classes, and the builds are no jars")
            .help("leave them out; for Go, --value needs `suture build` with one patch or with --module"));
    }
    let builds = parse(old, "old").and_then(|old| Ok((old, parse(new, "new")?)));
    let (old_build, new_build) = match builds {
        Ok(builds) => builds,
        Err(Unusable::Foreign(refusal)) => return Ok(refused(*refusal)),
        Err(Unusable::Malformed(failure)) => return Err(failure),
    };
    if [&old_build, &new_build].map(Runtime::of_build) == [Some(Runtime::Go); 2] {
        let [old, new] =
            [(&old_build, old), (&new_build, new)].map(|(build, own)| GoBuild { build, file: own.content });
        return Ok(suture_go::compare(old, new, options, |one, other| {
            std::thread::scope(|scope| {
                // Without a thread, the comparison runs that task itself.
                _ = std::thread::Builder::new().spawn_scoped(scope, one);
                other();
            });
        }));
    }
    let (old_sections, new_sections) = (DebugSections::load(&old_build), DebugSections::load(&new_build));
    let (old_info, new_info) = (debug_info(&old_sections), debug_info(&new_sections));
    let debug = Debug { old: old_info.as_ref().ok(), new: new_info.as_ref().ok() };
    let mut comparison = compare::compare(&old_build, &new_build, debug, options);
    let unreadable = old_info.as_ref().err().map(|cause| ("old", cause));
    if let Some((role, (why, help))) = unreadable.or(new_info.as_ref().err().map(|cause| ("new", cause))) {
        compare::explain_unreadable(&mut comparison.report, &format!("in the {role} build {why}"), help);
    }
    Ok(comparison)
}

/// The debug information of a build, or why it can't be read and what to do.
fn debug_info<'s>(
    sections: &'s Result<DebugSections<'_>, ElfError>,
) -> Result<DebugInfo<'s>, (String, &'static str)> {
    let unpacked = "compare the builds as the linker wrote them";
    let sections = sections.as_ref().map_err(|error| (error.to_string(), unpacked))?;
    DebugInfo::new(sections).map_err(|error| (error.to_string(), error.help()))
}

/// The file in which a project says what is critical.
pub const PROJECT_FILE: &str = "suture.toml";

/// Reads [`marks`] from `named`, or else from `./suture.toml` if that exists.
pub fn own_marks(named: Option<&Path>) -> Result<(Marks, String), Failure> {
    let path = named.unwrap_or(Path::new(PROJECT_FILE));
    if named.is_none() && !path.exists() {
        return Ok((Marks::default(), String::new()));
    }
    marks(path)
}

/// The marks in a file, and its SHA-256.
pub fn marks(path: &Path) -> Result<(Marks, String), Failure> {
    let text = files::read_text(path, "the file of critical marks")?;
    let marks = Marks::parse(&text).map_err(|error| {
        Failure::usage(format!("`{}` can't be used", path.display()))
            .why(&error)
            .help("see `suture diff --help` for what it may say")
    })?;
    Ok((marks, Digest::of(text.as_bytes()).to_string()))
}

/// Builds the comparison options from the author's choices, the base patches and the critical marks.
pub fn options(
    old: &BuildFile<'_>,
    new: &BuildFile<'_>,
    choices: &Choices,
    bases: &[PathBuf],
    marks: Marks,
) -> Result<Options, Failure> {
    let mut data = BTreeMap::new();
    for choice in &choices.data {
        let action = if choice.overwrite { DataAction::Overwrite } else { DataAction::Keep };
        if data.insert(choice.name.clone(), action).is_some_and(|earlier| earlier != action) {
            return Err(Failure::usage(format!("--data has conflicting choices for `{}`", choice.name)));
        }
    }
    let values: BTreeMap<_, _> = choices.values.iter().cloned().collect();
    if let Some((field, _)) = choices.values.iter().find(|(field, value)| values[field] != *value) {
        return Err(Failure::usage(format!("--value has conflicting values for `{field}`")));
    }
    Ok(Options {
        data,
        converted_types: choices
            .types
            .iter()
            .filter(|choice| choice.compatible.is_none())
            .map(|choice| choice.name.clone())
            .collect(),
        compatible_types: choices
            .types
            .iter()
            .filter_map(|choice| Some((choice.name.clone(), choice.compatible.clone()?)))
            .collect(),
        below: bases.iter().map(|path| earlier(path)).collect::<Result<_, _>>()?,
        marks,
        only: choices.classes.clone(),
        on_load: choices.on_load,
        values: if choices.rewrite.is_some() { BTreeMap::new() } else { values },
        notes: choices.rewrite.clone().unwrap_or_default(),
        unredirected: choices.unredirected.iter().cloned().collect(),
        ignored_symbols: choices.ignore_symbol.iter().cloned().collect::<BTreeSet<_>>(),
        names: (file_name(old.path), file_name(new.path)),
    })
}

/// Reads a base patch.
fn earlier(path: &Path) -> Result<Earlier, Failure> {
    let (delta, id, _) = files::read_delta(path)?;
    Ok(Earlier { id, delta })
}

/// Why a file can't be compared.
enum Unusable {
    /// A valid ELF file of an unsupported kind, which is reported as a refusal.
    Foreign(Box<Refusal>),
    /// A file that can't be parsed, which is an error.
    Malformed(Failure),
}

fn parse<'a>(file: &BuildFile<'a>, role: &str) -> Result<Build<'a>, Unusable> {
    let build = Build::parse(file.content);
    // The comparison knows a runtime by its sections. These files have none.
    if !build.as_ref().is_ok_and(|build| !build.sections().is_empty())
        && let Some(runtime) = Runtime::of_file(file.content)
    {
        let reason = runtime.reason(&format!("the {role} build"));
        return Err(Unusable::Foreign(Box::new(unsupported_runtime(reason))));
    }
    build.map_err(|error| match error {
        ElfError::WrongArchitecture(_) | ElfError::NotLinked(_) => Unusable::Foreign(Box::new(Refusal {
            code: RefusalCode::WrongArchitecture,
            symbol: String::new(),
            file: file.path.display().to_string(),
            line: 0,
            message: format!("the {role} build is {error}"),
            help: "compare two executables or two shared libraries for x86-64 Linux".to_owned(),
        })),
        _ => Unusable::Malformed(
            Failure::usage(format!("the {role} build `{}` can't be read", file.path.display()))
                .why(&error)
                .help("name a linked executable or shared library"),
        ),
    })
}

/// The refusal of a file or a process of Go or a JVM.
pub fn unsupported_runtime(message: String) -> Refusal {
    let (code, help) = (RefusalCode::UnsupportedRuntime, Runtime::HELP.to_owned());
    Refusal { code, symbol: String::new(), file: String::new(), line: 0, message, help }
}

fn refused(refusal: Refusal) -> Comparison {
    let reasons = vec![refusal.message.clone()];
    let report =
        Report { verdict: Verdict::FullUpdate, reasons, refusals: vec![refusal], ..Report::default() };
    Comparison { report, delta: None }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
}

/// Whether the notes of a delta show that it was made from only some packages of a Go program.
pub fn is_partial(notes: &[String]) -> bool {
    notes.iter().any(|own| own == suture_delta::old_state::UNKNOWN_CALLERS)
}

/// Whether they show that it is for a program that `go test -c` has built.
pub fn is_for_tests(notes: &[String]) -> bool {
    notes.iter().any(|own| own == suture_delta::go::TEST_PROGRAM)
}

/// The build-id of a program, a library or a jar in hex; empty if there is none.
pub fn build_id(content: &[u8]) -> String {
    let of_jar = || jar::Jar::open(content, content.len() as u64).ok().map(|jar| jar.build_id());
    suture_elf::notes::identity(content).map_or_else(of_jar, |identity| identity.build_id).unwrap_or_default()
}
