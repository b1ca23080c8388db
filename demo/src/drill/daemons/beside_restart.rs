//! Gives a loaded group a fix and takes it back: first live, then by restarting each member in turn.
//!
//! Each member has a client, which goes on to the next member at once if a request fails.

mod plot;

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::drill::fleet::process_name;
use crate::drill::network::Network;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};

pub(super) const NAME: &str = "beside-restart";
const GROUPS: [&str; 3] = ["etcd", "cometbft", "zookeeper"];
const FIGURES: &str = "requests.json";
/// How long the group is left alone: at first, and after each step, so that its requests have ended before the next.
const QUIET: Duration = Duration::from_secs(20);
const SETTLE: Duration = Duration::from_secs(3);

pub(super) trait Restartable: Sync {
    /// The time between a client's requests, and that after which one is late.
    fn pace(&self) -> [Duration; 2];

    /// Returns whether a write is committed.
    fn commit(&self, member: usize, key: &str) -> bool;

    fn start_member(&self, site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure>;

    /// Whether a member has caught up, and takes part.
    fn is_back(&self, member: usize) -> bool;

    /// How many elections or further rounds there have been.
    fn upsets(&self) -> Option<u64>;

    /// How many connections of clients have ended, if they have lasting ones.
    fn lost_connections(&self) -> Option<u64> {
        None
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Request {
    /// In seconds, as are all times.
    at: f64,
    took: f64,
    /// How many members have failed to commit it.
    failures: usize,
}

impl Request {
    /// It counts for the phase in which it ends, since only that or an earlier one can have disturbed it.
    fn end(&self) -> f64 {
        self.at + self.took
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Phase {
    name: String,
    begin: f64,
    end: f64,
    upsets: u64,
    lost: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Run {
    program: String,
    late: f64,
    phases: Vec<Phase>,
    requests: Vec<Request>,
}

/// Measures one group. The table and the plot also have the last run of each other one.
pub(super) fn compare(
    site: &Site,
    network: &Network<'_>,
    group: &dyn Restartable,
    old: &Path,
    mut live: impl FnMut() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (clock, is_over, members) = (Instant::now(), AtomicBool::new(false), network.nodes);
    let now = || clock.elapsed().as_secs_f64();
    let client = |own: usize| {
        let mut requests = Vec::new();
        while !is_over.load(Relaxed) {
            let (at, key) = (now(), format!("compare/{own}/{}", requests.len()));
            let failures = (0..members)
                .take_while(|next| !group.commit((own + next) % members, &format!("{key}/{next}")))
                .count();
            requests.push(Request { at, took: now() - at, failures });
            std::thread::sleep(group.pace()[0]);
        }
        requests
    };
    let rest = |time| {
        let until = Instant::now() + time;
        site.until("a pause", WAIT_MAX, || Ok(Instant::now() >= until))
    };
    let mut restart = || {
        for (build, member) in
            ["new", "stock"].into_iter().flat_map(|build| (0..members).map(move |own| (build, own)))
        {
            site.shut_down(&format!("v{member}"))?;
            fs::remove_file(site.path(&process_name(member)))?;
            std::os::unix::fs::symlink(old.with_extension(build), site.path(&process_name(member)))?;
            group.start_member(site, network, member)?;
            site.until("a restarted member", WAIT_MAX, || Ok((0..members).all(|own| group.is_back(own))))?;
            rest(SETTLE)?;
        }
        Ok(())
    };
    let phase = |name: &str, work: &mut dyn FnMut() -> Result<(), Failure>| {
        let upsets = || group.upsets().ok_or("the group doesn't answer");
        let (before, begin, lost) = (upsets()?, now(), group.lost_connections());
        work()?;
        let lost = group.lost_connections().zip(lost).map(|(after, before)| after - before);
        Ok::<_, Failure>(Phase { name: name.to_owned(), begin, end: now(), upsets: upsets()? - before, lost })
    };
    let (phases, requests) = std::thread::scope(|scope| {
        let clients: Vec<_> = (0..members).map(|own| scope.spawn(move || client(own))).collect();
        let mut all = || {
            Ok::<_, Failure>(vec![
                phase("left alone", &mut || rest(QUIET))?,
                phase("live", &mut || live().and_then(|()| rest(SETTLE)))?,
                phase("rolling restart", &mut restart)?,
            ])
        };
        let phases = all();
        is_over.store(true, Relaxed);
        (phases, clients.into_iter().flat_map(|client| client.join().unwrap_or_default()).collect())
    });
    let program = old.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let mut run = Run { program, late: group.pace()[1].as_secs_f64(), phases: phases?, requests };
    // A request may have hung beyond it.
    run.phases.last_mut().into_iter().for_each(|last| last.end = now());
    fs::write(site.out.join(FIGURES), serde_json::to_vec(&run)?)?;
    report(site.out.parent().unwrap_or(&site.out))
}

fn report(out: &Path) -> Result<(), Failure> {
    let stored = GROUPS.iter().filter_map(|name| fs::read(out.join(name).join(FIGURES)).ok());
    let runs = stored.map(|bytes| serde_json::from_slice(&bytes)).collect::<Result<Vec<Run>, _>>()?;
    println!(
        "\n| group | phase | takes | writes | retried at another member | late | slowest | elections or further rounds | lost connections |"
    );
    println!("{}|", "| --- ".repeat(9));
    for run in &runs {
        for Phase { name, begin, end, upsets, lost } in &run.phases {
            let own = || run.requests.iter().filter(|own| (*begin..*end).contains(&own.end()));
            println!(
                "| {} | {name} | {:.0} s | {} | {} | {} | {:.0} ms | {upsets} | {} |",
                run.program,
                end - begin,
                own().count(),
                own().filter(|own| own.failures > 0).count(),
                own().filter(|own| own.took > run.late).count(),
                own().map(|own| own.took * 1000.0).fold(0.0, f64::max),
                lost.map_or_default(|count| count.to_string())
            );
        }
    }
    println!();
    let file = out.join(format!("{NAME}.svg"));
    fs::write(&file, plot::svg(&runs)?)?;
    say("plot", &file.to_string_lossy());
    Ok(())
}
