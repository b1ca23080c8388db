//! Drains nodes at a load balancer, and restores them.
//!
//! The caller stores what [`Balancer::save`] returns before it drains. So another process can
//! restore the node after a crash.

mod balancer;
pub mod haproxy;
pub mod nginx;

use serde::Deserialize;

pub use balancer::{Balancer, Error, Result};

/// The table `[traffic]` of a server's settings.
#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Settings {
    /// HAProxy's runtime API.
    Haproxy(haproxy::Haproxy),
    /// A file of nginx on this machine.
    Nginx(nginx::Nginx),
}

impl Settings {
    /// Checks the settings. The load balancer need not run yet.
    pub fn open(&self) -> Result<Box<dyn Balancer>> {
        Ok(match self {
            Self::Haproxy(haproxy) => Box::new(haproxy.checked()?),
            Self::Nginx(nginx) => Box::new(nginx.checked()?),
        })
    }
}
