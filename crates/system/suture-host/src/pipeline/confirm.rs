//! Judges a part of a package's update by the build of the whole update.
//!
//! The functions that the part edits or changes, and all that they call, must be the same in both builds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::Pair;
use suture_builder::series::{Part, Series};
use suture_delta::report::Report;
use suture_diff::impact::CallGraph;
use suture_elf::Build;

use crate::Failure;
use crate::comparison::{BuildFile, Compared, Settings};

/// The builds with a fix, and their comparison.
pub(super) type Sample<'a> = (&'a Pair, &'a Report);

/// The functions that differ, each with its source file if that is known. `built` is `None` if it changes nothing.
pub(super) fn differences(
    artifact: &Path,
    (series, part): (&Series, &Part),
    built: Option<Sample<'_>>,
    whole: Sample<'_>,
) -> Result<BTreeMap<String, String>, Failure> {
    let owned = |(name, file): (&str, &str)| (name.to_owned(), file.to_owned());
    // A fix has no effect if it lacks the change of a function that the compiler inlines.
    let Some((built, report)) = built else {
        return Ok(affected(whole.1)
            .filter(|(_, file)| !series.lines(part, file).is_empty())
            .map(owned)
            .collect());
    };
    if built.new == whole.0.new {
        return Ok(BTreeMap::new());
    }
    let [old, new] = [&built.new, &whole.0.new].map(|content| BuildFile { path: artifact, content });
    let rest = Compared::of(&old, &new, &Settings::default(), None)?;
    let starts: BTreeSet<_> =
        affected(report).map(|(name, _)| name).chain(edited(series, part, whole.1)).map(stem).collect();
    // A comparison that ends early lists nothing.
    let Report { changed, data, .. } = &rest.report;
    if changed.is_empty() && data.is_empty() && rest.delta.is_none() && !rest.changes_nothing() {
        return Ok(affected(report).map(owned).collect());
    }
    let parsed =
        Build::parse(&built.new).map_err(|error| Failure::unexpected("a build can't be read").why(&error))?;
    let called =
        CallGraph::new(&parsed, suture_diff::calls::scan).called_from(&|name| starts.contains(stem(name)));
    let reached: BTreeSet<_> = called.iter().map(|name| stem(name)).chain(starts.iter().copied()).collect();
    Ok(affected(&rest.report).filter(|(name, _)| reached.contains(stem(name))).map(owned).collect())
}

/// For each line of a part, the last function before it that the whole update changes.
fn edited<'r>(series: &Series, part: &Part, whole: &'r Report) -> Vec<&'r str> {
    let mut files = BTreeMap::<&str, BTreeMap<u32, &str>>::new();
    for function in &whole.changed {
        files.entry(&function.file).or_default().insert(function.line, &function.name);
    }
    let mut all = Vec::new();
    for (file, functions) in files {
        let lines = series.lines(part, file).into_iter();
        all.extend(lines.filter_map(|line| functions.range(..=line).next_back().map(|(_, name)| *name)));
    }
    all
}

/// The functions that behave differently, with their source files.
fn affected(report: &Report) -> impl Iterator<Item = (&str, &str)> {
    let readers = report.readers.iter().flat_map(|own| &own.functions).map(|name| (name.as_str(), ""));
    readers.chain(report.changed.iter().map(|function| (function.name.as_str(), function.file.as_str())))
}

/// The name without the suffix of a compiler's clone, which may differ between builds.
fn stem(name: &str) -> &str {
    name.split(['.', '[']).next().unwrap_or(name).trim_end()
}
