//! Two web servers, and what each load balancer must do with requests to them.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use crate::{assert_fails, open, wait_until};

/// The nodes `a` and `b`, which answer with their names.
pub(crate) struct Nodes {
    pub(crate) addresses: [SocketAddr; 2],
    /// Requests for `/slow` at `a`. Each runs until it is dropped.
    pub(crate) slow: Receiver<TcpStream>,
}

impl Nodes {
    pub(crate) fn start() -> Self {
        let (sender, slow) = mpsc::channel();
        let addresses = ["a", "b"].map(|name| {
            let (listener, sender) = (TcpListener::bind("127.0.0.1:0").unwrap(), sender.clone());
            let address = listener.local_addr().unwrap();
            thread::spawn(move || {
                for mut stream in listener.incoming().flatten() {
                    let head: String = BufReader::new(&stream)
                        .lines()
                        .map_while(Result::ok)
                        .take_while(|line| !line.is_empty())
                        .collect();
                    write!(stream, "HTTP/1.0 200 OK\r\n\r\n{name}").unwrap();
                    if name == "a" && head.contains("/slow") {
                        sender.send(stream).unwrap();
                    }
                }
            });
            address
        });
        Self { addresses, slow }
    }

    /// Drains and restores `a`. Requests go to `front` all the time, and none may fail.
    pub(crate) fn drain_under_load(&self, front: SocketAddr, settings: &str) {
        let (running, ended) = mpsc::channel::<()>();
        let load = thread::spawn(move || {
            while ended.recv_timeout(Duration::from_millis(2)) == Err(RecvTimeoutError::Timeout) {
                get(front, "/");
            }
        });
        let slow_client = thread::spawn(move || wait_until(|| get(front, "/slow") == "a"));
        let slow = self.slow.recv_timeout(Duration::from_mins(1)).unwrap();

        let balancer = open(settings);
        let saved = balancer.save("a").unwrap();
        for _ in 0..2 {
            balancer.drain("a").unwrap();
            assert_fails(balancer.drain("b"), "b is the last server that serves `web`");
            assert!((0..20).all(|_| get(front, "/") == "b"));
        }
        assert_eq!(balancer.is_idle("a"), Ok(false));
        drop(slow);
        slow_client.join().unwrap();
        wait_until(|| balancer.is_idle("a").unwrap());

        for _ in 0..2 {
            open(settings).restore("a", &saved).unwrap();
            wait_until(|| get(front, "/") == "a");
        }
        drop(running);
        load.join().unwrap();
        assert_eq!(balancer.is_idle("a"), Ok(false), "it isn't drained");
        assert_fails(balancer.save("c"), "no server `c`");
    }
}

/// The name of the node that has answered a client with the cookie of `a`.
pub(crate) fn get(front: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(front).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\nCookie: node=a\r\n\r\n").as_bytes()).unwrap();
    let answer = io::read_to_string(stream).unwrap();
    assert!(answer.contains(" 200 OK"), "{answer}");
    answer.lines().last().unwrap().to_owned()
}
