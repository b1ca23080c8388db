//! Holds a plan against the fleet and the clock, and shows its gates and windows as they are understood.

use std::path::Path;

use jiff::Timestamp;
use serde_json::{Value, json};
use suture_fleet::gates::{Fit, PlanFile};
use suture_fleet::report::words;
use suture_fleet_api::view::FleetView;
use suture_host::Failure;
use suture_rollout::Action;
use suture_text::page::{INDENT, Page, Tone};

use crate::args::rollout::FitArgs;

/// An error lists at most this many findings.
const FINDINGS_MAX: usize = 8;

pub(super) fn unusable(path: &Path) -> Failure {
    Failure::usage(format!("the plan `{}` can't be used", path.display()))
        .help("see `suture help plan-format`")
}

pub(super) fn check_deadline(path: &Path, file: &PlanFile, now: Timestamp) -> Result<(), Failure> {
    match file.plan("", None).deadline {
        Some((at, _)) if at <= now => Err(unusable(path)
            .why(&format!("the deadline {at} has passed"))
            .help("give a later one, or none")),
        _ => Ok(()),
    }
}

/// Refuses a plan that doesn't fit the fleet. Otherwise only warnings are left.
pub(super) fn hold(path: &Path, file: &PlanFile, fleet: &FleetView, args: &FitArgs) -> Result<Fit, Failure> {
    let mut fit = file.fit(fleet);
    if args.nodes_to_come {
        fit.warnings.append(&mut fit.unknown);
    }
    let mut findings = [&fit.unknown[..], &fit.mistakes].concat();
    if findings.is_empty() {
        return Ok(fit);
    }
    let more = findings.len().saturating_sub(FINDINGS_MAX);
    findings.truncate(FINDINGS_MAX);
    findings.extend((more > 0).then(|| format!("And {more} more")));
    let help = if fit.unknown.is_empty() {
        "correct the plan; see `suture help plan-format`"
    } else {
        "correct the plan, or give --nodes-to-come if nodes that join later will have these names"
    };
    let what = format!("the plan `{}` doesn't fit the fleet", path.display());
    Err(Failure::usage(what).why(&findings.join(". ")).help(help))
}

pub(super) fn response(action: Action) -> &'static str {
    match action {
        Action::Tell => "the server warns",
        Action::Hold => "the rollout waits for an operator",
        Action::RollBack => "the patch is rolled back",
    }
}

pub(super) fn understood(file: &PlanFile, fit: &Fit) -> Value {
    let gates: serde_json::Map<_, _> =
        fit.gates.iter().map(|(name, rule)| (name.clone(), json!(rule))).collect();
    let (time, action) = file.watch();
    json!({ "gates": gates, "windows": file.window_words(), "watch": { "seconds": time.as_secs(), "action": action } })
}

pub(super) fn show(page: &mut Page, file: &PlanFile, fit: &Fit) {
    page.heading("Gates");
    if fit.gates.is_empty() {
        page.prose(INDENT, "none:", Tone::Warn, "a patch that is slow or causes errors will not be detected");
    }
    let plan = file.plan("", None);
    for (name, rule) in &fit.gates {
        page.prose(
            INDENT,
            "-",
            Tone::Plain,
            &format!("{name} {rule}; then {}", response(plan.gates[name].action)),
        );
    }
    let (time, action) = file.watch();
    if !time.is_zero() {
        let line = format!(
            "after the last stage they continue for {}; at most, {}",
            words::time(time),
            response(action)
        );
        page.prose(INDENT, "-", Tone::Plain, &line);
    }
    if !plan.windows.is_empty() {
        page.heading("Windows");
    }
    for window in file.window_words() {
        page.prose(INDENT, "-", Tone::Plain, &window);
    }
}
