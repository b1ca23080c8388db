//! A replica while it leads: restores the fleet from the log, and commits what changes.

mod requests;
mod signers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use suture_audit_log::{SignedCheckpoint, Signer as _};
use suture_fleet::{Facilities, Fleet};
use suture_fleet_api::node::{DesiredState, Peer};
use suture_fleet_store::{Error as StoreError, Lease, Store};
use suture_host::audit::log_key::LogKey;
use suture_rollout::Term;
use tokio::sync::watch;

use crate::bundles::Bundles;
use crate::journal::Journal;
use crate::trust::Trust;

/// Another replica takes over this long after the last renewal.
const LEASE_LIFE: Duration = Duration::from_millis(2500);
const RENEW_EVERY: Duration = Duration::from_millis(500);
const ENTRIES_PER_READ: usize = 5000;

/// What a replica keeps from one term to the next.
pub(crate) struct Replica {
    /// Its name in the lease.
    pub(crate) holder: String,
    /// Where other replicas reach it.
    pub(crate) address: String,
    pub(crate) store: Store,
    pub(crate) key: LogKey,
    pub(crate) trust: Trust,
    pub(crate) facilities: Facilities,
    pub(crate) bundles: Bundles,
    /// The entries that the database had confirmed when this replica last led.
    pub(crate) confirmed: Vec<Vec<u8>>,
}

impl Replica {
    pub(crate) fn lease(&mut self) -> Result<Lease, StoreError> {
        self.store.lease(&self.holder, &self.address, LEASE_LIFE)
    }
}

/// Why a replica stops leading.
pub(crate) enum Interruption {
    /// It tries again.
    Passing(String),
    /// The stored log can't be trusted, so the server ends.
    DamagedLog(String),
}

impl From<StoreError> for Interruption {
    fn from(error: StoreError) -> Self {
        Self::Passing(error.to_string())
    }
}

pub(crate) struct Leader<'a> {
    pub(crate) replica: &'a mut Replica,
    pub(crate) fleet: Fleet,
    pub(crate) journal: Journal,
    lease: Term,
    renewed: Instant,
    began: Instant,
    /// How many entries of the journal the database has.
    stored: usize,
    /// The nodes that have asked for their desired state.
    listeners: BTreeMap<String, (Peer, watch::Sender<Arc<DesiredState>>)>,
}

impl<'a> Leader<'a> {
    pub(crate) fn begin(replica: &'a mut Replica, lease: Term) -> Result<Self, Interruption> {
        // No checkpoint is a single line, so this signature is known only to those who have the key.
        let secret = replica
            .key
            .sign(b"seal of positions")
            .map_err(|error| Interruption::Passing(error.to_string()))?;
        let mut leader = Self {
            fleet: Fleet::new(replica.facilities.clone(), &secret),
            replica,
            journal: Journal::default(),
            lease,
            renewed: Instant::now(),
            began: Instant::now(),
            stored: 0,
            listeners: BTreeMap::new(),
        };
        leader.load()?;
        leader.restore_lost()?;
        leader.fleet.restore_gates(|key| leader.replica.store.get(key))?;
        leader.replica.bundles.forget_decisions();
        leader.set_time();
        leader.fleet.lead(&leader.replica.address, lease);
        leader.commit()?;
        leader.replica.confirmed = Vec::new();
        Ok(leader)
    }

    fn load(&mut self) -> Result<(), Interruption> {
        let damaged = Interruption::DamagedLog;
        let Some(text) = self.replica.store.checkpoint()? else { return Ok(()) };
        let signed = SignedCheckpoint::parse(text.as_bytes()).map_err(|error| damaged(error.to_string()))?;
        if signed.checkpoint().origin != self.replica.key.name() {
            return Err(damaged("it is that of another fleet".to_owned()));
        }
        while let left @ 1.. = signed.checkpoint().size - self.journal.size() {
            let entries =
                self.replica.store.entries(self.journal.size(), ENTRIES_PER_READ.min(left as usize))?;
            // This also notices a fail-over between two reads.
            self.renew()?;
            if entries.is_empty() {
                return Err(damaged(format!("its last {left} entries are missing")));
            }
            entries.into_iter().try_for_each(|entry| self.replay(entry))?;
        }
        if self.journal.checkpoint(&self.replica.key).map_err(Interruption::Passing)? != signed {
            return Err(damaged("its entries are not those that this server's key has signed".to_owned()));
        }
        self.stored = self.journal.entries.len();
        Ok(())
    }

    fn replay(&mut self, entry: Vec<u8>) -> Result<(), Interruption> {
        let index = self.journal.size();
        let damaged = |why: &str| Interruption::DamagedLog(format!("entry {index}: {why}"));
        let (at, record) = self.journal.load(entry).map_err(|why| damaged(&why))?;
        self.fleet.replay(at, &record).ok_or_else(|| damaged("it doesn't fit those before it"))
    }

    /// Gives a promoted standby the entries that only the old primary had, unless the log has gone on without them.
    fn restore_lost(&mut self) -> Result<(), Interruption> {
        let lost =
            self.replica.confirmed.strip_prefix(self.journal.entries.as_slice()).unwrap_or_default().to_vec();
        if !lost.is_empty() {
            tracing::warn!(entries = lost.len(), "the database has lost entries, which are stored again");
            self.replica.bundles.store_again(&mut self.replica.store, self.lease)?;
        }
        lost.into_iter().try_for_each(|entry| self.replay(entry))
    }

    pub(crate) fn set_time(&mut self) {
        self.fleet.set_time(Timestamp::now(), self.began.elapsed());
    }

    fn renew(&mut self) -> Result<(), Interruption> {
        self.renewed = Instant::now();
        match self.replica.lease()? {
            Lease::Mine(term) if term == self.lease => Ok(()),
            _ => Err(Interruption::Passing("the lease has ended".to_owned())),
        }
    }

    /// Stores the new records, and only then tells the nodes.
    pub(crate) fn commit(&mut self) -> Result<(), Interruption> {
        if self.renewed.elapsed() >= RENEW_EVERY {
            self.renew()?;
        }
        let (now, first) = (Timestamp::now(), self.stored as u64);
        for record in self.fleet.take_records() {
            self.journal.add(now, &record).map_err(Interruption::Passing)?;
        }
        if first < self.journal.size() {
            let checkpoint =
                self.journal.checkpoint(&self.replica.key).map_err(Interruption::Passing)?.to_string();
            self.replica.store.append(
                self.lease,
                first,
                &self.journal.entries[self.stored..],
                &checkpoint,
            )?;
            self.stored = self.journal.entries.len();
        }
        self.publish();
        for line in self.journal.lines_from(first) {
            let text = suture_text::page::clean(&line.text);
            tracing::info!(entry = line.index, kind = line.kind, rollout = line.rollout, "{text}");
        }
        Ok(())
    }

    fn publish(&mut self) {
        for node in self.fleet.take_changed() {
            let Some((peer, listener)) = self.listeners.get(&node) else { continue };
            if self.fleet.admit(peer).is_err() {
                self.listeners.remove(&node);
                continue;
            }
            let desired = self.fleet.desired(&node);
            if listener.borrow().version != desired.version {
                listener.send_replace(Arc::new(desired));
            }
        }
    }

    pub(crate) fn save_gates(&mut self) -> Result<(), StoreError> {
        self.fleet
            .save_gates()
            .iter()
            .try_for_each(|(key, saved)| self.replica.store.put(self.lease, key, saved))
    }

    pub(crate) fn end(mut self) {
        self.journal.entries.truncate(self.stored);
        self.replica.confirmed = self.journal.entries;
    }
}
