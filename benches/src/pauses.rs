//! Measures how long a target's threads are paused by apply, by revert, and with no operation.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use crate::Failure;
use crate::program::{Operation, Pair, median};
use crate::stats::Gaps;

/// Rows of the table: threads, how they work, how deep their stacks are.
const ROWS: [(&str, &str, u32); 8] = [
    ("16", "paced", 0),
    ("256", "paced", 0),
    ("64", "spin", 0),
    ("256", "spin", 0),
    ("16", "paced", 64),
    ("256", "paced", 64),
    ("64", "spin", 64),
    ("256", "spin", 64),
];
/// Time between operations. It lets each of 256 threads on two CPUs get a time slice and record the
/// gap that the operation caused.
const QUIET_PACED: Duration = Duration::from_millis(400);
const QUIET_SPIN: Duration = Duration::from_secs(3);

/// Prints the table; all times in milliseconds, medians of `rounds` operations.
pub(crate) fn measure(suture: &Path, rounds: usize, only: Option<&str>) -> Result<(), Failure> {
    let pair = Pair::build(suture)?;
    println!("longest gap of any thread, ms (median of {rounds} windows of the command's length)");
    println!("threads        frames   no patching      apply     revert     ratio   stopped by suture");
    for (threads, mode, depth) in
        ROWS.into_iter().filter(|(_, mode, _)| only.is_none_or(|only| only == *mode))
    {
        row(&pair, threads, mode, depth, rounds)?;
    }
    Ok(())
}

fn row(pair: &Pair, threads: &str, mode: &str, depth: u32, rounds: usize) -> Result<(), Failure> {
    let stats = pair.path("stats");
    let _ = std::fs::remove_file(&stats);
    let target = pair.start(&[threads, mode, &stats.display().to_string(), "quiet"], depth, Stdio::null())?;
    while !stats.exists() || Gaps::read(&stats)?.is_none() {
        std::thread::sleep(Duration::from_millis(20));
    }
    let quiet = if mode == "paced" { QUIET_PACED } else { QUIET_SPIN };
    let [mut applied, mut reverted, mut quiet_gaps, mut pauses] = [(); 4].map(|()| Vec::new());
    for _ in 0..rounds {
        for (verb, longest) in [("apply", &mut applied), ("revert", &mut reverted)] {
            std::thread::sleep(quiet);
            let Operation { begin_ns, end_ns, pause_us, .. } = pair.operate(verb, target.child.id())?;
            // A gap is recorded when it ends, and the target keeps only its latest ones.
            std::thread::sleep(quiet / 2);
            let gaps = Gaps::read(&stats)?.ok_or("the target's figures are gone")?;
            longest.push(gaps.longest_ns(begin_ns, end_ns));
            // The same window, half a quiet time earlier.
            let half = quiet.as_nanos() as u64 / 2;
            quiet_gaps.push(gaps.longest_ns(begin_ns - half, end_ns - half));
            pauses.push(pause_us);
        }
    }
    let [baseline, apply, revert] = [quiet_gaps, applied, reverted].map(|gaps| median(gaps) as f64 / 1e6);
    let stopped = median(pauses) as f64 / 1e3;
    // The target does not record very short gaps.
    let ratio = if baseline > 0.0 { format!("{:.2}", apply.max(revert) / baseline) } else { "-".to_owned() };
    println!(
        "{threads:>4} {mode:<8} {depth:>6} {baseline:>12.2} {apply:>12.2} {revert:>10.2} {ratio:>9} {stopped:>12.2}"
    );
    Ok(())
}
