//! Shared parts of the line-based C2SP formats: parse errors and canonical numbers.

use thiserror::Error;

/// A parse error with its document type and line.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{document}, line {line}: {what}")]
pub struct TextError {
    /// The expected document type, such as "checkpoint".
    pub document: &'static str,
    /// Line, from 1.
    pub line: usize,
    /// Description of the problem, safe to print on a terminal.
    pub what: String,
}

impl TextError {
    pub(crate) fn new(document: &'static str, line: usize, what: impl Into<String>) -> Self {
        Self { document, line, what: what.into() }
    }

    /// Returns one sentence of advice for the user.
    pub fn help(&self) -> &'static str {
        match self.document {
            "policy" => "the format is C2SP tlog-policy: lines `log`, `witness`, `group` and one `quorum`",
            "proof" => {
                "the format is C2SP tlog-proof, as `suture audit prove` writes it; fetch the file again"
            }
            "export" => "export the log again with `suture audit export`, and do not edit the file",
            _ => "the format is a C2SP signed note; fetch the file again, and do not edit it",
        }
    }

    /// Relocates the error into an enclosing document, in which `lines` lines precede this one.
    pub(crate) fn within(self, document: &'static str, lines: usize) -> Self {
        Self { document, line: self.line + lines, ..self }
    }
}

/// The line, from 1, in which the byte `at` is.
pub(crate) fn line_of(bytes: &[u8], at: usize) -> usize {
    bytes[..at].split(|byte| *byte == b'\n').count()
}

/// A number in decimal digits without leading zeroes.
pub(crate) fn decimal(text: &str) -> Option<u64> {
    let is_canonical = text == "0" || (text.starts_with(|c: char| c != '0') && !text.is_empty());
    let all_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    (is_canonical && all_digits).then(|| text.parse().ok()).flatten()
}

/// Truncates and escapes untrusted text for a message.
pub(crate) fn shown(text: &str) -> String {
    const CHARACTERS_MAX: usize = 60;
    let mut shown: String = text.chars().take(CHARACTERS_MAX).flat_map(char::escape_debug).collect();
    if text.chars().nth(CHARACTERS_MAX).is_some() {
        shown.push('…');
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_must_be_canonical() {
        assert_eq!(decimal("0"), Some(0));
        assert_eq!(decimal("18446744073709551615"), Some(u64::MAX));
        for wrong in ["", "00", "01", "+1", "-1", " 1", "1 ", "1e3", "18446744073709551616", "٣"] {
            assert_eq!(decimal(wrong), None, "{wrong}");
        }
    }
}
