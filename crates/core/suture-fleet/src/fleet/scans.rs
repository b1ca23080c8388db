//! Keeps the last scan of the fleet. The log has its digest, and the caller stores the scan beside the log.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use suture_fleet_api::act::digest;
use suture_fleet_api::proposal::Search;
use suture_fleet_api::record::Record;
use suture_fleet_api::scan::Scan;

use super::Fleet;

const STALE_AFTER: SignedDuration = SignedDuration::from_hours(24);
/// A builder that is this late has stopped, or is in a long build. Either way it sees no new advisories.
const OVERDUE_AFTER: SignedDuration = SignedDuration::from_hours(1);
const SCAN_AGAIN: &str = "check the builder, or run `suture propose`";

/// A scan, with the time of its arrival.
#[derive(Debug)]
pub struct ReceivedScan {
    pub(super) at: Timestamp,
    pub(super) scan: Scan,
    /// It leaves out the number and age of the advisories, which change all the time.
    digest: String,
    /// The id of the vulnerability for each alias.
    ids: BTreeMap<String, String>,
}

/// The form in the database.
#[derive(Serialize, Deserialize)]
struct Stored<S> {
    at: Timestamp,
    scan: S,
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are strings")
}

impl ReceivedScan {
    /// A scan that has arrived at this time.
    pub fn new(at: Timestamp, scan: Scan) -> Self {
        let digest = digest(&json(&(&scan.files, &scan.vulnerabilities, &scan.gaps)));
        let mut ids = BTreeMap::new();
        for (id, known) in &scan.vulnerabilities {
            let aliases = known.aliases.iter().filter(|alias| !scan.vulnerabilities.contains_key(*alias));
            ids.extend(aliases.map(|alias| (alias.clone(), id.clone())));
        }
        Self { at, scan, digest, ids }
    }

    fn lifetime(&self) -> SignedDuration {
        let due = |seconds: u32| SignedDuration::from_secs(seconds.into()) + OVERDUE_AFTER;
        self.scan.interval_seconds.map_or(STALE_AFTER, due).min(STALE_AFTER)
    }

    /// The bytes for the database.
    pub fn encode(&self) -> Vec<u8> {
        json(&Stored { at: self.at, scan: &self.scan })
    }

    /// Reads those bytes. Returns `None` if they are damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().map(|Stored { at, scan }| Self::new(at, scan))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Scans {
    /// The digest of the last scan in the log.
    logged: Option<String>,
    /// The report of a builder of an earlier release, unless a scan has followed it.
    pub(super) search: Option<Search>,
    #[serde(skip)]
    pub(super) last: Option<ReceivedScan>,
}

impl Scans {
    pub(super) fn apply(&mut self, digest: &str) {
        (self.logged, self.search) = (Some(digest.to_owned()), None);
    }

    /// The id under which the scan lists a vulnerability.
    pub(super) fn id_of<'a>(&'a self, name: &'a str) -> &'a str {
        self.last.as_ref().and_then(|last| last.ids.get(name)).map_or(name, String::as_str)
    }
}

impl Fleet {
    /// Takes a scan that the caller has stored. It gets an entry in the log unless it repeats the last one.
    pub fn scanned(&mut self, by: &str, received: ReceivedScan) {
        if self.scans.logged.as_ref() != Some(&received.digest) || self.scans.search.is_some() {
            let (digest, builds) = (received.digest.clone(), received.scan.files.len());
            self.record(Record::Scanned { by: by.to_owned(), digest, builds });
        }
        self.all_changed |= match &self.scans.last {
            Some(last) => last.scan.classes != received.scan.classes,
            None => !received.scan.classes.is_empty(),
        };
        self.scans.last = Some(received);
    }

    /// Takes the stored scan after a replay, if it is the one that the log names.
    pub fn restore_scan(&mut self, stored: Option<ReceivedScan>) {
        self.scans.last = stored.filter(|stored| self.scans.logged.as_ref() == Some(&stored.digest));
    }

    pub(super) fn note_search(&mut self, acted: Record, search: &Search) {
        if self.scans.search.as_ref() != Some(search) {
            self.record(acted);
        }
    }

    /// The reasons why the last scan as a whole can't be relied on. `None` in a fleet that doesn't use scans.
    pub(super) fn scan_problems(&self) -> Option<Vec<String>> {
        let Scans { logged, search, last } = &self.scans;
        let problem = match last {
            _ if search.is_some() => {
                "the last scan came from an earlier release, which doesn't report all gaps; upgrade the builder".to_owned()
            }
            Some(last) if self.now.duration_since(last.at).abs() <= last.lifetime() => return Some(Vec::new()),
            Some(last) => format!("nobody has scanned the fleet since {:.0}; {SCAN_AGAIN}", last.at),
            None if logged.is_some() => format!("the database has lost the last scan; {SCAN_AGAIN}"),
            None if self.software.is_empty() && self.proposals.is_empty() => return None,
            None => format!("the fleet has not been scanned yet; {SCAN_AGAIN}"),
        };
        Some([problem].into_iter().chain(search.iter().flat_map(|search| search.unchecked.clone())).collect())
    }
}
