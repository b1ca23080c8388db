//! The preset `redis`: commands, errors and latency from the server's own statistics.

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
const OWN: [&str; 7] =
    ["auth", "info", "latency", "latency|histogram", "cluster|nodes", "cluster|info", "config|get"];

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
    /// How many of the agent's own commands were refused. The server counts them as errors.
    refused: u64,
    /// Commands, errors, rejections, own refusals, and then the buckets.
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

    fn counters(&mut self) -> io::Result<Vec<u64>> {
        let mut redis = Connection::open(&self.login, self.timeout)
            .inspect_err(|error| self.refused += u64::from(error.kind() == redis_client::REFUSED_LOGIN))?;
        let mut call = |words: &[&str]| {
            redis.call(words).inspect(|reply| self.refused += u64::from(matches!(reply, Reply::Refusal(_))))
        };
        let is_due = self.no_latency.as_ref().is_none_or(|last| last.until <= Instant::now());
        let latency = is_due.then(|| call(&["LATENCY", "HISTOGRAM"])).transpose()?;
        let mut counters = match call(&["INFO", "all"])? {
            Reply::Refusal(why) => return Err(io::Error::other(why)),
            info => {
                totals(info.text()).ok_or_else(|| io::Error::other("the preset needs Redis 6.2 or later"))?
            }
        };
        counters.push(self.refused);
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
        Ok(counters)
    }
}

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
    let rejected = sum("rejected_calls=");
    Some(vec![
        sum("calls=").saturating_add(rejected),
        field("total_error_replies:")?,
        field("rejected_connections:")?.saturating_add(rejected),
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
        let counters = self.counters().map_err(|error| format!("{}: {error}", self.login.address))?;
        let readings = self.last.advance(counters, |old, new, elapsed| {
            let grown = old.iter().zip(new).map(|(old, new)| u32::try_from(new.checked_sub(*old)?).ok());
            let grown: Vec<u32> = grown.collect::<Option<_>>()?;
            let (&[all, errors, rejections, own], buckets) = grown.split_first_chunk()?;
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
