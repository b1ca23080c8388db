//! A model of the server around the real rollout. It stores the events of a step before any order leaves.

use jiff::tz::TimeZoneDatabase;
use jiff::{SignedDuration, Timestamp};
use suture_rollout::judge::Verdict;
use suture_rollout::{Event, Input, Progress, Refusal, Report, Request, Rollout, Signed, State, Term};

use super::World;
use crate::book::Book;
use crate::invariants::Evidence;
use crate::scenario::{GATE, Kind, Lie, Milestone, Millis, Patch, Role, SECOND, Symptom, Trouble, number};
use crate::signals::Side;
use crate::trace;
use crate::violation::{Checked, Invariant};

/// The wall clock at the beginning of a run: 2027-01-01.
const EPOCH: Timestamp = Timestamp::constant(1_798_761_600, 0);
/// After a fail-over, the server listens to the nodes for up to this time before it moves.
const CENSUS: Millis = 15 * SECOND;

#[derive(Default)]
pub(super) struct Server {
    /// `None` while it is down.
    pub(super) rollout: Option<Rollout>,
    /// The events of each step that had some.
    log: Vec<(Millis, Vec<Event>)>,
    /// The steps that no fail-over can lose.
    durable: usize,
    /// The state when it went down, unless events have been lost since.
    last_state: Option<State>,
    term: Term,
    pub(super) clock_error: i64,
    pub(super) census_until: Millis,
    pub(super) steps: u64,
}

/// The server's wall clock.
fn clock(now: Millis, error: i64) -> Timestamp {
    EPOCH + SignedDuration::from_millis(now as i64 + 1000 * error)
}

impl World<'_> {
    /// Gives the rollout one input, if the server is up. Returns why it was refused.
    pub(super) fn step(&mut self, input: Input) -> Checked<Option<Refusal>> {
        let (server, now) = (&mut self.server, self.truth.now);
        let Some(rollout) = &mut server.rollout else { return Ok(None) };
        server.steps += 1;
        let events = match rollout.step(clock(now, server.clock_error), input) {
            Ok(events) if events.is_empty() => return Ok(None),
            Ok(events) => events,
            Err(refusal) => return Ok(Some(refusal)),
        };
        self.trace.mix(now ^ (events.len() as u64) << 40 ^ server.steps << 20);
        for event in &events {
            self.trace.tell(now, || trace::event(event));
        }
        self.invariants.step(&self.truth, &events)?;
        for event in &events {
            self.react(event);
        }
        self.server.log.push((now, events));
        Ok(None)
    }

    fn react(&mut self, event: &Event) {
        match event {
            Event::Ordered(node, order) => {
                self.trace.mix((number(node) as u64) << 2 | order.desired as u64);
                self.send_assignment(number(node));
            }
            Event::Activation(point) => {
                // The real server accepts a point only if its database has a synchronous standby.
                self.server.durable = usize::MAX;
                (0..self.scenario.nodes()).for_each(|node| self.send_assignment(node));
                match point.progress {
                    Progress::Arming => self.reach(Milestone::Armed),
                    Progress::Committed => self.reach(Milestone::Approved),
                    _ => {}
                }
            }
            Event::Accepted(Signed { request: Request::Start, .. }) => {
                self.server.durable = self.server.log.len() + 1;
            }
            Event::StageStarted(stage) => self.reach(Milestone::Stage(*stage)),
            Event::Completed => self.reach(Milestone::Completed),
            Event::RollbackStarted(_) => self.reach(Milestone::Rollback),
            _ => {}
        }
    }

    pub(super) fn stop_server(&mut self) {
        if let Some(rollout) = self.server.rollout.take() {
            self.server.last_state = Some(rollout.state().clone());
        }
    }

    pub(super) fn lose_steps(&mut self, steps: usize) {
        let server = &mut self.server;
        let kept = server.log.len().saturating_sub(steps).max(server.durable.max(1));
        server.term.timeline += 1;
        if kept < server.log.len() {
            server.log.truncate(kept);
            (server.last_state, self.invariants.is_disturbed) = (None, true);
            self.invariants.book = Book::new(self.scenario);
            for (time, events) in &server.log {
                for event in events {
                    self.invariants.book.note(event, *time);
                }
            }
        }
    }

    /// Starts a server from the log.
    pub(super) fn lead(&mut self) -> Checked {
        let events: Vec<_> = self.server.log.iter().flat_map(|(_, events)| events.iter().cloned()).collect();
        let rollout = Rollout::replay(self.scenario.plan.clone(), TimeZoneDatabase::none(), &events);
        let expected = self.server.last_state.take();
        let is_restored =
            rollout.as_ref().is_ok_and(|rollout| expected.is_none_or(|state| state == *rollout.state()));
        Invariant::Logged.require(is_restored, || match &rollout {
            Ok(_) => "the log replays to another state".to_owned(),
            Err(refusal) => refusal.to_string(),
        })?;
        let logged = events
            .iter()
            .rev()
            .find_map(|event| if let Event::LeaderChanged(term) = event { Some(*term) } else { None });
        if logged.is_some_and(|term| term.timeline != self.server.term.timeline) {
            self.server.census_until = self.truth.now + CENSUS.min(3 * self.scenario.timing.report_every);
        }
        self.server.rollout = rollout.ok();
        self.server.term.epoch += 1;
        self.invariants.known.restart();
        self.step(Input::Lead(self.server.term))?;
        (0..self.scenario.nodes()).try_for_each(|node| self.introduce(node))?;
        self.tell_of_other_work()
    }

    pub(super) fn introduce(&mut self, node: usize) -> Checked {
        let input = if self.truth.hosts[node].has(Trouble::Vanished) {
            Input::Forget(self.scenario.name(node))
        } else if self.truth.hosts[node].has(Trouble::Retired) {
            Input::Retire(self.scenario.name(node))
        } else {
            Input::Join(self.scenario.node(node))
        };
        if self.scenario.roles[node] != Role::Foreign {
            self.step(input)?;
        }
        Ok(())
    }

    pub(super) fn tell_of_other_work(&mut self) -> Checked {
        let busy = (0..self.scenario.nodes()).filter(|node| self.truth.hosts[*node].has(Trouble::OtherWork));
        self.step(Input::Busy(busy.map(|node| self.scenario.name(node)).collect())).map(drop)
    }

    #[inline]
    pub(super) fn deliver_report(&mut self, node: usize, report: Report, evidence: Evidence) -> Checked {
        let entry = &self.invariants.book.nodes[node];
        let Some(rollout) = self.server.rollout.as_ref().filter(|_| entry.is_in_fleet) else { return Ok(()) };
        let shows_loss = report.generation > entry.order.generation
            && report.generation.term.timeline < self.server.term.timeline;
        if shows_loss && rollout.state().phase().patches_nodes() && !rollout.state().is_paused() {
            self.ask("the server", Request::Pause)?;
        }
        let is_harm = self.invariants.known.hear(node, evidence, self.truth.now) && report.harm.is_some();
        let (name, time) = (&self.machines[node].name, clock(self.truth.now, self.server.clock_error));
        if self.server.rollout.as_mut().is_some_and(|rollout| rollout.take_repeated(time, name, &report)) {
            self.server.steps += 1;
        } else {
            self.step(Input::Report(name.clone(), report))?;
        }
        if is_harm {
            self.invariants.check_harm(node)?;
        }
        self.invariants.check_alarm(&self.truth, node, self.server.census_until)?;
        self.send_assignment(node);
        Ok(())
    }

    /// Lets the gate judge the last second.
    pub(super) fn judge(&mut self) -> Checked {
        let book = &self.invariants.book;
        if book.plan.gates.is_empty() || !book.is_going || book.is_completed {
            return Ok(());
        }
        let ratio = if let Patch::Bad(Symptom::Errors(ratio), _) = self.scenario.patch { ratio } else { 1.0 };
        let mut sides = [Side::default(); 2];
        let has_signals =
            !self.ongoing.contains(&Kind::NoSignals) && !self.ongoing.contains(&Kind::Partition);
        for (entry, host) in book.nodes.iter().zip(&self.truth.hosts).filter(|_| has_signals) {
            let delivers = host.has_process()
                && host.has_agent()
                && !host.has(Trouble::CutOff)
                && !host.has(Trouble::Hung);
            if let Some(side) = book.side(entry).filter(|_| delivers) {
                let hides = host.lie() == Some(Lie::Healthy);
                sides[side].nodes += 1;
                sides[side].errors += if hides {
                    0.0
                } else if host.is_sick {
                    ratio
                } else {
                    1.0
                };
            }
        }
        let verdict = self.signals.judge(sides, book.stage, self.truth.now);
        let has_failed = matches!(verdict, Verdict::Fail(_));
        self.invariants.known.verdict = Some((self.truth.now, matches!(verdict, Verdict::Pass(_))));
        self.step(Input::Verdict(GATE.to_owned(), verdict))?;
        if has_failed { self.invariants.check_failure() } else { Ok(()) }
    }
}
