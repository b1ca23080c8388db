//! Accepts connections, and gives each a task.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use crate::web::backend::{Backend, Route};
use crate::web::caller::Caller;
use crate::web::connections::{Connections, GRACE};
use crate::web::refusals::Refusals;
use crate::web::{api, connection};

const ANONYMOUS_CONNECTIONS_MAX: usize = 3072;
const ANONYMOUS_REQUESTS_MAX: usize = 16;
const METRICS_CONNECTIONS_MAX: usize = 32;
/// A whole fleet connects within seconds when its server returns.
const BACKLOG: i32 = 4096;
/// Connections leave these to the database, the trust directory and the notifications.
const SPARE_FILES: usize = 128;

/// How many connections a listener keeps open.
struct Limits {
    anonymous: usize,
    /// One that is passed to the leader counts twice.
    all: usize,
}

/// Serves the API and the page over TLS, and never returns. It raises the limit of open files.
pub async fn serve<B: Backend>(listener: TcpListener, tls: Arc<ServerConfig>, backend: Arc<B>) {
    let (changes, tls) = (backend.route(), TlsAcceptor::from(tls));
    let router = api::router(backend);
    let files = raise_file_limit();
    let limits = Limits {
        anonymous: ANONYMOUS_CONNECTIONS_MAX.min(files / 4),
        all: files - SPARE_FILES.min(files / 2),
    };
    _ = SockRef::from(&listener).listen(BACKLOG);
    listen(listener, limits, |stream, caller| {
        let (mut changes, tls, router) = (changes.clone(), tls.clone(), router.clone());
        let route = changes.borrow().clone();
        // It counts before the next connection is accepted.
        let to_leader = (route != Route::Here).then(|| caller.slot.second_file());
        async move {
            let served = async {
                match &route {
                    Route::Here => connection::https(stream, tls, router, &caller).await,
                    Route::Leader(address) => connection::pass_on(stream, address, &caller).await,
                }
            };
            tokio::select! {
                () = served => {}
                Ok(_) = changes.wait_for(|now| *now != route) => {}
            }
            drop(to_leader);
        }
    })
    .await;
}

/// Serves this replica's `/metrics` to anybody without TLS, and never returns.
pub async fn serve_metrics<B: Backend>(listener: TcpListener, backend: Arc<B>) {
    let router = api::metrics_router(backend);
    listen(listener, Limits { anonymous: METRICS_CONNECTIONS_MAX, all: usize::MAX }, |stream, caller| {
        let router = router.clone();
        async move { connection::http(stream, router, &caller).await }
    })
    .await;
}

/// Each agent needs two files, and the usual soft limit is 1,024. Returns the limit.
fn raise_file_limit() -> usize {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return usize::MAX };
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).map_or(soft, |()| hard) as usize
}

async fn listen<F>(
    listener: TcpListener,
    limits: Limits,
    serve: impl Fn(TcpStream, Arc<Caller>) -> F,
) -> Infallible
where
    F: Future<Output = ()> + Send + 'static,
{
    let (connections, refusals) = (Arc::<Connections>::default(), Arc::<Refusals>::default());
    let turns = Arc::new(Semaphore::new(ANONYMOUS_REQUESTS_MAX));
    let accept = async {
        loop {
            match listener.accept().await {
                Ok((stream, address)) => {
                    _ = connection::tune(&stream);
                    connections.make_room(limits.anonymous).await;
                    while connections.files() >= limits.all {
                        free_a_file(&connections, &refusals, "few files are left").await;
                    }
                    let caller =
                        Arc::new(Caller::new(connections.admit(), address, refusals.clone(), turns.clone()));
                    tokio::spawn(until_evicted(Box::pin(serve(stream, caller.clone())), caller));
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => free_a_file(&connections, &refusals, &error.to_string()).await,
            }
        }
    };
    tokio::select! {
        never = accept => never,
        never = refusals.sum_up() => never,
    }
}

async fn free_a_file(connections: &Connections, refusals: &Refusals, why: &str) {
    refusals.note(
        "Accept",
        None,
        format_args!("{why}; allow each replica four open files for each agent, and 4,000 more"),
    );
    connections.evict_or_wait(GRACE).await;
    tokio::task::yield_now().await;
}

async fn until_evicted(served: impl Future<Output = ()>, caller: Arc<Caller>) {
    tokio::select! {
        () = served => {}
        () = caller.slot.evicted() => caller.refused("Too Many Connections", "closed for a newer connection"),
    }
}
