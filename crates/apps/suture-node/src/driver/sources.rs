//! Follows the settings, the bundles and the channel or the server.

use std::path::PathBuf;
use std::time::Duration;

use suture_agent::member::Event;
use suture_agent::{Bundle, Source};
use suture_fleet_api::rule::StandingRule;
use suture_os::command::{Leftovers, succeed};

use super::Driver;
use crate::catalog;
use crate::inputs::Fingerprint;
use crate::keeper::Keeper;
use crate::link::News;
use crate::messages::Message;
use crate::permit::{self, Trust};
use crate::settings::read_settings;
use crate::worker::{Prepare, Request};

/// How often the policy is evaluated again for unchanged files: rules may depend on the time.
const RULES_EVERY: Duration = Duration::from_mins(5);
/// The time after which a failed worker is replaced.
const RULES_RETRY: Duration = Duration::from_secs(2);
/// A fetch that takes longer is killed, so that the next one can start.
const FETCH_TIMEOUT: Duration = Duration::from_hours(1);

impl Driver {
    pub(super) fn look_at_files(&mut self, now: Duration) {
        let seen = Fingerprint::of([self.settings_file.path.as_path()]);
        if seen != self.settings_seen {
            self.settings_seen = seen;
            let server = |source: &Source| matches!(source, Source::Server(_)).then(|| source.clone());
            match read_settings(&self.settings_file) {
                Ok(settings)
                    if server(&settings.source) != server(&self.settings.source)
                        || settings.kubernetes != self.settings.kubernetes =>
                {
                    let text =
                        "[kubernetes] or [server] has changed: restart the agent to use the new settings";
                    self.problems.set("settings", Some(text.to_owned()));
                }
                Ok(settings) => {
                    self.problems.set("settings", None);
                    self.settings = settings.clone();
                    self.due.fetch = Duration::ZERO;
                    self.instances.configure(&settings);
                    self.machine.configure(settings);
                    tracing::info!("the settings were read again");
                }
                // The previous settings stay in force.
                Err(failure) => self.problems.set("settings", Some(failure.in_one_line())),
            }
        }
        if self.context.rules.borrow().is_unwritten {
            let written = self.context.rules.borrow_mut().write();
            self.problems.set("rules", written.err().map(|failure| failure.in_one_line()));
        }
        self.fetch(now);
        let directory = self.machine.directory();
        let seen = catalog::fingerprint(&directory, &self.settings);
        if !self.is_cataloging && (seen != self.catalog_seen || self.due.rules <= now) {
            match catalog::files(&directory, &self.settings) {
                Ok(files) => {
                    self.problems.set("bundles", None);
                    self.catalog_seen = seen;
                    self.due.rules = now + RULES_EVERY;
                    self.catalog(files);
                }
                Err(failure) => self.problems.set("bundles", Some(failure.in_one_line())),
            }
        }
    }

    /// Has a worker read and authorize the bundles.
    fn catalog(&mut self, files: Vec<PathBuf>) {
        let trust = Trust::of(&self.settings);
        if let Some(signers) = self.context.link().map(|link| permit::signers(&trust, &link.fleet_id)) {
            self.keepers().for_each(|keeper| keeper.step_member(Event::Trust(signers.clone())));
        }
        self.is_cataloging = true;
        self.checking.append(&mut self.arrived);
        self.context.work_on(&Request::Catalog(Prepare { files, trust }), &self.settings, Message::Cataloged);
    }

    pub(super) fn take_news(&mut self, news: News) {
        match news {
            News::Desired(desired) => {
                self.machine.desire(&desired);
                self.take_rules(desired.rules);
                self.instances.desire(desired.instances);
            }
            News::Fetched(files, Ok(())) => {
                self.arrived.push(files);
                (self.due.files, self.due.rules) = (Duration::ZERO, Duration::ZERO);
            }
            News::Fetched(files, failed) => self.keepers().for_each(|keeper| keeper.fetched(&files, &failed)),
        }
    }

    fn take_rules(&mut self, rules: Vec<StandingRule>) {
        let mut book = self.context.rules.borrow_mut();
        if book.rules() == rules {
            return;
        }
        self.context.discarded.borrow_mut().extend(book.files().into_iter().map(|files| files.bundle));
        book.set(rules);
        self.problems.set("rules", book.write().err().map(|failure| failure.in_one_line()));
        self.context.link().inspect(|link| link.fetch_for_rules(book.files()));
        drop(book);
        self.keepers().for_each(Keeper::follow_rules);
    }

    fn fetch(&mut self, now: Duration) {
        let Source::Channel { url, root, every, identities } = &self.settings.source else { return };
        if self.is_fetching || self.due.fetch > now {
            return;
        }
        self.due.fetch = now + *every;
        self.is_fetching = true;
        let mut command = std::process::Command::new("/proc/self/exe");
        command.arg("fetch").arg(url).arg("--root").arg(root);
        command
            .arg("--datastore")
            .arg(self.context.state.datastore())
            .arg("--out")
            .arg(self.context.state.fetched());
        for identity in identities {
            command.arg("--identity").arg(identity);
        }
        let agent = self.context.sender.clone();
        std::thread::spawn(move || {
            let fetched = succeed(&mut command, FETCH_TIMEOUT, Leftovers::Kill);
            let _ = agent
                .send(Message::Fetched(fetched.map(drop).map_err(|why| format!("`suture fetch` {why}"))));
        });
    }

    pub(super) fn take_catalog(&mut self, bundles: Result<Vec<Bundle>, String>) {
        self.is_cataloging = false;
        match bundles {
            Ok(bundles) => {
                self.problems.set("catalog", None);
                let checked = std::mem::take(&mut self.checking);
                self.context.rules.borrow_mut().describe(&bundles);
                for keeper in self.keepers() {
                    keeper.take_catalog(&bundles);
                    keeper.follow_rules();
                    for files in &checked {
                        keeper.fetched(files, &Ok(()));
                    }
                }
                if !self.arrived.is_empty() {
                    self.due.files = Duration::ZERO;
                }
                self.due.ready = Duration::ZERO;
            }
            Err(why) => {
                self.due.rules = self.context.now() + RULES_RETRY;
                self.problems.set("catalog", Some(format!("the bundles can't be verified: {why}")));
            }
        }
    }
}
