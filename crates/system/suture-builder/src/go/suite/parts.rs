//! Splits a Go test file into its declarations.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// One top-level declaration with the comments above it, or one line of the imports.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) text: String,
    pub(super) kind: Kind,
    code: String,
    words: OnceCell<BTreeSet<String>>,
}

impl Part {
    /// The identifiers in its code. A name before a dot is also listed with that dot.
    pub(super) fn words(&self) -> &BTreeSet<String> {
        self.words.get_or_init(|| {
            let qualifiers = self.code.match_indices('.').filter_map(|(at, _)| {
                self.code[..at].rsplit(|letter| !is_in_word(letter)).next().map(|name| format!("{name}."))
            });
            words(&self.code).map(str::to_owned).chain(qualifiers).collect()
        })
    }

    /// Its lines without indentation, and without those that are only comments.
    pub(super) fn lines(&self) -> Vec<&str> {
        self.text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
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
    pub(super) fn is_test(&self) -> bool {
        let rest = if let Self::Function(name) = self { name.strip_prefix("Test") } else { None };
        rest.is_some_and(|rest| rest != "Main" && !rest.starts_with(char::is_lowercase))
    }

    pub(super) fn names(&self) -> &[String] {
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

/// The text with a space for each comment and literal. Lines keep their places.
fn code_of(text: &str) -> String {
    let (mut code, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(at) = rest.bytes().position(|byte| matches!(byte, b'/' | b'`' | b'"' | b'\'')) {
        let hidden = opaque_length(&rest[at..]);
        let end = at + hidden.max(1);
        code += &rest[..if hidden == 0 { end } else { at }];
        for line in rest[at..at + hidden].split_inclusive('\n') {
            code.push(if line.ends_with('\n') { '\n' } else { ' ' });
        }
        rest = &rest[end..];
    }
    code + rest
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

pub(super) fn parse(text: &str) -> Vec<Part> {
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
        Part { text, kind, code, words: OnceCell::new() }
    };
    pieces.into_iter().map(part).collect()
}

/// The code of each declaration, without its comments.
fn definitions(parts: &[Part]) -> BTreeMap<&Kind, Vec<&str>> {
    let named = parts.iter().filter(|part| !part.kind.names().is_empty());
    named.map(|part| (&part.kind, part.lines())).collect()
}

pub(super) fn changed(old: &[Part], new: &[Part]) -> BTreeSet<Kind> {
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
        let differs =
            changed.contains(&part.kind) || tables.iter().any(|table| part.words().contains(*table));
        (part.kind.is_test() && differs)
            .then(|| (old.iter().any(|other| other.kind == part.kind), name.clone()))
    };
    new.iter().filter_map(test).collect()
}
