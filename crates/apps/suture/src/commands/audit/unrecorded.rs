//! Reports operations that ended without being recorded, and pending records that can't be read.
//! The next operation adds the readable ones to the log.

use std::path::Path;

use serde::Serialize;
use suture_audit_log::Time;
use suture_audit_store::{Noted, Settings};
use suture_host::audit::record::UNUSABLE_HELP;
use suture_text::page::Page;

use crate::console::Console;

/// Everything that is missing from the log.
#[derive(Default, Serialize)]
pub(super) struct Waiting {
    /// Operations that the next operation will add.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unrecorded: Vec<Unrecorded>,
    /// Pending records that can't be added.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unusable: Vec<Unusable>,
    /// The successor of this log, which receives the operations instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    successor: Option<String>,
}

#[derive(Serialize)]
struct Unrecorded {
    act: String,
    /// The actor.
    by: String,
    begun: Time,
    /// `None` if the end was not observed.
    ended: Option<Time>,
}

#[derive(Serialize)]
struct Unusable {
    path: String,
    why: String,
    /// Path and reason in one sentence.
    #[serde(skip)]
    text: String,
}

/// Collects the pending records in `directory`. An error only prints a note, so that the log is
/// still shown.
pub(super) fn of(directory: &Path, console: &Console) -> Waiting {
    let successor = Settings::read(directory).ok().and_then(|settings| settings.successor);
    match suture_audit_store::cut_short(directory) {
        Ok(waiting) => Waiting {
            unrecorded: waiting.acts.into_iter().filter_map(act).collect(),
            unusable: waiting.unusable.iter().map(unusable).collect(),
            successor,
        },
        Err(error) => {
            console.note(&format!("can't check for operations that are not recorded yet: {error}"));
            Waiting { successor, ..Waiting::default() }
        }
    }
}

fn act(noted: Noted) -> Option<Unrecorded> {
    let Noted { begun, ended, entries, .. } = noted;
    let first = entries.into_iter().next()?;
    Some(Unrecorded { act: first.act, by: first.actor.name, begun, ended })
}

fn unusable(unusable: &suture_audit_store::Unusable) -> Unusable {
    let (path, why) = (unusable.path.display().to_string(), unusable.why.clone());
    Unusable { path, why, text: unusable.to_string() }
}

/// Adds `waiting` to the page.
pub(super) fn show(waiting: &Waiting, page: &mut Page) {
    let next = waiting.successor.as_ref().map_or_else(String::new, |successor| format!(" of {successor}"));
    for Unrecorded { act, by, begun, .. } in &waiting.unrecorded {
        page.line(&format!(
            "not in the log yet: {act} by {by}, begun on {begun}; the next act{next} adds it"
        ));
    }
    for Unusable { text, .. } in &waiting.unusable {
        page.line(&format!("{text}; {UNUSABLE_HELP}"));
    }
    if let Some(successor) = &waiting.successor {
        page.line(&format!("the log {successor} follows this one, which takes no more entries"));
    }
}
