//! Finds patched nodes that served requests before, and serve none now. They count no errors.
//!
//! A node that has lost its clients looks the same. So a stall fails a gate only if nothing else explains
//! it. One that begins later than the patch first leaves an operator some time.

#![expect(clippy::cast_precision_loss, reason = "a rate needs no 53 bits")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::Verdict;

use super::moment::{Member, Moment, STALE};
use crate::gates::history::{Pace, Requests};

/// A node with a request in so many last seconds serves.
const SERVING: u64 = 3;
/// A stall begins with the patch if the last request is at most so many seconds before or after the node's word.
const WITH_PATCH: (u64, u64) = (10, 2);
/// A node that was idle for so many seconds before its patch didn't serve before. A drain takes less.
const IDLE: u64 = 120;
/// From this many requests a second on, a node must serve one under the patch before the gate passes.
const BUSY: f64 = 0.5;
/// The other nodes are looked at over so many seconds, in which one must serve so many requests.
const WITNESS: (u64, u64) = (10, 5);

/// When a stall counts: after so many seconds more than so many of its longest gaps, and so many missed requests.
struct Silence(u64, u64, f64);
const DOUBT: Silence = Silence(5, 2, 10.0);
const PROOF: Silence = Silence(15, 3, 20.0);
const LATE_PROOF: Silence = Silence(120, 3, 20.0);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Stalls(BTreeMap<String, Stall>);

#[derive(Debug, Serialize, Deserialize)]
struct Stall {
    pace: Pace,
    /// The seconds for which the node has reported that it served nothing.
    seconds: u64,
    has_served_patched: bool,
    finding: Finding,
    /// The first second that isn't counted yet. It doesn't outlive the clock.
    #[serde(skip)]
    next: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Finding {
    Acknowledged,
    /// The control has lost its traffic too, or all traffic has faded away.
    AllIdle,
    /// It began at another time than the patch, and is not looked into yet.
    Late,
    Suspect,
    /// It is late and suspect, and fails the gate if it lasts.
    Unexplained,
    /// It began with the patch, and is not looked into yet.
    Sudden,
    Failed,
}

impl Stall {
    fn new(node: &Member<'_>, requests: &Requests, until: u64) -> Option<Self> {
        let last = requests.last_served(until).filter(|last| last + IDLE >= node.since)?;
        let is_sudden =
            node.is_since_patch && last + WITH_PATCH.0 >= node.since && last <= node.since + WITH_PATCH.1;
        Some(Self {
            pace: requests.pace(last),
            seconds: until + 1 - node.since.max(last + 1),
            has_served_patched: last >= node.since,
            finding: if is_sudden { Finding::Sudden } else { Finding::Late },
            next: until + 1,
        })
    }

    fn exceeds(&self, &Silence(seconds, gaps, requests): &Silence) -> bool {
        self.seconds >= self.pace.longest_gap.saturating_mul(gaps).saturating_add(seconds)
            && self.pace.least_rate * self.seconds as f64 >= requests
    }

    fn is_due(&self) -> bool {
        let silence = match self.finding {
            Finding::Sudden | Finding::Late | Finding::AllIdle => &PROOF,
            Finding::Unexplained => &LATE_PROOF,
            Finding::Acknowledged | Finding::Suspect | Finding::Failed => return false,
        };
        self.exceeds(silence) && self.seconds > self.pace.idle_before
    }

    fn is_suspect(&self) -> bool {
        matches!(self.finding, Finding::Suspect | Finding::Unexplained)
    }

    fn verdict(&self, node: &str, second: u64) -> Option<Verdict> {
        let text = || format!("{node} served requests before, and has served none for {} s", self.seconds);
        Some(match self.finding {
            Finding::Acknowledged => return None,
            Finding::Failed => Verdict::Fail(format!("{}: only the patch explains that", text())),
            Finding::Suspect | Finding::Unexplained => {
                Verdict::Suspect(format!("{}: it hangs, or its traffic has moved away", text()))
            }
            Finding::AllIdle => Verdict::Wait(format!("{}, and no other node serves as before", text())),
            // Its signal is missing by now, and the gate says that.
            _ if self.next + STALE < second => return None,
            _ if self.exceeds(&DOUBT) => Verdict::Unsure(text()),
            _ if !self.has_served_patched && self.pace.least_rate >= BUSY => {
                Verdict::Wait(format!("{node} has served no request since it got the patch"))
            }
            _ => return None,
        })
    }
}

impl Stalls {
    /// The gravest verdict about a patched node, if one has stalled. `is_steered` says whether the rollout
    /// itself moves traffic, which need not come back.
    pub(super) fn tick(&mut self, signal: &str, moment: &Moment<'_>, is_steered: bool) -> Option<Verdict> {
        self.0.retain(|name, _| moment.canary.binary_search_by_key(&name.as_str(), |node| node.name).is_ok());
        for node in &moment.canary {
            if let Some(requests) = node.requests(signal) {
                self.follow(node, requests, requests.latest().min(moment.seconds.end.saturating_sub(1)));
            }
        }
        // Among many patched nodes, a single one that stops later is more likely to be out of service.
        let is_widespread =
            2 * self.0.values().filter(|stall| stall.is_suspect()).count() >= moment.canary.len();
        // It takes a look at all nodes, so each tick decides on one stall.
        let due = self.0.iter_mut().filter(|(_, stall)| stall.is_due());
        if let Some((name, stall)) = due.max_by_key(|(_, stall)| stall.finding) {
            stall.finding = match (stall.finding, look_into(name, stall, signal, moment)) {
                (_, Finding::Unexplained) if is_steered => Finding::Suspect,
                (Finding::Sudden, Finding::Unexplained) => Finding::Failed,
                (Finding::Unexplained, Finding::Unexplained) if is_widespread => Finding::Failed,
                (Finding::Unexplained, _) => Finding::Suspect,
                (_, finding) => finding,
            };
        }
        self.0
            .iter()
            .filter_map(|(name, stall)| stall.verdict(name, moment.clock.as_secs()))
            .reduce(super::graver)
    }

    fn follow(&mut self, node: &Member<'_>, requests: &Requests, until: u64) {
        if until < node.since {
            return;
        }
        if let Some(stall) = self.0.get_mut(node.name) {
            let first = stall.next.max(node.since);
            if requests.served(first..=until) == 0 {
                stall.seconds = stall.seconds.saturating_add((until + 1).saturating_sub(first).min(STALE));
                stall.next = first.max(until + 1);
                return;
            }
            self.0.remove(node.name);
        }
        if requests.served(node.since.max((until + 1).saturating_sub(SERVING))..=until) == 0 {
            self.0.extend(Stall::new(node, requests, until).map(|stall| (node.name.to_owned(), stall)));
        }
    }

    /// For a child plan, which ends all failures. The nodes still serve nothing.
    pub(super) fn without_failures(mut self) -> Self {
        let failed = self.0.values_mut().filter(|stall| stall.finding == Finding::Failed);
        failed.for_each(|stall| stall.finding = Finding::Suspect);
        self
    }

    /// An operator has seen the suspect nodes. Each counts again once it has served a request.
    pub(super) fn acknowledge(&mut self) {
        if self.0.values().any(Stall::is_suspect) {
            let seen = self.0.values_mut().filter(|stall| stall.is_suspect() || stall.is_due());
            seen.for_each(|stall| stall.finding = Finding::Acknowledged);
        }
    }
}

/// Asks what has become of the other nodes' traffic since the stall began.
fn look_into(name: &str, stall: &Stall, signal: &str, moment: &Moment<'_>) -> Finding {
    let began = stall.next.saturating_sub(stall.seconds);
    let (mut own, mut before, mut now, mut has_witness) = (0.0, 0.0, 0.0, false);
    for node in moment.canary.iter().chain(&moment.control) {
        let fresh =
            node.requests(signal).filter(|requests| requests.latest() + STALE >= moment.clock.as_secs());
        let Some(requests) = fresh else { continue };
        let earlier = requests.rate_before(began);
        if node.name == name {
            own = earlier;
            continue;
        }
        let served = requests.served((requests.latest() + 1).saturating_sub(WITNESS.0)..=requests.latest());
        let rate = served as f64 / WITNESS.0 as f64;
        has_witness |= served >= WITNESS.1 && 2.0 * rate >= earlier;
        (before, now) = (before + earlier, now + rate);
    }
    let is_sudden = stall.finding == Finding::Sudden;
    let has_moved = 2.0 * (now - before) > own.max(stall.pace.least_rate);
    if (has_witness || is_sudden && before == 0.0) && !has_moved {
        Finding::Unexplained
    } else if is_sudden || has_witness || moment.control.is_empty() && !stall.pace.has_faded {
        Finding::Suspect
    } else {
        Finding::AllIdle
    }
}
