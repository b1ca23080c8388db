//! The load for a service whose protocol nobody has described: connections to each of its ports.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::time::Duration;

use suture_host::Failure;
use suture_os::sockets::{Protocol, listening};

use crate::settings::SUTURE;

const ROUNDS: usize = 20;
const WAIT: Duration = Duration::from_secs(2);
/// Many services answer it, and all others must survive it.
const REQUEST: &[u8] = b"GET / HTTP/1.0\r\n\r\n";

/// Sends requests to each port in the sandbox. Fails if there is none, or one refuses a connection.
pub fn connect() -> Result<(), Failure> {
    if !std::env::current_exe().is_ok_and(|program| program.parent() == Path::new(SUTURE).parent()) {
        return Err(Failure::usage("this command runs only in a sandbox").help("use `suture rehearse`"));
    }
    let pids = suture_os::process::all().unwrap_or_default();
    let [streams, datagrams] = [Protocol::Tcp, Protocol::Udp].map(|protocol| listening(&pids, protocol));
    if streams.is_empty() && datagrams.is_empty() {
        return Err(Failure::by_target("the service listens on no port"));
    }
    let send = |address: &SocketAddr| UdpSocket::bind((address.ip(), 0))?.send_to(REQUEST, address).map(drop);
    let result = datagrams.iter().try_for_each(send).and_then(|()| streams.iter().try_for_each(ask));
    result.map_err(|error| Failure::by_target(format!("the service takes no connection: {error}")))
}

fn ask(address: &SocketAddr) -> io::Result<()> {
    for _ in 0..ROUNDS {
        let mut stream = TcpStream::connect_timeout(address, WAIT)?;
        stream.set_read_timeout(Some(WAIT))?;
        // It may close the connection at any time. If it stays silent, that shows in the time of the load.
        let answer = stream
            .write_all(REQUEST)
            .and_then(|()| stream.shutdown(Shutdown::Write))
            .and_then(|()| stream.read(&mut [0; 4096]));
        if answer.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            break;
        }
    }
    Ok(())
}
