//! A `[[signal]]` of `agent.toml`: what the agent measures for the gates of a rollout.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

const TIMEOUT: Duration = Duration::from_secs(2);
/// A slower source would count as missing.
const TIMEOUT_MAX: Duration = Duration::from_secs(5);
/// It leaves room for what a preset appends.
const NAME_BYTES_MAX: usize = 48;

/// One source of signals.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Table")]
pub struct SignalSettings {
    /// The name of the signal. For a preset it is the prefix of the names, and may be empty.
    pub name: String,
    /// What is measured.
    pub source: SignalSource,
    /// How long one measurement may take.
    pub timeout: Duration,
}

/// Where a signal comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignalSource {
    /// The usual metrics of an HTTP service, at this URL.
    HttpPreset(String),
    /// The metrics of a CometBFT node, at this URL.
    CometBftPreset(String),
    /// An access log of nginx.
    NginxPreset(PathBuf),
    /// The statistics of a Redis server.
    RedisPreset {
        /// Host and port, or the path of a socket.
        address: String,
        /// The user to log in as.
        user: Option<String>,
        /// The file with the password.
        password_file: Option<PathBuf>,
    },
    /// A metric at this URL.
    Metric(String, Metric),
    /// Whether a command succeeds.
    Command(Vec<String>),
    /// The number that a command prints.
    Value(Vec<String>),
    /// Whether a URL answers without an error.
    Http(String),
    /// Whether an address accepts a connection.
    Tcp(String),
    /// The new lines of a file.
    Log {
        /// The file.
        path: PathBuf,
        /// A regular expression for the lines that count.
        pattern: String,
        /// One for those of them that are failures.
        bad: Option<String>,
    },
}

/// Series of a metrics endpoint, given as selectors such as `requests_total{code=~"5.."}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Metric {
    /// The sum of these gauges.
    Gauge(String),
    /// The growth of these counters in a second.
    Rate(String),
    /// The counters of all requests, and those of the failed ones.
    Counts(String, String),
    /// A histogram, without `_bucket`.
    Histogram(String),
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    name: Option<String>,
    timeout: Option<String>,
    preset: Option<String>,
    url: Option<String>,
    gauge: Option<String>,
    counter: Option<String>,
    histogram: Option<String>,
    bad: Option<String>,
    command: Option<Vec<String>>,
    value_of: Option<Vec<String>>,
    http: Option<String>,
    tcp: Option<String>,
    log: Option<PathBuf>,
    pattern: Option<String>,
    address: Option<String>,
    user: Option<String>,
    password_file: Option<PathBuf>,
}

/// Each method takes the keys that it uses out of the table.
impl Table {
    fn preset(&mut self, preset: &str) -> Result<SignalSource, &'static str> {
        Ok(match preset {
            "http" => SignalSource::HttpPreset(self.url.take().ok_or("give the `url` of the metrics")?),
            "cometbft" => {
                SignalSource::CometBftPreset(self.url.take().ok_or("give the `url` of the metrics")?)
            }
            "nginx" => SignalSource::NginxPreset(self.log.take().ok_or("give the access log as `log`")?),
            "redis" if self.user.is_some() && self.password_file.is_none() => {
                return Err("give the user's `password_file`");
            }
            "redis" => SignalSource::RedisPreset {
                address: self.address.take().ok_or("give the `address` of the server")?,
                user: self.user.take(),
                password_file: self.password_file.take(),
            },
            _ => return Err("the presets are `http`, `nginx`, `redis` and `cometbft`"),
        })
    }

    fn metric(&mut self) -> Result<Metric, &'static str> {
        match (self.gauge.take(), self.counter.take(), self.histogram.take(), self.bad.take()) {
            (Some(gauge), None, None, None) => Ok(Metric::Gauge(gauge)),
            (None, Some(counter), None, None) => Ok(Metric::Rate(counter)),
            (None, Some(counter), None, Some(bad)) => Ok(Metric::Counts(counter, bad)),
            (None, None, Some(histogram), None) => Ok(Metric::Histogram(histogram)),
            _ => Err("with `url`, give one of `gauge`, `histogram`, `counter`, or `counter` and `bad`"),
        }
    }

    fn source(&mut self) -> Result<SignalSource, &'static str> {
        if [&self.command, &self.value_of].into_iter().flatten().any(Vec::is_empty) {
            Err("the command is empty")
        } else if let Some(preset) = self.preset.take() {
            self.preset(&preset)
        } else if let Some(url) = self.url.take() {
            Ok(SignalSource::Metric(url, self.metric()?))
        } else if let Some(path) = self.log.take() {
            let pattern = self.pattern.take().unwrap_or_default();
            Ok(SignalSource::Log { path, pattern, bad: self.bad.take() })
        } else {
            (self.command.take().map(SignalSource::Command))
                .or_else(|| self.value_of.take().map(SignalSource::Value))
                .or_else(|| self.http.take().map(SignalSource::Http))
                .or_else(|| self.tcp.take().map(SignalSource::Tcp))
                .ok_or("a signal has one of `preset`, `url`, `log`, `command`, `value_of`, `http` and `tcp`")
        }
    }
}

impl TryFrom<Table> for SignalSettings {
    type Error = &'static str;

    fn try_from(mut table: Table) -> Result<Self, Self::Error> {
        let name = table.name.take().unwrap_or_default();
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_plain || name.len() > NAME_BYTES_MAX || name.is_empty() && table.preset.is_none() {
            return Err("give the signal a `name` of up to 48 letters, digits, `_`, `-` and `.`");
        }
        let parse = |text: String| suture_text::duration::parse(&text).ok();
        let timeout = (table.timeout.take().map_or(Some(TIMEOUT), parse))
            .filter(|timeout| !timeout.is_zero() && *timeout <= TIMEOUT_MAX)
            .ok_or("give a `timeout` of at most 5s, such as 500ms")?;
        let source = table.source()?;
        if table != Table::default() {
            return Err("this signal has keys of several sources; give each source its own [[signal]]");
        }
        Ok(Self { name, source, timeout })
    }
}
