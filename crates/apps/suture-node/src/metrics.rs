//! Serves the agent's status as Prometheus metrics at `/metrics`.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::messages::Query;
use crate::messages::{Message, Running};

/// The timeout for socket I/O and for the driver's reply.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest request that is read, in bytes.
const REQUEST_MAX: u64 = 8192;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    bundle: String,
    state: String,
}

type Count = Gauge<u64, AtomicU64>;

/// Serves HTTP at `address` in a background thread.
pub(crate) fn listen(address: &str, agent: Sender<Message>) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // The client may have disconnected.
            let _ = answer(&stream, &agent);
        }
    });
    Ok(())
}

fn answer(mut stream: &TcpStream, agent: &Sender<Message>) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut request = String::new();
    let mut lines = BufReader::new(stream.take(REQUEST_MAX));
    lines.read_line(&mut request)?;
    // Skip the headers.
    let mut line = String::new();
    while lines.read_line(&mut line)? > 2 {
        line.clear();
    }
    let (status, body) = match request.split_whitespace().collect::<Vec<_>>()[..] {
        ["GET", "/metrics", _] => {
            page(agent).map_or(("503 Service Unavailable", String::new()), |page| ("200 OK", page))
        }
        _ => ("404 Not Found", String::new()),
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: application/openmetrics-text; version=1.0.0; charset=utf-8\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

fn page(agent: &Sender<Message>) -> Option<String> {
    let (reply, replied) = channel();
    agent.send(Message::Query(Query::Status, reply)).ok()?;
    let running: Running = serde_json::from_str(&replied.recv_timeout(TIMEOUT).ok()?).ok()?;
    let (processes, problems) = (Family::<Labels, Count>::default(), Count::default());
    for bundle in &running.status.bundles {
        for process in &bundle.processes {
            let labels =
                Labels { bundle: bundle.file.clone(), state: process.state.name().replace(' ', "-") };
            processes.get_or_create(&labels).inc();
        }
    }
    problems.set(running.problems.len() as u64);
    let mut registry = Registry::with_prefix("suture_agent");
    registry.register("processes", "Processes that a bundle concerns, by the state of its patch", processes);
    registry.register("problems", "What keeps the agent from its work", problems);
    let mut text = String::new();
    encode(&mut text, &registry).ok()?;
    Some(text)
}
