//! Reads the tables that HAProxy answers with. A complete one ends with an empty line.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

// Bits of `srv_admin_state`.
const FORCED_MAINT: u32 = 0x01;
/// It stays set after the server was enabled.
const CONFIGURED_MAINT: u32 = 0x04;
const FORCED_DRAIN: u32 = 0x08;

/// The state that an administrator has set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Admin {
    Ready,
    Drain,
    Maint,
}

impl Admin {
    pub(super) fn setting(self) -> &'static str {
        match self {
            Self::Ready => "state ready",
            Self::Drain => "state drain",
            Self::Maint => "state maint",
        }
    }
}

/// One server of one backend.
#[derive(Debug)]
pub struct Server {
    pub(super) backend: String,
    pub(super) name: String,
    pub(super) admin: Admin,
    pub(super) weight: u32,
    /// Whether it can get new requests.
    pub(super) serves: bool,
}

impl Server {
    /// `BACKEND/SERVER`.
    pub fn path(&self) -> String {
        format!("{}/{}", self.backend, self.name)
    }
}

/// Reads the answer to `show servers state`.
pub fn servers(answer: &str) -> Option<Vec<Server>> {
    answer.strip_prefix("1\n# be_id ")?.strip_suffix("\n\n")?.lines().skip(1).map(server).collect()
}

fn server(line: &str) -> Option<Server> {
    let fields: Vec<_> = line.split_whitespace().collect();
    let [_, backend, _, name, _, health, flags, weight, ..] = fields[..] else { return None };
    let (flags, weight): (u32, u32) = (flags.parse().ok()?, weight.parse().ok()?);
    let admin = match (flags & FORCED_MAINT, flags & FORCED_DRAIN) {
        (0, 0) => Admin::Ready,
        (0, _) => Admin::Drain,
        _ => Admin::Maint,
    };
    let is_starting_or_up = matches!(health, "1" | "2");
    let serves = is_starting_or_up && flags & !CONFIGURED_MAINT == 0 && weight > 0;
    Some(Server { backend: backend.to_owned(), name: name.to_owned(), admin, weight, serves })
}

/// Reads the answer to `show stat`: each `BACKEND/SERVER` with running or queued requests.
pub fn busy(answer: &str) -> Option<BTreeSet<String>> {
    let table = answer.strip_prefix("# pxname,svname,qcur,qmax,scur,")?.strip_suffix("\n\n")?;
    let mut busy = BTreeSet::new();
    for line in table.lines().skip(1) {
        let fields: Vec<_> = line.splitn(6, ',').collect();
        let [backend, name, queued, _, running, _] = fields[..] else { return None };
        if (queued, running) != ("0", "0") {
            busy.insert(format!("{backend}/{name}"));
        }
    }
    Some(busy)
}
