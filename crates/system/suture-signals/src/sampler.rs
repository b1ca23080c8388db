//! Reads all sources of a node, each on its own thread, so that one that hangs stalls no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use suture_agent::{Metric, SignalSettings, SignalSource};
use suture_fleet_api::signal::Reading;
use suture_text::page::clean;

use crate::Error;
use crate::endpoint::{self, Endpoint, Meter};
use crate::http::Resource;
use crate::logs::{AccessLog, Lines};
use crate::probes::{self, Check, Value};
use crate::processes::{self, Processes};
use crate::redis::Redis;
use crate::source::{Outcome, PRESET, Source};

/// A slower answer goes into a later sample.
const TIMEOUT: Duration = Duration::from_millis(400);
/// By then each source should have given up by itself.
const OVERDUE: Duration = Duration::from_secs(10);
/// The server keeps no more for a node.
const SIGNALS_MAX: usize = 32;

/// Measures the signals of a node.
pub struct Sampler {
    processes: Processes,
    workers: Vec<Worker>,
}

impl Sampler {
    /// Checks the settings. Nothing is measured yet.
    pub fn new(settings: &[SignalSettings]) -> Result<Self, Error> {
        let mut sources = Sources { names: processes::NAMES.map(String::from).into(), ..Sources::default() };
        for (signal, number) in settings.iter().zip(1..) {
            sources
                .add(signal)
                .map_err(|what| Error { place: format!("signal {number}"), what: clean(&what) })?;
        }
        let endpoints =
            sources.endpoints.into_values().map(|(names, page)| Worker::start(names, Box::new(page)));
        let others = sources.others.into_iter().map(|(names, source)| Worker::start(names, source));
        Ok(Self {
            processes: Processes::default(),
            workers: endpoints.chain(others).collect::<Result<_, _>>()?,
        })
    }

    /// Takes over what an earlier one knows about the processes, so that it counts their restart.
    #[must_use]
    pub fn continuing(self, earlier: Self) -> Self {
        Self { processes: earlier.processes, ..self }
    }

    /// The names of all signals that a node with these settings has.
    pub fn names(settings: &[SignalSettings]) -> Vec<String> {
        processes::NAMES.map(String::from).into_iter().chain(settings.iter().flat_map(names)).collect()
    }

    /// What happened since the last call, and why signals are missing. It waits for at most 0.4 s.
    pub fn sample(&mut self, pids: &[i32]) -> (BTreeMap<String, Reading>, Vec<String>) {
        let deadline = self.begin();
        self.collect(pids, deadline)
    }

    /// The first half of [`Self::sample`], so that several samplers wait side by side. Returns the deadline.
    pub fn begin(&mut self) -> Instant {
        self.workers.iter_mut().for_each(Worker::ask);
        Instant::now() + TIMEOUT
    }

    /// The second half.
    pub fn collect(&mut self, pids: &[i32], deadline: Instant) -> (BTreeMap<String, Reading>, Vec<String>) {
        let (mut readings, mut problems) = (self.processes.read(pids), Vec::new());
        for worker in &mut self.workers {
            let outcomes = worker.wait(deadline).unwrap_or_else(|why| {
                problems.push(format!("{}: {}", worker.names.join(", "), clean(&why)));
                Vec::new()
            });
            for (name, outcome) in worker.names.iter().zip(outcomes) {
                match outcome {
                    Ok(reading) => readings.extend(reading.map(|reading| (name.clone(), reading))),
                    Err(why) => problems.push(format!("{name}: {}", clean(&why))),
                }
            }
        }
        (readings, problems)
    }
}

/// The sources of the settings, each with the names of its signals.
#[derive(Default)]
struct Sources {
    names: BTreeSet<String>,
    endpoints: BTreeMap<(String, Duration), (Vec<String>, Endpoint)>,
    others: Vec<(Vec<String>, Box<dyn Source>)>,
}

fn names(SignalSettings { name, source, .. }: &SignalSettings) -> Vec<String> {
    let prefixed = |own: &str| if name.is_empty() { own.to_owned() } else { format!("{name}_{own}") };
    match source {
        SignalSource::HttpPreset(_) | SignalSource::NginxPreset(_) | SignalSource::RedisPreset { .. } => {
            PRESET.map(prefixed).into()
        }
        SignalSource::CometBftPreset(_) => endpoint::COMETBFT.map(prefixed).into(),
        SignalSource::Command(_) | SignalSource::Http(_) | SignalSource::Tcp(_) => {
            vec![name.clone(), format!("{name}_latency")]
        }
        SignalSource::Metric(..) | SignalSource::Value(_) | SignalSource::Log { .. } => vec![name.clone()],
    }
}

impl Sources {
    fn add(&mut self, signal: &SignalSettings) -> Result<(), String> {
        let (names, timeout) = (names(signal), signal.timeout);
        if let Some(name) = names.iter().find(|name| !self.names.insert((*name).clone())) {
            return Err(format!("there is a signal `{name}` already; give another `name`"));
        }
        if self.names.len() > SIGNALS_MAX {
            return Err(format!("a node has at most {SIGNALS_MAX} signals; remove some"));
        }
        let source: Box<dyn Source> = match &signal.source {
            SignalSource::HttpPreset(url) => return self.scrape(url, timeout, names, &endpoint::preset()),
            SignalSource::CometBftPreset(url) => {
                return self.scrape(url, timeout, names, &endpoint::cometbft());
            }
            SignalSource::Metric(url, metric) => {
                return self.scrape(url, timeout, names, std::slice::from_ref(metric));
            }
            SignalSource::NginxPreset(path) => Box::new(AccessLog::new(path)),
            SignalSource::RedisPreset { address, user, password_file } => {
                Box::new(Redis::new(address, user.clone(), password_file.clone(), timeout)?)
            }
            SignalSource::Command(words) => Box::new(Check::Command(words.clone(), timeout)),
            SignalSource::Value(words) => Box::new(Value(words.clone(), timeout)),
            SignalSource::Http(url) => Box::new(Check::Http(Resource::new(url, timeout)?)),
            SignalSource::Tcp(address) => Box::new(Check::Tcp(probes::host_and_port(address)?, timeout)),
            SignalSource::Log { path, pattern, bad } => Box::new(Lines::new(path, pattern, bad.as_deref())?),
        };
        self.others.push((names, source));
        Ok(())
    }

    fn scrape(
        &mut self,
        url: &str,
        timeout: Duration,
        names: Vec<String>,
        metrics: &[Metric],
    ) -> Result<(), String> {
        let meters: Vec<_> = metrics.iter().map(Meter::new).collect::<Result<_, _>>()?;
        let key = (url.to_owned(), timeout);
        if let Some((known, endpoint)) = self.endpoints.get_mut(&key) {
            known.extend(names);
            endpoint.meters.extend(meters);
        } else {
            self.endpoints.insert(key, (names, Endpoint { page: Resource::new(url, timeout)?, meters }));
        }
        Ok(())
    }
}

type Outcomes = Result<Vec<Outcome>, String>;

/// The thread of one source. It ends when this is dropped.
struct Worker {
    names: Vec<String>,
    questions: Sender<()>,
    answers: Receiver<Outcomes>,
    busy_since: Option<Instant>,
}

impl Worker {
    fn start(names: Vec<String>, mut source: Box<dyn Source>) -> Result<Self, Error> {
        let ((questions, asked), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        std::thread::Builder::new()
            .name("signal".into())
            .spawn(crate::inside::inherited(move || {
                asked.iter().try_for_each(|()| answer.send(source.read()))
            }))
            .map_err(|error| Error { place: names.join(", "), what: error.to_string() })?;
        Ok(Self { names, questions, answers, busy_since: None })
    }

    /// Starts a measurement, unless an earlier one is still to be collected.
    fn ask(&mut self) {
        if self.busy_since.is_none() {
            self.busy_since = Some(Instant::now());
            // A thread that has ended becomes overdue.
            let _ = self.questions.send(());
        }
    }

    fn wait(&mut self, deadline: Instant) -> Outcomes {
        if let Ok(outcomes) = self.answers.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            self.busy_since = None;
            outcomes
        } else if self.busy_since.is_some_and(|since| since.elapsed() > OVERDUE) {
            Err("the source doesn't answer".into())
        } else {
            Ok(Vec::new())
        }
    }
}
