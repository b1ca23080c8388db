//! One look at all servers of HAProxy: which of them a drain reaches, and what it would leave.

use std::collections::BTreeMap;

use super::tables::{Activity, Admin, Server};

pub(super) struct Survey {
    pub(super) servers: Vec<Server>,
    pub(super) activities: BTreeMap<String, Activity>,
    pub(super) stick_tables: Vec<String>,
}

impl Survey {
    fn has(&self, server: &Server, holds: impl Fn(&Activity) -> bool) -> bool {
        self.activities.get(&server.path()).is_some_and(holds)
    }

    /// The statistics leave out a backend with `disabled`, whose servers take no requests and no commands.
    pub(super) fn is_enabled(&self, server: &Server) -> bool {
        self.activities.contains_key(&server.path())
    }

    /// These servers, and all to which HAProxy passes their state on.
    pub(super) fn with_trackers(&self, tracked: &[&Server]) -> Vec<&Server> {
        let paths: Vec<_> = tracked.iter().map(|server| server.path()).collect();
        let next = |path: &String| self.activities.get(path)?.tracks.clone();
        let follows = |server: &&Server| {
            let chain = std::iter::successors(Some(server.path()), next);
            chain.take(self.servers.len()).any(|path| paths.contains(&path))
        };
        self.servers.iter().filter(follows).collect()
    }

    /// Those of the `leaving` servers whose backend has no other one that serves.
    pub(super) fn irreplaceable<'a>(&self, leaving: &[&'a Server]) -> impl Iterator<Item = &'a Server> {
        let stays = |other: &Server| other.serves && !leaving.iter().any(|gone| std::ptr::eq(*gone, other));
        let is_served =
            move |backend| self.servers.iter().any(|other| other.backend == backend && stays(other));
        leaving.iter().copied().filter(move |server| !is_served(server.backend.as_str()))
    }

    /// Whether new requests can reach a server, or one that tracks it, in the state `drain`.
    pub(super) fn is_sticky(&self, server: &Server) -> bool {
        self.with_trackers(&[server]).iter().filter(|one| one.is_up).any(|one| {
            self.stick_tables.contains(&one.backend) || self.has(one, |activity| activity.has_bound_clients)
        })
    }

    pub(super) fn is_busy(&self, server: &Server) -> bool {
        self.with_trackers(&[server]).iter().any(|one| self.has(one, |activity| activity.is_busy))
    }

    /// Whether a server in the state `drain` has to go into maintenance now. That cuts running requests
    /// under `on-marked-down shutdown-sessions`, so it waits for them unless new ones keep coming.
    pub(super) fn needs_maintenance(&self, server: &Server) -> bool {
        let all = self.with_trackers(&[server]);
        let is_still_asked = all.iter().any(|one| self.has(one, |activity| activity.is_still_asked));
        server.admin == Admin::Drain
            && self.is_sticky(server)
            && (is_still_asked || !self.is_busy(server))
            && !self.irreplaceable(&all).any(|last| last.is_up)
    }
}
