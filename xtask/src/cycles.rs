//! Finds top-level modules of a crate that depend on each other.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::Source;

/// For each module, the modules that it uses.
type Graph<'s> = BTreeMap<&'s str, BTreeSet<&'s str>>;

/// One finding for each use of a module that leads back to its user.
pub(crate) fn check(files: &[Source]) -> Vec<String> {
    let mut crates: BTreeMap<&str, Vec<(&str, String)>> = BTreeMap::new();
    for file in files.iter().filter(|file| !file.is_test()) {
        let Some((name, path)) = file.path.split_once("/src/") else { continue };
        let code: Vec<&str> = file.code_lines().filter_map(|(_, line)| line.split("//").next()).collect();
        crates.entry(name).or_default().push((first_word(path), code.join("\n")));
    }
    let mut findings = Vec::new();
    for (name, modules) in &crates {
        let graph = graph(modules);
        for (module, used) in &graph {
            let back = used.iter().filter(|used| reaches(&graph, used, module));
            findings
                .extend(back.map(|used| format!("{name}: `{module}` uses `{used}`, which depends on it")));
        }
    }
    findings
}

fn graph<'s>(modules: &'s [(&'s str, String)]) -> Graph<'s> {
    let (roots, modules): (Vec<_>, Vec<_>) =
        modules.iter().partition(|(name, _)| matches!(*name, "lib" | "main"));
    // `crate::NAME` means a module, or an item that the root exports from one.
    let mut owners: BTreeMap<&str, &str> = modules.iter().map(|(name, _)| (*name, *name)).collect();
    for import in roots.iter().flat_map(|(_, code)| code.split("use ").skip(1)) {
        let mut words = words(import.split(';').next().unwrap_or_default());
        let Some(module) = words.next().and_then(|first| owners.get(first).copied()) else { continue };
        for item in words {
            owners.entry(item).or_insert(module);
        }
    }
    let mut graph = Graph::new();
    for (name, code) in modules {
        let named = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
            Some(list) => list.split('}').next().unwrap_or_default().split(',').map(first_word).collect(),
            None => vec![first_word(rest)],
        });
        let used = named.filter_map(|word| owners.get(word).copied()).filter(|used| used != name);
        graph.entry(name).or_default().extend(used);
    }
    graph
}

fn reaches(graph: &Graph<'_>, from: &str, to: &str) -> bool {
    let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
    while let Some(module) = open.pop() {
        open.extend(graph.get(module).into_iter().flatten().filter(|next| seen.insert(**next)));
    }
    seen.contains(to)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

fn first_word(text: &str) -> &str {
    words(text).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_is_found_through_submodules_and_exports() {
        let findings = |last: &str| {
            let files = [
                ("lib", "pub use a::{A, B};"),
                ("a/inner", "use crate::{b, x};"),
                ("b", "crate::c::f();"),
                ("c", last),
            ];
            check(
                &files
                    .map(|(name, text)| Source { path: format!("one/src/{name}.rs"), text: text.to_owned() }),
            )
            .len()
        };
        assert_eq!(findings("use crate::B;"), 3);
        assert_eq!(findings("use crate::b::Item;"), 2);
        assert_eq!(findings("/// [`crate::A`]\nuse crate::c::Item;"), 0);
    }
}
