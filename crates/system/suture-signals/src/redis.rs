//! The preset `redis`: commands, errors and latency from the server's own statistics.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use suture_agent::RedisLogin;
use suture_fleet_api::signal::Reading;

use crate::redis_client::{self, Connection};
use crate::resp::Reply;
use crate::source::{self, Last, Outcome, Source};

/// The edges are the powers of two from a microsecond to about a second.
const EDGES: usize = 21;
/// The agent's own commands are no traffic.
const OWN: [&str; 14] = [
    "auth",
    "info",
    "latency",
    "latency|histogram",
    "cluster",
    "cluster|nodes",
    "cluster|info",
    "cluster|failover",
    "config",
    "config|get",
    "client|pause",
    "client|unpause",
    "client|kill",
    "replicaof",
];
/// These answers send a client to another server, as after a hand-over. They are no requests of this one.
const REDIRECTIONS: [&str; 3] = ["MOVED", "ASK", "REDIRECT"];

/// The pause after a refusal of `LATENCY HISTOGRAM` doubles, because the server logs each one.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_mins(1);

/// Why `latency` is missing, and when the server is asked again.
struct NoLatency {
    why: String,
    pause: Duration,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct Redis {
    login: RedisLogin,
    timeout: Duration,
    no_latency: Option<NoLatency>,
    /// How many of the agent's own commands were refused, by address. The server counts them as errors.
    refusals: BTreeMap<String, u64>,
    /// Those that are still to be taken from its errors.
    unmatched: u32,
    last: Last<Vec<u64>>,
}

impl Redis {
    pub(crate) fn new(
        address: &str,
        user: Option<String>,
        password_file: Option<PathBuf>,
        timeout: Duration,
    ) -> Result<Self, String> {
        let login = RedisLogin { address: address.to_owned(), user, password_file };
        redis_client::check(&login)?;
        Ok(Self { login, timeout, ..Self::default() })
    }

    /// Returns [`totals`] and then the buckets, and whether the server is a replica.
    fn counters(&mut self) -> io::Result<(Vec<u64>, bool)> {
        let mut redis = Connection::open(&self.login, self.timeout)?;
        let is_due = self.no_latency.as_ref().is_none_or(|last| last.until <= Instant::now());
        let latency = is_due.then(|| redis.call(&["LATENCY", "HISTOGRAM"])).transpose()?;
        let info = redis.all_info()?;
        let mut counters =
            totals(&info).ok_or_else(|| io::Error::other("the preset needs Redis 6.2 or later"))?;
        for (address, count) in redis.refusals() {
            let new = count.saturating_sub(self.refusals.insert(address, count).unwrap_or(0));
            self.unmatched = self.unmatched.saturating_add(new.try_into().unwrap_or(u32::MAX));
        }
        match latency {
            Some(reply @ Reply::List(_)) => {
                self.no_latency = None;
                counters.extend(buckets(&reply));
            }
            Some(reply) => {
                let answer = if let Reply::Refusal(why) = &reply { why } else { reply.text() };
                let why =
                    format!("it needs Redis 7.0 and `+latency|histogram`; the server says: {answer:.200}");
                let pause = self.no_latency.as_ref().map_or(RETRY_MIN, |last| RETRY_MAX.min(2 * last.pause));
                self.no_latency = Some(NoLatency { why, pause, until: Instant::now() + pause });
            }
            None => {}
        }
        Ok((counters, redis_client::field(&info, "role") == "slave"))
    }
}

/// Commands, errors, rejections, redirections, writes to a replica, and clients that a new role has woken.
fn totals(info: &str) -> Option<Vec<u64>> {
    let field = |key: &str| info.lines().find_map(|line| line.strip_prefix(key)?.parse::<u64>().ok());
    let sum = |key: &str| {
        info.lines()
            .filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(':'))
            .filter(|(command, _)| !OWN.contains(command))
            .filter_map(|(_, fields)| {
                fields.split(',').find_map(|field| field.strip_prefix(key)?.parse().ok())
            })
            .fold(0, u64::saturating_add)
    };
    let errors = |kind: &str| {
        let fields = redis_client::field(info, &format!("errorstat_{kind}"));
        fields.split(',').find_map(|field| field.strip_prefix("count=")?.parse().ok()).unwrap_or(0)
    };
    let rejected = sum("rejected_calls=");
    Some(vec![
        sum("calls=").saturating_add(rejected),
        field("total_error_replies:")?,
        field("rejected_connections:")?.saturating_add(rejected),
        REDIRECTIONS.into_iter().map(errors).fold(0, u64::saturating_add),
        errors("READONLY"),
        errors("UNBLOCKED"),
    ])
}

/// Each command has cumulative counts, at edges slightly above the powers of two.
fn buckets(reply: &Reply) -> [u64; EDGES + 1] {
    let mut buckets = [0u64; _];
    let commands = reply.pairs().filter(|(command, _)| !OWN.contains(command));
    for (_, histogram) in commands.flat_map(|(_, fields)| fields.pairs()) {
        let mut below = 0;
        for (edge, count) in histogram.pairs() {
            let (Ok(edge), Ok(count)) = (edge.parse::<u64>(), count.text().parse::<u64>()) else { continue };
            let bucket = &mut buckets[(edge.max(1).ilog2() as usize).min(EDGES)];
            *bucket = bucket.saturating_add(count.saturating_sub(below));
            below = count;
        }
    }
    buckets
}

impl Source for Redis {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let (counters, is_replica) =
            self.counters().map_err(|error| format!("{}: {error}", self.login.address))?;
        let own = std::mem::take(&mut self.unmatched);
        let readings = self.last.advance(counters, |old, new, elapsed| {
            let grown = old.iter().zip(new).map(|(old, new)| u32::try_from(new.checked_sub(*old)?).ok());
            let grown: Vec<u32> = grown.collect::<Option<_>>()?;
            let (&[all, errors, rejections, redirected, read_only, woken], buckets) =
                grown.split_first_chunk()?;
            // A master that has handed over is right to send its writers and its waiting clients away.
            let [read_only, woken] = if is_replica { [read_only, woken] } else { [0, 0] };
            let [all, errors, rejections] = [all, errors.saturating_sub(woken), rejections]
                .map(|count| count.saturating_sub(redirected).saturating_sub(read_only));
            // Another thread's command may have been refused just after the statistics were written.
            self.unmatched = own.saturating_sub(errors).min(1);
            let edges = (0..EDGES).map(|power| f64::from(1 << power) / 1e6).collect();
            Some([
                Some(source::counts(all, errors.saturating_sub(own))),
                Some(source::counts(all, rejections)),
                Some(source::rate(all.into(), elapsed)),
                (!buckets.is_empty()).then(|| Reading::Histogram { edges, counts: buckets.to_vec() }),
            ])
        });
        let [errors, rejections, throughput, latency] = readings.unwrap_or_default().map(Ok);
        let problem =
            self.no_latency.as_ref().map(|last| Err(format!("{}: {}", self.login.address, last.why)));
        Ok(vec![errors, rejections, throughput, problem.unwrap_or(latency)])
    }
}
