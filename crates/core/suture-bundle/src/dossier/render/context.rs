//! The values of the templates.

use serde::Serialize;

use super::Rendering;
use crate::dossier::Stated;
use crate::dossier::model::Answers;

/// All values that a template can use.
#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a question that a template asks")]
pub(super) struct Context<'a> {
    #[serde(flatten)]
    answers: &'a Answers,
    deltas: Vec<Patch<'a>>,
    source: &'a str,
    bundle: &'a str,
    /// Whether any build has a path to marked code.
    is_critical: bool,
    is_replicated: bool,
    is_update: bool,
    /// Why a full update can't be taken back; empty if it can.
    one_way: &'static str,
    left_open: Vec<String>,
    has_hooks: bool,
    has_live_data: bool,
}

/// A delta with the short ids that commands use.
#[derive(Serialize)]
struct Patch<'a> {
    #[serde(flatten)]
    stated: &'a Stated,
    /// The beginning of its id.
    short_id: &'a str,
    /// The beginning of the old build's id, as `suture ps` shows it.
    short_build_id: String,
}

pub(super) fn context<'a>(rendering: &Rendering<'a>) -> Context<'a> {
    let answers = &rendering.dossier.answers;
    let any = |of: fn(&Stated) -> bool| answers.delta.iter().any(of);
    Context {
        answers,
        deltas: answers.delta.iter().map(patch).collect(),
        source: rendering.source,
        bundle: rendering.bundle,
        is_critical: any(|delta| !delta.critical.is_empty()),
        is_replicated: answers.case.consensus_class.trim() == "replicated",
        is_update: answers.is_update(),
        one_way: answers.method().why_one_way().unwrap_or_default(),
        left_open: Vec::from_iter(answers.left_open()),
        has_hooks: any(|delta| !delta.hooks.is_empty()),
        has_live_data: any(Stated::has_live_data),
    }
}

/// Digits of a build-id that `suture ps` shows.
const BUILD_ID_DIGITS: usize = 12;

fn patch(stated: &Stated) -> Patch<'_> {
    Patch {
        stated,
        short_id: stated.short_id(),
        short_build_id: stated.old_build_id.chars().take(BUILD_ID_DIGITS).collect(),
    }
}
