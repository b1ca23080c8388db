//! Gives the headers of a build root the version numbers that a shipped program has compiled in.
//!
//! Many programs keep the version of a library's headers, as in "built with OpenSSL 3.5.7". So each update of that library
//! changes their twins, and the archive drops its old headers. A wrong guess here does no harm, because the twin is proven.

use std::collections::BTreeSet;
use std::io;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use suture_elf::Build;

use super::root::Root;
use crate::tree;

const HEADERS: &str = "usr/include";
/// A twin with more differing versions was made from other sources.
const STAMPS_MAX: usize = 64;

static VERSION: LazyLock<Regex> = LazyLock::new(|| pattern(r"[0-9]+(\.[0-9]+)+"));
/// The macros with a text or a number in whose name a version shows.
static MACRO: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?m)^([ \t]*#[ \t]*define[ \t]+(?i:\w*(?:ver|major|minor|patch|micro)\w*)[ \t]+)(?:"([^"\\\n]*)"|([0-9]+)\b)"#,
    )
});

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// A text with a version, as the twin has it and as the shipped program does.
#[derive(Debug)]
struct Stamp<'d> {
    texts: [&'d str; 2],
    versions: [&'d str; 2],
}

/// Those that need no escape in a literal of C.
fn texts(constants: &[u8]) -> BTreeSet<&str> {
    let is_plain = |byte: &u8| (byte.is_ascii_graphic() || *byte == b' ') && !b"\"\\?".contains(byte);
    constants.split(|byte| !is_plain(byte)).flat_map(str::from_utf8).collect()
}

/// The texts that are equal up to their first version, and of which each side has only its own.
fn stamps<'d>(twin: &'d [u8], shipped: &'d [u8]) -> Vec<Stamp<'d>> {
    let (twin, shipped) = (texts(twin), texts(shipped));
    let split =
        |text: &&'d str| VERSION.find(text).map(|found| (*text, &text[..found.start()], found.as_str()));
    let [made, wanted] = [(&twin, &shipped), (&shipped, &twin)]
        .map(|(own, other)| own.difference(other).filter_map(split).take(STAMPS_MAX).collect::<Vec<_>>());
    let pairs = made.iter().flat_map(|one| wanted.iter().map(move |other| (one, other)));
    let major = |version: &'d str| version.split('.').next();
    pairs
        .filter(|(one, other)| one.1 == other.1 && one.2 != other.2 && major(one.2) == major(other.2))
        .map(|(one, other)| Stamp { texts: [one.0, other.0], versions: [one.2, other.2] })
        .collect()
}

impl Stamp<'_> {
    /// What a literal was in the shipped build, if it is a part of this text with more than the version.
    fn whole(&self, literal: &str) -> Option<String> {
        let (before, after) =
            self.texts[0].split_once(literal).filter(|_| literal.contains(self.versions[0]))?;
        Some(self.texts[1].strip_prefix(before)?.strip_suffix(after)?.to_owned())
    }

    fn bare(&self, literal: &str) -> Option<String> {
        (VERSION.find(literal)?.as_str() == self.versions[0])
            .then(|| literal.replacen(self.versions[0], self.versions[1], 1))
    }
}

/// A header with the versions of the shipped build. The parts of a version may be macros that follow each other.
fn restamped(header: &str, stamps: &[Stamp<'_>]) -> String {
    let found: Vec<_> = MACRO.captures_iter(header).filter_map(|own| Some(own.get(3)?.as_str())).collect();
    let mut numbers = found.clone();
    for Stamp { versions, .. } in stamps {
        let [from, to] = versions.map(|version| version.split('.').collect::<Vec<_>>());
        if let (Some(at), 3.., true) =
            (found.windows(from.len()).position(|own| own == from), from.len(), from.len() == to.len())
        {
            numbers[at..at + to.len()].copy_from_slice(&to);
        }
    }
    let mut numbers = numbers.into_iter();
    let replace = |found: &Captures<'_>| match found.get(2).map(|literal| literal.as_str()) {
        Some(literal) => {
            let whole = stamps.iter().find_map(|stamp| stamp.whole(literal));
            let text = whole.or_else(|| stamps.iter().find_map(|stamp| stamp.bare(literal)));
            format!("{}\"{}\"", &found[1], text.as_deref().unwrap_or(literal))
        }
        None => format!("{}{}", &found[1], numbers.next().unwrap_or_default()),
    };
    MACRO.replace_all(header, replace).into_owned()
}

/// Returns whether a header has changed. The builds of the root are then gone.
pub(super) fn adopt(root: &Root, twin: &[u8], shipped: &[u8]) -> io::Result<bool> {
    let constants = |file| Some(Build::parse(file).ok()?.section(".rodata")?.data);
    let stamps =
        constants(twin).zip(constants(shipped)).map_or_default(|(twin, shipped)| stamps(twin, shipped));
    let Some(top) = root.resolve(HEADERS).ok().filter(|_| !stamps.is_empty()) else { return Ok(false) };
    let mut has_changed = false;
    for entry in walkdir::WalkDir::new(&top).follow_root_links(false).into_iter().flatten() {
        let inner = entry.path().strip_prefix(&top).ok().filter(|_| entry.file_type().is_file());
        let Some(path) = inner.map(|inner| format!("{HEADERS}/{}", inner.display())) else { continue };
        let Some(header) = root.read(&path).ok().and_then(|bytes| String::from_utf8(bytes).ok()) else {
            continue;
        };
        let new = restamped(&header, &stamps);
        if new != header {
            tree::remove(&root.builds())?;
            root.write(&path, new, 0o644)?;
            has_changed = true;
        }
    }
    Ok(has_changed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn header(patch: u8, day: &str) -> String {
        format!(
            "# define TLS_VERSION_MAJOR  3\n# define TLS_VERSION_MINOR 5\n#define TLS_VERSION_PATCH {patch} /* last */\n\
             #define TLS_VERSION_STR \"3.5.{patch}\"\n#define TLS_VERSION_TEXT \"TLS 3.5.{patch} {day}\"\n\
             #define TLS_LIMIT 9\n#define TLS_OID \"3.5.9\"\n#define OTHER_VERSION \"13.5.9\"\n"
        )
    }

    #[test]
    fn a_header_gets_the_version_of_the_shipped_program() {
        let constants = |text: &str| format!("usage\0built with TLS {text} (running with \0zip 1.3.1\0");
        let [twin, shipped] = ["3.5.9 29 Sep 2026", "3.5.10 1 Dec 2026"].map(constants);
        let found = stamps(twin.as_bytes(), shipped.as_bytes());
        assert_eq!(restamped(&header(9, "29 Sep 2026"), &found), header(10, "1 Dec 2026"));
        assert_eq!(restamped(&header(8, "1 May 2026"), &found), header(8, "1 May 2026"));
        assert!(stamps(b"TLS 3.5.9", b"zip 3.5.7\0TLS 4.0.1").is_empty());
    }

    proptest! {
        #[test]
        fn no_text_of_a_program_leaves_its_literal(rest in any::<Vec<u8>>(), quote in "[\"\\\\\n a]{0,4}") {
            let shipped = [b"TLS 3.5.7 ", quote.as_bytes(), &rest].concat();
            let old = header(9, "today");
            let new = restamped(&old, &stamps(b"TLS 3.5.9 today", &shipped));
            let marks = |text: &str| text.matches(['"', '\\', '\n']).collect::<String>();
            prop_assert_eq!(marks(&new), marks(&old));
        }
    }
}
