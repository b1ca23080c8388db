//! Keeps the search for old state, and the knowledge of x86, from growing. Each budget may only fall.

use crate::source::Source;

/// The beginnings of the paths of the search for old state, below `crates/core/suture-`.
const ANALYSIS: [&str; 16] = [
    "change/src/control",
    "change/src/paths",
    "classes/src/moved_steps",
    "classes/src/state",
    "diff/src/compare/old_state",
    "diff/src/formulas",
    "flow/src",
    "go/src/analysis",
    "go/src/arch/x86_64/formulas",
    "go/src/changes/copies",
    "go/src/changes/counts",
    "go/src/changes/local_constants",
    "go/src/changes/new_state",
    "go/src/changes/old_state",
    "go/src/changes/recomputed",
    "go/src/changes/repairs",
];
const ANALYSIS_LINES_MAX: usize = 18_167;
/// How many files outside an `arch` module may decode x86.
const DECODERS_MAX: usize = 17;

pub(crate) fn check(files: &[Source]) -> Vec<String> {
    let product = || files.iter().filter(|file| file.path.starts_with("crates/") && !file.is_test());
    let is_analysis = |file: &&Source| {
        let rest = file.path.strip_prefix("crates/core/suture-");
        rest.is_some_and(|rest| ANALYSIS.iter().any(|start| rest.starts_with(start)))
    };
    let lines = product().filter(is_analysis).map(|file| file.code_lines().count()).sum();
    let decoders =
        product().filter(|file| !file.path.contains("/src/arch") && file.text.contains("iced_x86")).count();
    let budgets = [
        (lines, ANALYSIS_LINES_MAX, "lines search for old state", "record a miss as an expected failure"),
        (decoders, DECODERS_MAX, "files outside `arch` decode x86", "decode it in `arch`"),
    ];
    let over = budgets.into_iter().filter(|(count, most, ..)| count > most);
    over.map(|(count, most, what, advice)| format!("{count} {what}, more than {most}: {advice}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_product_outside_arch_counts() {
        let findings = |path: &str| {
            let file =
                || Source { path: path.to_owned(), text: "use iced_x86;\n".repeat(ANALYSIS_LINES_MAX) };
            check(&std::iter::repeat_with(file).take(DECODERS_MAX + 1).collect::<Vec<_>>()).len()
        };
        let paths =
            ["go/src/analysis/body.rs", "go/src/emit.rs", "go/src/arch/x86_64.rs", "go/tests/mutants.rs"];
        assert_eq!(paths.map(|path| findings(&format!("crates/core/suture-{path}"))), [2, 1, 0, 0]);
    }
}
