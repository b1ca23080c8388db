//! Saves a fleet that has only replayed records, so that the next start needn't replay them again.
//!
//! The encoding follows the types, and so holds for one build. It is CBOR, whose maps take any key.

use jiff::tz::TimeZoneDatabase;

use super::{Facilities, Fleet};

pub(super) fn no_facilities() -> Facilities {
    Facilities { zones: TimeZoneDatabase::none(), balancer: false, prometheus: false, alertmanager: false }
}

impl Fleet {
    /// The state. Take it only from a fleet that has never led: reports and timers don't belong in it.
    pub fn snapshot(&self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        ciborium::into_writer(self, &mut bytes).map_err(|error| error.to_string())?;
        Ok(bytes)
    }

    /// The fleet that a snapshot of this build holds, with the facilities and the secret of this one.
    pub fn restored(&self, snapshot: &[u8]) -> Result<Self, String> {
        let mut fleet: Self = ciborium::from_reader(snapshot).map_err(|error| error.to_string())?;
        let zones = &self.facilities.zones;
        fleet.facilities = self.facilities.clone();
        fleet.terms.key = self.terms.key.clone();
        fleet.drills.set_zones(zones.clone());
        for rollout in &mut fleet.rollouts {
            rollout.machine.set_zones(zones.clone());
        }
        Ok(fleet)
    }
}
