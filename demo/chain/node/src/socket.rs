//! The Unix socket on which Suture's agent arms, commits and calls off an activation.

use std::fs::{self, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::Duration;

use suture_activation::LINE_MAX;

use crate::node::{Shared, lock};

/// How long a client may be silent. The next one waits meanwhile.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Only this user and root can connect. The caller holds the lock of the data, so an old socket is unused.
pub(crate) fn bind(path: &Path) -> io::Result<UnixListener> {
    let _ = fs::remove_file(path);
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}

pub(crate) fn serve(listener: &UnixListener, node: &Shared) {
    for stream in listener.incoming().flatten() {
        // A client that got no reply asks again. All requests are idempotent.
        let _ = answer(&stream, node);
    }
}

fn answer(mut stream: &UnixStream, node: &Shared) -> io::Result<()> {
    stream.set_read_timeout(Some(SILENCE_MAX))?;
    let mut line = Vec::new();
    BufReader::new(stream.take(LINE_MAX as u64)).read_until(b'\n', &mut line)?;
    // A line that was cut short could name other terms.
    let reply = lock(node).activate(line.strip_suffix(b"\n").unwrap_or_default());
    stream.write_all(format!("{reply}\n").as_bytes())
}
