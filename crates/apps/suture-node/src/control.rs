//! The agent's control socket, through which clients query the status or retry a patch.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use suture_host::Failure;

use crate::StateDirectory;
use crate::messages::{Message, Query, Running};

/// The timeout for socket I/O and for the driver's reply.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest query, in bytes.
const QUERY_MAX: u64 = 4096;
const STATUS: &str = "status";
const RETRY: &str = "retry ";

/// Binds the socket, and serves each client in its own thread.
pub(crate) fn listen(state: &StateDirectory, agent: Sender<Message>) -> Result<(), Failure> {
    let path = state.socket();
    let failed = |error: std::io::Error| {
        Failure::unexpected(format!("`{}` can't be opened", path.display())).why(&error)
    };
    // This agent holds the lock, so an existing socket is stale.
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
        _ => {}
    }
    let listener = UnixListener::bind(&path).map_err(failed)?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let agent = agent.clone();
            std::thread::spawn(move || {
                // The client may have disconnected.
                let _ = answer(&stream, &agent);
            });
        }
    });
    Ok(())
}

fn answer(mut stream: &UnixStream, agent: &Sender<Message>) -> std::io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut line = String::new();
    BufReader::new(stream.take(QUERY_MAX)).read_line(&mut line)?;
    let line = line.trim_end();
    let query = match line.strip_prefix(RETRY) {
        Some(name) => Query::Retry(name.to_owned()),
        None if line == STATUS => Query::Status,
        None => return Ok(()),
    };
    let (reply, replied) = channel();
    if agent.send(Message::Query(query, reply)).is_ok()
        && let Ok(text) = replied.recv_timeout(TIMEOUT)
    {
        stream.write_all(text.as_bytes())?;
    }
    Ok(())
}

/// Sends a query to the running agent.
fn ask(state: &StateDirectory, query: &str) -> Result<Running, Failure> {
    let path = state.socket();
    let not_running = |why: &dyn std::fmt::Display| {
        Failure::unexpected("the agent can't be asked")
            .with_code("not-running")
            .why(why)
            .help("start it with `suture agent`, or name its directory with --state")
    };
    let asked = UnixStream::connect(&path).and_then(|mut stream| {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(format!("{query}\n").as_bytes())?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        Ok(text)
    });
    let text = asked.map_err(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
            not_running(&format!("no agent answers at `{}`", path.display()))
        }
        ErrorKind::PermissionDenied => Failure::usage("the agent can't be asked")
            .why(&format!("you may not open `{}`", path.display()))
            .help("ask as the user who runs the agent, such as root"),
        _ => not_running(&error),
    })?;
    serde_json::from_str(&text).map_err(|error| not_running(&format!("its answer can't be read: {error}")))
}

/// Asks the running agent for its status.
pub fn status(state: &StateDirectory) -> Result<Running, Failure> {
    ask(state, STATUS)
}

/// Has the running agent try a bundle again.
pub fn retry(state: &StateDirectory, bundle: &str) -> Result<Running, Failure> {
    let running = ask(state, &format!("{RETRY}{bundle}"))?;
    if running.status.bundles.iter().any(|known| known.is_called(bundle)) {
        return Ok(running);
    }
    Err(Failure::usage(format!("the agent has no bundle `{bundle}`"))
        .help("`suture agent status` lists those that it has"))
}
