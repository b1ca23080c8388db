//! A connection to a Redis server or sentinel.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use suture_agent::RedisLogin;

use crate::probes;
use crate::resp::{self, Reply};

const PASSWORD_BYTES_MAX: u64 = 4096;
/// The kind of the error when the server has refused the login.
pub(crate) const REFUSED_LOGIN: io::ErrorKind = io::ErrorKind::InvalidInput;

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

pub(crate) struct Connection(BufReader<Box<dyn Stream>>);

pub(crate) fn check(login: &RedisLogin) -> Result<(), String> {
    if login.address.starts_with('/') { Ok(()) } else { probes::host_and_port(&login.address).map(drop) }
}

impl Connection {
    pub(crate) fn open(login: &RedisLogin, timeout: Duration) -> io::Result<Self> {
        let stream: Box<dyn Stream> = if login.address.starts_with('/') {
            let stream = UnixStream::connect(&login.address)?;
            stream.set_read_timeout(Some(timeout))?;
            Box::new(stream)
        } else {
            let stream = probes::connect(&login.address, timeout)?;
            stream.set_read_timeout(Some(timeout))?;
            Box::new(stream)
        };
        let mut connection = Self(BufReader::new(stream));
        if let Some(path) = &login.password_file {
            let password =
                password(path).map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
            // A server without this command repeats the password in its refusal.
            let user = login.user.as_deref().unwrap_or("default");
            if let Reply::Refusal(_) = connection.call(&["AUTH", user, &password])? {
                return Err(io::Error::new(REFUSED_LOGIN, "the server refuses the user or the password"));
            }
        }
        Ok(connection)
    }

    pub(crate) fn call(&mut self, words: &[&str]) -> io::Result<Reply> {
        self.0.get_mut().write_all(resp::command(words).as_bytes())?;
        Reply::read(&mut self.0).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io::Error::other("the server doesn't answer in time"),
            _ => error,
        })
    }

    /// Like [`Self::call`], but a refusal is an error.
    pub(crate) fn require(&mut self, words: &[&str]) -> io::Result<Reply> {
        match self.call(words)? {
            Reply::Refusal(why) => Err(io::Error::other(format!("{}: {why}", words.join(" ")))),
            reply => Ok(reply),
        }
    }

    /// The answer to `INFO`, which [`field`] reads.
    pub(crate) fn info(&mut self) -> io::Result<String> {
        Ok(self.require(&["INFO"])?.text().to_owned())
    }

    pub(crate) fn setting(&mut self, name: &str) -> io::Result<String> {
        Ok(self.require(&["CONFIG", "GET", name])?.field(name).to_owned())
    }
}

/// The value in a line `key:value`, or an empty one.
pub(crate) fn field<'a>(info: &'a str, key: &str) -> &'a str {
    info.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).unwrap_or_default()
}

/// How much of its master's stream a replica has, if it is connected and has its data.
pub(crate) fn replicated(info: &str) -> Option<u64> {
    let is_linked = field(info, "master_link_status") == "up" && field(info, "loading") == "0";
    field(info, "slave_repl_offset").parse().ok().filter(|_| is_linked)
}

fn password(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(PASSWORD_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(suture_text::decoded(&bytes).map_err(io::Error::other)?.trim_end_matches(['\r', '\n']).to_owned())
}
