//! Measures how long a Go program is stopped, beside one in C with as many threads, and what a patched call costs.

use std::path::Path;
use std::process::Stdio;

use crate::program::{Pair, Running, median};
use crate::stats::Gaps;
use crate::{Failure, calls};

const ROUNDS: usize = 15;

pub(crate) fn measure(suture: &Path) -> Result<(), Failure> {
    let ordinary = Pair::build_go(suture, "\"v1\"", "\"v2\"")?;
    let leaf = Pair::build_go(suture, "n + 1", "n + 2")?;
    let c = Pair::build(suture)?;
    println!("stopped by suture, ms (median of {ROUNDS} applies)");
    println!("function   goroutines  threads       Go        C");
    for (name, pair) in [("ordinary", &ordinary), ("leaf", &leaf)] {
        for goroutines in ["10000", "100000"] {
            let target = start_go(pair, goroutines)?;
            let threads = std::fs::read_dir(format!("/proc/{}/task", target.child.id()))?.count();
            let (go, c) = (stopped(pair, &target)?, stopped(&c, &start_c(&c, threads)?)?);
            println!("{name:<10} {goroutines:>10} {threads:>8} {go:>8.2} {c:>8.2}");
        }
    }
    calls::measure(&leaf)
}

pub(crate) fn start_go(pair: &Pair, goroutines: &str) -> Result<Running, Failure> {
    pair.start(&[goroutines, "paced"], 0, Stdio::piped())?.ready()
}

pub(crate) fn start_c(pair: &Pair, threads: usize) -> Result<Running, Failure> {
    let stats = pair.path("stats");
    let _ = std::fs::remove_file(&stats);
    let arguments = [&threads.to_string(), "paced", &stats.display().to_string(), "quiet"];
    let target = pair.start(&arguments, 0, Stdio::null())?;
    while !stats.exists() || Gaps::read(&stats)?.is_none() {
        std::thread::yield_now();
    }
    Ok(target)
}

fn stopped(pair: &Pair, target: &Running) -> Result<f64, Failure> {
    let mut pauses = Vec::new();
    for _ in 0..ROUNDS {
        pauses.push(pair.operate("apply", target.child.id())?.pause_us);
        pair.operate("revert", target.child.id())?;
    }
    Ok(median(pauses) as f64 / 1e3)
}
