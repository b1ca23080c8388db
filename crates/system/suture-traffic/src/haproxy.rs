//! Drains servers through HAProxy's runtime API.
//!
//! Commands contain only names that HAProxy itself has listed.

mod socket;
pub mod tables;

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Deserialize;

use crate::balancer::{Balancer, Error, Result, ServerNames};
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

    /// The servers of the node, and all others.
    fn split(&self, node: &str) -> Result<(Vec<Server>, Vec<Server>)> {
        let (name, all) = (self.servers.of(node), self.all()?);
        if let Some(missing) =
            self.backends.iter().find(|name| all.iter().all(|server| server.backend != **name))
        {
            return Err(self.failed(format!("it has no backend `{missing}`; correct `backends`")));
        }
        let (own, others): (Vec<_>, _) = all.into_iter().partition(|server| {
            server.name == name && (self.backends.is_empty() || self.backends.contains(&server.backend))
        });
        if own.is_empty() { Err(Error::UnknownServer(name.to_owned())) } else { Ok((own, others)) }
    }
}

impl Balancer for Haproxy {
    fn save(&self, node: &str) -> Result<String> {
        let (own, _) = self.split(node)?;
        let saved: Saved = own.iter().map(|server| (server.path(), (server.admin, server.weight))).collect();
        serde_json::to_string(&saved).map_err(|error| self.failed(error))
    }

    fn drain(&self, node: &str) -> Result<()> {
        let (own, others) = self.split(node)?;
        let is_served = |backend: &str| others.iter().any(|other| other.serves && other.backend == backend);
        if let Some(last) = own.iter().find(|server| server.serves && !is_served(&server.backend)) {
            return Err(Error::LastServer { node: node.to_owned(), pool: last.backend.clone() });
        }
        // `state drain` would end a maintenance.
        own.iter()
            .filter(|server| server.admin == Admin::Ready)
            .try_for_each(|server| self.set(server, "state drain"))
    }

    fn is_idle(&self, node: &str) -> Result<bool> {
        let (own, _) = self.split(node)?;
        let busy = self.ask("show stat -1 4 -1", tables::busy)?;
        Ok(own.iter().all(|server| server.admin != Admin::Ready && !busy.contains(&server.path())))
    }

    fn restore(&self, node: &str, saved: &str) -> Result<()> {
        let saved: Saved = serde_json::from_str(saved)
            .map_err(|_| self.failed(format!("{node} was drained at another kind of load balancer")))?;
        for server in self.all()? {
            let Some(&(admin, weight)) = saved.get(&server.path()) else { continue };
            if server.weight != weight {
                self.set(&server, &format!("weight {weight}"))?;
            }
            if server.admin != admin && server.admin != Admin::Maint {
                self.set(&server, admin.setting())?;
            }
        }
        Ok(())
    }
}
