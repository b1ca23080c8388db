//! A small HTTP server: one thread and one request for each connection.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

const CONNECTIONS_MAX: usize = 64;
const HEADERS_MAX: usize = 32;
const HEAD_BYTES_MAX: usize = 8 << 10;
const BODY_BYTES_MAX: usize = 1 << 20;
/// How long a client may take to send its request.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) body: Vec<u8>,
}

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) kind: &'static str,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(crate) fn text(status: u16, text: &str) -> Self {
        Self { status, kind: "text/plain", body: format!("{text}\n").into_bytes() }
    }
}

pub(crate) fn serve(listener: &TcpListener, answer: impl Fn(&Request) -> Response + Send + Sync + 'static) {
    let answer = Arc::new(answer);
    for mut stream in listener.incoming().flatten() {
        if Arc::strong_count(&answer) > CONNECTIONS_MAX {
            continue;
        }
        let answer = Arc::clone(&answer);
        // If the thread can't start or the client has gone, the connection just closes.
        let _ = std::thread::Builder::new().spawn(move || {
            let response = read(&mut stream).map_or_else(|refusal| refusal, |request| answer(&request));
            write(&mut stream, &response)
        });
    }
}

fn read(stream: &mut TcpStream) -> Result<Request, Response> {
    let deadline = Instant::now() + REQUEST_TIME_MAX;
    let mut more = |bytes: &mut Vec<u8>| {
        let mut buffer = [0; 16 << 10];
        let left = deadline.saturating_duration_since(Instant::now());
        match stream.set_read_timeout(Some(left)).and_then(|()| stream.read(&mut buffer)) {
            Ok(count @ 1..) => bytes.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => return Err(Response::text(400, "the request is incomplete")),
        }
        Ok(())
    };
    let mut bytes = Vec::new();
    let (mut request, length) = loop {
        more(&mut bytes)?;
        if let Some(head) = head(&bytes)? {
            break head;
        }
    };
    while request.body.len() < length {
        more(&mut request.body)?;
    }
    request.body.truncate(length);
    Ok(request)
}

/// The request with the start of its body, and the length of the whole body.
fn head(bytes: &[u8]) -> Result<Option<(Request, usize)>, Response> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Request::new(&mut headers);
    let end = match head.parse(bytes) {
        Ok(httparse::Status::Complete(end)) => end,
        Ok(httparse::Status::Partial) if bytes.len() <= HEAD_BYTES_MAX => return Ok(None),
        Ok(httparse::Status::Partial) => return Err(Response::text(431, "the headers are too long")),
        Err(error) => return Err(Response::text(400, &format!("this is no HTTP request: {error}"))),
    };
    let header = |name: &str| head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    let length =
        header("content-length").map_or(Some(0), |header| str::from_utf8(header.value).ok()?.parse().ok());
    let Some(length @ ..=BODY_BYTES_MAX) = length.filter(|_| header("transfer-encoding").is_none()) else {
        return Err(Response::text(413, &format!("send a Content-Length of at most {BODY_BYTES_MAX}")));
    };
    let (method, path) =
        (head.method.unwrap_or_default().to_owned(), head.path.unwrap_or_default().to_owned());
    Ok(Some((Request { method, path, body: bytes[end..].to_vec() }, length)))
}

fn write(stream: &mut TcpStream, Response { status, kind, body }: &Response) -> io::Result<()> {
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status} \r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    stream.set_write_timeout(Some(REQUEST_TIME_MAX))?;
    stream.write_all(&[head.as_bytes(), body].concat())
}
