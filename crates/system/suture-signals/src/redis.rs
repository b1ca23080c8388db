//! The preset `redis`: commands, errors and latency from the server's own statistics.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use suture_agent::RedisLogin;
use suture_fleet_api::signal::Reading;

use crate::redis_client::{self, Connection};
use crate::resp::Reply;
use crate::source::{self, Last, Outcome, Source};

/// The edges are the powers of two from a microsecond to about a second.
const EDGES: usize = 21;
/// The agent's own commands are no traffic.
const OWN: [&str; 6] = ["auth", "info", "latency|histogram", "cluster|nodes", "cluster|info", "config|get"];

#[derive(Default)]
pub(crate) struct Redis {
    login: RedisLogin,
    timeout: Duration,
    /// Each refusal of `LATENCY HISTOGRAM` would count as an error of the server.
    lacks_latency: bool,
    /// Commands, errors, rejections, and then the buckets.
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
        let mut redis = Connection::open(&self.login, self.timeout)?;
        let latency = if self.lacks_latency { None } else { Some(redis.call(&["LATENCY", "HISTOGRAM"])?) };
        let mut counters = match redis.call(&["INFO", "all"])? {
            Reply::Refusal(why) => return Err(io::Error::other(why)),
            info => {
                totals(info.text()).ok_or_else(|| io::Error::other("the preset needs Redis 6.2 or later"))?
            }
        };
        match latency {
            Some(reply @ Reply::List(_)) => counters.extend(buckets(&reply)),
            _ => self.lacks_latency = true,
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
            let (&[all, errors, rejections], buckets) = grown.split_first_chunk()?;
            let edges = (0..EDGES).map(|power| f64::from(1 << power) / 1e6).collect();
            Some([
                Some(source::counts(all, errors)),
                Some(source::counts(all, rejections)),
                Some(source::rate(all.into(), elapsed)),
                (!buckets.is_empty()).then(|| Reading::Histogram { edges, counts: buckets.to_vec() }),
            ])
        });
        Ok(readings.into_iter().flatten().map(Ok).collect())
    }
}
