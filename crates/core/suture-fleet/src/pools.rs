//! The tokens with which several machines join, such as those of an autoscaling group.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_fleet_api::view::PoolView;
use suture_rollout::Node;

/// By the SHA-256 of the token's secret.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pools(pub(crate) BTreeMap<String, Pool>);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pool {
    /// Its name, and the region, labels and groups of each node.
    pub(crate) pattern: Node,
    pub(crate) expires: Timestamp,
    /// How many more machines can join.
    pub(crate) left: u32,
    /// Whether the operators know that it is closed: they have revoked it, or were told.
    pub(crate) is_known_closed: bool,
}

impl Pool {
    pub(crate) fn is_open(&self, now: Timestamp) -> bool {
        self.left > 0 && now < self.expires
    }
}

/// The name of the machine whose key has this SHA-256. A machine that chose it could take the place of another.
pub(crate) fn node_name(pool: &str, key: &str) -> String {
    format!("{pool}-{key:.10}")
}

/// Stands for the token in the certificate of one machine, so that each can be revoked alone.
pub(crate) fn enrollment(token: &str, key: &str) -> String {
    format!("{token:.32}{key:.32}")
}

impl Pools {
    pub(crate) fn invite(&mut self, pattern: &Node, token: &str, expires: Timestamp, count: u32) {
        let pool = Pool { pattern: pattern.clone(), expires, left: count, is_known_closed: false };
        self.0.insert(token.to_owned(), pool);
    }

    pub(crate) fn revoke(&mut self, name: &str) {
        for pool in self.0.values_mut().filter(|pool| pool.pattern.name == name) {
            (pool.left, pool.is_known_closed) = (0, true);
        }
    }

    pub(crate) fn views(&self, now: Timestamp) -> Vec<PoolView> {
        let open = self.0.values().filter(|pool| pool.is_open(now));
        let view =
            |pool: &Pool| PoolView { pool: pool.pattern.clone(), left: pool.left, expires: pool.expires };
        let mut views: Vec<_> = open.map(view).collect();
        views.sort_by(|one, other| (&one.pool.name, one.expires).cmp(&(&other.pool.name, other.expires)));
        views
    }
}
