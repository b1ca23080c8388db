//! Serves HTTP/2. A peer could send CONTINUATION frames without end. The probe only sends a request.

use tokio::runtime::Runtime;

pub struct Service {
    runtime: Runtime,
    client: h2::client::SendRequest<bytes::Bytes>,
}

impl Service {
    pub fn start() -> Self {
        let (runtime, (near, far)) = (runtime(), tokio::io::duplex(4096));
        runtime.spawn(async {
            let mut connection = h2::server::handshake(far).await.unwrap();
            while let Some(Ok((_, mut reply))) = connection.accept().await {
                reply.send_response(http::Response::new(()), true).unwrap();
            }
        });
        let (client, connection) = runtime.block_on(h2::client::handshake(near)).unwrap();
        runtime.spawn(connection);
        Self { runtime, client }
    }

    pub fn serve(&mut self, _: u64) {
        let (response, _) =
            self.client.send_request(http::Request::get("http://peer/").body(()).unwrap(), true).unwrap();
        assert_eq!(self.runtime.block_on(response).unwrap().status(), 200);
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap()
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
