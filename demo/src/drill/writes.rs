//! A client that keeps writing new keys, and remembers those that it has seen committed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use crate::Failure;
use crate::site::Site;

const POLL: Duration = Duration::from_millis(500);
/// A write that takes more polls is given up, and doesn't count as acknowledged.
const POLLS_MAX: usize = 10;
const CHECK_MAX: Duration = Duration::from_secs(45);

/// What a group stores, through any of its members.
pub(super) trait Store: Send + Sync + 'static {
    /// Returns whether the member has taken the key.
    fn put(&self, member: usize, key: &str) -> bool;

    fn has(&self, member: usize, key: &str) -> bool;
}

/// It ends when this is dropped.
pub(super) struct Writer {
    store: Arc<dyn Store>,
    acknowledged: Arc<Mutex<Vec<String>>>,
}

fn lock(keys: &Mutex<Vec<String>>) -> MutexGuard<'_, Vec<String>> {
    keys.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Writer {
    pub(super) fn start(store: Arc<dyn Store>, members: usize) -> Self {
        let writer = Self { store: Arc::clone(&store), acknowledged: Arc::default() };
        let keys = Arc::downgrade(&writer.acknowledged);
        thread::spawn(move || {
            for number in (0..).take_while(|_| keys.strong_count() > 0) {
                let (key, member) = (format!("drill/{number}"), number % members);
                let polls = if store.put(member, &key) { POLLS_MAX } else { 1 };
                let is_committed = (0..polls).any(|_| {
                    thread::sleep(POLL);
                    store.has(member, &key)
                });
                if let Some(keys) = keys.upgrade().filter(|_| is_committed) {
                    lock(&keys).push(key);
                }
            }
        });
        writer
    }

    /// Whether one more write gets through, and each member has all since the last [`Self::forget`].
    pub(super) fn are_all_there(
        &self,
        site: &Site,
        members: impl Iterator<Item = usize>,
        mut supervise: impl FnMut() -> Result<(), Failure>,
    ) -> bool {
        let count = || lock(&self.acknowledged).len();
        let before = count();
        if site.until("a write", CHECK_MAX, || supervise().map(|()| count() > before)).is_err() {
            return false;
        }
        let keys = lock(&self.acknowledged).clone();
        let mut open: Vec<_> = members.flat_map(|member| keys.iter().map(move |key| (member, key))).collect();
        let found = site.until("the writes", CHECK_MAX, || {
            open.retain(|(member, key)| !self.store.has(*member, key));
            supervise().map(|()| open.is_empty())
        });
        found.is_ok()
    }

    pub(super) fn forget(&self) {
        lock(&self.acknowledged).clear();
    }
}
