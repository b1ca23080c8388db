//! Runs health checks on patched programs.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::process::Command;
use std::time::{Duration, Instant};

use suture_agent::{Check, Probe};

use super::child;

/// Runs a check once. The error is the reason why it failed.
pub(super) fn ask(check: &Check, pids: &[i32]) -> Result<(), String> {
    match &check.probe {
        Probe::Command(words) => command(words, check.timeout),
        Probe::Tcp(address) => connection(address, check.timeout),
        Probe::Http(url) => page(url, check.timeout),
        Probe::MemoryMib(most) => each(pids, |pid| {
            let used = suture_process::memory_in_use(pid)? >> 20;
            (used > *most).then(|| format!("it uses {used} MiB"))
        }),
        Probe::CpuPercent(most) => {
            let before: Vec<_> = pids.iter().map(|pid| suture_process::cpu_time(*pid)).collect();
            let begun = Instant::now();
            std::thread::sleep(check.timeout.min(check.every));
            let elapsed = begun.elapsed().as_secs_f64();
            let mut before = before.into_iter();
            each(pids, |pid| {
                let before = before.next().flatten()?;
                let used = suture_process::cpu_time(pid)?.checked_sub(before)?;
                let percent = used.as_secs_f64() / elapsed * 100.0;
                (percent > f64::from(*most)).then(|| format!("it uses {percent:.0} %"))
            })
        }
    }
}

/// Collects the faults of all `pids`. A process that has exited is not a fault here.
fn each(pids: &[i32], mut fault: impl FnMut(i32) -> Option<String>) -> Result<(), String> {
    let faults = pids.iter().filter_map(|pid| {
        fault(*pid).map(|why| format!("{} ({pid}): {why}", suture_process::process_name(*pid)))
    });
    let faults: Vec<String> = faults.collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
}

fn command(words: &[String], timeout: Duration) -> Result<(), String> {
    let [program, arguments @ ..] = words else { return Ok(()) };
    child::run(Command::new(program).args(arguments), timeout)
}

fn connection(address: &str, timeout: Duration) -> Result<(), String> {
    let mut why = "the name has no address".to_owned();
    // `localhost` has two addresses, and a server may listen on either.
    for address in address.to_socket_addrs().map_err(|error| error.to_string())? {
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(_) => return Ok(()),
            Err(error) => why = error.to_string(),
        }
    }
    Err(why)
}

fn page(url: &str, timeout: Duration) -> Result<(), String> {
    let agent = ureq::Agent::config_builder().timeout_global(Some(timeout)).proxy(None).build().new_agent();
    agent.get(url).call().map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;

    fn ask_once(probe: Probe) -> Result<(), String> {
        let check =
            Check { probe, every: Duration::from_millis(50), timeout: Duration::from_secs(5), failures: 1 };
        ask(&check, &[std::process::id() as i32])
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
        assert!(ask_once(words(&["/no/such/program"])).unwrap_err().contains("can't be started"));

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
        let check = Check { probe, every: timeout, timeout, failures: 1 };
        assert!(ask(&check, &[]).unwrap_err().contains("no answer within 20 ms"));
    }
}
