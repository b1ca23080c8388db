//! Takes errors apart. `downcast` dropped the rest of a report as the wrong type.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use eyre::WrapErr;

pub struct Service {
    last: eyre::Report,
}

impl Service {
    pub fn start() -> Self {
        Self { last: eyre::eyre!("none yet") }
    }

    pub fn serve(&mut self, number: u64) {
        let report = eyre::Report::new(std::fmt::Error).wrap_err(format!("request {number}"));
        assert!(!std::mem::replace(&mut self.last, report).to_string().is_empty());
    }
}

#[derive(Debug)]
struct Held(Arc<()>);

impl std::fmt::Display for Held {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{:?}", self.0)
    }
}

impl std::error::Error for Held {}

pub fn probe() -> String {
    let (witness, context) = (Arc::new(()), Arc::new(String::from("context")));
    // Further references keep the wrong `drop` from freeing anything.
    std::mem::forget((Arc::clone(&witness), Arc::clone(&context)));
    let report = Err::<(), _>(Held(Arc::clone(&witness))).wrap_err(Named(Arc::clone(&context))).unwrap_err();
    let taken = report.downcast::<Held>().is_ok();
    format!("taken: {taken}, contexts dropped: {}", DROPPED.swap(0, Relaxed))
}

static DROPPED: AtomicUsize = AtomicUsize::new(0);

struct Named(Arc<String>);

impl std::fmt::Display for Named {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(out)
    }
}

impl Drop for Named {
    fn drop(&mut self) {
        DROPPED.fetch_add(1, Relaxed);
    }
}
