//! Scans public files for details of a vulnerability that is still under embargo.
//!
//! ```text
//! Secrets (names, paths, ids, words, the fix) ──► terms ──► Watch ──► look(file name, text) ──► findings
//! ```
//!
//! A term is a sequence of words. Terms and text are split at case changes and non-alphanumeric
//! characters. So `strbuf_append`, `StrbufAppend` and "strbuf append" are one term, even when
//! wrapped over two lines.
//!
//! The scan also decodes base64, hexadecimal, web and source escapes, UTF-16 and UTF-32. It walks
//! archives and decompresses supported formats. Other binary content is reported as unscannable.
//!
//! Users disable a check that raises false alarms, so common words match only in context:
//!
//! - A term of ordinary words matches only as an identifier (`update_state`, not "update state").
//! - A single ordinary word matches only as code (`connect()`).
//! - A common file name (`server.c`) matches only with its directory.

mod encoded;
mod escaped;
mod inside;
mod terms;
mod wide;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;

use self::escaped::Unescaped;
use self::terms::{Form, Term};
use self::words::{Word, words};

/// Maximum number of findings that are reported; the count goes on.
pub const FINDINGS_MAX: usize = 1000;
/// Maximum number of search terms.
pub const SECRETS_MAX: usize = 200_000;
/// Longest excerpt, in characters.
const EXCERPT_CHARS_MAX: usize = 120;
/// Maximum number of unescaping passes. Escapes can be nested.
const ESCAPED_TIMES_MAX: usize = 3;
/// How far words of one term may be apart, in bytes: a line break with its indent and a comment
/// sign.
const GAP_BYTES_MAX: usize = 12;

/// The information under embargo.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    /// Names of functions and objects that a delta changes, as linkers or as people write them.
    pub symbols: Vec<String>,
    /// Source files.
    pub paths: Vec<String>,
    /// CVE, GHSA and other ids.
    pub ids: Vec<String>,
    /// Titles and other lines that say what the vulnerability is.
    pub titles: Vec<String>,
    /// Kinds of weaknesses, as `CWE-122`.
    pub weaknesses: Vec<String>,
    /// The text of the fix: unified diffs.
    pub fixes: Vec<String>,
    /// Additional secret terms.
    pub more: Vec<String>,
    /// Public terms that are not leaks, above all the program's name.
    pub known: Vec<String>,
}

/// Why a match is a leak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    /// It names what the patch changes.
    Symbol,
    /// It names a source file that the fix changes.
    Path,
    /// It is an id of the vulnerability.
    Id,
    /// It is in the title.
    Title,
    /// It says what kind of weakness it is.
    Weakness,
    /// It is text of the fix.
    Fix,
    /// The user listed it as secret.
    Named,
}

impl Why {
    /// The reason, for people.
    pub fn words(self) -> &'static str {
        match self {
            Self::Symbol => "names what the patch changes",
            Self::Path => "names a source file of the fix",
            Self::Id => "is an id of the vulnerability",
            Self::Title => "is in the title",
            Self::Weakness => "says what kind of weakness it is",
            Self::Fix => "is text of the fix",
            Self::Named => "was named as secret",
        }
    }
}

/// One leak and its location.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// The file, as it was named.
    pub file: String,
    /// The line, from 1; 0 for the name of the file itself.
    pub line: usize,
    /// The matched term, as written in the secret.
    pub term: String,
    /// Why it is a leak.
    pub why: Why,
    /// Whether it was found only after decoding base64, hexadecimal, escapes or wide characters.
    pub encoded: bool,
    /// An excerpt of the line.
    pub excerpt: String,
}

/// Findings in one or several texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Findings {
    /// The first [`FINDINGS_MAX`].
    pub findings: Vec<Finding>,
    /// How many there are.
    pub count: usize,
    /// The first [`FINDINGS_MAX`] files that can't be scanned.
    pub closed: Vec<Closed>,
}

/// A file that can't be scanned, and so may contain undetected leaks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Closed {
    /// The file.
    pub file: String,
    /// The unscannable member, if the file is an archive. For nested archives, the names at all
    /// levels.
    pub member: Option<String>,
    /// A description of its format.
    pub kind: &'static str,
}

impl Closed {
    /// The file, with the member if it is an archive.
    pub fn location(&self) -> String {
        match &self.member {
            None => self.file.clone(),
            Some(member) => format!("{} ({member} in it)", self.file),
        }
    }
}

/// A scanner for the terms derived from [`Secrets`].
#[derive(Debug, Clone)]
pub struct Watch {
    terms: BTreeMap<Vec<String>, Term>,
    /// The first word of each term, to reject most words quickly.
    firsts: BTreeSet<String>,
    longest: usize,
}

impl Watch {
    /// Watches for `secrets`.
    ///
    /// # Errors
    /// If there are more than [`SECRETS_MAX`].
    pub fn new(secrets: &Secrets) -> Result<Self, String> {
        let terms = terms::terms(secrets);
        if terms.len() > SECRETS_MAX {
            return Err(format!("{} terms where at most {SECRETS_MAX} are looked for", terms.len()));
        }
        let longest = terms.keys().map(Vec::len).max().unwrap_or_default();
        let firsts = terms.keys().filter_map(|words| words.first().cloned()).collect();
        Ok(Self { terms, firsts, longest })
    }

    /// How many terms are looked for.
    pub fn len(&self) -> usize {
        self.terms.len()
    }

    /// Whether there is nothing to look for.
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// Scans the name and content of one file, and records unscannable parts. In a program, the
    /// embedded strings are scanned.
    pub fn look(&self, file: &str, bytes: &[u8], found: &mut Findings) {
        let name = file.replace('\\', "/");
        self.scan_text(&SourceText::of_name(file, &name), found);
        self.scan_bytes(file, bytes, found);
        inside::walk(bytes, &mut |member, part| match part {
            inside::Part::Open(bytes) => self.scan_bytes(&member_label(file, member), bytes, found),
            inside::Part::Closed(kind) => {
                let member = (!member.is_empty()).then(|| member.to_owned());
                found.close(Closed { file: file.to_owned(), member, kind });
            }
        });
    }

    fn scan_bytes(&self, file: &str, bytes: &[u8], found: &mut Findings) {
        let decoded = wide::decoded(bytes);
        for text in if decoded.is_some() { Vec::new() } else { wide::runs(bytes) } {
            self.report(&ScanPass::of(&text, true), &SourceText::of_text(file, &text), found);
        }
        let text = decoded.unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned());
        let text: String = text.chars().map(visible).filter(|c| *c != '\u{0}').collect();
        self.scan_text(&SourceText::of_text(file, &text), found);
    }

    /// Scans a text verbatim, then its encoded and escaped parts.
    fn scan_text(&self, place: &SourceText<'_>, found: &mut Findings) {
        self.report(&ScanPass::of(place.text, false), place, found);
        for (offset, hidden) in encoded::hidden(place.text) {
            self.report(&ScanPass { at: Some(offset), ..ScanPass::of(&hidden, true) }, place, found);
        }
        let mut before = place.text.to_owned();
        for _ in 0..ESCAPED_TIMES_MAX {
            let Some(Unescaped { text, changed }) = escaped::unescaped(&before) else { break };
            let pass = ScanPass { changed: Some(&changed), ..ScanPass::of(&text, true) };
            self.report(&pass, &place.with_text(&text), found);
            before = text;
        }
    }

    fn report(&self, pass: &ScanPass<'_>, place: &SourceText<'_>, found: &mut Findings) {
        let words = words(pass.text);
        let mut from = 0;
        while from < words.len() {
            let Some((length, term)) = self.at(pass.text, words.get(from..).unwrap_or_default()) else {
                from += 1;
                continue;
            };
            let row = words.get(from..from + length).unwrap_or_default();
            let (begin, end) =
                (row.first().map_or(0, |word| word.begin), row.last().map_or(0, |word| word.end));
            if pass.is_new(begin, end) {
                found.add(|| place.finding(pass.at.unwrap_or(begin), term, pass.is_encoded));
            }
            from += length;
        }
    }

    /// The longest term that begins here.
    fn at(&self, text: &str, words: &[Word]) -> Option<(usize, &Term)> {
        if !words.first().is_some_and(|first| self.firsts.contains(&first.text)) {
            return None;
        }
        let mut key: Vec<String> = Vec::new();
        let mut best = None;
        for (index, word) in words.iter().take(self.longest).enumerate() {
            let before = index.checked_sub(1).and_then(|before| words.get(before));
            if before.is_some_and(|before| word.begin - before.end > GAP_BYTES_MAX) {
                break;
            }
            key.push(word.text.clone());
            if let Some(term) = self.terms.get(&key).filter(|term| fits(term.form, text, words, index)) {
                best = Some((index + 1, term));
            }
        }
        best
    }
}

/// Whether the words up to `last` appear in the form that the term requires.
fn fits(form: Form, text: &str, words: &[Word], last: usize) -> bool {
    let (Some(first), Some(last)) = (words.first(), words.get(last)) else { return false };
    let whole = text.get(first.begin..last.end).unwrap_or_default();
    match form {
        Form::Words => true,
        Form::Identifier => !whole.contains(char::is_whitespace),
        Form::Code => {
            let before = text.get(..first.begin).and_then(|before| before.chars().next_back());
            let after = text.get(last.end..).unwrap_or_default();
            after.starts_with("()") || (before == Some('`') && after.starts_with('`'))
        }
    }
}

/// Maps zero-width characters, which split words invisibly, to NUL for the caller to drop. A real
/// NUL becomes a line feed.
fn visible(c: char) -> char {
    match c {
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2064}' | '\u{feff}' => '\u{0}',
        '\u{0}' => '\n',
        c => c,
    }
}

/// The text of one scan pass: the original, or a text decoded from it.
struct ScanPass<'a> {
    text: &'a str,
    is_encoded: bool,
    /// Its offset in the original, if it was decoded from a fragment.
    at: Option<usize>,
    /// The ranges that differ from the previous pass, ascending. `None` means that everything is
    /// new.
    changed: Option<&'a [Range<usize>]>,
}

impl<'a> ScanPass<'a> {
    fn of(text: &'a str, is_encoded: bool) -> Self {
        Self { text, is_encoded, at: None, changed: None }
    }

    /// Whether the match touches a changed range, so that no earlier pass has reported it.
    fn is_new(&self, begin: usize, end: usize) -> bool {
        self.changed.is_none_or(|changed| {
            let first = changed.partition_point(|place| place.end < begin);
            changed.get(first).is_some_and(|place| place.start <= end)
        })
    }
}

/// The display name of an archive member.
fn member_label(file: &str, member: &str) -> String {
    if member.is_empty() { file.to_owned() } else { format!("{file} ({member} in it)") }
}

struct SourceText<'a> {
    file: &'a str,
    text: &'a str,
    /// The offset of each line. Empty if the text is the file name.
    lines: Vec<usize>,
}

impl<'a> SourceText<'a> {
    fn of_name(file: &'a str, text: &'a str) -> Self {
        Self { file, text, lines: Vec::new() }
    }

    fn of_text(file: &'a str, text: &'a str) -> Self {
        let breaks = text.match_indices('\n').map(|(at, _)| at + 1);
        Self { file, text, lines: std::iter::once(0).chain(breaks).collect() }
    }

    /// The same file with a different text that has the same line numbers.
    fn with_text<'b>(&self, text: &'b str) -> SourceText<'b>
    where
        'a: 'b,
    {
        if self.lines.is_empty() {
            SourceText::of_name(self.file, text)
        } else {
            SourceText::of_text(self.file, text)
        }
    }

    fn finding(&self, at: usize, term: &Term, encoded: bool) -> Finding {
        let line = self.lines.partition_point(|begin| *begin <= at);
        let begin = line.checked_sub(1).and_then(|index| self.lines.get(index)).copied().unwrap_or_default();
        let excerpt = self.text.get(begin..).unwrap_or_default().lines().next().unwrap_or_default().trim();
        let printable = |c: char| if c.is_control() { ' ' } else { c };
        Finding {
            file: self.file.to_owned(),
            line,
            term: term.shown.clone(),
            why: term.why,
            encoded,
            excerpt: excerpt.chars().take(EXCERPT_CHARS_MAX).map(printable).collect(),
        }
    }
}

impl Findings {
    /// Records a file that can't be scanned.
    pub fn close(&mut self, closed: Closed) {
        if self.closed.len() < FINDINGS_MAX {
            self.closed.push(closed);
        }
    }

    fn add(&mut self, finding: impl FnOnce() -> Finding) {
        self.count += 1;
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding());
        }
    }
}
