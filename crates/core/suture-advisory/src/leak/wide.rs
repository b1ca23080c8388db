//! Decodes UTF-16 and UTF-32 text, as a whole file or embedded in other data.

/// Shortest run that is read, in letters.
const RUN_LETTERS_MIN: usize = 5;
/// Without a byte-order mark, at least one in this many characters must be ASCII.
const ASCII_ONE_IN: usize = 2;

/// Decodes all of `bytes` if they have a UTF-16 byte-order mark or look like UTF-16.
pub(super) fn decoded(bytes: &[u8]) -> Option<String> {
    let little = |pair: [u8; 2]| u16::from_le_bytes(pair);
    let big = |pair: [u8; 2]| u16::from_be_bytes(pair);
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => None,
        [0xff, 0xfe, rest @ ..] => Some(text(rest, little)),
        [0xfe, 0xff, rest @ ..] => Some(text(rest, big)),
        _ if looks_like_utf16(bytes, little) => Some(text(bytes, little)),
        _ if looks_like_utf16(bytes, big) => Some(text(bytes, big)),
        _ => None,
    }
}

fn text(bytes: &[u8], letter: fn([u8; 2]) -> u16) -> String {
    let letters: Vec<u16> = pairs(bytes).map(letter).collect();
    String::from_utf16_lossy(&letters)
}

/// Whether this byte order yields text: mostly ASCII, and no unexpected control characters.
fn looks_like_utf16(bytes: &[u8], letter: fn([u8; 2]) -> u16) -> bool {
    let letters: Vec<u16> = pairs(bytes).map(letter).collect();
    let ascii = letters.iter().filter(|letter| u8::try_from(**letter).is_ok_and(is_text)).count();
    let is_sane =
        |c: Result<char, _>| c.is_ok_and(|c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t'));
    bytes.len().is_multiple_of(2)
        && !letters.is_empty()
        && ascii.saturating_mul(ASCII_ONE_IN) >= letters.len()
        && char::decode_utf16(letters.iter().copied()).all(is_sane)
}

fn pairs(bytes: &[u8]) -> impl Iterator<Item = [u8; 2]> {
    bytes.as_chunks::<2>().0.iter().copied()
}

/// ASCII text in letters of two or four bytes, wherever it begins.
pub(super) fn runs(bytes: &[u8]) -> Vec<String> {
    [2, 4].into_iter().flat_map(|width| runs_of(bytes, width)).collect()
}

fn runs_of(bytes: &[u8], width: usize) -> Vec<String> {
    let mut found = Vec::new();
    let mut run = String::new();
    let mut at = 0;
    while let Some(byte) = bytes.get(at).copied() {
        let goes_on =
            bytes.get(at + 1..at + width).is_some_and(|between| between.iter().all(|byte| *byte == 0));
        if is_text(byte) {
            run.push(char::from(byte));
        }
        if is_text(byte) && goes_on {
            at += width;
            continue;
        }
        if run.len() >= RUN_LETTERS_MIN {
            found.push(std::mem::take(&mut run));
        }
        run.clear();
        at += 1;
    }
    found.extend((run.len() >= RUN_LETTERS_MIN).then_some(run));
    found
}

fn is_text(byte: u8) -> bool {
    matches!(byte, b' '..=b'~' | b'\n' | b'\r' | b'\t')
}
