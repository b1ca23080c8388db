//! Change windows: the local hours in which the nodes of a region may get a patch.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::civil::{Time, Weekday};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde::{Deserialize, Serialize};

/// A weekly change window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The region whose nodes it is for.
    pub region: String,
    /// The region's time zone, such as `Europe/Berlin`.
    pub zone: String,
    /// The days on which it opens, from 1 for Monday to 7 for Sunday.
    pub days: BTreeSet<i8>,
    /// When it opens.
    pub from: Time,
    /// When it closes. Unless this is later than `from`, it is on the next day.
    pub to: Time,
}

/// The zone with this name. A machine without a database of zones still knows `UTC`.
pub fn time_zone(name: &str, zones: &TimeZoneDatabase) -> Option<TimeZone> {
    if name.eq_ignore_ascii_case("UTC") { Some(TimeZone::UTC) } else { zones.get(name).ok() }
}

impl Window {
    /// A window in an unknown zone is closed.
    pub(crate) fn is_open(&self, now: Timestamp, zones: &TimeZoneDatabase) -> bool {
        let Some(zone) = time_zone(&self.zone, zones) else { return false };
        let local = zone.to_datetime(now);
        let opens_on = |day: Weekday| self.days.contains(&day.to_monday_one_offset());
        let opened_today = opens_on(local.weekday()) && local.time() >= self.from;
        if self.from < self.to {
            opened_today && local.time() < self.to
        } else {
            opened_today || opens_on(local.weekday().previous()) && local.time() < self.to
        }
    }
}
