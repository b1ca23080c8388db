//! Talks to programs that serve `suture-activation` on a Unix socket.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use socket2::{Domain, SockAddr, Socket, Type};
use suture_activation::{LINE_MAX, Reply, Request};
use suture_agent::member::{Answers, Questions};

/// Sends the requests to each program, all programs at the same time.
pub fn ask(questions: &Questions) -> Answers {
    let one = |socket: &Path, timeout| {
        let mut replies = Vec::new();
        for request in &questions.requests {
            let reply = exchange(socket, request, timeout);
            replies.push(reply.map_err(|why| format!("the activation socket `{}`: {why}", socket.display())));
            if replies.last().is_some_and(Result::is_err) {
                break;
            }
        }
        replies
    };
    std::thread::scope(|scope| {
        let programs = questions.programs.iter();
        let threads: Vec<_> =
            programs.map(|(socket, timeout)| scope.spawn(|| one(socket, *timeout))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or_default()).collect()
    })
}

fn exchange(path: &Path, request: &Request, timeout: Duration) -> Result<Reply, String> {
    let line = line(path, request, timeout).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => format!("the program doesn't answer within {} ms", timeout.as_millis()),
        _ => error.to_string(),
    })?;
    line.parse().map_err(|why| format!("the program's reply can't be read: {why}"))
}

/// The time limit is for the whole exchange, because a rollback may be waiting for it.
fn line(path: &Path, request: &Request, timeout: Duration) -> io::Result<String> {
    let deadline = Instant::now() + timeout;
    let mut socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // This also limits `connect`, which blocks while the program's queue is full.
    socket.set_write_timeout(Some(timeout))?;
    socket.connect(&SockAddr::unix(path)?)?;
    socket.write_all(format!("{request}\n").as_bytes())?;
    let (mut bytes, mut length) = ([0; LINE_MAX], 0);
    while length < LINE_MAX && !bytes[..length].contains(&b'\n') {
        let left = deadline.saturating_duration_since(Instant::now());
        if left < Duration::from_millis(1) {
            return Err(ErrorKind::WouldBlock.into());
        }
        socket.set_read_timeout(Some(left))?;
        match socket.read(&mut bytes[length..]) {
            Ok(0) => return Err(io::Error::other("the program closes it without a whole reply")),
            Ok(count) => length += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(String::from_utf8_lossy(&bytes[..length]).into_owned())
}
