//! Checks documents and comments for dead links and project jargon.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use crate::source::Source;

/// Project jargon, each word with its standard replacement.
const PRIVATE_WORDS: [(&str, &str); 26] = [
    ("surgeon", "patcher"),
    ("surgeons", "patchers"),
    ("surgery", "operation"),
    ("patient", "target process"),
    ("patients", "target processes"),
    ("theatre", "executor"),
    ("home of a patch", "patch image"),
    ("home of the patch", "patch image"),
    ("way home", "resume frame"),
    ("walks home", "returns by itself"),
    ("on loan", "borrowed"),
    ("is lent", "is borrowed"),
    ("are lent", "are borrowed"),
    ("led out", "stepped out"),
    ("throw the switch", "switch"),
    ("throwing the switch", "switching"),
    ("who sleeps", "blocked threads"),
    ("switch is thrown", "patch is switched"),
    ("detour", "range-extension thunk"),
    ("detours", "range-extension thunks"),
    ("modest", "at idle priority"),
    ("modesty", "idle priority"),
    ("underway", "pending"),
    ("stranger", "untrusted signer"),
    ("strangers", "untrusted signers"),
    ("glimpse", "refusal probe"),
];

/// Finds links to missing files or headings, and source paths that do not exist.
pub(crate) fn links(page: &Source, root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for (number, line) in plain_lines(&page.text) {
        for target in targets(&line.with_code) {
            if let Some(why) = dead(target, page, root) {
                findings.push(format!("{}:{number}: `{target}`: {why}", page.path));
            }
        }
        for code in line.code.iter().filter(|code| is_code_path(code)) {
            if !is_there(code, root) {
                findings.push(format!("{}:{number}: `{code}`: no such file of a crate", page.path));
            }
        }
    }
    findings
}

/// Private words in a page.
pub(crate) fn words_of_page(page: &Source) -> Vec<String> {
    plain_lines(&page.text).flat_map(|(number, line)| private(&page.path, number, &line.text)).collect()
}

/// Private words in comments.
pub(crate) fn words_of_code(file: &Source) -> Vec<String> {
    let comments = (1..).zip(file.text.lines()).filter_map(|(number, line)| {
        let line = line.trim_start();
        let text = line.strip_prefix("//")?;
        Some((number, Line::of(text)))
    });
    comments.flat_map(|(number, line)| private(&file.path, number, &line.text)).collect()
}

fn private(path: &str, number: usize, text: &str) -> Vec<String> {
    let words: Vec<String> = text
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect();
    let text = format!(" {} ", words.join(" "));
    let hits = PRIVATE_WORDS.iter().filter(|(word, _)| text.contains(&format!(" {word} ")));
    hits.map(|(word, better)| format!("{path}:{number}: `{word}`: a private word, say `{better}`")).collect()
}

/// A line of text, without and with its code spans.
struct Line {
    text: String,
    with_code: String,
    code: Vec<String>,
}

impl Line {
    fn of(line: &str) -> Self {
        let parts = || line.split('`').enumerate();
        let text = parts().filter(|(at, _)| at % 2 == 0).map(|(_, part)| part).collect::<Vec<_>>().join(" ");
        let code = parts().filter(|(at, _)| at % 2 == 1).map(|(_, part)| part.to_owned()).collect();
        Self { text, with_code: line.to_owned(), code }
    }
}

/// The lines outside of blocks of code, with their numbers.
fn plain_lines(text: &str) -> impl Iterator<Item = (usize, Line)> {
    let mut in_block = false;
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
            return None;
        }
        (!in_block).then(|| (number, Line::of(line)))
    })
}

fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split_once(')').map(|(target, _)| target))
}

fn dead(target: &str, page: &Source, root: &Path) -> Option<&'static str> {
    if target.contains("://") || target.starts_with("mailto:") {
        return None;
    }
    let (path, heading) = target.split_once('#').unwrap_or((target, ""));
    let text = if path.is_empty() {
        page.text.clone()
    } else {
        let folder = Path::new(&page.path).parent().unwrap_or(Path::new(""));
        let file = root.join(normal(&folder.join(path))?);
        if !file.exists() {
            return Some("no such file");
        }
        if heading.is_empty() {
            return None;
        }
        std::fs::read_to_string(file).unwrap_or_default()
    };
    (!headings(&text).contains(heading)).then_some("no such heading")
}

/// Resolves `..` components, which the root itself may have. `None` if the path leaves the project
/// root.
fn normal(path: &Path) -> Option<PathBuf> {
    let mut found = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir if !found.pop() => return None,
            Component::Normal(name) => found.push(name),
            _ => {}
        }
    }
    Some(found)
}

/// The heading anchors as GitHub generates them. The first duplicate ends in `-1`.
fn headings(text: &str) -> BTreeSet<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut found = BTreeSet::new();
    let mut in_block = false;
    for line in text.lines() {
        in_block ^= line.trim_start().starts_with("```");
        let Some(heading) = line.strip_prefix('#').filter(|_| !in_block) else { continue };
        let heading = heading.trim_start_matches('#').trim().to_lowercase();
        let kept =
            heading.chars().filter(|letter| letter.is_alphanumeric() || matches!(letter, ' ' | '-' | '_'));
        let name: String = kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect();
        let count = counts.entry(name.clone()).or_default();
        found.insert(if *count == 0 { name } else { format!("{name}-{count}") });
        *count += 1;
    }
    found
}

/// Whether this names a file of a crate: from the root, or from the folder of the crate's layer.
fn is_code_path(code: &str) -> bool {
    let first = code.split('/').next().unwrap_or_default();
    let is_crate = first == "crates" || first == "suture" || first.starts_with("suture-");
    is_crate && code.contains('/') && !code.contains([' ', '*', '…', '<', ':'])
}

fn is_there(code: &str, root: &Path) -> bool {
    let layers = ["", "crates/core", "crates/sim", "crates/system", "crates/apps"];
    layers.iter().any(|layer| root.join(layer).join(code).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(text: &str) -> Source {
        Source { path: "docs/guides/page.md".to_owned(), text: text.to_owned() }
    }

    #[test]
    fn dead_links_are_named() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("docs/guides")).unwrap();
        std::fs::create_dir_all(root.path().join("crates/core/suture-elf")).unwrap();
        std::fs::write(root.path().join("docs/other.md"), "# One `file`, and more\n\n## Twice\n\n## Twice\n")
            .unwrap();
        let good = "# Here\n\n[a](../other.md) [b](../other.md#one-file-and-more) [c](../other.md#twice-1) [d](#here) \
                    [e](https://example.org/x#y) `suture-elf/` `suture --help`\n\n```\n[f](nothing.md)\n```\n";
        assert_eq!(links(&page(good), root.path()), Vec::<String>::new());
        for bad in ["[a](other.md)", "[a](../other.md#three)", "[a](#there)", "`suture-elf/src/lib.rs`"] {
            assert_eq!(links(&page(bad), root.path()).len(), 1, "{bad}");
        }
    }

    #[test]
    fn private_words_are_refused_in_text_and_not_in_code() {
        assert_eq!(words_of_page(&page("The Surgeon stops.\n")).len(), 1);
        assert_eq!(words_of_page(&page("The code is `another-surgeon`.\n\n```\nsurgeon\n```\n")).len(), 0);
        assert_eq!(words_of_code(&page("/// The way home.\nlet surgeon = 1; // surgeon\n")).len(), 1);
    }
}
