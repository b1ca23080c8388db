//! How a fix gets into a service.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a fix gets into a service, and whether it can be taken back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// Running processes are patched.
    #[default]
    Live,
    /// Another version is installed, and the service restarts. The old version can be put back.
    Update,
    /// A full update that migrates data, which the old version may not read.
    Migration,
    /// A full update that begins to follow a new rule at a point, which the old version can't pass.
    UpdateAtPoint,
}

impl Method {
    /// Whether no service restarts.
    pub fn is_live(&self) -> bool {
        *self == Self::Live
    }

    /// Whether it is a full update.
    pub fn is_update(self) -> bool {
        !self.is_live()
    }

    /// Whether it can change a replicated rule for all members at one point.
    pub fn may_be_replicated(self) -> bool {
        matches!(self, Self::Live | Self::UpdateAtPoint)
    }

    /// Why a service that has got the fix must keep it.
    pub fn why_one_way(self) -> Option<&'static str> {
        match self {
            Self::Live | Self::Update => None,
            Self::Migration => Some("the update migrates data"),
            Self::UpdateAtPoint => Some("the update changes a replicated rule at a point"),
        }
    }

    /// Whether a service that has got the fix must keep it.
    pub fn is_one_way(self) -> bool {
        self.why_one_way().is_some()
    }
}

/// How a node installs a full update. Only its own settings say that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Installer {
    /// With the package manager of Debian.
    Apt,
    /// By replacing the file at this path.
    File(PathBuf),
    /// With the package manager, or by replacing the files where the service has loaded them.
    Auto,
    /// With this command.
    Command(Vec<String>),
}
