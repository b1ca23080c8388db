//! A client for version 4 of Cassandra's native protocol, which only reads rows as JSON.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use serde::de::DeserializeOwned;

const ANSWER_BYTES_MAX: u32 = 1 << 20;
const FOREIGN: &str = "the answer is not that of a Cassandra node";

const ERROR: u8 = 0x00;
const STARTUP: u8 = 0x01;
const READY: u8 = 0x02;
const AUTHENTICATE: u8 = 0x03;
const QUERY: u8 = 0x07;
const RESULT: u8 = 0x08;
const AUTH_RESPONSE: u8 = 0x0f;
const AUTH_SUCCESS: u8 = 0x10;
const HAS_WARNINGS: u8 = 0x08;

const UNAUTHORIZED: usize = 0x2100;
const INVALID: usize = 0x2200;

/// A socket whose reads all end by one deadline, however slowly the bytes arrive.
pub(super) struct Until<'s>(pub(super) &'s TcpStream, pub(super) Instant);

impl Read for Until<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.1.checked_duration_since(Instant::now()).ok_or(io::ErrorKind::TimedOut)?;
        self.0.set_read_timeout(Some(left))?;
        self.0.read(buffer)
    }
}

pub(super) struct Session<R, W> {
    answers: R,
    requests: W,
    pub(super) needs_login: bool,
}

fn number(bytes: &mut &[u8], len: usize) -> Option<usize> {
    Some(bytes.split_off(..len)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// Takes the bytes that follow their length.
fn counted<'b>(bytes: &mut &'b [u8], len: usize) -> Option<&'b [u8]> {
    let count = number(bytes, len)?;
    bytes.split_off(..count)
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn refusal(request: &str, mut body: &[u8]) -> String {
    format!("the node refuses {request} with the error {:#06x}", number(&mut body, 4).unwrap_or(0))
}

impl<R: Read, W: Write> Session<R, W> {
    /// The user and the password are sent only if the node asks for them.
    pub(super) fn start(answers: R, requests: W, login: Option<[&str; 2]>) -> Result<Self, String> {
        let mut session = Self { answers, requests, needs_login: false };
        let mut answer = session.ask(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0")?;
        if answer.0 == AUTHENTICATE {
            let [user, password] =
                login.ok_or("the node needs a login; give a `user` and `password_file`")?;
            answer = session.ask(AUTH_RESPONSE, &with_length(format!("\0{user}\0{password}").as_bytes()))?;
            session.needs_login = true;
        }
        match answer {
            (READY | AUTH_SUCCESS, _) => Ok(session),
            (ERROR, body) => {
                Err(refusal(if session.needs_login { "the login" } else { "the client" }, &body))
            }
            _ => Err(FOREIGN.to_owned()),
        }
    }

    /// Returns the opcode and the body of the answer.
    fn ask(&mut self, opcode: u8, body: &[u8]) -> Result<(u8, Vec<u8>), String> {
        let silent = |error| format!("the node doesn't answer: {error}");
        let (request, mut header) = ([&[4, 0, 0, 0, opcode], &with_length(body)[..]].concat(), [0; 9]);
        self.requests
            .write_all(&request)
            .and_then(|()| self.answers.read_exact(&mut header))
            .map_err(silent)?;
        let [0x84, flags @ (0 | HAS_WARNINGS), _, _, opcode, len @ ..] = header else {
            return Err(FOREIGN.to_owned());
        };
        let len = u32::from_be_bytes(len);
        if len > ANSWER_BYTES_MAX {
            return Err(format!("the node's answer is longer than {ANSWER_BYTES_MAX} bytes"));
        }
        let mut body = vec![0; len as usize];
        self.answers.read_exact(&mut body).map_err(silent)?;
        let mut rest = &body[..];
        if flags == HAS_WARNINGS {
            let count = number(&mut rest, 2).ok_or(FOREIGN)?;
            (0..count).try_for_each(|_| counted(&mut rest, 2).map(drop)).ok_or(FOREIGN)?;
        }
        Ok((opcode, rest.to_vec()))
    }

    /// All rows of a table. `None` if this version lacks it, or the user may not read it.
    pub(super) fn rows<T: DeserializeOwned>(
        &mut self,
        columns: &str,
        table: &str,
    ) -> Result<Option<Vec<T>>, String> {
        let query = with_length(format!("SELECT JSON {columns} FROM {table}").as_bytes());
        // At the consistency level ONE, without the description of the columns.
        let (opcode, body) = self.ask(QUERY, &[&query[..], &[0, 1, 2]].concat())?;
        let read = || -> Option<Vec<T>> {
            // Rows, no description, one column.
            let mut rest = body.strip_prefix(b"\0\0\0\x02")?;
            (number(&mut rest, 4)? & 4 != 0 && number(&mut rest, 4)? == 1).then_some(())?;
            (0..number(&mut rest, 4)?).map(|_| serde_json::from_slice(counted(&mut rest, 4)?).ok()).collect()
        };
        match (opcode, number(&mut &body[..], 4)) {
            (ERROR, Some(UNAUTHORIZED | INVALID)) => Ok(None),
            (ERROR, _) => Err(refusal(&format!("to read `{table}`"), &body)),
            (RESULT, _) => Ok(Some(read().ok_or(FOREIGN)?)),
            _ => Err(FOREIGN.to_owned()),
        }
    }
}
