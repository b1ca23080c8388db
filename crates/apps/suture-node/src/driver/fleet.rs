//! The part of the event loop that only an agent in a fleet has.

use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use suture_agent::member::{Event, Files, Member, Task, UpdateResult, bundle_file};
use suture_agent::{Agent, Outcome, ServerSettings};
use suture_fleet_api::node::MemoryAudit;
use suture_host::Failure;
use suture_signals::{activation, groups};

use super::Driver;
use crate::inventory::{Inventory, Question};
use crate::link::{Link, News, Outbox};
use crate::messages::Message;
use crate::permit::{self, Point, Trust};
use crate::update::UpdateRequest;
use crate::worker::Request;
use crate::{StateDirectory, assignments, catalog, observe};

pub(super) struct Fleet {
    member: Member,
    pub(super) link: Arc<Link>,
    inventory: Inventory,
    /// Fetched files that wait for the next catalog, and those that the running one covers.
    arrived: Vec<Files>,
    checking: Vec<Files>,
    /// The id of the audit that is due, and the last result.
    audit_due: Option<String>,
    audit: Option<MemoryAudit>,
    is_auditing: bool,
    is_published: bool,
}

impl Fleet {
    pub(super) fn start(
        server: &ServerSettings,
        state: &StateDirectory,
        agent: &mut Agent,
        sender: Sender<Message>,
    ) -> Result<Self, Failure> {
        assignments::make_directories(state)?;
        // Sending fails only if the event loop has ended.
        let agent_loop = sender.clone();
        let inventory = Inventory::start(move |found| {
            drop(agent_loop.send(Message::Member(Box::new(Event::Inventory(found)))));
        });
        let link = Link::start(server, state, move |news| drop(sender.send(Message::Link(news))))?;
        Ok(Self {
            member: Member::new(assignments::read(state, &link.fleet)?, agent),
            link,
            inventory,
            arrived: Vec::new(),
            checking: Vec::new(),
            audit_due: None,
            audit: None,
            is_auditing: false,
            is_published: false,
        })
    }

    pub(super) fn wake(&self, now: Duration) -> Option<Duration> {
        self.member.wake(now)
    }

    pub(super) fn point(&self, bundle: &str) -> Option<Point> {
        Some(Point { fleet: self.link.fleet_id.clone(), directive: self.member.directive(bundle)?.clone() })
    }
}

impl Driver {
    pub(super) fn step_member(&mut self, event: Event) {
        let Some(fleet) = &mut self.fleet else { return };
        fleet.is_published = false;
        for task in fleet.member.step(&mut self.agent, event, self.begun.elapsed()) {
            match task {
                Task::Local(effect) => self.execute(effect),
                Task::Store => self.store_assignments(),
                Task::Survey => self.due.processes = Duration::ZERO,
                Task::Data(bundle, job) => {
                    let request = Request::Data(self.state.checkpoints(&bundle), job);
                    self.work_on(&request, |result| Message::Data { bundle, result: result.flatten() });
                }
                Task::Update(bundle, job) => {
                    let (file, directory) =
                        (self.directory().join(bundle_file(&bundle)), self.state.update(&bundle));
                    let request = UpdateRequest {
                        probation: None,
                        file,
                        bundle: bundle.clone(),
                        directory,
                        trust: Trust::of(&self.settings),
                        job,
                    };
                    self.work_on(&Request::Update(request), |result| {
                        let failed = |why| UpdateResult::Failed(format!("the worker process failed: {why}"));
                        Message::Member(Box::new(Event::Updated(bundle, result.unwrap_or_else(failed))))
                    });
                }
                Task::Discard(bundle) => assignments::discard(&self.state, &bundle),
                Task::Discover(ticket, group) => {
                    self.in_thread(move || Event::Discovered(ticket, groups::discover(&group)));
                }
                Task::HandOver(members) => {
                    self.in_thread(move || Event::HandedOver(groups::hand_over(&members)));
                }
                Task::Tell(bundle, telling) => {
                    self.in_thread(move || Event::Answered(bundle, crate::point::tell(&telling)));
                }
                Task::Ask(bundle, questions) => {
                    self.in_thread(move || Event::Answered(bundle, activation::ask(&questions)));
                }
            }
        }
    }

    fn in_thread(&self, job: impl FnOnce() -> Event + Send + 'static) {
        let agent = self.sender.clone();
        // Sending fails only if the event loop has ended.
        std::thread::spawn(move || drop(agent.send(Message::Member(Box::new(job())))));
    }

    pub(super) fn read_signers(&mut self) {
        let Some(fleet) = &self.fleet else { return };
        let signers = permit::signers(&Trust::of(&self.settings), &fleet.link.fleet_id);
        self.step_member(Event::Trust(signers.map_err(|failure| failure.in_one_line())));
    }

    pub(super) fn store_assignments(&mut self) {
        let Some(fleet) = &self.fleet else { return };
        let stored = assignments::write(&self.state, fleet.member.assignments())
            .map_err(|failure| failure.in_one_line());
        self.problems.set("orders", stored.clone().err());
        self.step_member(Event::Stored(stored));
    }

    pub(super) fn take_news(&mut self, news: News) {
        let Some(fleet) = &mut self.fleet else { return };
        match news {
            News::Desired(desired) => {
                fleet.audit_due = desired.audit;
                self.step_member(Event::Desired(desired.assignments));
            }
            News::Fetched(files, Ok(())) => {
                fleet.arrived.push(files);
                (self.due.files, self.due.rules) = (Duration::ZERO, Duration::ZERO);
            }
            News::Fetched(files, failed) => self.step_member(Event::Fetched(files, failed)),
        }
    }

    pub(super) fn begin_check_of_fetched(&mut self) {
        if let Some(fleet) = &mut self.fleet {
            fleet.checking.append(&mut fleet.arrived);
        }
    }

    pub(super) fn end_check_of_fetched(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        if !fleet.arrived.is_empty() {
            self.due.files = Duration::ZERO;
        }
        for files in std::mem::take(&mut fleet.checking) {
            self.step_member(Event::Fetched(files, Ok(())));
        }
    }

    pub(super) fn note_pause(&mut self, order: u64, results: &[Outcome]) {
        if let Some(longest) = results.iter().map(|result| result.pause_us).max() {
            self.step_member(Event::Paused { order, micros: u32::try_from(longest).unwrap_or(u32::MAX) });
        }
    }

    pub(super) fn take_audit(&mut self, audit: MemoryAudit) {
        if let Some(fleet) = &mut self.fleet {
            (fleet.audit, fleet.is_auditing, fleet.is_published) = (Some(audit), false, false);
        }
    }

    /// Hands the state of the node to the link, and begins an audit that is due.
    pub(super) fn publish(&mut self) {
        let Some(fleet) = self.fleet.as_mut().filter(|fleet| !fleet.is_published) else { return };
        fleet.is_published = true;
        fleet.audit.take_if(|audit| Some(&audit.id) != fleet.audit_due.as_ref());
        let directory = catalog::directory(&self.settings, &self.state);
        let bundles =
            fleet.member.assignments().bundles().filter_map(|(digest, _)| self.agent.bundle(digest));
        fleet.inventory.ask(Question {
            rules: self.settings.patches.clone(),
            bundles: bundles.map(|bundle| directory.join(&bundle.file)).collect(),
            builds: fleet.member.assignments().builds(),
            pids: self.agent.own_processes(),
            timeout: self.settings.worker_timeout,
        });
        let outbox = Outbox {
            processes: fleet.member.processes(&self.agent),
            patches: fleet.member.report(&self.agent),
            groups: fleet.member.groups(),
            consensus: self.settings.consensus(),
            audit: fleet.audit.clone(),
            files: fleet.member.assignments().files(),
            pids: self.agent.service_processes(self.begun.elapsed()),
            signals: self.settings.signals.clone(),
            lists_software: self.settings.list_software,
            trust: self.settings.trust.clone(),
            restarts: fleet.member.ordered_restarts(),
        };
        fleet.link.publish(outbox, &self.settings.patches);
        if let Some(id) = fleet.audit_due.clone().filter(|_| fleet.audit.is_none() && !fleet.is_auditing) {
            fleet.is_auditing = true;
            self.audit(id);
        }
    }

    fn audit(&mut self, id: String) {
        let failed = |why| MemoryAudit { unchecked: vec![why], ..MemoryAudit::default() };
        let request = observe::covered(&self.settings.patches).and_then(|pids| {
            let bundles = catalog::files(&self.directory(), &self.settings)?;
            Ok(Request::Audit { bundles, withdrawn: assignments::withdrawn(&self.state), pids })
        });
        match request {
            Ok(request) => self.work_on(&request, move |result| {
                let audit = result.unwrap_or_else(|why| failed(format!("the worker process failed: {why}")));
                Message::Audited(MemoryAudit { id, ..audit })
            }),
            Err(failure) => self.take_audit(MemoryAudit { id, ..failed(failure.in_one_line()) }),
        }
    }
}
