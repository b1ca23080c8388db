//! Remembers why the last build of an update has left vulnerabilities open. It never prevents the next build.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use suture_host::Failure;
use suture_proposal::update::{Fate, Fates, Update};

use crate::machine::write;

const FILE: &str = "/var/lib/suture/fix/refused.json";

/// The reasons by the ids of vulnerabilities.
pub type Reasons = BTreeMap<String, String>;

/// The last attempt for each subject.
#[derive(Default, Serialize, Deserialize)]
struct Attempts(BTreeMap<String, Attempt>);

#[derive(Serialize, Deserialize)]
struct Attempt {
    /// Its version and its builds. The reasons say nothing about others.
    inputs: Vec<String>,
    reasons: Reasons,
}

fn inputs(update: &Update) -> Vec<String> {
    [update.to.clone()].into_iter().chain(update.builds()).collect()
}

/// If the file is lost, the next build finds the reasons again.
fn read() -> Attempts {
    std::fs::read(FILE).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

pub(super) fn of(update: &Update) -> Reasons {
    let attempt = read().0.remove(&update.subject).filter(|attempt| attempt.inputs == inputs(update));
    attempt.map(|attempt| attempt.reasons).unwrap_or_default()
}

pub(super) fn remember(update: &Update, fates: &Fates) -> Result<(), Failure> {
    let reason = |(id, fate): (&String, &Fate)| match fate {
        Fate::Open(why) => Some((id.clone(), why.clone())),
        _ => None,
    };
    let (mut attempts, reasons) = (read(), fates.iter().filter_map(reason).collect());
    attempts.0.insert(update.subject.clone(), Attempt { inputs: inputs(update), reasons });
    write(Path::new(FILE), 0o644, serde_json::json!(attempts).to_string())
}
