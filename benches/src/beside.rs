//! Compares pauses and the time of `diff` with those of another `suture`. The two take turns.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use crate::Failure;
use crate::go::{start_c, start_go};
use crate::program::{Pair, Running, median, succeed};

/// A pause depends on how many threads a runtime happens to start, so each row uses several processes.
const PROCESSES: usize = 5;
const ROUNDS: usize = 11;

pub(crate) fn measure(sutures: [&Path; 2], builds: &[PathBuf]) -> Result<(), Failure> {
    println!("| median | ms | of the other | ratio |\n| --- | --- | --- | --- |");
    let directory = tempfile::tempdir()?;
    for [old, new] in builds.as_chunks().0 {
        let mut times = [Vec::new(), Vec::new()];
        take_turns(&mut times, |side| {
            let (mut diff, begun) = (Command::new(sutures[side]), Instant::now());
            succeed(
                diff.args(["diff", "--old"])
                    .arg(old)
                    .arg("--new")
                    .arg(new)
                    .arg("-o")
                    .arg(directory.path().join("delta")),
            )?;
            Ok(begun.elapsed().as_micros() as u64)
        })?;
        print_row(&format!("`diff` of {}", new.display()), times);
    }
    pauses("C, 4 threads", sutures.map(Pair::build), |pair| start_c(pair, 4))?;
    for (name, before, after) in [("short", "\"v1\"", "\"v2\""), ("leaf", "n + 1", "n + 2")] {
        for goroutines in ["4", "10000"] {
            let pairs = sutures.map(|suture| Pair::build_go(suture, before, after));
            pauses(&format!("Go, {name} function, {goroutines} goroutines"), pairs, |pair| {
                start_go(pair, goroutines)
            })?;
        }
    }
    pauses("Java", sutures.map(Pair::build_java), |pair| {
        let child = Command::new("java")
            .arg("-cp")
            .arg(pair.path("old.jar"))
            .arg("Main")
            .stdout(Stdio::piped())
            .spawn()?;
        Running { child }.ready()
    })
}

fn pauses(
    name: &str,
    [own, other]: [Result<Pair, Failure>; 2],
    start: impl Fn(&Pair) -> Result<Running, Failure>,
) -> Result<(), Failure> {
    let (pairs, mut times) = ([own?, other?], [Vec::new(), Vec::new()]);
    for _ in 0..PROCESSES {
        let targets = [start(&pairs[0])?, start(&pairs[1])?];
        take_turns(&mut times, |side| {
            let applied = pairs[side].operate("apply", targets[side].child.id())?;
            pairs[side].operate("revert", targets[side].child.id())?;
            Ok(applied.pause_us)
        })?;
    }
    print_row(&format!("pause in {name}"), times);
    Ok(())
}

fn take_turns(times: &mut [Vec<u64>; 2], run: impl Fn(usize) -> Result<u64, Failure>) -> Result<(), Failure> {
    for side in [0, 1, 1, 0].into_iter().cycle().take(2 * ROUNDS) {
        times[side].push(run(side)?);
    }
    Ok(())
}

fn print_row(name: &str, microseconds: [Vec<u64>; 2]) {
    let [own, other] = microseconds.map(|all| median(all) as f64 / 1e3);
    println!("| {name} | {own:.2} | {other:.2} | {:.2} |", own / other);
}
