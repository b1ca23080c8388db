//! The shared part of `diff` and `build`: compares two builds, and produces a report and possibly a
//! delta.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_builder::{Provenance, Record};
use suture_bundle::Digest;
use suture_classes::{Input, jar};
use suture_delta::format;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{Report, Verdict};
use suture_diff::compare::{self, Comparison, Debug};
use suture_diff::critical::Marks;
use suture_diff::inspect;
use suture_diff::{DataAction, Earlier, Options};
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_elf::runtime::Runtime;
use suture_elf::{Build, ElfError};
use suture_go::GoBuild;
use suture_host::Failure;
use suture_host::{files, java_library};
use suture_text::page::{INDENT, Look, Page, Tone};

use crate::args::ComparisonArgs;
use crate::console::{Console, Progress};
use crate::exit::Exit;
use crate::output::{Kind, Output};

/// A linked build, as a file.
pub(super) struct BuildFile<'a> {
    pub(super) path: &'a Path,
    pub(super) content: &'a [u8],
}

/// Checks the output path, if any. It must not be one of `inputs` or of the files in `args`.
pub(super) fn output(
    path: Option<&Path>,
    inputs: &[&Path],
    args: &ComparisonArgs,
) -> Result<Option<Output>, Failure> {
    let named = args.on.iter().chain(&args.critical).map(PathBuf::as_path);
    path.map(|path| Output::new(path, Kind::Delta, inputs.iter().copied().chain(named))).transpose()
}

/// The JSON output of `diff` and `build`.
#[derive(Serialize)]
pub(super) struct Compared {
    schema: u32,
    /// SHA-256 of the delta; `null` if there is none.
    id: Option<String>,
    #[serde(flatten)]
    pub(super) report: Report,
    /// Set only by `build`.
    #[serde(skip_serializing_if = "Option::is_none")]
    provenance: Option<Record>,
    #[serde(skip)]
    file: Option<Vec<u8>>,
}

/// Compares, writes the delta to `output` if there is one, and answers.
pub(super) fn run(
    old: &BuildFile<'_>,
    new: &BuildFile<'_>,
    args: &ComparisonArgs,
    output: Option<&Output>,
    console: &Console,
    provenance: Option<&Provenance>,
) -> Result<Exit, Failure> {
    let compared = Compared::of(old, new, args, provenance)?;
    compared.write(output)?;
    console.answer(&compared, |look| compared.text(output, look))?;
    Ok(compared.exit())
}

impl Compared {
    pub(super) fn of(
        old: &BuildFile<'_>,
        new: &BuildFile<'_>,
        args: &ComparisonArgs,
        provenance: Option<&Provenance>,
    ) -> Result<Self, Failure> {
        let _progress = Progress::start("comparing the two builds");
        let (marks, critical_sha256) = own_marks(args.critical.as_deref())?;
        let comparison = compare(old, new, &options(old, new, args, marks)?)?;
        let file = written(&comparison)?;
        let record =
            |builds: &Provenance| Record { builds: builds.clone(), choices: args.choices(), critical_sha256 };
        let id = file.as_deref().map(|file| format::id(file).to_string());
        Ok(Self { schema: 1, id, report: comparison.report, provenance: provenance.map(record), file })
    }

    pub(super) fn write(&self, output: Option<&Output>) -> Result<(), Failure> {
        if let (Some(file), Some(output)) = (&self.file, output) {
            output.write(file)?;
            tracing::info!(path = %output.path().display(), bytes = file.len(), "delta written");
        }
        Ok(())
    }

    pub(super) fn text(&self, output: Option<&Output>, look: &Look) -> String {
        if let [refusal] = self.report.refusals.as_slice()
            && is_same(&self.report)
        {
            return no_difference(refusal, look);
        }
        let text = inspect::report(&self.report, look);
        let (Some(id), Some(file)) = (&self.id, &self.file) else { return text };
        let place = output.map_or("not written; -o FILE writes it".to_owned(), |output| {
            output.path().display().to_string()
        });
        format!("{text}\ndelta {id}\n  {} bytes, {place}\n", file.len())
    }

    pub(super) fn exit(&self) -> Exit {
        match self.report.verdict {
            Verdict::Hot => Exit::Done,
            Verdict::FullUpdate => Exit::NotHot,
        }
    }
}

/// Whether the two builds are equivalent, so that there is nothing else to report.
fn is_same(report: &Report) -> bool {
    report.refusals.iter().all(|refusal| refusal.code == RefusalCode::NoDifference)
        && report.new.is_empty()
        && report.removed.is_empty()
        && report.data.is_empty()
}

fn no_difference(refusal: &Refusal, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.prose(0, "NO DIFFERENCE:", Tone::Bad, &refusal.message);
    page.prose(INDENT, "help:", Tone::Good, &refusal.help);
    page.finish()
}

/// Serializes the delta, if there is one.
pub(super) fn written(comparison: &Comparison) -> Result<Option<Vec<u8>>, Failure> {
    comparison
        .delta
        .as_ref()
        .map(format::write)
        .transpose()
        .map_err(|error| Failure::unexpected("the delta can't be encoded").why(&error).help(error.help()))
}

/// Compares two builds. The result has a delta if the change can be a hot patch.
pub(super) fn compare(
    old: &BuildFile<'_>,
    new: &BuildFile<'_>,
    options: &Options,
) -> Result<Comparison, Failure> {
    if jar::is_one(old.content) && jar::is_one(new.content) {
        let library = java_library::beside(old.path);
        let input = Input { jars: [old.content, new.content], library: &library };
        return suture_classes::compare(input, options).map_err(|(side, error)| {
            let (role, path) = [("old", old.path), ("new", new.path)][side];
            Failure::usage(format!("the {role} build `{}` can't be read", path.display()))
                .why(&error)
                .help("name a whole jar, as the program loads it")
        });
    }
    if !options.only.is_empty() || !options.values.is_empty() {
        return Err(Failure::usage("--class and --value are about classes, and the builds are no jars")
            .help("leave them out"));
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
        return Ok(suture_go::compare(old, new, options));
    }
    let (old_sections, new_sections) = (DebugSections::load(&old_build), DebugSections::load(&new_build));
    let (old_info, new_info) = (debug_info(&old_sections), debug_info(&new_sections));
    let debug = Debug { old: old_info.as_ref().ok(), new: new_info.as_ref().ok() };
    let comparison = compare::compare(&old_build, &new_build, debug, options);
    let unreadable = old_info.as_ref().err().map(|cause| ("old", cause));
    Ok(match unreadable.or(new_info.as_ref().err().map(|cause| ("new", cause))) {
        Some((role, (why, help))) => {
            comparison.because_unreadable(&format!("in the {role} build {why}"), help)
        }
        None => comparison,
    })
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
pub(super) const PROJECT_FILE: &str = "suture.toml";

/// Reads [`marks`] from `named`, or else from `./suture.toml` if that exists.
pub(super) fn own_marks(named: Option<&Path>) -> Result<(Marks, String), Failure> {
    let path = named.unwrap_or(Path::new(PROJECT_FILE));
    if named.is_none() && !path.exists() {
        return Ok((Marks::default(), String::new()));
    }
    marks(path)
}

/// The marks in a file, and its SHA-256.
pub(super) fn marks(path: &Path) -> Result<(Marks, String), Failure> {
    let text = files::read_text(path, "the file of critical marks")?;
    let marks = Marks::parse(&text).map_err(|error| {
        Failure::usage(format!("`{}` can't be used", path.display()))
            .why(&error)
            .help("see `suture diff --help` for what it may say")
    })?;
    Ok((marks, Digest::of(text.as_bytes()).to_string()))
}

/// Builds the comparison options from `args` and the project's critical marks.
pub(super) fn options(
    old: &BuildFile<'_>,
    new: &BuildFile<'_>,
    args: &ComparisonArgs,
    marks: Marks,
) -> Result<Options, Failure> {
    let mut data = BTreeMap::new();
    for choice in &args.data {
        let action = if choice.overwrite { DataAction::Overwrite } else { DataAction::Keep };
        if data.insert(choice.name.clone(), action).is_some_and(|earlier| earlier != action) {
            return Err(Failure::usage(format!("--data has conflicting choices for `{}`", choice.name)));
        }
    }
    let values: BTreeMap<_, _> = args.values.iter().cloned().collect();
    if let Some((field, _)) = args.values.iter().find(|(field, value)| values[field] != *value) {
        return Err(Failure::usage(format!("--value has conflicting values for `{field}`")));
    }
    Ok(Options {
        data,
        converted_types: args
            .types
            .iter()
            .filter(|choice| choice.compatible.is_none())
            .map(|choice| choice.name.clone())
            .collect(),
        compatible_types: args
            .types
            .iter()
            .filter_map(|choice| Some((choice.name.clone(), choice.compatible.clone()?)))
            .collect(),
        below: args.on.iter().map(|path| earlier(path)).collect::<Result<_, _>>()?,
        marks,
        only: args.classes.clone(),
        values,
        ignored_symbols: args.ignore_symbol.iter().cloned().collect::<BTreeSet<_>>(),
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
pub(super) fn unsupported_runtime(message: String) -> Refusal {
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
