//! Sends transactions to validators at a steady rate.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::batch;
use crate::transaction::Transaction;

const BATCHES_PER_SECOND: u64 = 10;
/// The load writes these keys again and again, so the state stays small.
const KEYS: u64 = 500;
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub(crate) struct Load {
    /// The HTTP addresses of validators, which get the batches in turn
    #[arg(required = true, value_delimiter = ',')]
    validators: Vec<SocketAddr>,
    /// Transactions per second
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rate: u64,
    /// How long to send
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
}

impl Load {
    pub(crate) fn run(&self) {
        let start = Instant::now();
        let (mut accepted, mut rejected, mut unanswered) = (0, 0, 0);
        for (turn, validator) in (0..self.seconds * BATCHES_PER_SECOND).zip(self.validators.iter().cycle()) {
            let due = Duration::from_millis(turn * 1000 / BATCHES_PER_SECOND);
            std::thread::sleep(due.saturating_sub(start.elapsed()));
            let numbers = turn * self.rate / BATCHES_PER_SECOND..(turn + 1) * self.rate / BATCHES_PER_SECOND;
            let (count, mut body) = (numbers.end - numbers.start, Vec::new());
            for number in numbers {
                let (key, value) =
                    (format!("load/{}", number % KEYS), format!("{}-{number}", std::process::id()));
                batch::append(&mut body, &Transaction { key: key.into(), value: value.into() });
            }
            match post(validator, &body) {
                Ok(answer) if answer.starts_with("HTTP/1.1 202") => accepted += count,
                Ok(answer) if !answer.is_empty() => rejected += count,
                _ => unanswered += count,
            }
        }
        println!("{accepted} accepted, {rejected} rejected, {unanswered} unanswered");
    }
}

fn post(validator: &SocketAddr, body: &[u8]) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(validator, ANSWER_TIME_MAX)?;
    stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    stream.set_write_timeout(Some(ANSWER_TIME_MAX))?;
    let head =
        format!("POST /transactions HTTP/1.1\r\nHost: {validator}\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat())?;
    io::read_to_string(stream.take(4096))
}
