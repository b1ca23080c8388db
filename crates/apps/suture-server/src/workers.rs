//! Threads that talk to slow services, so that the leader never waits for one.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use suture_fleet::{Fleet, Question, TrafficTask};
use suture_notify::Notifier;
use suture_signals::Monitoring;
use suture_traffic::Balancer;

use crate::engine::Handle;

const POLL: Duration = Duration::from_millis(200);
const QUERY_EVERY: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// Drains and restores nodes.
pub(crate) fn steer_traffic(engine: &Handle, balancer: &dyn Balancer) -> ! {
    loop {
        for (node, task) in engine.wait_for(|leader| leader.fleet.traffic_tasks()).unwrap_or_default() {
            let reported = match task {
                TrafficTask::Save => report(engine, balancer.save(&node), node, Fleet::traffic_saved),
                TrafficTask::Drain => {
                    let is_idle = balancer.drain(&node).and_then(|()| balancer.is_idle(&node));
                    report(engine, is_idle, node, Fleet::traffic_drained)
                }
                TrafficTask::Restore(saved) => {
                    report(engine, balancer.restore(&node, &saved), node, |fleet, node, ()| {
                        fleet.traffic_restored(node);
                    })
                }
            };
            if reported.is_none() {
                break;
            }
        }
        thread::sleep(POLL);
    }
}

fn report<T: Send + 'static>(
    engine: &Handle,
    outcome: Result<T, suture_traffic::Error>,
    node: String,
    done: fn(&mut Fleet, &str, T),
) -> Option<()> {
    engine.wait_for(move |leader| match outcome {
        Ok(value) => done(&mut leader.fleet, &node, value),
        Err(error) => leader.fleet.traffic_failed(&node, &error.to_string()),
    })
}

/// Asks the queries of gates, each on its own thread: a slow one doesn't delay the others.
pub(crate) fn query(engine: &Arc<Handle>, monitoring: &Arc<Monitoring>) -> ! {
    let mut open = Vec::<(Question, JoinHandle<Option<()>>)>::new();
    loop {
        open.retain(|(_, thread)| !thread.is_finished());
        for question in engine.wait_for(|leader| leader.fleet.questions()).unwrap_or_default() {
            if open.iter().all(|(asked, _)| *asked != question) {
                let (engine, monitoring, asked) = (engine.clone(), monitoring.clone(), question.clone());
                let thread = thread::Builder::new().spawn(move || {
                    let answer = monitoring.ask(&question.query);
                    engine.wait_for(move |leader| leader.fleet.answer(&question, answer))
                });
                open.extend(thread.map(|thread| (asked, thread)));
            }
        }
        thread::sleep(QUERY_EVERY);
    }
}

/// Tells one receiver the entries of the log, in order and at least once.
pub(crate) fn notify(engine: &Handle, fleet: &str, notifier: &Notifier) -> ! {
    let mut pause = POLL;
    loop {
        pause = match deliver(engine, fleet, notifier) {
            Some(Err(error)) => {
                engine.metrics.failed_notifications.inc();
                tracing::warn!(receiver = notifier.id(), %error, "a notification is tried again later");
                RETRY_AFTER_MAX.min(pause * 2)
            }
            _ => POLL,
        };
        thread::sleep(pause);
    }
}

/// Returns `None` if this replica doesn't lead.
fn deliver(engine: &Handle, fleet: &str, notifier: &Notifier) -> Option<Result<(), suture_notify::Error>> {
    let receiver = notifier.id();
    let lines = engine
        .wait_for(move |leader| leader.cursor(&receiver).map(|from| leader.journal.page(None, Some(from))));
    let lines = lines?.ok()?;
    for line in &lines {
        if notifier.wants(line) {
            if let Err(error) = notifier.send(fleet, line) {
                return Some(Err(error));
            }
        } else if Some(line) != lines.last() {
            continue;
        }
        let (receiver, next) = (notifier.id(), line.index + 1);
        engine.wait_for(move |leader| leader.set_cursor(&receiver, next))?.ok()?;
    }
    Some(Ok(()))
}
