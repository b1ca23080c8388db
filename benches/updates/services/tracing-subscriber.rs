//! Logs what peers send. Escape sequences reached the terminal.

use std::os::unix::net::UnixDatagram;
use std::sync::Arc;

use tracing::Dispatch;

pub struct Service {
    log: Dispatch,
    lines: UnixDatagram,
}

impl Service {
    pub fn start() -> Self {
        let (sink, lines) = UnixDatagram::pair().unwrap();
        let file = Arc::new(std::fs::File::from(std::os::fd::OwnedFd::from(sink)));
        Self {
            log: Dispatch::new(tracing_subscriber::fmt().without_time().with_writer(file).finish()),
            lines,
        }
    }

    pub fn serve(&mut self, number: u64) {
        assert!(logged(self, &number.to_string()).ends_with(&format!(" {number}\n")));
    }
}

fn logged(service: &Service, text: &str) -> String {
    tracing::dispatcher::with_default(&service.log, || {
        tracing::warn_span!("peer").in_scope(|| tracing::warn!("{text}"))
    });
    let mut line = [0; 256];
    let length = service.lines.recv(&mut line).unwrap();
    String::from_utf8_lossy(&line[..length]).into_owned()
}

pub fn probe() -> String {
    logged(&Service::start(), "\x1b[31m").escape_debug().to_string()
}
