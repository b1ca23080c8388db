//! The demo from beginning to end.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use serde_json::Value;

use crate::figures::{self, Figures};
use crate::latency::{Meter, Sample};
use crate::patching::{Operation, Patching};
use crate::probe::Hole;
use crate::resp::Client;
use crate::watched::{self, Watched};
use crate::{Arguments, Failure, plot, server};

/// The size of the demo.
struct Scale {
    keys: usize,
    connections: usize,
    /// Requests timed between operations, as the baseline.
    quiet: usize,
}

const FULL: Scale = Scale { keys: 100_000, connections: 100, quiet: 30_000 };
const SHORT: Scale = Scale { keys: 5_000, connections: 20, quiet: 3_000 };

/// The operations in order: label, arguments, whether the server is vulnerable afterwards, and the
/// state in `suture ps`.
const OPERATIONS: [(&str, [&str; 2], bool, &str); 4] = [
    ("apply", ["apply", ""], false, "on"),
    ("toggle off", ["toggle", "off"], true, "off"),
    ("toggle on", ["toggle", "on"], false, "on"),
    ("revert", ["revert", ""], true, "none"),
];

/// Where the server and its fix come from.
enum Fix {
    /// Two builds of one source.
    Builds { old: PathBuf, new: PathBuf, benchmark: PathBuf },
    /// The package of the distribution, and its security update.
    Update { programs: PathBuf, versions: [String; 2], cache: PathBuf },
}

impl Fix {
    fn of(args: &Arguments) -> Result<Self, Failure> {
        if let Some(redis) = &args.redis {
            let [old, new] = ["redis-server.old", "redis-server.new"].map(|name| redis.join(name));
            return Ok(Self::Builds { old, new, benchmark: redis.join("redis-benchmark") });
        }
        let programs = args.stock.clone().ok_or("neither --redis nor --stock is given")?;
        let versions = args.update.clone().try_into().map_err(|_| "--update takes two versions")?;
        Ok(Self::Update { programs, versions, cache: args.cache.clone() })
    }

    fn server(&self) -> PathBuf {
        match self {
            Self::Builds { old, .. } => old.clone(),
            // One program with several names: as `redis-server` it serves.
            Self::Update { programs, .. } => programs.join("redis-server"),
        }
    }

    fn benchmark(&self) -> PathBuf {
        match self {
            Self::Builds { benchmark, .. } => benchmark.clone(),
            Self::Update { programs, .. } => programs.join("redis-benchmark"),
        }
    }

    fn hole(&self) -> Hole {
        match self {
            Self::Builds { .. } => Hole::Rule,
            Self::Update { .. } => Hole::Stream,
        }
    }

    /// Makes the delta. Returns the report of the comparison.
    fn delta(&self, patching: &Patching) -> Result<Value, Failure> {
        match self {
            Self::Builds { old, new, .. } => patching.diff(old, new),
            Self::Update { versions, cache, .. } => {
                let [shipped, update] = versions;
                say(
                    "build",
                    &format!("redis {shipped} as it was shipped, and {update} (minutes, the first time)"),
                );
                patching.build(versions, Path::new("/usr/bin/redis-check-rdb"), cache)
            }
        }
    }

    /// A function that the fix must replace.
    fn replaces(&self) -> &'static str {
        match self {
            Self::Builds { .. } => "ACLSetSelector",
            Self::Update { .. } => "rdbLoadObject",
        }
    }
}

/// Runs the scenario, printing and checking each step.
pub(crate) fn tell(args: &Arguments) -> Result<(), Failure> {
    let scale = if args.short { SHORT } else { FULL };
    let fix = Fix::of(args)?;
    let directory = tempfile::tempdir()?;
    fs::create_dir_all(&args.out)?;
    say("start", "the vulnerable server, data in it, clients connected, redis-benchmark on it");
    let (server, port) = server::start(&std::path::absolute(fix.server())?, directory.path())?;
    let watched = Watched::begin(port, scale.keys, scale.connections)?;
    let patching = Patching {
        suture: args.suture.clone(),
        delta: args.out.join("redis.delta"),
        state: directory.path().join("state"),
        pid: server.pid(),
    };
    let hole = fix.hole();
    check(hole, port, 0, true)?;
    say("flaw", hole.sentence());
    let mut figures = delta(&patching, &fix)?;
    let mut load = server::load(&fix.benchmark(), port)?;
    let clock = Instant::now();
    let meter = Meter::begin(port, clock, &watched::key(1), &watched::value(1))?;
    let operations = operate(&patching, (port, hole), clock, &meter, scale.quiet)?;
    let seconds = clock.elapsed().as_secs_f64();
    let samples = meter.end()?;
    if !load.runs() {
        return Err("redis-benchmark has ended: the server has failed it".into());
    }
    load.end()?;
    let (sentences, uptime_s) = watched.check(port)?;
    for sentence in sentences {
        say("same", &sentence);
    }
    figures.uptime_s = uptime_s;
    figures.commands = commands(port)?;
    figures.commands_per_s = (figures.commands as f64 / seconds) as u64;
    figures.requests_timed = samples.len();
    let of = |operation| figures::of_operation(operation, &operations, &samples);
    figures.operations = operations.iter().map(of).collect();
    println!("\n{}", figures::table(&figures));
    write(&args.out, &figures, &operations, &samples)?;
    server.end()?;
    if Client::connect(port).is_ok() {
        return Err(format!("the server has ended, and somebody answers at port {port}").into());
    }
    say("end", "server and load have ended: nothing is left running");
    Ok(())
}

fn delta(patching: &Patching, fix: &Fix) -> Result<Figures, Failure> {
    let begun = Instant::now();
    let report = fix.delta(patching)?;
    let diff_s = begun.elapsed().as_secs_f64();
    let changed = report["changed"].as_array().into_iter().flatten();
    let replaced: Vec<String> =
        changed.filter_map(|function| function["name"].as_str()).map(str::to_owned).collect();
    if !replaced.iter().any(|name| name == fix.replaces()) {
        return Err(format!("the delta replaces {replaced:?} and not what the fix changes").into());
    }
    let delta_bytes = fs::metadata(&patching.delta)?.len();
    say("delta", &format!("the fix has {delta_bytes} bytes and replaces {}", replaced.join(", ")));
    Ok(Figures {
        diff_s,
        delta_bytes,
        replaced,
        uptime_s: [0; 2],
        commands: 0,
        commands_per_s: 0,
        requests_timed: 0,
        operations: Vec::new(),
    })
}

fn operate(
    patching: &Patching,
    (port, hole): (u16, Hole),
    clock: Instant,
    meter: &Meter,
    quiet: usize,
) -> Result<Vec<Operation>, Failure> {
    let mut operations = Vec::new();
    for (number, (name, words, is_open, state)) in (1..).zip(OPERATIONS) {
        meter.wait_for(quiet)?;
        let operation = patching.operate(clock, name, words)?;
        check(hole, port, number, is_open)?;
        let found = patching.state()?;
        if found != state {
            return Err(format!("after {name} `suture ps` says {found} and not {state}").into());
        }
        let now = if is_open { "open" } else { "closed" };
        let stopped = operation.pause_us as f64 / 1000.0;
        say(name, &format!("the process stood still for {stopped:.2} ms; the vulnerability is {now}"));
        operations.push(operation);
    }
    meter.wait_for(quiet)?;
    Ok(operations)
}

fn check(hole: Hole, port: u16, number: usize, is_open: bool) -> Result<(), Failure> {
    if hole.is_open(port, number)? == is_open {
        return Ok(());
    }
    Err(if is_open { "the vulnerability should be open" } else { "the vulnerability should be closed" }
        .into())
}

fn commands(port: u16) -> Result<u64, Failure> {
    let info = Client::connect(port)?.text(&["INFO", "stats"])?;
    let count = info.lines().find_map(|line| line.strip_prefix("total_commands_processed:"));
    Ok(count.ok_or("INFO has no total_commands_processed")?.parse()?)
}

fn write(out: &Path, figures: &Figures, operations: &[Operation], samples: &[Sample]) -> Result<(), Failure> {
    fs::write(out.join("figures.json"), serde_json::to_vec_pretty(figures)?)?;
    let rows: String = samples.iter().fold("at_us,took_us\n".to_owned(), |mut rows, sample| {
        use std::fmt::Write as _;
        let _ = writeln!(rows, "{},{}", sample.at_us, sample.took_us);
        rows
    });
    fs::write(out.join("latency.csv"), rows)?;
    let (svg, png) = (out.join("latency.svg"), out.join("latency.png"));
    let begin_us = samples.first().map_or(0, |sample| sample.at_us);
    fs::write(&svg, plot::svg(samples, operations, begin_us)?)?;
    let drawn = Command::new("rsvg-convert").arg("-o").arg(&png).arg(&svg).status()?;
    if !drawn.success() {
        return Err(format!("rsvg-convert ended with {drawn}").into());
    }
    println!(
        "  figures     {}\n  plot        {} and .svg",
        out.join("figures.json").display(),
        png.display()
    );
    Ok(())
}

pub(crate) fn say(what: &str, sentence: &str) {
    println!("  {what:<11} {sentence}");
}
