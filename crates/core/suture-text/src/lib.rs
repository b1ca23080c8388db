//! Decodes user-edited text files and formats terminal output ([`page`]).
//!
//! Windows programs put a byte-order mark before UTF-8, write UTF-16 (`>` of PowerShell 5,
//! "Unicode" of Notepad), and end lines with CR LF. [`decoded`] normalizes all of that. Digests and
//! signatures always cover the bytes of the file, never the decoded text.
#![forbid(unsafe_code)]

pub mod duration;
pub mod page;
pub mod properties;
mod spelling;
mod written;

use std::borrow::Cow;

use thiserror::Error;

pub use spelling::nearest;
pub use written::{WrittenTime, mistake};

/// The byte-order mark in UTF-8.
const MARK: &[u8] = b"\xef\xbb\xbf";

/// Why bytes can't be decoded as text.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TextError {
    /// Neither UTF-8 nor marked as anything else.
    #[error("it is not UTF-8 text from byte {at} on, in line {line}")]
    NotUtf8 {
        /// Offset of the first invalid byte, from 0.
        at: usize,
        /// Its line, from 1.
        line: usize,
    },
    /// UTF-16 with an odd length or an unpaired surrogate.
    #[error("it is UTF-16, and damaged: it has half a character")]
    HalfUtf16,
    /// UTF-32, which no editor writes by itself.
    #[error("it is UTF-32")]
    Utf32,
}

impl TextError {
    /// Advice for the user.
    pub fn help(&self) -> &'static str {
        "write it as UTF-8"
    }
}

/// Decodes `bytes`, drops the byte-order mark and converts CR LF to LF.
///
/// # Errors
/// The bytes are neither valid UTF-8 nor valid UTF-16.
pub fn decoded(bytes: &[u8]) -> Result<String, TextError> {
    let bytes = converted(bytes)?;
    let text = std::str::from_utf8(&bytes).map_err(|error| {
        let at = error.valid_up_to();
        TextError::NotUtf8 { at, line: bytes[..at].split(|byte| *byte == b'\n').count() }
    })?;
    Ok(with_line_feeds(text).into_owned())
}

/// Converts `bytes` to UTF-8 without a byte-order mark, or returns them unchanged if that fails.
/// Use it for line-oriented files, where one damaged line must not hide the others.
pub fn unmarked(bytes: &[u8]) -> Cow<'_, [u8]> {
    converted(bytes).unwrap_or(Cow::Borrowed(bytes))
}

/// `text` with a line feed where it has CR LF.
pub fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.contains("\r\n") { Cow::Owned(text.replace("\r\n", "\n")) } else { Cow::Borrowed(text) }
}

fn converted(bytes: &[u8]) -> Result<Cow<'_, [u8]>, TextError> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(TextError::Utf32),
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        // Detect unmarked UTF-16: text starts with an ASCII character, and UTF-8 text has no NULs.
        [1..=0x7f, 0] => from_utf16(bytes, u16::from_le_bytes),
        [1..=0x7f, 0, next, ..] if *next != 0 => from_utf16(bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => from_utf16(bytes, u16::from_be_bytes),
        _ => Ok(Cow::Borrowed(bytes.strip_prefix(MARK).unwrap_or(bytes))),
    }
}

fn from_utf16(bytes: &[u8], letter: fn([u8; 2]) -> u16) -> Result<Cow<'_, [u8]>, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(letter)).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(Cow::Owned(text.into_bytes())),
        _ => Err(TextError::HalfUtf16),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"Exámple 😀\"\nnotes = \"\"\"\nOne.\nTwo.\n\"\"\"\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        for text in [TEXT.to_owned(), TEXT.replace('\n', "\r\n")] {
            let marked = format!("\u{feff}{text}");
            let saved = [
                text.clone().into_bytes(),
                marked.clone().into_bytes(),
                utf16(&text, u16::to_le_bytes),
                utf16(&text, u16::to_be_bytes),
                utf16(&marked, u16::to_le_bytes),
                utf16(&marked, u16::to_be_bytes),
            ];
            for bytes in saved {
                assert_eq!(decoded(&bytes).as_deref(), Ok(TEXT), "{bytes:x?}");
                assert_eq!(*unmarked(&bytes), *text.as_bytes());
            }
        }
        for nearly_nothing in [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe"] {
            assert_eq!(decoded(nearly_nothing).as_deref(), Ok(""));
        }
        assert_eq!(decoded(b"a").as_deref(), Ok("a"));
    }

    #[test]
    fn decoding_errors_have_a_position() {
        let line_2 = TextError::NotUtf8 { at: 6, line: 2 };
        assert_eq!(decoded(b"one\ntw\xf6\n"), Err(line_2.clone()));
        assert_eq!(decoded(b"\xef\xbb\xbfone\ntw\xf6\n"), Err(line_2));
        assert_eq!(decoded(b"\xff\xfea"), Err(TextError::HalfUtf16));
        assert_eq!(decoded(b"\xff\xfe\x00\xd8a\x00"), Err(TextError::HalfUtf16));
        assert_eq!(decoded(b"\xff\xfe\0\0a\0\0\0"), Err(TextError::Utf32));
        // A damaged line does not keep the others from being read.
        assert_eq!(*unmarked(b"one\ntw\xf6\n"), *b"one\ntw\xf6\n");
        assert_eq!(*unmarked(b"\xff\xfea"), *b"\xff\xfea");
    }
}
