//! Serves HTTP/1 on a connection that stays open. `Content-Length: +1` was accepted.

use hyper::{Body, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::Runtime;

pub struct Service {
    runtime: Runtime,
    client: DuplexStream,
}

impl Service {
    pub fn start() -> Self {
        let (runtime, (client, far)) = (runtime(), tokio::io::duplex(4096));
        let service = hyper::service::service_fn(|request: hyper::Request<Body>| async {
            hyper::body::to_bytes(request).await.map(|_| Response::new(Body::empty()))
        });
        runtime.spawn(hyper::server::conn::Http::new().serve_connection(far, service));
        Self { runtime, client }
    }

    pub fn serve(&mut self, _: u64) {
        assert_eq!(status(self, "1"), "200");
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap()
}

fn status(Service { runtime, client }: &mut Service, length: &str) -> String {
    let (request, mut reply) = (format!("PUT / HTTP/1.1\r\nContent-Length: {length}\r\n\r\nx"), [0; 256]);
    runtime
        .block_on(async { client.write_all(request.as_bytes()).await.and(client.read(&mut reply).await) })
        .unwrap();
    String::from_utf8_lossy(&reply[9..12]).into_owned()
}

pub fn probe() -> String {
    status(&mut Service::start(), "+1")
}
