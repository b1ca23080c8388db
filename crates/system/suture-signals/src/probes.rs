//! Tries a service: with a command, an HTTP request or a TCP connection.

use std::io;
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use reqwest::Method;
use suture_agent::Probe;
use suture_fleet_api::signal::Reading;
use suture_os::command::{self, Leftovers, Run};
use suture_os::process;

use crate::http::{self, Resource};
use crate::source::{self, Outcome, Source};

const OUTPUT_BYTES_MAX: u64 = 4096;
const LONG_OUTPUT_BYTES_MAX: u64 = 1 << 20;
const EXCERPT_CHARS: usize = 200;

/// One request that succeeds or fails. Its duration is a second signal.
pub(crate) enum Check {
    Command(Vec<String>, Duration),
    Http(Resource),
    Tcp(String, Duration),
}

impl Source for Check {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let begun = Instant::now();
        let is_good = match self {
            Self::Command(words, timeout) => run(&mut command::of_words(words)?, *timeout)?.0,
            Self::Http(page) => {
                http::send(page.request(Method::GET)).is_ok_and(|(status, _)| status.as_u16() < 400)
            }
            Self::Tcp(address, timeout) => connect(address, *timeout).is_ok(),
        };
        let latency = source::histogram(&[begun.elapsed().as_secs_f64()]);
        Ok(vec![Ok(Some(source::counts(1, (!is_good).into()))), Ok(Some(latency))])
    }
}

/// A command that prints a number.
pub(crate) struct Value(pub(crate) Vec<String>, pub(crate) Duration);

impl Source for Value {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let (true, run) = run(&mut command::of_words(&self.0)?, self.1)? else {
            return Err("the command failed or took too long".into());
        };
        let value = run
            .stdout
            .beginning(OUTPUT_BYTES_MAX)
            .trim()
            .parse()
            .ok()
            .filter(|value: &f64| value.is_finite());
        Ok(vec![Ok(Some(Reading::Gauge(value.ok_or("the command must print one number")?)))])
    }
}

/// Runs a health check of the agent once. The error is the reason why it failed.
pub fn check(check: &suture_agent::Check, pids: &[i32]) -> Result<(), String> {
    let timeout = check.timeout;
    match &check.probe {
        Probe::Command(words) => command::succeed(&mut command::of_words(words)?, timeout, Leftovers::Kill)
            .map(drop)
            .map_err(|why| format!("it {why}")),
        Probe::Tcp(address) => connect(address, timeout).map(drop).map_err(|why| why.to_string()),
        Probe::Ready => Err("only the agent of a pod knows that".to_owned()),
        Probe::Http(url) => http::visit(url, timeout),
        Probe::MemoryMib(most) => each(pids, |pid| {
            let used = process::memory_in_use(pid)? >> 20;
            (used > *most).then(|| format!("it uses {used} MiB"))
        }),
        Probe::CpuPercent(most) => {
            let before: Vec<_> = pids.iter().map(|pid| process::cpu_time(*pid)).collect();
            let begun = Instant::now();
            std::thread::sleep(timeout.min(check.every));
            let (elapsed, mut before) = (begun.elapsed().as_secs_f64(), before.into_iter());
            each(pids, |pid| {
                let before = before.next().flatten()?;
                let percent = process::cpu_time(pid)?.checked_sub(before)?.as_secs_f64() / elapsed * 100.0;
                (percent > f64::from(*most)).then(|| format!("it uses {percent:.0} %"))
            })
        }
    }
}

/// Collects the faults of all `pids`. A process that has exited is not a fault here.
fn each(pids: &[i32], mut fault: impl FnMut(i32) -> Option<String>) -> Result<(), String> {
    let faults = pids
        .iter()
        .filter_map(|pid| fault(*pid).map(|why| format!("{} ({pid}): {why}", process::name(*pid))));
    let faults: Vec<String> = faults.collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
}

/// Whether a command succeeds, and what it writes to stdout and stderr.
pub(crate) fn output(mut command: Command, timeout: Duration) -> Result<(bool, String), String> {
    let (is_good, run) = run(&mut command, timeout)?;
    Ok((is_good, [run.stdout, run.stderr].map(|stream| stream.beginning(LONG_OUTPUT_BYTES_MAX)).concat()))
}

/// The beginning of an output, in one line.
pub(crate) fn excerpt(output: &str) -> String {
    output.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(EXCERPT_CHARS).collect()
}

/// Runs a command, and says whether it has succeeded. It is an error only if it can't be started.
fn run(command: &mut Command, timeout: Duration) -> Result<(bool, Run), String> {
    let started = Run::start(command, timeout, Leftovers::Kill);
    let mut run = started.map_err(|error| format!("{} {error}", command.get_program().display()))?;
    Ok((run.wait().is_ok_and(|status| status.success()), run))
}

pub(crate) fn host_and_port(address: &str) -> Result<String, String> {
    match address.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() => {
            Ok(address.to_owned())
        }
        _ => Err(format!("`{address}` is no address; write HOST:PORT")),
    }
}

/// `localhost` has two addresses, and a server may listen on either.
pub(crate) fn connect(address: &str, timeout: Duration) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the name has no address"));
    for address in crate::inside::addresses(address)? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, timeout));
    }
    result
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;

    fn ask_once(probe: Probe) -> Result<(), String> {
        let check = suture_agent::Check {
            probe,
            every: Duration::from_millis(50),
            timeout: Duration::from_secs(5),
            failures: 1,
        };
        super::check(&check, &[std::process::id() as i32])
    }

    /// Answers one request with a status.
    fn serve(status: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 1024]);
            write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").unwrap();
        });
        format!("http://{address}/health")
    }

    #[test]
    fn each_kind_of_check_knows_good_from_bad() {
        let words = |words: &[&str]| Probe::Command(words.iter().map(|word| (*word).to_owned()).collect());
        assert_eq!(ask_once(words(&["true"])), Ok(()));
        let failed = ask_once(words(&["sh", "-c", "echo out of order >&2; exit 3"])).unwrap_err();
        assert!(failed.contains('3') && failed.contains("out of order"), "{failed}");
        assert!(ask_once(words(&["/no/such/program"])).unwrap_err().contains("can't be run"));

        assert_eq!(ask_once(Probe::Http(serve("204 No Content"))), Ok(()));
        assert!(ask_once(Probe::Http(serve("503 Service Unavailable"))).unwrap_err().contains("503"));

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        assert_eq!(ask_once(Probe::Tcp(address.clone())), Ok(()));
        drop(listener);
        assert!(ask_once(Probe::Tcp(address)).is_err());

        assert_eq!(ask_once(Probe::MemoryMib(1 << 20)), Ok(()));
        assert!(ask_once(Probe::MemoryMib(0)).unwrap_err().contains("MiB"));
        assert_eq!(ask_once(Probe::CpuPercent(100_000)), Ok(()));
    }

    #[test]
    fn a_command_that_never_ends_is_ended() {
        let probe = Probe::Command(vec!["sleep".to_owned(), "1000".to_owned()]);
        let timeout = Duration::from_millis(20);
        let check = suture_agent::Check { probe, every: timeout, timeout, failures: 1 };
        assert!(super::check(&check, &[]).unwrap_err().contains("didn't end within 20ms"));
    }
}
