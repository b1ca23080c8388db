//! Follows a change to its callers and to marked code.

use std::collections::BTreeSet;

use suture_delta::report::{CriticalPath, EdgeKind, Report};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, FunctionInfo, Inlined};

use super::{Marked, Marks, Start, critical_paths, unmatched};
use crate::impact::{CallGraph, Scanner};

/// One build, and its functions that count as changed.
#[derive(Clone, Copy)]
pub struct Reach<'r, 'd> {
    /// The build.
    pub build: &'r Build<'d>,
    /// Its files and its inlined copies.
    pub sources: &'r dyn Sources,
    /// Where paths begin.
    pub starts: &'r [Start],
}

/// Knows where the code of a build comes from.
pub trait Sources {
    /// The source files of the function at `address`.
    fn files_at(&self, address: u64) -> Vec<String>;

    /// The addresses of callers and callees, for calls that the code doesn't show.
    fn indirect_calls(&self) -> Vec<(u64, u64)> {
        Vec::new()
    }

    /// The inlined copies of the functions that `is_wanted` accepts. `None` if they are unknown for one of `starts`.
    fn copies(&self, starts: &[Start], is_wanted: &dyn Fn(&FunctionInfo) -> bool) -> Option<Inlined>;
}

impl Sources for Option<&DebugInfo<'_>> {
    fn files_at(&self, address: u64) -> Vec<String> {
        let function = self.and_then(|debug| debug.function_at(address));
        function.map_or_default(|function| function.source_files())
    }

    fn copies(&self, starts: &[Start], is_wanted: &dyn Fn(&FunctionInfo) -> bool) -> Option<Inlined> {
        let debug = (*self)?;
        let is_known = |start: &Start| matches!(debug.knows_types_at(start.address), Ok(true));
        debug.inlined(is_wanted).ok().filter(|_| starts.iter().all(is_known))
    }
}

/// Adds to `report` the callers in the old build, and the marked functions on a call path in either build.
pub fn follow(
    old: &CallGraph<'_>,
    builds: [Reach<'_, '_>; 2],
    scan: Scanner,
    marks: &Marks,
    report: &mut Report,
) {
    let graph = |side: usize, inlined: &Inlined| CallGraph::with_inlined(builds[side].build, inlined, scan);
    follow_graphs(
        old,
        builds.map(|reach| Side { sources: reach.sources, starts: reach.starts }),
        &graph,
        marks,
        report,
    );
}

/// The functions and calls of a build without machine code. The index of a function is its address.
#[derive(Debug, Default)]
pub struct Listing {
    /// The name and the source file of each.
    pub functions: Vec<(String, String)>,
    /// Callers with their callees.
    pub calls: Vec<(u32, u32)>,
    /// Where paths begin.
    pub starts: Vec<Start>,
}

impl Sources for Listing {
    fn files_at(&self, address: u64) -> Vec<String> {
        self.functions.get(address as usize).map(|(_, file)| file.clone()).into_iter().collect()
    }

    fn copies(&self, _: &[Start], _: &dyn Fn(&FunctionInfo) -> bool) -> Option<Inlined> {
        Some(Inlined::default())
    }
}

/// As [`follow`], for the listings of the old and the new build.
pub fn follow_listings(builds: &[Listing; 2], marks: &Marks, report: &mut Report) {
    let graph = |side: usize, _: &Inlined| {
        CallGraph::of_listing(
            builds[side].functions.iter().map(|(name, _)| name.as_str()),
            &builds[side].calls,
        )
    };
    follow_graphs(
        &graph(0, &Inlined::default()),
        builds.each_ref().map(|own| Side { sources: own, starts: &own.starts }),
        &graph,
        marks,
        report,
    );
}

#[derive(Clone, Copy)]
struct Side<'s> {
    sources: &'s dyn Sources,
    starts: &'s [Start],
}

fn follow_graphs<'d>(
    old: &CallGraph<'_>,
    builds: [Side<'_>; 2],
    graph_of: &dyn Fn(usize, &Inlined) -> CallGraph<'d>,
    marks: &Marks,
    report: &mut Report,
) {
    let addresses: BTreeSet<u64> = builds[0].starts.iter().map(|start| start.address).collect();
    report.impact = addresses.into_iter().filter_map(|address| old.impact(address)).collect();
    report.impact.sort_by(|a, b| a.function.cmp(&b.function));
    report.none_critical = marks.none().map(str::to_owned);
    if marks.is_empty() {
        return;
    }
    report.marked = marks.groups();
    report.followed = vec![EdgeKind::Calls, EdgeKind::New, EdgeKind::Data];
    let inlined =
        builds.map(|reach| reach.sources.copies(reach.starts, &|function| marks.has_inlined(function)));
    if inlined.iter().all(Option::is_some) {
        report.followed.push(EdgeKind::Inlined);
    }
    let mut found = Vec::new();
    for (side, (reach, inlined)) in builds.iter().zip(inlined).enumerate() {
        let inlined = inlined.unwrap_or_default();
        let mut graph = graph_of(side, &inlined);
        let marked = Marked::find(&graph, &inlined, marks, &|address| reach.sources.files_at(address));
        // With all indirect calls, each function that logs would reach all marks.
        let is_marked = |node: &u32| marked.patterns().any(|(_, nodes)| nodes.binary_search(node).is_ok());
        let calls = reach
            .sources
            .indirect_calls()
            .into_iter()
            .filter_map(|(caller, callee)| graph.at(caller).zip(graph.at(callee)));
        let calls = calls.filter(|(caller, callee)| is_marked(caller) || is_marked(callee)).collect();
        graph.add_calls(calls);
        report.critical.extend(critical_paths(&graph, &marked, reach.starts));
        found.push(marked);
    }
    report.unmatched = unmatched(&found);
    let order = |path: &CriticalPath| {
        (path.function.clone(), path.mark.clone(), path.path.clone(), path.reads.clone())
    };
    report.critical.sort_by_cached_key(order);
    report.critical.dedup();
}
