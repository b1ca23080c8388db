//! Cuts the test files of a Go package down to some tests and the declarations that those need.
//!
//! Upstream's tests are written for another version, so a whole file seldom compiles, and a whole package takes long.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// One top-level declaration with the comments above it, or one line of the imports.
#[derive(Debug)]
struct Part {
    text: String,
    kind: Kind,
    /// The identifiers in its code. A name before a dot is also listed with that dot.
    words: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The package clause, or the brackets around imports.
    Frame,
    /// The names that an imported package may have. Without any, it is always kept.
    Import(Vec<String>),
    Function(String),
    /// A receiver type and a name.
    Method(String, String),
    Variables(Vec<String>),
    Other(Vec<String>),
}

impl Kind {
    fn is_test(&self) -> bool {
        let rest = if let Self::Function(name) = self { name.strip_prefix("Test") } else { None };
        rest.is_some_and(|rest| rest != "Main" && !rest.starts_with(char::is_lowercase))
    }

    fn names(&self) -> &[String] {
        match self {
            Self::Frame | Self::Import(_) => &[],
            Self::Function(name) | Self::Method(_, name) => std::slice::from_ref(name),
            Self::Variables(names) | Self::Other(names) => names,
        }
    }
}

/// Whether a letter can be in an identifier.
pub fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// The identifiers, keywords and numbers in some code.
pub fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter| !is_in_word(letter)).filter(|word| !word.is_empty())
}

/// The length of the comment or literal with which a text begins, or 0.
pub fn opaque_length(text: &str) -> usize {
    let until =
        |end: &str, from: usize| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    match text.as_bytes() {
        [b'/', b'/', ..] => text.find('\n').unwrap_or(text.len()),
        [b'/', b'*', ..] => until("*/", 2),
        [b'`', ..] => until("`", 1),
        [quote @ (b'"' | b'\''), rest @ ..] => {
            let mut is_escaped = false;
            let end = rest.iter().position(|byte| {
                let is_end = *byte == b'\n' || byte == quote && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            });
            end.map_or(text.len(), |at| at + 2)
        }
        _ => 0,
    }
}

/// The text with spaces for comments and for the content of literals. Lines keep their places.
fn code_of(text: &str) -> String {
    let (mut code, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(first) = rest.chars().next() {
        let hidden = opaque_length(rest);
        let (head, tail) = rest.split_at(hidden.max(first.len_utf8()));
        code.extend(head.chars().map(|letter| if hidden == 0 || letter == '\n' { letter } else { ' ' }));
        rest = tail;
    }
    code
}

fn import(line: &str) -> Kind {
    let Some((before, rest)) = line.split_once('"').filter(|(before, _)| !before.contains("//")) else {
        return Kind::Frame;
    };
    let last = rest.split('"').next().unwrap_or_default().rsplit('/').take(2);
    Kind::Import(match before.split_whitespace().rfind(|word| *word != "import") {
        Some("_" | ".") => Vec::new(),
        Some(alias) => vec![alias.to_owned()],
        None => last.flat_map(|part| words(part).map(str::to_owned).chain([part.replace('-', "")])).collect(),
    })
}

fn declaration(code: &str) -> Kind {
    let (keyword, rest) = code.trim_start().split_once(' ').unwrap_or_default();
    let first = |code: &str| words(code).next().unwrap_or_default().to_owned();
    if keyword == "func" {
        return match rest.strip_prefix('(').and_then(|method| method.split_once(')')) {
            Some((receiver, name)) => {
                let receiver = words(receiver.split('[').next().unwrap_or_default()).last();
                Kind::Method(receiver.unwrap_or_default().to_owned(), first(name))
            }
            None => Kind::Function(first(rest)),
        };
    }
    let heads: Vec<_> = match rest.strip_prefix('(') {
        Some(group) => group.lines().filter(|line| !line.starts_with("\t\t")).collect(),
        None => rest.lines().take(1).collect(),
    };
    let lists = heads.into_iter().map(|head| head.split(['=', '(', '{', '[']).next().unwrap_or_default());
    let names =
        lists.flat_map(|list| list.split(',').map(first)).filter(|name| !["", "_"].contains(&name.as_str()));
    if keyword == "var" { Kind::Variables(names.collect()) } else { Kind::Other(names.collect()) }
}

fn parse(text: &str) -> Vec<Part> {
    let (code, mut pieces) = (code_of(text), Vec::<(String, String)>::new());
    let (mut comments, mut depth, mut is_import) = (String::new(), 0, false);
    for (line, code) in text.split_inclusive('\n').zip(code.split_inclusive('\n')) {
        let keyword = code.split([' ', '(']).next().filter(|_| depth == 0).unwrap_or_default();
        let begins = ["package", "import", "func", "type", "var", "const"].contains(&keyword);
        is_import = if begins { keyword == "import" } else { is_import && depth > 0 };
        let is_comment = depth == 0 && line.starts_with("//");
        match pieces.last_mut() {
            _ if is_import => {
                pieces.push((std::mem::take(&mut comments), String::new()));
                pieces.push((line.to_owned(), "import".to_owned()));
            }
            _ if begins => pieces.push((std::mem::take(&mut comments) + line, code.to_owned())),
            Some((text, all)) if !is_comment => {
                *text += &(std::mem::take(&mut comments) + line);
                *all += code;
            }
            _ => comments += line,
        }
        depth += code.matches(['(', '{', '[']).count();
        depth = depth.saturating_sub(code.matches([')', '}', ']']).count());
    }
    pieces.push((comments, String::new()));
    let part = |(text, code): (String, String)| {
        let kind = match words(&code).next() {
            None | Some("package") => Kind::Frame,
            Some("import") => import(&text),
            Some(_) => declaration(&code),
        };
        let qualifiers = code.match_indices('.').filter_map(|(at, _)| {
            code[..at].rsplit(|letter| !is_in_word(letter)).next().map(|name| format!("{name}."))
        });
        Part { words: words(&code).map(str::to_owned).chain(qualifiers).collect(), text, kind }
    };
    pieces.into_iter().map(part).collect()
}

/// The code of each declaration, without its comments.
fn definitions(parts: &[Part]) -> BTreeMap<&Kind, Vec<&str>> {
    let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//");
    let named = parts.iter().filter(|part| !part.kind.names().is_empty());
    named.map(|part| (&part.kind, part.text.lines().map(str::trim).filter(is_code).collect())).collect()
}

fn changed(old: &[Part], new: &[Part]) -> BTreeSet<Kind> {
    let old = definitions(old);
    definitions(new)
        .into_iter()
        .filter(|(kind, code)| old.get(kind) != Some(code))
        .map(|(kind, _)| kind.clone())
        .collect()
}

/// The tests that a change of a file adds or alters, also through a table, each with whether it was there before.
pub fn changed_tests([old, new]: &[String; 2]) -> Vec<(bool, String)> {
    let [old, new] = [old, new].map(|text| parse(text));
    let changed = changed(&old, &new);
    let tables: Vec<_> =
        changed.iter().filter(|kind| matches!(kind, Kind::Variables(_))).flat_map(Kind::names).collect();
    let test = |part: &Part| {
        let Kind::Function(name) = &part.kind else { return None };
        let differs = changed.contains(&part.kind) || tables.iter().any(|table| part.words.contains(*table));
        (part.kind.is_test() && differs)
            .then(|| (old.iter().any(|other| other.kind == part.kind), name.clone()))
    };
    new.iter().filter_map(test).collect()
}

struct File {
    name: String,
    package: String,
    parts: Vec<Part>,
    /// Of several declarations with one name, those with the highest rank count.
    ranks: Vec<(bool, usize)>,
}

/// A file and a part of it.
type Place = (usize, usize);

/// The test files of one package, from several versions.
#[derive(Default)]
pub struct Suite {
    files: Vec<File>,
    /// The parts that don't compile, with the compiler's message.
    broken: BTreeMap<Place, String>,
}

/// The tests of one package.
pub struct Package {
    /// Its import path.
    pub import: String,
    /// Its directory, as a fix names it.
    pub place: PathBuf,
    /// The tree of the release whose files the tests read, and its directory there.
    pub data: (PathBuf, PathBuf),
    /// Its test files.
    pub suite: Suite,
    /// The names of the tests to run.
    pub tests: BTreeSet<String>,
}

/// The files to compile.
pub(crate) struct Extract {
    /// Their names and texts. Each line keeps its number.
    pub(crate) files: Vec<(String, String)>,
    /// The tests that are left out, with the compiler's message.
    pub(crate) dropped: BTreeMap<String, String>,
}

impl Suite {
    /// Adds a file. What it changes of the `old` text takes precedence over all else, and then a higher `layer` does.
    pub fn add(&mut self, layer: usize, name: &str, old: Option<&str>, text: &str) {
        let parts = parse(text);
        let changed = old.map_or_default(|old| changed(&parse(old), &parts));
        let clause = text.lines().find_map(|line| line.strip_prefix("package "));
        self.files.push(File {
            name: format!("suture{}-{name}", self.files.len()),
            package: clause.and_then(|rest| words(rest).next()).unwrap_or_default().to_owned(),
            ranks: parts.iter().map(|part| (changed.contains(&part.kind), layer)).collect(),
            parts,
        });
    }

    fn part(&self, (file, part): Place) -> &Part {
        &self.files[file].parts[part]
    }

    /// The declarations that each word brings in.
    fn index(&self) -> BTreeMap<&str, Vec<Place>> {
        let mut best = BTreeMap::<_, (_, Vec<Place>)>::new();
        for (at, file) in self.files.iter().enumerate() {
            for (number, (part, rank)) in file.parts.iter().zip(&file.ranks).enumerate() {
                let receiver =
                    if let Kind::Method(receiver, _) = &part.kind { receiver.as_str() } else { "" };
                // Another version of a helper may compile. That of a test would show something else.
                let rank = &(part.kind.is_test() || !self.broken.contains_key(&(at, number)), *rank);
                for name in part.kind.names() {
                    // Each file may have an `init` of its own.
                    let own = file.name.split_once('-').filter(|_| name == "init").map(|(_, name)| name);
                    let key = (&file.package, receiver, name.as_str(), own);
                    let (top, places) = best.entry(key).or_insert((*rank, Vec::new()));
                    if rank > top {
                        (*top, *places) = (*rank, Vec::new());
                    }
                    places.extend((rank == top).then_some((at, number)));
                }
            }
        }
        let types: BTreeSet<_> = best.keys().filter(|key| key.1.is_empty()).map(|key| key.2).collect();
        let mut index = BTreeMap::<_, Vec<_>>::new();
        for ((_, receiver, name, _), (_, places)) in best {
            // A type of the tests may need any of its methods for an interface.
            index.entry(if types.contains(receiver) { receiver } else { name }).or_default().extend(places);
        }
        index
    }

    /// The files for these tests, without those that need a declaration which doesn't compile.
    pub(crate) fn extract(&self, tests: &BTreeSet<String>) -> Extract {
        let (index, mut kept, mut dropped) = (self.index(), BTreeSet::new(), BTreeMap::new());
        for test in tests {
            let (mut pending, mut needed) = (vec![test.as_str(), "TestMain", "init"], BTreeSet::new());
            while let Some(word) = pending.pop() {
                for place in index.get(word).into_iter().flatten() {
                    let part = self.part(*place);
                    match self.broken.get(place) {
                        // If the test uses it, the next attempt shows that.
                        Some(_) if matches!(part.kind, Kind::Method(..)) || part.kind.names().len() > 1 => {}
                        Some(why) => drop(dropped.entry(test.clone()).or_insert_with(|| why.clone())),
                        None if needed.insert(*place) => {
                            pending.extend(part.words.iter().map(String::as_str));
                        }
                        None => {}
                    }
                }
            }
            kept.extend(needed.into_iter().filter(|_| !dropped.contains_key(test)));
        }
        let files: BTreeSet<_> = kept.iter().map(|(file, _)| *file).collect();
        Extract { files: files.into_iter().map(|file| self.write(file, &kept)).collect(), dropped }
    }

    fn write(&self, at: usize, kept: &BTreeSet<Place>) -> (String, String) {
        let is_used = |name: &String| {
            let qualifier = format!("{name}.");
            kept.iter().any(|place| place.0 == at && self.part(*place).words.contains(&qualifier))
        };
        let text = |(number, part): (usize, &Part)| {
            let stays = match &part.kind {
                Kind::Frame => true,
                Kind::Import(names) => {
                    !self.broken.contains_key(&(at, number))
                        && (names.is_empty() || names.iter().any(is_used))
                }
                _ => kept.contains(&(at, number)),
            };
            if stays { part.text.clone() } else { "\n".repeat(part.text.matches('\n').count()) }
        };
        (self.files[at].name.clone(), self.files[at].parts.iter().enumerate().map(text).collect())
    }

    /// Leaves out the parts that the compiler's output blames. Returns whether any of them is new.
    pub(crate) fn blame(&mut self, output: &str) -> bool {
        let place = |line: &str| {
            let (path, rest) = line.split_once(".go:").filter(|_| !line.starts_with('\t'))?;
            let name = format!("{}.go", path.rsplit('/').next()?);
            let at = self.files.iter().position(|file| file.name == name)?;
            let (position, message) = rest.split_once(": ")?;
            let (number, mut end) = (position.split(':').next()?.parse::<usize>().ok()?, 0);
            let part = self.files[at].parts.iter().position(|part| {
                end += part.text.split_inclusive('\n').count();
                number <= end
            })?;
            Some(((at, part), message.to_owned()))
        };
        let (mut found, before) = (output.lines().filter_map(place).collect::<Vec<_>>(), self.broken.len());
        // For a package that can't be loaded, Go prints the chain of imports instead of a position.
        let chains =
            output.lines().zip(output.lines().skip(1)).filter(|(head, _)| head.starts_with("package "));
        for path in chains.filter_map(|(_, line)| line.strip_prefix("\timports ")?.split([':', ' ']).next()) {
            for (at, file) in self.files.iter().enumerate() {
                let is_it = |part: &Part| {
                    matches!(part.kind, Kind::Import(_)) && part.text.contains(&format!("\"{path}\""))
                };
                found.extend(file.parts.iter().position(is_it).map(|part| ((at, part), path.to_owned())));
            }
        }
        for (place, message) in found {
            self.broken.entry(place).or_insert(message);
        }
        self.broken.len() > before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = r#"//go:build linux

package p

import (
	"os"
	str "strings"
	"testing"

	"example.org/go-yaml.v3"
)

var table = []string{"a}", `
func TestInText() {`}

type fake struct{}

func (f *fake) Close() { os.Exit(1) }

// It parses.
func TestTable(t *testing.T) { _, _ = table, '{' }

func TestOther(t *testing.T) { yaml.Parse(str.ToLower("\"")) }
"#;

    fn new() -> String {
        OLD.replace("\"a}\"", "\"b\"")
            .replace("It parses", "It reads")
            .replace("func TestOther", "// New.\nfunc TestOther")
            + "\nfunc TestNew(t *testing.T) {\n\t_ = fake{}\n\tadded()\n}\n"
    }

    #[test]
    fn a_test_counts_if_its_code_or_its_table_has_changed() {
        assert_eq!(
            changed_tests(&[OLD.into(), new()]),
            [(true, "TestTable".into()), (false, "TestNew".into())]
        );
        for end in (0..OLD.len()).step_by(3) {
            assert_eq!(
                parse(&OLD[..end]).iter().map(|part| part.text.as_str()).collect::<String>(),
                OLD[..end]
            );
        }
    }

    #[test]
    fn a_test_that_does_not_compile_takes_no_other_along() {
        let (mut suite, tests) = (Suite::default(), ["TestNew".into(), "TestTable".into()].into());
        suite.add(0, "p_test.go", None, OLD);
        suite.add(1, "p_test.go", Some(OLD), &new());
        let [(name, text)] = &suite.extract(&tests).files[..] else { panic!("one version counts") };
        assert!(["go:build", "\"os\"", "Close", "\"b\""].iter().all(|word| text.contains(word)), "{text}");
        assert!(!["yaml", "strings", "TestOther"].iter().any(|word| text.contains(word)), "{text}");
        let line = text.lines().position(|line| line.contains("added")).unwrap() + 1;
        let output = format!("# p\n../p/{name}:{line}:2: undefined: added\n");
        assert!(suite.blame(&output) && !suite.blame(&output));
        let Extract { files, dropped } = suite.extract(&tests);
        assert_eq!(dropped, [("TestNew".into(), "undefined: added".into())].into());
        assert!(files[0].1.contains("TestTable") && !files[0].1.contains("\"os\""));
    }

    #[test]
    fn an_import_that_this_version_lacks_is_left_out() {
        let mut suite = Suite::default();
        suite.add(0, "p_test.go", None, OLD);
        assert!(suite.blame(
            "# p\npackage p_test\n\timports strings: build constraints exclude all Go files in /go\n"
        ));
        let [(_, text)] = &suite.extract(&["TestOther".into()].into()).files[..] else { panic!("one file") };
        assert!(text.contains("go-yaml") && !text.contains("strings"), "{text}");
    }
}
