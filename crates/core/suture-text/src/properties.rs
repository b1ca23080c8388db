//! Reads the format of `java.util.Properties`, which Java programs use for settings and messages.

use std::collections::BTreeMap;

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// The keys and values of a file. Of two lines with one key the later counts. What is no UTF-8 is read as Latin-1.
pub fn parse(bytes: &[u8]) -> BTreeMap<String, String> {
    let text = crate::decoded(bytes).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect());
    let text = crate::with_line_feeds(&text);
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(BLANKS));
    let mut all = BTreeMap::new();
    while let Some(first) = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '!'])) {
        let (mut whole, mut part) = (String::new(), first);
        while (part.len() - part.trim_end_matches('\\').len()) % 2 == 1 {
            whole += &part[..part.len() - 1];
            part = lines.next().unwrap_or_default();
        }
        whole += part;
        let mut is_escaped = false;
        let end = whole.find(|own| {
            let ends = !is_escaped && (BLANKS.contains(&own) || own == '=' || own == ':');
            is_escaped = !is_escaped && own == '\\';
            ends
        });
        let (key, rest) = whole.split_at(end.unwrap_or(whole.len()));
        let rest = rest.trim_start_matches(BLANKS);
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS);
        all.insert(unescaped(key), unescaped(value));
    }
    all
}

fn unescaped(text: &str) -> String {
    let (mut units, mut letters) = (Vec::new(), text.chars());
    while let Some(letter) = letters.next() {
        let letter = match (letter == '\\').then(|| letters.next()).flatten() {
            Some('u') => {
                let digits: String = letters.by_ref().take(4).collect();
                units.push(u16::from_str_radix(&digits, 16).unwrap_or(0xfffd));
                continue;
            }
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            other => other.unwrap_or(letter),
        };
        units.extend(letter.encode_utf16(&mut [0; 2]).iter());
    }
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_the_specification() {
        let text = "# no\\\n a = 1\r\n! b=no\nb:2 \rc 3\\\n   4\nd\\ \\=e==\\u00e4\\\\\n\nempty\na=größe\\";
        let expected = [("a", "größe"), ("b", "2 "), ("c", "34"), ("d =e", "=ä\\"), ("empty", "")];
        let expected = BTreeMap::from(expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
        assert_eq!(parse(text.as_bytes()), expected);
        assert_eq!(parse(format!("\u{feff}{text}").as_bytes()), expected);
        assert_eq!(parse(&text.chars().map(|own| own as u8).collect::<Vec<_>>()), expected);
    }
}
