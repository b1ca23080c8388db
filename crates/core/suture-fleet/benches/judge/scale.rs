//! What the gates of a large fleet cost.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use suture_fleet::gates::{Arms, Gates, History, PlanFile};
use suture_fleet_api::signal::{Reading, Sample};

const NODES: usize = 5000;
const PLAN: &str = r#"
version = 1
stage = [{ percent = 25, soak = "10m" }, { percent = 100, soak = "0s" }]
gate = [{ name = "a", compare = "errors" }, { name = "b", compare = "latency" }, { name = "c", threshold = "g0", max = 9 }]
"#;

/// Ten signals a node, and three gates.
pub(crate) fn print() {
    let counts =
        ["errors", "rejections"].map(|name| (name.into(), Reading::Counts { requests: 120, bad: 1 }));
    let latency = (
        "latency".into(),
        Reading::Histogram { edges: (1..12).map(f64::from).collect(), counts: vec![10; 12] },
    );
    let gauges = (0..7).map(|number| (format!("g{number}"), Reading::Gauge(1.0)));
    let mut report =
        [Sample { signals: gauges.chain(counts).chain([latency]).collect(), ..Sample::default() }];
    let names: Vec<_> = (0..NODES).map(|node| format!("web-{node:04}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let (mut gates, mut history, mut ticks) =
        (Gates::new(&PlanFile::parse(PLAN).unwrap()), History::default(), Vec::new());
    for second in 1..700 {
        let clock = Duration::from_secs(second);
        report[0].sequence = second;
        for name in &names {
            history.add(name, clock, &report);
        }
        let Some(since_start) = second.checked_sub(600) else { continue };
        let (canary, control) = names.split_at(since_start as usize / 5 * 60);
        let (arms, begun) = (
            Arms { stage: 0, canary: canary.into(), control: control.into(), ..Arms::default() },
            Instant::now(),
        );
        gates.tick(clock, Timestamp::UNIX_EPOCH + clock, &history, &arms);
        ticks.push(begun.elapsed());
    }
    ticks.sort();
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap().trim();
    let (median, longest, saved) =
        (ticks[ticks.len() / 2], ticks[ticks.len() - 1], gates.save().len() / 1000);
    println!(
        "{NODES} nodes: a tick takes {median:.1?} (at most {longest:.1?}), memory {memory}, saved {saved} kB\n"
    );
}
