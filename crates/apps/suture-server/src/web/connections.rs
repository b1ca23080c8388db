//! Bounds the open connections of anonymous clients and of each node, by closing the oldest.
//!
//! Addresses play no part: agents, operators and anonymous clients may share one.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// How long a new connection is safe at least. Without it, agents that return together would close
/// each other's handshakes.
pub(crate) const GRACE: Duration = Duration::from_secs(1);
/// More places give slow clients more time, as long as this many can change hands in each [`GRACE`].
const TURNOVER: usize = 1024;
/// An agent needs two, and a few more while it fetches files and renews its certificate.
const PER_NODE_MAX: usize = 16;

/// Whose limit a connection counts against.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Owner {
    Anonymous,
    /// The machine with this enrollment or name.
    Node(String),
    /// An operator has used it, or it is passed to the leader, which applies the limits.
    Unlimited,
}

/// For each owner the connections by rising number, with the time of arrival and the signal to close.
type Open = HashMap<Owner, BTreeMap<u64, (Instant, Arc<Notify>)>>;

/// The open connections of one listener.
#[derive(Default)]
pub(crate) struct Connections {
    open: Mutex<Open>,
    next: AtomicU64,
}

impl Connections {
    /// Counts a new connection as anonymous.
    pub(crate) fn admit(self: &Arc<Self>) -> Slot {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let close = Arc::new(Notify::new());
        lock(&self.open).entry(Owner::Anonymous).or_default().insert(number, (Instant::now(), close.clone()));
        Slot { all: self.clone(), number, close, owner: Mutex::new(Owner::Anonymous) }
    }

    /// How many files they have open. The listener holds one reference, and each file another.
    pub(crate) fn files(self: &Arc<Self>) -> usize {
        Arc::strong_count(self) - 1
    }

    /// Waits until fewer than `limit` connections are anonymous.
    pub(crate) async fn make_room(&self, limit: usize) {
        while lock(&self.open).get(&Owner::Anonymous).is_some_and(|open| open.len() >= limit) {
            self.evict_or_wait(GRACE * limit.div_ceil(TURNOVER) as u32).await;
        }
    }

    /// Closes the oldest anonymous connection. Waits a moment if none has had its time.
    pub(crate) async fn evict_or_wait(&self, grace: Duration) {
        let oldest = lock(&self.open)
            .get_mut(&Owner::Anonymous)
            .and_then(BTreeMap::first_entry)
            .filter(|oldest| oldest.get().0.elapsed() >= grace)
            .map(|oldest| oldest.remove().1);
        match oldest {
            Some(close) => close.notify_one(),
            None => sleep(Duration::from_millis(10)).await,
        }
    }
}

/// The place of one connection. Dropping it frees the place.
pub(crate) struct Slot {
    all: Arc<Connections>,
    number: u64,
    close: Arc<Notify>,
    owner: Mutex<Owner>,
}

impl Slot {
    /// Counts a further file until the result is dropped.
    pub(crate) fn second_file(&self) -> Arc<Connections> {
        self.all.clone()
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        *lock(&self.owner) == Owner::Anonymous
    }

    /// Gives the connection to the first owner who proves who they are.
    pub(crate) fn assign(&self, owner: Owner) {
        let mut open = lock(&self.all.open);
        let Some(entry) = open.get_mut(&Owner::Anonymous).and_then(|open| open.remove(&self.number)) else {
            return;
        };
        let theirs = open.entry(owner.clone()).or_default();
        if owner != Owner::Unlimited
            && theirs.len() >= PER_NODE_MAX
            && let Some((_, (_, close))) = theirs.pop_first()
        {
            close.notify_one();
        }
        theirs.insert(self.number, entry);
        *lock(&self.owner) = owner;
    }

    /// Waits until a newer connection needs the place.
    pub(crate) async fn evicted(&self) {
        self.close.notified().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let (mut open, owner) = (lock(&self.all.open), lock(&self.owner));
        if let Some(theirs) = open.get_mut(&owner) {
            theirs.remove(&self.number);
            if theirs.is_empty() {
                open.remove(&owner);
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
