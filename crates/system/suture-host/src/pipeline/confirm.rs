//! Judges a part of a package's update by the build of the whole update.
//!
//! The functions that the part edits or changes, and all that they call, must be the same in both builds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::Pair;
use suture_builder::series::{Part, Series};
use suture_delta::report::{ChangedFunction, Report};
use suture_diff::impact::CallGraph;
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections, FunctionInfo, Inlined};

use crate::Failure;
use crate::comparison::{BuildFile, Compared, Settings};

/// The builds with a fix, and their comparison.
pub(super) type Sample<'a> = (&'a Pair, &'a Report);

/// A function that a part reaches, and that the whole update has in another form.
pub(super) struct Difference {
    pub(super) function: String,
    /// Its source file, or that of the changed data that it reads. Empty if it is unknown.
    pub(super) file: String,
    /// The ports that are known to reach it.
    pub(super) ports: Part,
    /// Whether the part only calls it, and neither edits nor changes it.
    pub(super) is_callee: bool,
    /// Whether other ports may reach it too, such as one that changes a macro.
    pub(super) is_shared: bool,
}

/// `built` is `None` if it changes nothing. `needs` has the files that some ports take whole.
pub(super) fn differences(
    artifact: &Path,
    (series, part): (&Series, &Part),
    needs: &BTreeMap<usize, BTreeSet<String>>,
    built: Option<Sample<'_>>,
    whole: Sample<'_>,
) -> Result<Vec<Difference>, Failure> {
    let changes = |port: usize, file: &str| {
        !series.lines(&[port].into(), file).is_empty()
            || needs.get(&port).is_some_and(|own| Series::is_among(file, own))
    };
    let difference = |(function, file): (&str, &str), reaches: &dyn Fn(usize) -> bool| Difference {
        function: function.to_owned(),
        file: file.to_owned(),
        ports: part.iter().copied().filter(|port| reaches(*port)).collect(),
        is_callee: false,
        is_shared: true,
    };
    let owned = |place: (&str, &str)| difference(place, &|port| changes(port, place.1));
    // A fix has no effect if it lacks the change of a function that the compiler inlines.
    let Some((built, report)) = built else {
        return Ok(affected(whole.1)
            .filter(|(_, file)| !series.lines(part, file).is_empty())
            .map(owned)
            .collect());
    };
    if built.new == whole.0.new {
        return Ok(Vec::new());
    }
    let [old, new] = [&built.new, &whole.0.new].map(|content| BuildFile { path: artifact, content });
    let rest = Compared::of(&old, &new, &Settings::default(), None)?;
    let own: BTreeSet<_> = affected(report).map(|(name, _)| stem(name)).collect();
    let starts = &(&(&own | &edited((series, part), &own, whole.1)) | &inlining((series, part), whole));
    // A comparison that ends early lists nothing.
    let Report { changed, data, .. } = &rest.report;
    if changed.is_empty() && data.is_empty() && rest.delta.is_none() && !rest.changes_nothing() {
        return Ok(affected(report).map(owned).collect());
    }
    let parsed =
        Build::parse(&built.new).map_err(|error| Failure::unexpected("a build can't be read").why(&error))?;
    let graph = CallGraph::new(&parsed, suture_diff::calls::scan);
    let reached_from = |starts: &BTreeSet<&str>| -> BTreeSet<String> {
        let called = graph.called_from(&|name| starts.contains(stem(name)));
        called.iter().map(|name| stem(name)).chain(starts.iter().copied()).map(str::to_owned).collect()
    };
    let starts_of = |port: usize| -> BTreeSet<_> {
        let all = affected(report).chain(affected(whole.1));
        all.filter(|(name, file)| starts.contains(stem(name)) && changes(port, file))
            .map(|(name, _)| stem(name))
            .collect()
    };
    let by_port: BTreeMap<_, _> = part.iter().map(|port| (*port, reached_from(&starts_of(*port)))).collect();
    let shared = reached_from(&(starts - &part.iter().flat_map(|port| starts_of(*port)).collect()));
    let reached = reached_from(starts);
    let differing: BTreeMap<_, _> =
        affected(&rest.report).filter(|(name, _)| reached.contains(stem(name))).collect();
    let homes = homes(&parsed, &rest.report);
    let place =
        |name, file: &'_ str| homes.get(name).filter(|_| file.is_empty()).map_or(file, |own| own).to_owned();
    Ok(differing
        .into_iter()
        .map(|(name, file)| Difference {
            is_callee: !starts.contains(stem(name)),
            is_shared: shared.contains(stem(name)),
            ..difference((name, &place(name, file)), &|port| by_port[&port].contains(stem(name)))
        })
        .collect())
}

/// For each reader of changed data, the file that defines the data in the old `build` of the report.
fn homes<'r>(build: &Build<'_>, report: &'r Report) -> BTreeMap<&'r str, String> {
    let found = || {
        let sections = DebugSections::load(build).ok().filter(|_| !report.readers.is_empty())?;
        let debug = DebugInfo::new(&sections).ok()?;
        let home = |object: &str| {
            let symbol = &report.data.iter().find(|data| data.name == object)?.symbol;
            let mut named = build.symbols().iter().filter(|own| own.name == symbol);
            let only = named.next().filter(|_| named.next().is_none())?;
            Some(debug.variable_at(only.address).ok()??.file)
        };
        let known = report.readers.iter().filter_map(|own| Some((&own.functions, home(&own.object)?)));
        Some(
            known
                .flat_map(|(names, file)| names.iter().map(move |name| (name.as_str(), file.clone())))
                .collect(),
        )
    };
    found().unwrap_or_default()
}

/// For each line of a part, the last function before it that the whole update changes.
///
/// If a patch has had no effect on those, which `effective` tells, its code may be inlined into any other of its file.
fn edited<'r>(
    (series, part): (&Series, &Part),
    effective: &BTreeSet<&str>,
    whole: &'r Report,
) -> BTreeSet<&'r str> {
    let mut files = BTreeMap::<&str, BTreeMap<u32, &str>>::new();
    for function in &whole.changed {
        files.entry(&function.file).or_default().insert(function.line, stem(&function.name));
    }
    let mut all = BTreeSet::new();
    for (file, functions) in files {
        for lines in
            part.iter().map(|patch| series.lines(&[*patch].into(), file)).filter(|lines| !lines.is_empty())
        {
            let near =
                lines.iter().filter_map(|line| functions.range(..=line).next_back().map(|(_, name)| *name));
            if near.clone().any(|name| effective.contains(name)) {
                all.extend(near);
            } else {
                all.extend(functions.values());
            }
        }
    }
    all
}

/// The functions that the whole update changes, and that have a copy of a function which a part edits.
fn inlining<'r>((series, part): (&Series, &Part), (pair, whole): Sample<'r>) -> BTreeSet<&'r str> {
    let hosts = |content| {
        let build = Build::parse(content).ok()?;
        let sections = DebugSections::load(&build).ok()?;
        let debug = DebugInfo::new(&sections).ok()?;
        let Inlined { functions, copies } =
            debug.inlined(&|function| !series.lines(part, &function.file).is_empty()).ok()?;
        let is_edited = |function: &FunctionInfo| {
            let others = functions.iter().map(|other| (&other.file, other.line));
            let others = others.chain(whole.changed.iter().map(|other| (&other.file, other.line)));
            let later = others.filter(|(file, line)| **file == function.file && *line > function.line);
            let end = later.map(|(_, line)| line).min().unwrap_or(u32::MAX);
            series.lines(part, &function.file).iter().any(|line| (function.line..end).contains(line))
        };
        let edited: Vec<_> = functions.iter().map(is_edited).collect();
        let copies = copies.iter().filter(|copy| edited[copy.function as usize]);
        Some(copies.filter_map(|copy| debug.function_at(copy.start)).collect::<Vec<_>>())
    };
    let found = [&pair.old, &pair.new].map(|content| hosts(content));
    // Without debug information, any of them may have a copy.
    let has_copy = |function: &&ChangedFunction| {
        let is_it = |host: &FunctionInfo| stem(host.linkage()) == stem(&function.symbol);
        found.iter().any(|hosts| hosts.as_ref().is_none_or(|hosts| hosts.iter().any(is_it)))
    };
    whole.changed.iter().filter(has_copy).map(|function| stem(&function.name)).collect()
}

/// The functions that behave differently, with their source files.
fn affected(report: &Report) -> impl Iterator<Item = (&str, &str)> {
    let readers = report.readers.iter().flat_map(|own| &own.functions).map(|name| (name.as_str(), ""));
    let changed = report.changed.iter().filter(|function| function.why != ChangedFunction::PADDING);
    readers.chain(changed.map(|function| (function.name.as_str(), function.file.as_str())))
}

/// The name without the suffix of a compiler's clone, which may differ between builds.
fn stem(name: &str) -> &str {
    name.split(['.', '[']).next().unwrap_or(name).trim_end()
}
