//! Plan files, and what services tell the agent about themselves.

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet::gates::{Arms, Gates, History, PlanFile};
use suture_signals::exposition::Selector;
use suture_signals::resp::Reply;

/// Parses a plan, and runs its gates without data.
///
/// # Panics
/// If a gate decides anything, its state doesn't round-trip, or an error has no line.
pub fn plan_read(file: &[u8]) {
    let text = String::from_utf8_lossy(file);
    let plan = match PlanFile::parse(&text) {
        Ok(plan) => plan,
        Err(error) => return assert!((1..=text.lines().count() + 1).contains(&error.line)),
    };
    let (mut gates, mut restored) = (Gates::new(&plan), Gates::new(&plan));
    let arms = Arms { stage: 0, canary: vec!["a"], control: vec!["b"], ..Arms::default() };
    for (_, verdict) in gates.tick(Duration::ZERO, Timestamp::UNIX_EPOCH, &History::default(), &arms) {
        assert!(matches!(verdict, suture_rollout::judge::Verdict::Wait(_)));
    }
    restored.restore(&gates.save());
    assert!(restored.views().iter().zip(gates.views()).all(|(new, old)| new.text == old.text));
}

/// Reads the bytes as a reply of Redis, and as a line with a selector before a page of metrics.
///
/// # Panics
/// If a page gives more series than it has lines.
pub fn signal_texts(file: &[u8]) {
    let _ = Reply::read(file);
    let text = String::from_utf8_lossy(file);
    let (selector, page) = text.split_once('\n').unwrap_or_default();
    if let Ok(series) = Selector::parse(selector).and_then(|selector| selector.select(page)) {
        assert!(series.len() <= page.lines().count());
    }
}
