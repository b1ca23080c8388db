//! How a failure is shown: as text for people, as a document for scripts.

use serde::Serialize;
use suture_host::Failure;
use suture_text::page::clean;

use crate::exit::Exit;

/// The JSON document that is printed instead of the command's answer.
pub(crate) fn document(failure: &Failure) -> impl Serialize + '_ {
    Document { schema: 1, error: explanation(failure), unrecorded: None }
}

/// Like [`document`], plus the answer and exit code of an operation that could not be recorded.
pub(crate) fn document_with<'a>(
    failure: &'a Failure,
    exit: Exit,
    answer: &'a serde_json::Value,
) -> impl Serialize + 'a {
    let unrecorded = Some(Unrecorded { exit: exit as u8, answer });
    Document { schema: 1, error: explanation(failure), unrecorded }
}

fn explanation(failure: &Failure) -> Explanation<'_> {
    Explanation {
        exit: Exit::of(failure) as u8,
        code: failure.code,
        what: &failure.what,
        why: failure.why.as_deref(),
        help: failure.help.as_deref(),
    }
}

/// Formats a failure as text, optionally in the colours of clap's errors. Control characters are
/// escaped, because file names and quoted input are untrusted.
pub(crate) fn text(failure: &Failure, colour: bool) -> String {
    let paint = |code: &str, text: &str| {
        if colour { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    };
    let lines = |text: &str| -> Vec<String> {
        text.trim_end().lines().map(|line| clean(&line.replace('\t', "    "))).collect()
    };
    let why = failure.why.iter().map(|why| lines(why).join("\n       "));
    let why = why.map(|why| format!("  {} {why}\n", paint("1", "why:")));
    let help = failure.help.iter().map(|help| format!("  {} {}\n", paint("1;32", "help:"), clean(help)));
    let what = format!("{} {}\n", paint("1;31", "error:"), clean(&failure.what));
    std::iter::once(what).chain(why).chain(help).collect()
}

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    error: Explanation<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unrecorded: Option<Unrecorded<'a>>,
}

#[derive(Serialize)]
struct Unrecorded<'a> {
    exit: u8,
    answer: &'a serde_json::Value,
}

#[derive(Serialize)]
struct Explanation<'a> {
    exit: u8,
    code: &'a str,
    what: &'a str,
    why: Option<&'a str>,
    help: Option<&'a str>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_error_reason_and_help() {
        let failure =
            Failure::usage("`x` can't be read").why("it is gone\nfor good").help("name another file");
        let shown =
            "error: `x` can't be read\n  why: it is gone\n       for good\n  help: name another file\n";
        assert_eq!(text(&failure, false), shown);
        let document = serde_json::to_value(document(&failure)).unwrap();
        assert_eq!(document["error"]["exit"], 2);
        assert_eq!(document["error"]["code"], "bad-input");
    }

    #[test]
    fn control_characters_are_escaped() {
        let failure =
            Failure::usage("`a\x1b[2J` can't be read").why("b\r\x1b]0;c\x07\n\u{202e}d").help("e\x08");
        let shown = "error: `a\\u{1b}[2J` can't be read\n  why: b\\u{d}\\u{1b}]0;c\\u{7}\n       \\u{202e}d\n  help: e\\u{8}\n";
        assert_eq!(text(&failure, false), shown);
    }
}
