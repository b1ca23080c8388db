//! A blocking redis (RESP2) client: one connection, one request at a time.
//!
//! The demo measures the time between two system calls on a socket. A client library would add
//! pools and timeouts, and would hide a lost connection by reconnecting.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// Longest that an answer is waited for.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// A connection.
pub(crate) struct Client {
    stream: BufReader<TcpStream>,
}

/// A reply of the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// A status or a value.
    Text(String),
    /// An error reply.
    Error(String),
    /// A number.
    Number(i64),
    /// No value.
    Nil,
    /// An array.
    Many(Vec<Reply>),
}

impl Client {
    /// Connects to a server on this machine.
    pub(crate) fn connect(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        Ok(Self { stream: BufReader::new(stream) })
    }

    /// Asks, and waits for the answer.
    pub(crate) fn ask(&mut self, words: &[&str]) -> io::Result<Reply> {
        self.send(&request(words))?;
        self.hear()
    }

    /// Asks with words that need not be text.
    pub(crate) fn ask_bytes(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        self.send(&request_of(words))?;
        self.hear()
    }

    /// Asks for a value that need not be text.
    pub(crate) fn bytes(&mut self, words: &[&str]) -> io::Result<Vec<u8>> {
        self.send(&request(words))?;
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        let len = line.trim_end().strip_prefix('$').and_then(|len| len.parse().ok());
        let other = || io::Error::other(format!("{words:?} was answered with {line:?}"));
        self.raw_value(len.ok_or_else(other)?)
    }

    /// Sends a request whose reply must be text.
    pub(crate) fn text(&mut self, words: &[&str]) -> io::Result<String> {
        match self.ask(words)? {
            Reply::Text(text) => Ok(text),
            other => Err(io::Error::other(format!("{words:?} was answered with {other:?}"))),
        }
    }

    /// Sends requests that are ready.
    pub(crate) fn send(&mut self, requests: &[u8]) -> io::Result<()> {
        self.stream.get_mut().write_all(requests)
    }

    /// The next answer.
    pub(crate) fn hear(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        let line = line.trim_end();
        let bad = || io::Error::new(io::ErrorKind::InvalidData, format!("no answer of redis: {line:?}"));
        let (kind, rest) = line.split_at_checked(1).ok_or_else(bad)?;
        let number = || rest.parse::<i64>().map_err(|_| bad());
        Ok(match kind {
            "+" => Reply::Text(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Number(number()?),
            "$" => match usize::try_from(number()?) {
                Ok(len) => Reply::Text(self.value(len)?),
                Err(_) => Reply::Nil,
            },
            "*" => {
                let count = number()?;
                Reply::Many((0..count).map(|_| self.hear()).collect::<io::Result<_>>()?)
            }
            _ => return Err(bad()),
        })
    }

    fn value(&mut self, len: usize) -> io::Result<String> {
        String::from_utf8(self.raw_value(len)?).map_err(io::Error::other)
    }

    fn raw_value(&mut self, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len + 2];
        self.stream.read_exact(&mut bytes)?;
        bytes.truncate(len);
        Ok(bytes)
    }
}

/// A request as it is sent.
pub(crate) fn request(words: &[&str]) -> Vec<u8> {
    let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    request_of(&words)
}

fn request_of(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        bytes.extend_from_slice(word);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}
