//! Drains servers through HAProxy's runtime API.
//!
//! The state `drain` lets clients through that a cookie, a stick table or a rule binds to the server.
//! Only `maint` stops those. Suture's `maint` comes with the weight 0, which tells it from an operator's.
//!
//! Commands contain only names that HAProxy itself has listed.

mod socket;
mod survey;
pub mod tables;

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Deserialize;

use crate::traffic::balancer::{Balancer, Error, Result, ServerNames};
use survey::Survey;
use tables::{Admin, Server};

/// The settings for HAProxy.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Haproxy {
    /// A path, or `HOST:PORT`.
    socket: String,
    /// None means all.
    #[serde(default)]
    backends: Vec<String>,
    #[serde(default)]
    servers: ServerNames,
}

/// The state and weight for each `BACKEND/SERVER`.
type Saved = BTreeMap<String, (Admin, u32)>;

impl Haproxy {
    pub(crate) fn checked(&self) -> Result<Self> {
        if socket::is_address(&self.socket) {
            Ok(self.clone())
        } else {
            Err(Error::Settings("`socket` must be a path or `HOST:PORT`"))
        }
    }

    fn failed(&self, why: impl Display) -> Error {
        Error::Failed(format!("HAProxy at `{}`: {why}", self.socket))
    }

    fn ask<T>(&self, command: &str, parse: impl Fn(&str) -> Option<T>) -> Result<T> {
        let answer = socket::ask(&self.socket, command).map_err(|error| self.failed(error))?;
        parse(&answer).ok_or_else(|| {
            let advice =
                if answer.starts_with("Permission denied") { "; give the socket `level admin`" } else { "" };
            self.failed(format!("it answered `{command}` with `{:.200}`{advice}", answer.trim()))
        })
    }

    fn set(&self, server: &Server, setting: &str) -> Result<()> {
        self.ask(&format!("set server {} {setting}", server.path()), |answer| (answer == "\n").then_some(()))
    }

    fn all(&self) -> Result<Vec<Server>> {
        self.ask("show servers state", tables::servers)
    }

    fn survey(&self) -> Result<Survey> {
        Ok(Survey {
            servers: self.all()?,
            activities: self.ask("show stat -1 4 -1", tables::activities)?,
            stick_tables: self.ask("show table", tables::stick_tables)?,
        })
    }

    /// The servers of the node.
    fn own<'a>(&self, node: &str, survey: &'a Survey) -> Result<Vec<&'a Server>> {
        let (name, all) = (self.servers.of(node), &survey.servers);
        if let Some(missing) =
            self.backends.iter().find(|name| all.iter().all(|server| server.backend != **name))
        {
            return Err(self.failed(format!("it has no backend `{missing}`; correct `backends`")));
        }
        let is_own = |server: &&Server| {
            server.name == name && (self.backends.is_empty() || self.backends.contains(&server.backend))
        };
        let own: Vec<_> = all.iter().filter(is_own).filter(|server| survey.is_enabled(server)).collect();
        if own.is_empty() { Err(Error::UnknownServer(name.to_owned())) } else { Ok(own) }
    }
}

impl Balancer for Haproxy {
    fn save(&self, node: &str) -> Result<String> {
        let survey = self.survey()?;
        let saved: Saved = self
            .own(node, &survey)?
            .iter()
            .map(|server| (server.path(), (server.admin, server.weight)))
            .collect();
        serde_json::to_string(&saved).map_err(|error| self.failed(error))
    }

    fn drain(&self, node: &str) -> Result<()> {
        let mut survey = self.survey()?;
        let own = self.own(node, &survey)?;
        if let Some(last) = survey.irreplaceable(&survey.with_trackers(&own)).find(|last| last.serves) {
            return Err(Error::LastServer { node: node.to_owned(), pool: last.backend.clone() });
        }
        // `state drain` would end a maintenance.
        let ready: Vec<_> = own.into_iter().filter(|server| server.admin == Admin::Ready).collect();
        if !ready.is_empty() {
            ready.iter().try_for_each(|server| self.set(server, Admin::Drain.setting()))?;
            survey = self.survey()?;
        }
        for server in self.own(node, &survey)? {
            if survey.needs_maintenance(server) {
                self.set(server, "weight 0")?;
                self.set(server, Admin::Maint.setting())?;
            }
        }
        Ok(())
    }

    fn is_idle(&self, node: &str) -> Result<bool> {
        let survey = self.survey()?;
        let is_idle = |server: &&Server| {
            server.admin != Admin::Ready && !survey.is_sticky(server) && !survey.is_busy(server)
        };
        Ok(self.own(node, &survey)?.iter().all(is_idle))
    }

    fn restore(&self, node: &str, saved: &str) -> Result<()> {
        let saved: Saved = serde_json::from_str(saved)
            .map_err(|_| self.failed(format!("{node} was drained at another kind of load balancer")))?;
        for server in self.all()? {
            let Some(&(admin, weight)) = saved.get(&server.path()) else { continue };
            // The weight comes last, because it marks the maintenance as Suture's.
            if server.admin != admin && (server.admin != Admin::Maint || server.weight == 0) {
                self.set(&server, admin.setting())?;
            }
            if server.weight != weight {
                self.set(&server, &format!("weight {weight}"))?;
            }
        }
        Ok(())
    }
}
