//! Measures the agent's resource use, and how soon it patches a restarted program.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::Failure;
use crate::program::{Pair, Running, median, now_ns};
use crate::stats::Version;

/// Programs that run beside the agent while it has nothing to do.
const WATCHED: usize = 500;
const REST: Duration = Duration::from_mins(1);
const RESTARTS: usize = 300;
/// How long systemd waits before it restarts a service (`RestartSec`).
const RESTART_DELAY: Duration = Duration::from_millis(100);
/// Programs that start each second during the restarts.
const OTHERS_PER_SECOND: u32 = 1000;
/// Number of starters. Each waits for the program that it started to exit.
const STARTERS: u32 = 4;
const TAKEN_BACK: usize = 20;
/// Timeout of every wait.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// An agent; it ends when this is dropped.
struct Agent(Child);

impl Drop for Agent {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Prints a line for each figure.
pub(crate) fn measure(suture: &Path) -> Result<(), Failure> {
    let pair = Pair::build(suture)?;
    let agent = start(suture, &pair, "")?;
    restarts(&pair)?;
    at_rest(&agent)?;
    drop(agent);
    taken_back(suture, &pair)
}

fn start(suture: &Path, pair: &Pair, more: &str) -> Result<Agent, Failure> {
    let (folder, settings, state) = (pair.path("bundles"), pair.path("agent.toml"), pair.path("agent"));
    std::fs::create_dir_all(&folder)?;
    std::fs::copy(pair.path("delta"), folder.join("fix.delta"))?;
    let folder = folder.display();
    let text =
        format!("version = 1\nfolder = \"{folder}\"\nunverified = true\n[[patch]]\nbundle = \"*\"\n{more}");
    std::fs::write(&settings, text)?;
    let mut command = Command::new(suture);
    command.arg("agent").arg("--settings").arg(settings).arg("--state").arg(&state);
    // Use the default journal directory.
    command.env_remove("SUTURE_STATE_DIR").env("SUTURE_TRUST_DIR", "");
    let agent = Agent(command.stderr(Stdio::null()).spawn()?);
    // A patched process shows that the agent is up.
    version_becomes(&launch(pair)?.1, 2)?;
    Ok(agent)
}

/// Starts the old build. Also returns the start time.
fn launch(pair: &Pair) -> Result<(Running, Version, u64), Failure> {
    let stats = pair.path("stats");
    // Remove stale statistics of an earlier process.
    let _ = std::fs::remove_file(&stats);
    let name = stats.to_str().ok_or("the directory has an odd name")?;
    let running = pair.start(&["1", "paced", name, "quiet"], 0, Stdio::null())?;
    Ok((running, Version::of(&stats), now_ns()?))
}

/// Waits until the `wanted` version answers calls, and returns when it first did.
fn version_becomes(version: &Version, wanted: u64) -> Result<u64, Failure> {
    let begun = Instant::now();
    while begun.elapsed() < WAIT_MAX {
        if let Some((now, since_ns)) = version.read()
            && now == wanted
        {
            return Ok(since_ns);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Err(format!("version {wanted} did not come").into())
}

fn at_rest(agent: &Agent) -> Result<(), Failure> {
    let start = || Command::new("sleep").arg("1000").spawn().map(Agent);
    let _watched = (0..WATCHED).map(|_| start()).collect::<Result<Vec<_>, _>>()?;
    // Let the agent discover all of them.
    std::thread::sleep(Duration::from_secs(12));
    let pid = agent.0.id();
    let begun = Instant::now();
    let before = cpu_ticks(pid)?;
    std::thread::sleep(REST);
    let ticks = cpu_ticks(pid)? - before;
    let percent = ticks as f64 / begun.elapsed().as_secs_f64();
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
    let workers = children.split_whitespace().filter_map(|pid| private_kib(pid.parse().ok()?).ok());
    let workers: u64 = workers.sum();
    println!(
        "at rest, {WATCHED} programs: {percent:.2} % of a CPU, {} MiB, and {} MiB for the worker that waits",
        private_kib(pid)? >> 10,
        workers >> 10
    );
    Ok(())
}

/// Ticks of a hundredth of a second that a process and its ended children have used.
pub(crate) fn cpu_ticks(pid: u32) -> Result<u64, Failure> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let fields = stat.rsplit_once(')').ok_or("no name")?.1.split_whitespace().skip(11).take(4);
    Ok(fields.map(str::parse::<u64>).sum::<Result<u64, _>>()?)
}

/// Memory in use: its own, and its share of what others use too.
fn private_kib(pid: u32) -> Result<u64, Failure> {
    let rollup = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
    let line = rollup.lines().find_map(|line| line.strip_prefix("Pss:")).ok_or("no figure")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}

fn restarts(pair: &Pair) -> Result<(), Failure> {
    let others_per_second = |running: &AtomicBool| {
        let begun = Instant::now();
        let mut started = 0;
        while running.load(Ordering::Relaxed) {
            if begun.elapsed() >= Duration::from_secs(1) * started * STARTERS / OTHERS_PER_SECOND {
                // Those that can't be started are missing in the figure that is printed.
                started += u32::from(Command::new("true").status().is_ok());
            } else {
                std::thread::sleep(Duration::from_micros(100));
            }
        }
        f64::from(started) / begun.elapsed().as_secs_f64()
    };
    for (with_others, delay) in [(false, RESTART_DELAY), (true, RESTART_DELAY), (true, Duration::ZERO)] {
        let running = AtomicBool::new(with_others);
        let (delays, others) = std::thread::scope(|scope| {
            let starters: Vec<_> =
                (0..STARTERS).map(|_| scope.spawn(|| others_per_second(&running))).collect();
            let delays: Result<Vec<u64>, Failure> = (0..RESTARTS).map(|_| restart(pair, delay)).collect();
            running.store(false, Ordering::Relaxed);
            (delays, starters.into_iter().filter_map(|starter| starter.join().ok()).sum::<f64>())
        });
        let mut delays = delays?;
        delays.sort_unstable();
        let ms = |ns: u64| ns as f64 / 1e6;
        println!(
            "restarted after {delay:?} and patched again, {others:.0} other programs a second: median {:.1} ms, 99th percentile {:.1} ms",
            ms(median(delays.clone())),
            ms(delays[delays.len() * 99 / 100])
        );
    }
    Ok(())
}

/// How long after its start a program answers with the new code.
fn restart(pair: &Pair, delay: Duration) -> Result<u64, Failure> {
    std::thread::sleep(delay);
    let (_running, version, started_ns) = launch(pair)?;
    Ok(version_becomes(&version, 2)?.saturating_sub(started_ns))
}

fn taken_back(suture: &Path, pair: &Pair) -> Result<(), Failure> {
    let ill = pair.path("ill");
    let check = format!(
        "probation = \"1h\"\n[[patch.check]]\ncommand = [\"test\", \"!\", \"-e\", \"{}\"]\nevery = \"100ms\"\nfailures = 1\n",
        ill.display()
    );
    let mut delays = Vec::new();
    for _ in 0..TAKEN_BACK {
        // The state of an earlier agent would block the patch.
        let _ = std::fs::remove_dir_all(pair.path("agent"));
        let _ = std::fs::remove_file(&ill);
        let _agent = start(suture, pair, &check)?;
        let (_running, version, _) = launch(pair)?;
        version_becomes(&version, 2)?;
        std::fs::write(&ill, "")?;
        let ill_ns = now_ns()?;
        delays.push(version_becomes(&version, 1)?.saturating_sub(ill_ns));
    }
    delays.sort_unstable();
    println!(
        "a check that is asked each 100 ms begins to fail, until old code runs: median {} ms, longest {} ms",
        median(delays.clone()) / 1_000_000,
        delays.last().copied().unwrap_or(0) / 1_000_000
    );
    Ok(())
}
