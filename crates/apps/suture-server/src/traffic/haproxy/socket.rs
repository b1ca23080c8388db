//! Sends one command to HAProxy.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

const TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: u64 = 64 << 20;

pub(super) fn is_address(socket: &str) -> bool {
    match socket.rsplit_once(':') {
        Some((host, port)) => !host.is_empty() && !host.contains(['/', '@']) && port.parse::<u16>().is_ok(),
        None => !socket.is_empty(),
    }
}

/// Uses tokio, because the standard library can't limit the time to connect to a Unix socket.
pub(super) fn ask(socket: &str, command: &str) -> io::Result<String> {
    let work = async {
        if socket.contains(':') {
            exchange(TcpStream::connect(socket).await?, command).await
        } else {
            exchange(UnixStream::connect(socket).await?, command).await
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let answer = runtime.block_on(async { tokio::time::timeout(TIMEOUT, work).await });
    runtime.shutdown_background();
    answer?
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, command: &str) -> io::Result<String> {
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut answer = Vec::new();
    stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}
