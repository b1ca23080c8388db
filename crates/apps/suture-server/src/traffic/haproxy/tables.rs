//! Reads the tables that HAProxy answers with. A complete one ends with an empty line.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

// Bits of `srv_admin_state`.
const FORCED_MAINT: u32 = 0x01;
const FORCED_DRAIN: u32 = 0x08;
/// These take no traffic away: 0x04 stays set after a server was enabled, and 0x40 says that it got its
/// host name at run time, as from an SRV record.
const HARMLESS: u32 = 0x04 | 0x40;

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
    /// Whether it gets the requests that are bound to it.
    pub(super) is_up: bool,
    /// Whether it gets other requests too.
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
    let (is_up, serves) = (health != "0", is_starting_or_up && flags & !HARMLESS == 0 && weight > 0);
    Some(Server { backend: backend.to_owned(), name: name.to_owned(), admin, weight, is_up, serves })
}

/// What the statistics say about one server.
#[derive(Debug, Default)]
pub struct Activity {
    /// The `BACKEND/SERVER` whose state it follows.
    pub(super) tracks: Option<String>,
    /// Whether it has running or queued requests.
    pub(super) is_busy: bool,
    /// Whether it has a cookie, or has had requests that the balancing didn't choose it for.
    pub(super) has_bound_clients: bool,
    /// Whether it has got a request since its state changed, to the second.
    pub(super) is_still_asked: bool,
}

/// Reads the answer to `show stat`, for each `BACKEND/SERVER`.
pub fn activities(answer: &str) -> Option<BTreeMap<String, Activity>> {
    let mut lines = answer.strip_prefix("# ")?.strip_suffix("\n\n")?.lines();
    let titles: Vec<_> = lines.next()?.split(',').collect();
    let activity = |line| {
        let row: BTreeMap<_, _> = titles.iter().copied().zip(cells(line)).collect();
        let text = |title| row.get(title).copied().filter(|text| !text.is_empty());
        let number = |title| text(title)?.parse::<u64>().ok();
        let ages = number("lastsess").zip(number("lastchg"));
        let activity = Activity {
            tracks: text("tracked").map(str::to_owned),
            is_busy: number("qcur")? > 0 || number("scur")? > 0,
            has_bound_clients: text("cookie").is_some() || number("stot") > number("lbtot"),
            is_still_asked: ages.is_some_and(|(request, change)| request < change),
        };
        Some((format!("{}/{}", text("pxname")?, text("svname")?), activity))
    };
    lines.map(activity).collect()
}

/// The result of a health check can have commas between quotes.
fn cells(line: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    line.split(move |sign| {
        is_quoted ^= sign == '"';
        sign == ',' && !is_quoted
    })
}

/// Reads the answer to `show table`: the names of the stick tables.
pub fn stick_tables(answer: &str) -> Option<Vec<String>> {
    let name = |line: &str| Some(line.strip_prefix("# table: ")?.split(',').next()?.to_owned());
    answer.strip_suffix('\n')?.lines().map(name).collect()
}
