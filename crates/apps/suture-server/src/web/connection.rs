//! Serves one connection, or passes it to the leader.

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::web::answer::answer;
use crate::web::caller::Caller;
use crate::web::connections::Owner;

const HANDSHAKE: Duration = Duration::from_secs(10);
/// The time for the head of the next request. Clients drop an unused connection sooner.
const IDLE: Duration = Duration::from_secs(75);
const LEADER_CONNECT: Duration = Duration::from_secs(3);
const LINGER: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: usize = 32 << 10;

/// Makes the kernel send at once, and drop a peer that has vanished or doesn't read.
pub(crate) fn tune(stream: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(stream);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(
        &TcpKeepalive::new().with_time(Duration::from_secs(40)).with_interval(Duration::from_secs(5)),
    )?;
    socket.set_tcp_user_timeout(Some(Duration::from_mins(1)))
}

pub(crate) async fn https(mut stream: TcpStream, tls: TlsAcceptor, router: Router, caller: &Arc<Caller>) {
    if let Some(secured) = Box::pin(handshake(&mut stream, tls, caller)).await {
        http(secured, router, caller).await;
    }
    linger(stream).await;
}

async fn handshake<'a>(
    stream: &'a mut TcpStream,
    tls: TlsAcceptor,
    caller: &Caller,
) -> Option<Box<tokio_rustls::server::TlsStream<&'a mut TcpStream>>> {
    match timeout(HANDSHAKE, tls.accept(stream)).await {
        Ok(Ok(secured)) => {
            if let Some([certificate, ..]) = secured.get_ref().1.peer_certificates() {
                caller.certify(certificate);
            }
            return Some(Box::new(secured));
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => caller.refused("TLS", error),
        // The client has left, as the health check of a load balancer does.
        Ok(Err(_)) => {}
        Err(_) => caller.refused("Timeout", "the TLS handshake took too long"),
    }
    None
}

pub(crate) async fn http(stream: impl AsyncRead + AsyncWrite + Unpin, router: Router, caller: &Arc<Caller>) {
    let service = service_fn(|request| {
        answer(router.clone(), caller.clone(), request).map(Ok::<_, Infallible>).boxed()
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    if let Some(error) = served.await.err().filter(hyper::Error::is_parse) {
        caller.refused("HTTP", error);
    }
}

/// Closing with unread input resets the connection, and the client would lose the reason of a refusal.
async fn linger(mut stream: TcpStream) {
    if stream.shutdown().await.is_ok() {
        _ = timeout(LINGER, copy(&mut stream, &mut sink())).await;
    }
}

/// Passes bytes both ways until the leader closes. So its limits hold for this replica too.
pub(crate) async fn pass_on(mut client: TcpStream, address: &str, caller: &Caller) {
    let mut leader = match connect(address, &client).await {
        Ok(leader) => leader,
        Err(error) => {
            return caller.refused("No Leader", format_args!("can't reach the leader at {address}: {error}"));
        }
    };
    caller.slot.assign(Owner::Unlimited);
    let ((mut requests, mut to_client), (mut answers, mut to_leader)) = (client.split(), leader.split());
    let forward = async {
        _ = copy(&mut requests, &mut to_leader).await;
        _ = to_leader.shutdown().await;
        tokio::time::sleep(LINGER).await;
    };
    tokio::select! {
        () = forward => {}
        _ = copy(&mut answers, &mut to_client) => {}
    }
    drop(leader);
    linger(client).await;
}

async fn connect(address: &str, client: &TcpStream) -> io::Result<TcpStream> {
    let here = client.local_addr()?;
    let addresses: Vec<_> = lookup_host(address).await?.collect();
    // After a restart, the lease of the earlier process names this replica's own address.
    let is_here = |ip: IpAddr| ip.is_unspecified() || ip.to_canonical() == here.ip().to_canonical();
    if addresses.iter().any(|there| there.port() == here.port() && is_here(there.ip())) {
        return Err(io::Error::other("that is this replica, which doesn't lead"));
    }
    let leader = timeout(LEADER_CONNECT, TcpStream::connect(&*addresses)).await??;
    tune(&leader)?;
    Ok(leader)
}
