//! The stop beside a bare redefinition, the throughput beside the fixed jar, and the memory after many switches.

use std::fs;
use std::path::Path;

use super::{Running, Trial, list};
use crate::Failure;
use crate::outcomes::ended;
use crate::program::median;

/// Fixes of netty's decoder for HTTP: one with new static methods, and one with a new instance field that each line reads.
const FIXES: [&str; 2] = ["CVE-2021-43797", "CVE-2025-58056"];
const ROUNDS: usize = 31;
const WARM_UP_ROUNDS: usize = 15;
const SWITCHES: usize = 1000;
/// With a heap of fixed size, only the agent and the classes can make memory grow.
const HEAP: [&str; 4] = ["-XX:+UseSerialGC", "-Xms64m", "-Xmx64m", "-XX:+AlwaysPreTouch"];

pub(crate) fn measure(suture: &Path, directory: &Path) -> Result<(), Failure> {
    println!(
        "| fix | stop | bare | throughput | control | memory after {SWITCHES} switches |\n{}|",
        "| --- ".repeat(6)
    );
    for fix in list()?.iter().filter(|fix| FIXES.contains(&fix.advisory.as_str())) {
        let trial = Trial::new(suture, directory, fix)?;
        let report = trial.build()?;
        if let Some(refusal) = report["refusals"].get(0) {
            return Err(format!("{} is refused: {}", fix.advisory, refusal["message"]).into());
        }
        trial.compile("Cost")?;
        fs::write(
            trial.work.join("manifest"),
            "Premain-Class: Cost\nAgent-Class: Cost\nCan-Redefine-Classes: true\n",
        )?;
        ended(trial.command("jar").args(["cfm", "bare.jar", "manifest"]).output()?, &[0])?;
        let ([share, control], growth) = throughput_and_memory(&trial)?;
        let [own, bare] = stops(&trial)?;
        println!(
            "| {} | {own:.2} ms | {bare:.2} ms | {share} | {control} | {growth:+.1} MiB |",
            fix.advisory
        );
    }
    Ok(())
}

fn time(jvm: &mut Running) -> Result<u64, Failure> {
    Ok(jvm.ask("time")?.parse()?)
}

/// The times of JVMs that take turns.
fn rounds(jvms: &mut [Running], count: usize) -> Result<Vec<Vec<u64>>, Failure> {
    (0..count).map(|_| jvms.iter_mut().map(time).collect()).collect()
}

/// The median and the range of shares in thousandths.
pub(super) fn spread(mut shares: Vec<u64>) -> String {
    shares.sort_unstable();
    let [low, middle, high] = [0, shares.len() / 2, shares.len() - 1].map(|at| shares[at] as f64 / 10.0);
    format!("{middle:.1} % ({low:.0} to {high:.0})")
}

/// The control runs the fixed jar, and redefines the same classes with their own files, without Suture.
/// One JVM may compile better than the next by chance, so several are compared.
fn throughput_and_memory(trial: &Trial<'_>) -> Result<([String; 2], f64), Failure> {
    const STARTS: usize = 5;
    let names: Vec<_> = trial.hosts()?.into_iter().map(|(name, _)| name).collect();
    let (mut shares, mut last) = ([Vec::new(), Vec::new()], None);
    for _ in 0..STARTS {
        let start = |side| trial.start(side, &HEAP, "Cost", &[]);
        let mut jvms = [start(0)?, start(1)?, start(1)?];
        rounds(&mut jvms, WARM_UP_ROUNDS)?;
        let [patched, control, _] = &mut jvms;
        trial.operate("apply", patched)?;
        let attach = [&control.0.id().to_string(), "JVMTI.agent_load", "bare.jar"];
        ended(trial.command("jcmd").args(attach).output()?, &[0])?;
        control.ask(&format!("same {}", names.join(" ")))?;
        rounds(&mut jvms, WARM_UP_ROUNDS)?;
        let times = rounds(&mut jvms, ROUNDS)?;
        for (index, own) in shares.iter_mut().enumerate() {
            own.push(median(times.iter().map(|round| 1000 * round[2] / round[index]).collect()));
        }
        last = jvms.into_iter().next();
    }
    let mut jvm = last.ok_or("no JVM has run")?;
    let mut memory_after = |switches: usize| {
        ["revert", "apply"]
            .iter()
            .cycle()
            .take(switches)
            .try_for_each(|verb| trial.operate(verb, &jvm).map(drop))?;
        (0..WARM_UP_ROUNDS).try_for_each(|_| time(&mut jvm).map(drop))?;
        let bytes = suture_os::process::memory_in_use(jvm.0.id().cast_signed()).ok_or("the JVM has ended")?;
        Ok::<_, Failure>(bytes as f64 / f64::from(1 << 20))
    };
    let before = memory_after(2)?;
    Ok((shares.map(spread), memory_after(SWITCHES)? - before))
}

/// The median safepoint of `suture apply`, and that of `Instrumentation.redefineClasses` with the same files, in milliseconds.
fn stops(trial: &Trial<'_>) -> Result<[f64; 2], Failure> {
    let hosts = trial.hosts()?;
    for (side, directory) in ["old", "new"].into_iter().enumerate() {
        fs::create_dir_all(trial.work.join(directory))?;
        hosts
            .iter()
            .try_for_each(|(name, files)| fs::write(trial.work.join(directory).join(name), &files[side]))?;
    }
    let names: Vec<_> = hosts.into_iter().map(|(name, _)| name).collect();
    let options =
        [&HEAP[..], &["-javaagent:bare.jar", "-Xlog:safepoint:file=stops.log::filecount=0"]].concat();
    let _ = fs::remove_file(trial.work.join("stops.log"));
    let mut jvm = trial.start(0, &options, "Cost", &names)?;
    for _ in 0..ROUNDS {
        time(&mut jvm)?;
        trial.operate("apply", &jvm).and_then(|_| trial.operate("revert", &jvm))?;
        time(&mut jvm)?;
        for side in ["new", "old"] {
            jvm.ask(&format!("{side} {}", names.join(" ")))?;
        }
    }
    let log = fs::read_to_string(trial.work.join("stops.log"))?;
    let total = |line: &str| line.split_once("Total: ")?.1.split(' ').next()?.parse::<u64>().ok();
    let all: Vec<_> =
        log.lines().filter(|line| line.contains("\"RedefineClasses\"")).filter_map(total).collect();
    if all.len() != 4 * ROUNDS {
        return Err(format!("the JVM has logged {} switches", all.len()).into());
    }
    Ok([0, 2].map(|first| median(all.iter().copied().skip(first).step_by(4).collect()) as f64 / 1e6))
}
