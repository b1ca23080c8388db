//! Keeps the line numbers of the C and C++ code that a fix leaves alone.
//!
//! Assertions and log calls contain their line, and some macros name variables after it. Without `#line` directives, a
//! fix that adds one line would change all such code below it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::{patch, tree};

const EXTENSIONS: [&str; 8] = ["c", "cc", "cpp", "cxx", "h", "hh", "hpp", "hxx"];

/// The C and C++ files of a tree before its fix.
pub(super) struct Sources(BTreeMap<PathBuf, Vec<u8>>);

impl Sources {
    pub(super) fn read(watch: &Watch, tree: &Path) -> Result<Self, BuildError> {
        let read = |file: PathBuf| Ok((file.clone(), fs::read(tree.join(file))?));
        let all = files(watch, tree).and_then(|files| files.map(read).collect());
        all.map(Self).map_err(BuildError::doing("reading the source"))
    }

    /// Adds the directives to the files that have changed since.
    pub(super) fn restore_numbers(&self, watch: &Watch, tree: &Path) -> Result<(), BuildError> {
        let failed = || BuildError::doing("keeping the line numbers of the source");
        for file in files(watch, tree).map_err(failed())? {
            let (path, old) = (tree.join(&file), self.0.get(&file));
            let new = fs::read(&path).map_err(failed())?;
            if let Some(old) = old.filter(|old| **old != new) {
                fs::write(path, numbered(old, &new)?).map_err(failed())?;
            }
        }
        Ok(())
    }
}

fn files(watch: &Watch, tree: &Path) -> std::io::Result<impl Iterator<Item = PathBuf>> {
    let is_c = |file: &PathBuf| file.extension().is_some_and(|end| EXTENSIONS.iter().any(|own| end == *own));
    Ok(tree::files(watch, tree)?.into_iter().filter(|file| !file.starts_with(".pc")).filter(is_c))
}

/// Where the preprocessor is at the end of a line.
#[derive(Default)]
struct Scanner {
    in_comment: bool,
    is_continued: bool,
    quote: Option<u8>,
    /// The open parentheses, which may be those of a macro's arguments.
    depth: usize,
    /// Whether it has met a raw string or another `#line`, after which it can't tell.
    is_lost: bool,
}

impl Scanner {
    fn allows_directive(&self) -> bool {
        !(self.in_comment || self.is_continued || self.is_lost) && self.depth == 0
    }

    fn read(&mut self, line: &[u8]) {
        self.is_lost |=
            directive(line).is_some_and(|name| name.starts_with(b"line") || name[0].is_ascii_digit());
        // Each branch of a conditional may have opened the same parenthesis.
        if line.starts_with(b"}") {
            self.depth = 0;
        }
        let mut at = 0;
        while let Some(&byte) = line.get(at) {
            let pair = &line[at..line.len().min(at + 2)];
            at += 1;
            match (self.in_comment, self.quote) {
                (true, _) if pair == b"*/" => (self.in_comment, at) = (false, at + 1),
                (true, _) => {}
                (_, Some(_)) if byte == b'\\' => at += 1,
                (_, Some(quote)) => self.quote = (byte != quote).then_some(quote),
                _ if pair == b"/*" => (self.in_comment, at) = (true, at + 1),
                _ if pair == b"//" => break,
                _ if pair == b"R\"" => self.is_lost = true,
                _ if byte == b'"' || byte == b'\'' => self.quote = Some(byte),
                _ => {
                    self.depth =
                        (self.depth + usize::from(byte == b'(')).saturating_sub(usize::from(byte == b')'));
                }
            }
        }
        self.is_continued = line.trim_ascii_end().ends_with(b"\\");
        self.quote = self.quote.filter(|_| self.is_continued);
    }
}

/// The text after the `#` of a directive.
fn directive(line: &[u8]) -> Option<&[u8]> {
    Some(line.trim_ascii_start().strip_prefix(b"#")?.trim_ascii_start()).filter(|rest| !rest.is_empty())
}

/// The new text, in which the unchanged lines have their old numbers as far as a directive can stand before them.
fn numbered(old: &[u8], new: &[u8]) -> Result<Vec<u8>, BuildError> {
    let hunks = patch::hunks([old, new])?;
    let (mut hunks, mut scanner, mut text) = (hunks.iter().peekable(), Scanner::default(), Vec::new());
    // The ends of the last hunk in both texts, and whether the next line may have a wrong number.
    let (mut ends, mut is_shifted, mut has_directives) = ([0, 0], false, false);
    for (at, line) in new.split_inclusive(|byte| *byte == b'\n').enumerate() {
        while let Some([removed, added]) = hunks.next_if(|[_, added]| added.end <= at) {
            (ends, is_shifted) = ([removed.end, added.end], is_shifted || removed.len() != added.len());
        }
        // The compiler skips a byte order mark only at the start.
        let is_kept = hunks.peek().is_none_or(|[_, added]| at < added.start) && line.is_ascii();
        if is_shifted && is_kept && scanner.allows_directive() {
            text.extend(format!("#line {}\n", ends[0] + at - ends[1] + 1).bytes());
            (is_shifted, has_directives) = (false, true);
        }
        text.extend(line);
        scanner.read(line);
        // The last directive may have been in a branch that is skipped.
        is_shifted |= has_directives
            && directive(line).is_some_and(|name| name.starts_with(b"el") || name.starts_with(b"endif"));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn preprocessed(text: &[u8]) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, text).unwrap();
        let output = Command::new("cc")
            .args(["-E", "-P", "-pedantic-errors", "-std=gnu11", "-x", "c"])
            .arg(file.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// `+` and `-` mark the lines of one version.
    fn versions(marked: &str) -> [Vec<u8>; 2] {
        ['+', '-'].map(|other| {
            let own = marked.split_inclusive('\n').filter(|line| !line.starts_with(other));
            own.flat_map(|line| line.trim_start_matches(['+', '-']).bytes()).collect()
        })
    }

    #[test]
    fn the_code_below_a_change_keeps_its_numbers_and_its_meaning() {
        for change in [
            "+check();\n",
            "-one();\n-two();\n+three();\n",
            "/* a\n+b\nc */\n",
            "#define M a \\\n+b \\\nc\nM\n",
            "#define S(x) #x\nS(a\n+b\nc);\n",
            "#if 0\n+a\nb\n#else\nc\n#endif\n",
            "f(\"(/*\", '\"', \"ERROR\");\n+a\n",
            "\"a\\\n+b\\\nc\";\n",
            "+a;\r\nb;\r\n",
        ] {
            let [old, new] = versions(&format!("first;\n{change}last __LINE__\n"));
            let [before, after, kept] =
                [&old, &new, &numbered(&old, &new).unwrap()].map(|text| preprocessed(text));
            let [before, after, kept] = [&before, &after, &kept].map(|text| text.split_once("last").unwrap());
            assert_eq!(kept, (after.0, before.1), "{change}");
        }
    }

    #[test]
    fn nothing_is_added_after_a_raw_string_or_another_directive() {
        for change in ["R\"(a\n+)b\nc)\";\n", "#line 7 \"parser.y\"\n+a\nb\n", "# 7\n+a\nb\n"] {
            let [old, new] = versions(change);
            assert_eq!(numbered(&old, &new).unwrap(), new);
        }
    }
}
