//! Opens the readiness gate of a pod once its containers have their patches.
//!
//! The condition outlives a restart of a container, so its message names the runs that it is for. The gate closes
//! when one of them ends, because the kubelet would find the next one ready before the server has seen it.

use std::collections::BTreeMap;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

use suture_fleet::Notice;
use suture_kube::{Container, Pod};

use super::Write;
use crate::engine::Handle;

/// A write is repeated unless the watch shows it by then.
const REPEAT_AFTER: Duration = Duration::from_secs(2);

/// The pods whose gates are not open for their present runs, by the message that would open each.
#[derive(Default)]
pub(super) struct Gates(BTreeMap<String, Closed>);

#[derive(Default)]
struct Closed {
    /// Since when only the gate keeps the pod out of service.
    since: Option<Instant>,
    written: Option<(bool, Instant)>,
}

fn serving(pod: &Pod) -> impl Iterator<Item = &Container> {
    pod.containers.iter().chain(&pod.waiting).filter(|container| container.serves)
}

fn message(pod: &Pod) -> String {
    let ids: Vec<_> = serving(pod).map(|container| format!("{:.12}", container.id)).collect();
    format!("for the containers {}", ids.join(", "))
}

fn is_open(pod: &Pod) -> bool {
    pod.gate.as_ref().and_then(|own| own.split(';').next()) == Some(&message(pod))
        && serving(pod).all(|one| one.ended.as_ref().is_none_or(|end| end.id != one.id))
}

impl Gates {
    /// Returns an alarm for each gate that it has opened without the patches, or after a loss of entries.
    pub(super) fn keep<'p>(
        &mut self,
        engine: &Handle,
        pods: impl Iterator<Item = &'p Pod>,
        timeout: Duration,
        writes: &SyncSender<Write>,
    ) -> Vec<Notice> {
        let closed: Vec<_> = pods
            .filter(|pod| !pod.is_leaving && !pod.containers.is_empty() && !is_open(pod))
            .cloned()
            .collect();
        let judged = engine.wait_for(|leader| {
            let is_patched =
                |pod: &Pod| serving(pod).all(|one| leader.fleet.is_up_to_date(&pod.instance(one), &one.id));
            (closed.into_iter().map(|pod| (is_patched(&pod), pod)).collect::<Vec<_>>(), leader.fleet.loss())
        });
        let (judged, loss) = judged.unwrap_or_default();
        let (mut earlier, mut alarms, now) = (std::mem::take(&mut self.0), Vec::new(), Instant::now());
        for (is_patched, pod) in judged {
            let gate =
                self.0.entry(message(&pod)).or_insert_with_key(|key| earlier.remove(key).unwrap_or_default());
            // Until it is ready, a start script may not have become its daemon.
            let is_ready = serving(&pod).all(|container| container.is_ready);
            let opens = is_ready && (is_patched || now - *gate.since.get_or_insert(now) >= timeout);
            let is_written =
                gate.written.is_some_and(|(opened, at)| opened == opens && now - at < REPEAT_AFTER);
            if is_written || !opens && pod.gate.as_deref() == Some("") {
                continue;
            }
            let is_opening = gate.written.replace((opens, now)).is_none_or(|(opened, _)| !opened) && opens;
            alarms.extend(loss.filter(|_| is_opening).map(|loss| Notice {
                pod: pod.uid.clone(),
                reason: "EntriesLost",
                text: format!("The pod may lack patches: {loss}"),
                is_warning: true,
            }));
            if is_opening && !is_patched {
                let text = format!(
                    "The pod goes into service, although its patches are not confirmed after {timeout:?}"
                );
                tracing::warn!(namespace = pod.namespace, pod = pod.name, "{text}");
                alarms.push(Notice { pod: pod.uid.clone(), reason: "GateTimedOut", text, is_warning: true });
            }
            let doubt = loss.map_or_default(|loss| format!("; {loss}"));
            let message = if opens { message(&pod) + &doubt } else { String::new() };
            let _ = writes.try_send(Box::new(move |cluster| cluster.set_gate(&pod, &message)));
        }
        alarms
    }
}

#[cfg(test)]
mod tests {
    use suture_kube::Termination;

    use super::*;

    #[test]
    fn a_gate_is_open_only_while_the_run_that_it_names_lasts() {
        let is_open_for = |id: &str, ended: Option<&str>| {
            let ended = ended.map(|id| {
                let mut end = Termination::default();
                end.id = id.to_owned();
                end
            });
            let containers =
                vec![Container { id: id.to_owned(), serves: true, ended, ..Container::default() }];
            is_open(&Pod { gate: Some("for the containers b".to_owned()), containers, ..Pod::default() })
        };
        let runs = [("b", None), ("b", Some("a")), ("b", Some("b")), ("c", Some("b"))];
        assert_eq!(runs.map(|(id, ended)| is_open_for(id, ended)), [true, true, false, false]);
    }
}
