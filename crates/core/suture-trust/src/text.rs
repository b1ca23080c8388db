//! Text that people write into statements and that other people's terminals show.

use std::fmt;

use suture_text::with_line_feeds;

/// Longest comment or reason, in bytes.
pub(crate) const TEXT_LEN_MAX: usize = 4096;
/// Longest name, URI or type, in bytes.
pub(crate) const NAME_LEN_MAX: usize = 1024;

/// Checks length and rejects control characters, except line ends (including CR LF) and tabs.
pub(crate) fn check_text(field: &str, text: &str) -> Result<(), String> {
    let text = with_line_feeds(text);
    check(field, &text, TEXT_LEN_MAX, |c| c.is_control() && c != '\n' && c != '\t')
}

/// Checks the length of a single-line value and rejects all control characters.
pub(crate) fn check_name(field: &str, text: &str) -> Result<(), String> {
    check(field, text, NAME_LEN_MAX, char::is_control)
}

/// Formats an error as one bounded, escaped line, because it may quote untrusted input.
pub(crate) fn error_line(error: &impl fmt::Display) -> String {
    const CHARS_MAX: usize = 300;
    let message = error.to_string();
    let mut line = String::new();
    for c in message.trim_end().chars().take(CHARS_MAX) {
        if c.is_control() { line.extend(c.escape_default()) } else { line.push(c) }
    }
    line
}

fn check(field: &str, text: &str, limit: usize, is_wrong: impl Fn(char) -> bool) -> Result<(), String> {
    if text.len() > limit {
        return Err(format!("`{field}` is {} bytes long, at most {limit} are read", text.len()));
    }
    match text.chars().find(|c| is_wrong(*c)) {
        Some(c) => Err(format!("`{field}` has the control character {}", c.escape_unicode())),
        None => Ok(()),
    }
}
