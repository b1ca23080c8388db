//! The link, as `suture agent status` shows it.

use serde::{Deserialize, Serialize};
use suture_fleet_api::node::PatchReport;
use suture_rollout::Membership;

use super::Link;

/// The link to the server of a fleet.
#[derive(Debug, Serialize, Deserialize)]
pub struct LinkStatus {
    /// The node's name, once it has joined.
    pub node: Option<String>,
    /// Whether orders and reports get through.
    pub connected: bool,
    /// When its certificate expires.
    pub certificate_until: Option<String>,
    /// The time since the server last took a report.
    pub last_report_seconds: Option<u64>,
    /// What the node reports.
    pub patches: Vec<PatchReport>,
    /// What its members say about their groups.
    #[serde(default)]
    pub groups: Vec<Membership>,
}

impl Link {
    pub(crate) fn status(&self) -> LinkStatus {
        let shared = self.lock();
        LinkStatus {
            node: shared.node.clone(),
            connected: shared.last_report.is_some() && !shared.is_failing(),
            certificate_until: shared.certificate_until.map(|until| until.to_string()),
            last_report_seconds: shared.last_report.map(|sent| sent.elapsed().as_secs()),
            patches: shared.machine().patches.clone().unwrap_or_default(),
            groups: shared.units.values().flat_map(|unit| unit.outbox.groups.clone()).collect(),
        }
    }
}
