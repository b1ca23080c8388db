//! Lists the processes that the settings cover, whatever their builds. It has a thread of its own, so
//! that no patch waits for it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use suture_agent::PatchRule;
use suture_agent::member::Inspected;
use suture_fleet_api::exposure::Finding;
use suture_host::engine::engine;

use crate::observe;
use crate::releases::{Candidate, Searched};
use crate::worker::Request;
use crate::workers::Workers;

/// The time between two rounds, and the least one when processes come and go.
const EVERY: Duration = Duration::from_secs(5);
const GAP: Duration = Duration::from_secs(1);
/// A process may load libraries at any time, so its list of builds is made again after this time.
const BUILDS_LIFE: Duration = Duration::from_mins(1);

/// What the inventory depends on.
#[derive(Clone)]
pub(crate) struct Question {
    pub(crate) rules: Vec<PatchRule>,
    /// The processes to choose from, unless those are all.
    pub(crate) scope: Option<BTreeSet<i32>>,
    /// An instance lists each of them, as if a rule named it.
    pub(crate) is_instance: bool,
    pub(crate) bundles: Vec<PathBuf>,
    /// Under a rule for all processes, only those with these builds or with a finding are listed.
    pub(crate) builds: BTreeSet<String>,
    /// The processes that the agent looks after. If they change, others may have changed too.
    pub(crate) pids: Vec<i32>,
    pub(crate) timeout: Duration,
}

pub(crate) struct Inventory(Sender<(u64, Option<Question>)>);

impl Inventory {
    /// Starts the thread, which calls `tell` with the id of a keeper whenever its list has changed.
    pub(crate) fn start(tell: impl Fn(u64, Vec<Inspected>) + Send + 'static) -> Self {
        let (sender, receiver) = channel();
        std::thread::spawn(move || run(&receiver, &tell));
        Self(sender)
    }

    /// Without a question, that keeper has ended.
    pub(crate) fn ask(&self, id: u64, question: Option<Question>) {
        // The thread ends only with the agent.
        let _ = self.0.send((id, question));
    }
}

fn run(questions: &Receiver<(u64, Option<Question>)>, tell: &dyn Fn(u64, Vec<Inspected>)) {
    let mut all = BTreeMap::<u64, (Clerk, Question, Instant)>::new();
    // Instances at rest share their rounds, so that the thread seldom wakes.
    let mut rest_until = Instant::now();
    loop {
        let now = Instant::now();
        let left = all.values().map(|(.., due)| due.saturating_duration_since(now)).min();
        let first = match questions.recv_timeout(left.unwrap_or(EVERY)) {
            Err(RecvTimeoutError::Disconnected) => return,
            first => first.ok(),
        };
        for (id, next) in first.into_iter().chain(questions.try_iter()) {
            let (earlier, Some(next)) = (all.remove(&id), next) else { continue };
            let (mut clerk, question, mut due) =
                earlier.unwrap_or_else(|| (Clerk::default(), next.clone(), now));
            if next.bundles != question.bundles {
                (clerk.findings, due) = (HashMap::new(), now);
            } else if next.pids != question.pids
                || next.is_instance && (next.scope != question.scope || clerk.told.is_empty())
            {
                // What takes the place of a process that has ended needs a moment to start.
                due = due.min(Instant::now() + GAP);
            }
            all.insert(id, (clerk, next, due));
        }
        for (id, (clerk, question, due)) in all.iter_mut().filter(|(_, (.., due))| *due <= Instant::now()) {
            let found = clerk.round(question);
            let is_at_rest = question.is_instance && found == clerk.told;
            if found != clerk.told {
                clerk.told.clone_from(&found);
                tell(*id, found);
            }
            if rest_until <= Instant::now() {
                rest_until = Instant::now() + BUILDS_LIFE;
            }
            *due = if is_at_rest { rest_until } else { Instant::now() + EVERY };
        }
    }
}

/// The builds of a process, none if it can't be examined.
struct Examined {
    stamp: Vec<u8>,
    builds: Vec<String>,
    until: Instant,
}

#[derive(Default)]
struct Clerk {
    told: Vec<Inspected>,
    examined: HashMap<i32, Examined>,
    /// What was found in each set of builds, with a thorough search or by names alone.
    findings: HashMap<(Vec<String>, bool), BTreeMap<String, Finding>>,
}

impl Clerk {
    fn round(&mut self, question: &Question) -> Vec<Inspected> {
        let is_of_interest = |rule: &&PatchRule| rule.names_processes() || !question.builds.is_empty();
        let rules: Vec<_> = question.rules.iter().filter(is_of_interest).cloned().collect();
        let pids = match &question.scope {
            Some(scope) if question.is_instance => scope.iter().copied().collect(),
            _ if rules.is_empty() => Vec::new(),
            scope => observe::covered(&rules, scope.as_ref()).unwrap_or_default(),
        };
        let mut earlier = std::mem::take(&mut self.examined);
        self.examined =
            pids.iter().filter_map(|pid| Some((*pid, examine(*pid, earlier.remove(pid))?))).collect();
        let processes = pids.iter().filter_map(|pid| {
            let process = observe::process(*pid, self.examined.get(pid)?.builds.clone(), Vec::new());
            let is_named = question.is_instance
                || rules.iter().any(|rule| rule.names_processes() && rule.may_be_for(&process));
            Some(((process.builds.clone(), is_named), process))
        });
        let processes: Vec<_> = processes.collect();
        let unsearched =
            processes.iter().filter(|(key, _)| !key.0.is_empty() && !self.findings.contains_key(key));
        let unsearched: BTreeMap<_, _> = unsearched.map(|(key, process)| (key, process.pid)).collect();
        self.search(
            question,
            unsearched.into_iter().map(|(key, pid)| Candidate { pid, is_named: key.1 }).collect(),
        );
        let listed = processes.into_iter().filter_map(|(key, process)| {
            let findings = self.findings.get(&key).cloned().unwrap_or_default();
            let is_known = process.builds.iter().any(|build| question.builds.contains(build));
            (key.1 || is_known || !findings.is_empty()).then_some(Inspected { process, findings })
        });
        listed.collect()
    }

    /// A worker reads the files of the processes. After a failure, the next round asks again.
    fn search(&mut self, question: &Question, processes: Vec<Candidate>) {
        if processes.is_empty() || question.bundles.is_empty() {
            return;
        }
        let request = Request::Search { bundles: question.bundles.clone(), processes };
        let mut answer: Result<Vec<Searched>, String> = Ok(Vec::new());
        match Workers::default().begin(&request) {
            Ok(job) => job.answer(question.timeout, |given| answer = given),
            Err(error) => answer = Err(error.to_string()),
        }
        for Searched { candidate, builds, findings } in answer
            .inspect_err(|why| tracing::warn!("other builds can't be compared: {why}"))
            .unwrap_or_default()
        {
            if let Some(examined) = self.examined.get_mut(&candidate.pid) {
                examined.builds.clone_from(&builds);
            }
            self.findings.insert((builds, candidate.is_named), findings);
        }
    }
}

/// `None` if the process has ended.
fn examine(pid: i32, earlier: Option<Examined>) -> Option<Examined> {
    let (stamp, now) = (observe::exec_stamp(pid), Instant::now());
    let same = earlier.filter(|earlier| earlier.stamp == stamp);
    // A program that has just started may have yet to load its libraries.
    let until = if same.is_some() { now + BUILDS_LIFE.saturating_sub(GAP) } else { now };
    if let Some(same) = same.filter(|same| now < same.until && !same.builds.is_empty()) {
        return Some(same);
    }
    let builds = match engine().builds(pid) {
        Ok(builds) => builds,
        Err(why) if why.is_gone() => return None,
        Err(_) => suture_os::process::runs_a_program(pid).then(Vec::new)?,
    };
    Some(Examined { stamp, builds, until })
}
