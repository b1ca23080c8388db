//! A client that keeps writing new keys, and remembers those that it has seen committed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use super::chain::{Api, Chain, VALIDATORS};
use crate::Failure;

const POLL: Duration = Duration::from_millis(500);
/// A write that takes more polls is given up, and doesn't count as acknowledged.
const POLLS_MAX: usize = 10;
const CHECK_MAX: Duration = Duration::from_secs(45);

/// It ends when this is dropped.
pub(super) struct Writer {
    acknowledged: Arc<Mutex<Vec<String>>>,
}

fn lock(keys: &Mutex<Vec<String>>) -> MutexGuard<'_, Vec<String>> {
    keys.lock().unwrap_or_else(PoisonError::into_inner)
}

fn has(api: &Api, validator: usize, key: &str) -> bool {
    api.get(validator, &format!("keys/{key}")).is_ok_and(|value| value == key)
}

impl Writer {
    pub(super) fn start(api: Api) -> Self {
        let acknowledged = Arc::default();
        let keys = Arc::downgrade(&acknowledged);
        thread::spawn(move || {
            for number in (0..).take_while(|_| keys.strong_count() > 0) {
                let (key, validator) = (format!("drill/{number}"), number % VALIDATORS);
                let polls = if api.put(validator, &key).is_ok() { POLLS_MAX } else { 1 };
                let is_committed = (0..polls).any(|_| {
                    thread::sleep(POLL);
                    has(&api, validator, &key)
                });
                if let Some(keys) = keys.upgrade().filter(|_| is_committed) {
                    lock(&keys).push(key);
                }
            }
        });
        Self { acknowledged }
    }

    /// Whether one more write gets through, and each validator has all since the last [`Self::forget`].
    pub(super) fn are_all_there(&self, chain: &mut Chain<'_>) -> bool {
        let before = lock(&self.acknowledged).len();
        let wait = |chain: &mut Chain<'_>| -> Result<(), Failure> {
            chain.until("a write", CHECK_MAX, |_| Ok(lock(&self.acknowledged).len() > before))?;
            let keys = lock(&self.acknowledged).clone();
            let mut open: Vec<_> =
                chain.present().flat_map(|index| keys.iter().map(move |key| (index, key))).collect();
            chain.until("the writes", CHECK_MAX, |chain| {
                open.retain(|(index, key)| !has(&chain.api, *index, key));
                Ok(open.is_empty())
            })
        };
        wait(chain).is_ok()
    }

    pub(super) fn forget(&self) {
        lock(&self.acknowledged).clear();
    }
}
