//! The verdict: hot patch or full update, with one line per reason.

use std::collections::BTreeSet;

use suture_delta::report::{Report, Verdict};

/// The end of the note on a changed type that isn't live.
pub(crate) const TRANSIENT: &str = "no value of it outlives a call";
/// The middle of the note on a changed type whose live values stay as they are.
pub const COMPATIBLE: &str = "compatible, says the author";

/// Returns the verdict for a report. A single refusal requires a full update. For a hot patch, the
/// reasons summarise replaced functions, critical paths, and functions reached only by pointer.
pub fn classify(report: &Report) -> (Verdict, Vec<String>) {
    if !report.refusals.is_empty() {
        let reason = |refusal: &suture_delta::refusal::Refusal| {
            let about =
                if refusal.symbol.is_empty() { String::new() } else { format!("{}: ", refusal.symbol) };
            format!("{}: {about}{}", refusal.code, refusal.message)
        };
        return (Verdict::FullUpdate, report.refusals.iter().map(reason).collect());
    }
    let live = if report.notes.iter().any(|note| note.ends_with(TRANSIENT)) { "live " } else { "" };
    let converted =
        (!report.converted.is_empty()).then(|| format!("hooks convert {}; ", report.converted.join(", ")));
    let compatible = match report.notes.iter().filter(|note| note.contains(COMPATIBLE)).count() {
        0 => None,
        count => Some(format!("{} {COMPATIBLE}; ", counted(count, "changed type"))),
    };
    let no = match converted.into_iter().chain(compatible).collect::<String>() {
        accepted if accepted.is_empty() => "no".to_owned(),
        accepted => accepted + "no other",
    };
    let mut reasons = vec![format!(
        "{} replaced, {} new; {no} {live}layout and no thread-local variable changes",
        counted(report.changed.len(), "function"),
        report.new.len(),
    )];
    let in_place =
        report.data.iter().filter(|change| change.action == "in-place" || change.action == "overwrite");
    match in_place.count() {
        0 => {}
        count => {
            reasons.push(format!("{} overwritten in place", counted(count, "object")));
        }
    }
    let marks: BTreeSet<&str> = report.critical.iter().map(|path| path.mark.as_str()).collect();
    for mark in marks {
        let paths: Vec<_> = report.critical.iter().filter(|path| path.mark == mark).collect();
        if let Some(nearest) = paths.iter().min_by_key(|path| (path.path.len(), &path.path)) {
            let more =
                if paths.len() > 1 { format!(", and {} more", paths.len() - 1) } else { String::new() };
            reasons.push(format!("touches {mark}: {}{more}", nearest.told(" -> ")));
        }
    }
    let is_replaced = |name: &str| report.changed.iter().any(|function| function.name == name);
    let by_pointer =
        report.impact.iter().filter(|impact| impact.only_by_pointer && is_replaced(&impact.function));
    let by_pointer = by_pointer.count();
    if by_pointer > 0 {
        let subject = counted(by_pointer, "replaced function");
        reasons.push(format!("{subject} called by pointer only, from where can't be said"));
    }
    (Verdict::Hot, reasons)
}

fn counted(count: usize, what: &str) -> String {
    if count == 1 { format!("1 {what} is") } else { format!("{count} {what}s are") }
}
