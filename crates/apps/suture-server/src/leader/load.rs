//! Restores the fleet at the beginning of a term: from what the replica has followed, from the
//! snapshot, or from all entries.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;

use suture_audit_log::{SignedCheckpoint, Signer as _};
use suture_fleet::Fleet;
use suture_rollout::Term;

use super::Interruption::{self, DamagedLog, Passing};
use super::{RENEW_EVERY, Replica};
use crate::journal::{BLOCK, Block, Journal};
use crate::snapshot::{self, Body, Replayed};

const ENTRIES_PER_READ: u64 = 4 * BLOCK;

impl Replica {
    /// The state of an empty log.
    pub(crate) fn empty(&self) -> Result<Replayed, String> {
        // No checkpoint is a single line, so this signature is known only to those who have the key.
        let secret = self.key.sign(b"seal of positions").map_err(|error| error.to_string())?;
        Ok(Replayed { journal: Journal::default(), fleet: Fleet::new(self.facilities.clone(), &secret) })
    }

    /// The state of the whole log, and the blocks that weren't read just now.
    pub(super) fn load(&mut self, lease: Term) -> Result<(Replayed, Vec<Block>), Interruption> {
        let mut replayed = self.empty().map_err(Passing)?;
        let followed = std::mem::take(&mut self.following).state;
        self.snapshot_size = 0;
        let Some(text) = self.store.checkpoint()? else { return Ok((replayed, Vec::new())) };
        let signed =
            SignedCheckpoint::parse(text.as_bytes()).map_err(|error| DamagedLog(error.to_string()))?;
        if signed.checkpoint().origin != self.key.name() {
            return Err(DamagedLog("it is that of another fleet".to_owned()));
        }
        let size = signed.checkpoint().size;
        if let Some(mut followed) = followed.filter(|followed| followed.journal.size() <= size) {
            match self.finish(&mut followed, &signed, lease) {
                Ok(()) => {
                    tracing::info!(entries = size, "the server continues from what it has followed");
                    let unchecked = followed.journal.blocks(0, size);
                    return Ok((followed, unchecked));
                }
                Err(DamagedLog(why)) => tracing::info!(why, "the log is not the one that was followed"),
                Err(passing) => return Err(passing),
            }
        }
        // At least one entry follows a snapshot, which shows that the database has the end of the log.
        let covered = size.saturating_sub(1) / BLOCK * BLOCK;
        if covered > 0 {
            match self.resume(&replayed.fleet, &signed, lease) {
                Err(DamagedLog(why)) => {
                    tracing::info!(entries = size, why, "no snapshot fits, so the whole log is read");
                }
                resumed => return resumed,
            }
        }
        self.replay(&mut replayed, covered, lease)?;
        let (mut replayed, body) = self.renewing(lease, move || {
            let body = (covered > 0).then(|| replayed.save());
            (replayed, body)
        })?;
        self.finish(&mut replayed, &signed, lease)?;
        if let Some(Err(error)) = body.map(|body| self.put_snapshot(lease, body?, covered)) {
            tracing::warn!(error, "no snapshot was stored");
        }
        Ok((replayed, Vec::new()))
    }

    fn resume(
        &mut self,
        empty: &Fleet,
        signed: &SignedCheckpoint,
        lease: Term,
    ) -> Result<(Replayed, Vec<Block>), Interruption> {
        let unfit = |why: &str| DamagedLog(why.to_owned());
        let body = self.snapshot().map_err(DamagedLog)?;
        let body = body.ok_or_else(|| unfit("this build has stored none, or it is damaged"))?;
        let mut replayed = self.renewing(lease, || Replayed::restore(&body, empty))?.map_err(DamagedLog)?;
        let covered = replayed.journal.size();
        if covered >= signed.checkpoint().size {
            return Err(unfit("the log is shorter"));
        }
        self.finish(&mut replayed, signed, lease)?;
        tracing::info!(covered, entries = replayed.journal.size(), "the server starts from a snapshot");
        self.snapshot_size = covered;
        let unread = replayed.journal.blocks(0, covered);
        Ok((replayed, unread))
    }

    /// The stored snapshot, if this build has sealed it.
    pub(crate) fn snapshot(&mut self) -> Result<Option<Body>, String> {
        let stored = self.store.get(snapshot::KEY).map_err(|error| error.to_string())?;
        Ok(stored.and_then(|bytes| Body::unseal(bytes, &self.key)))
    }

    pub(super) fn put_snapshot(&mut self, lease: Term, body: Body, size: u64) -> Result<(), String> {
        self.store.put(lease, snapshot::KEY, &body.seal(&self.key)?).map_err(|error| error.to_string())?;
        self.snapshot_size = size;
        tracing::info!(covered = size, "a snapshot is stored");
        Ok(())
    }

    /// Replays the rest of the log, and checks all of it against the checkpoint.
    fn finish(
        &mut self,
        replayed: &mut Replayed,
        signed: &SignedCheckpoint,
        lease: Term,
    ) -> Result<(), Interruption> {
        self.replay(replayed, signed.checkpoint().size, lease)?;
        if replayed.journal.checkpoint(&self.key).map_err(Passing)? != *signed {
            return Err(DamagedLog("its entries are not those that this server's key has signed".to_owned()));
        }
        Ok(())
    }

    fn replay(&mut self, replayed: &mut Replayed, size: u64, lease: Term) -> Result<(), Interruption> {
        while let left @ 1.. = size - replayed.journal.size() {
            let entries = self.store.entries(replayed.journal.size(), ENTRIES_PER_READ.min(left) as usize)?;
            // This also notices a fail-over between two reads.
            self.renew(lease)?;
            if entries.is_empty() {
                return Err(DamagedLog(format!(
                    "its entries from {} on are missing",
                    replayed.journal.size()
                )));
            }
            entries.into_iter().try_for_each(|entry| replayed.take(entry)).map_err(DamagedLog)?;
            replayed.journal.trim();
        }
        Ok(())
    }

    /// Keeps the lease during work that may outlast it. Otherwise two replicas could take it from each other for ever.
    pub(super) fn renewing<T: Send>(
        &mut self,
        lease: Term,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, Interruption> {
        thread::scope(|scope| {
            let (sender, done) = channel();
            scope.spawn(move || drop(sender.send(work())));
            loop {
                match done.recv_timeout(RENEW_EVERY) {
                    Ok(result) => return Ok(result),
                    Err(RecvTimeoutError::Timeout) => self.renew(lease)?,
                    Err(error) => return Err(Passing(error.to_string())),
                }
            }
        })
    }

    /// Gives a promoted standby the entries that only the old primary had, unless the log has gone on without them.
    pub(super) fn restore_lost(&mut self, replayed: &mut Replayed, lease: Term) -> Result<(), Interruption> {
        let lost = self.confirmed.as_ref().map_or_default(|confirmed| replayed.journal.lacking(confirmed));
        if !lost.is_empty() {
            tracing::warn!(entries = lost.len(), "the database has lost entries, which are stored again");
            self.bundles.store_again(&mut self.store, lease)?;
        }
        lost.iter().try_for_each(|entry| replayed.take(entry.clone())).map_err(DamagedLog)
    }
}
