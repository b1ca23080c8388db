//! Version 2 of the protocol of Redis.

use std::io::{self, BufRead, Read as _};

const BYTES_MAX: u64 = 1 << 20;
const DEPTH_MAX: u8 = 4;

/// An answer of the server.
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// A string or a number.
    Text(String),
    /// The server refuses the command.
    Refusal(String),
    /// An array.
    List(Vec<Reply>),
}

pub(crate) fn command(words: &[&str]) -> String {
    let parts: Vec<_> = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{}", parts.len(), parts.concat())
}

impl Reply {
    /// Reads one reply of at most 1 MiB.
    pub fn read(input: impl BufRead) -> io::Result<Self> {
        Self::nested(&mut input.take(BYTES_MAX), 0)
    }

    fn nested(input: &mut impl BufRead, depth: u8) -> io::Result<Self> {
        let wrong = || io::Error::other("the answer is cut off, or not from Redis");
        let mut line = String::new();
        input.read_line(&mut line)?;
        let (kind, rest) =
            line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1)).ok_or_else(wrong)?;
        match (kind, rest.parse::<u32>()) {
            ("+" | ":", _) => Ok(Self::Text(rest.to_owned())),
            ("-", _) => Ok(Self::Refusal(rest.to_owned())),
            ("$", Ok(length)) => {
                let mut bytes = Vec::new();
                input.take(u64::from(length) + 2).read_to_end(&mut bytes)?;
                Ok(Self::Text(
                    String::from_utf8_lossy(bytes.get(..length as usize).ok_or_else(wrong)?).into(),
                ))
            }
            ("*", Ok(length)) if depth < DEPTH_MAX => {
                (0..length).map(|_| Self::nested(input, depth + 1)).collect::<Result<_, _>>().map(Self::List)
            }
            _ => Err(wrong()),
        }
    }

    pub(crate) fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    /// The text for a key of [`Self::pairs`], or an empty one.
    pub(crate) fn field(&self, key: &str) -> &str {
        self.pairs().find(|(other, _)| *other == key).map_or("", |(_, value)| value.text())
    }

    /// An array as keys and values.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &Self)> {
        self.items().as_chunks::<2>().0.iter().map(|pair| (pair[0].text(), &pair[1]))
    }
}
