//! What each kind of load balancer has to do, and how it can fail.

use std::collections::BTreeMap;

use serde::Deserialize;
use suture_text::page::clean;

/// A load balancer. Each call blocks for a bounded time, and may be repeated.
pub trait Balancer: Send {
    /// The node's present state, for [`Self::restore`].
    fn save(&self, node: &str) -> Result<String>;
    /// Sends the node no new requests. Fails if no other server would take them.
    fn drain(&self, node: &str) -> Result<()>;
    /// Whether the node is drained and has answered all its requests.
    fn is_idle(&self, node: &str) -> Result<bool>;
    /// Gives the node its saved state, unless somebody has disabled or removed it since.
    fn restore(&self, node: &str, saved: &str) -> Result<()>;
}

/// The result of a call to a load balancer.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a load balancer didn't do something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A setting is wrong.
    #[error("`[traffic]` can't be used: {0}")]
    Settings(&'static str),
    /// There is no server of this name.
    #[error("the load balancer has no server `{}`; name the node's server in `[traffic.servers]`", clean(.0))]
    UnknownServer(String),
    /// Draining would leave a backend or upstream without a server.
    #[error("{} is the last server that serves `{}`; bring up another one", clean(.node), clean(.pool))]
    LastServer {
        /// The node's name.
        node: String,
        /// The backend or upstream.
        pool: String,
    },
    /// The load balancer can't be reached, or has refused.
    #[error("{}", clean(.0))]
    Failed(String),
}

/// The table `[traffic.servers]`.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct ServerNames(BTreeMap<String, String>);

impl ServerNames {
    pub(crate) fn of<'a>(&'a self, node: &'a str) -> &'a str {
        self.0.get(node).map_or(node, String::as_str)
    }
}
