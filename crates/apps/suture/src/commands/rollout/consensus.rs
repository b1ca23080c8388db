//! The consensus groups and the activation of a rollout: how they are shown, and the terms that are signed.

use suture_fleet_api::act::Terms;
use suture_fleet_api::view::{ActivationView, GroupView, RolloutView};
use suture_host::Failure;
use suture_rollout::{Activation, Progress, Quorum, Unit};
use suture_text::page::{INDENT, Page, Tone, listed};

/// The terms of the plan for the point that the user has typed.
pub(super) fn terms(view: &RolloutView, at: &str) -> Result<Terms, Failure> {
    let Some(ActivationView { activation, .. }) = view.activation.clone() else {
        return Err(Failure::by_target(format!("the plan of {} has no [activation]", view.summary.name))
            .with_code("conflict")
            .help("`suture rollout promote` ends its stages"));
    };
    let (position, example) = match activation.unit {
        Unit::Height | Unit::Term => (at.trim().parse().ok(), "a whole number, such as 1200"),
        Unit::Time => {
            let time = at.trim().parse::<jiff::Timestamp>().ok();
            (time.and_then(|time| time.as_second().try_into().ok()), "a time, such as 2027-01-31T17:00:00Z")
        }
    };
    let unusable = || {
        Failure::usage(format!("`{at}` is not a point of this activation")).help(format!("give {example}"))
    };
    Ok(Terms { bundle: view.bundle.clone(), activation, at: position.ok_or_else(unusable)? })
}

/// What a plan says about its activation.
pub(super) fn planned(activation: &Activation) -> String {
    let Activation { group, feature, version, unit, threshold, wait, decided_by } = activation;
    let decider = if decided_by.is_group() { "" } else { ", decided by the server" };
    let (point, units) = match unit {
        Unit::Height => ("height", "heights"),
        Unit::Term => ("term", "terms"),
        Unit::Time => ("time", "seconds"),
    };
    format!(
        "{feature} version {version} in group {group} at one {point}, \
         with {threshold} % of the voting power armed {wait} {units} before{decider}"
    )
}

/// How far an activation is, in one line.
pub(super) fn progress(view: &ActivationView) -> String {
    let Some((at, progress)) = view.at.zip(view.progress) else {
        return "no point has been named".to_owned();
    };
    let point = view.activation.unit.describe(at);
    match progress {
        Progress::Arming => format!("{} % armed for {point}", view.armed_percent.unwrap_or_default()),
        Progress::Committed => format!("approved for {point}"),
        Progress::Decided => format!("decided for {point}"),
        Progress::CallingOff => format!("{point} is being called off"),
        Progress::CalledOff => format!("{point} is called off"),
        Progress::Active => format!("active since {point}"),
    }
}

pub(super) fn activation(page: &mut Page, view: &ActivationView) {
    page.prose(INDENT, "plan:", Tone::Plain, &planned(&view.activation));
    let position = view
        .position
        .map(|position| format!("; the group is at {}", view.activation.unit.describe(position)));
    page.prose(INDENT, "now:", Tone::Strong, &(progress(view) + &position.unwrap_or_default()));
}

/// One line for a group, and with `in_full` its leaders, absent members and bands.
pub(super) fn group(page: &mut Page, group: &GroupView, done: &str, in_full: bool) {
    let GroupView { name, power, tolerated, away, patched, .. } = group;
    if group.members.is_empty() {
        return page.prose(INDENT, &format!("{name}:"), Tone::Warn, "no member has answered yet");
    }
    let kind = if group.quorum == Quorum::Bft { "BFT" } else { "majority" };
    let line = format!("{kind}, voting power {power}: {patched} {done}, {away} away, can spare {tolerated}");
    page.prose(INDENT, &format!("{name}:"), if away > tolerated { Tone::Bad } else { Tone::Plain }, &line);
    if !in_full {
        return;
    }
    let leaders: Vec<_> =
        group.members.iter().filter(|member| member.leads).map(|member| member.name.clone()).collect();
    let absent =
        group.members.iter().filter_map(|member| Some(format!("{} {}", member.name, member.away.as_ref()?)));
    for (word, tone, names) in [("leads:", Tone::Plain, leaders), ("away:", Tone::Warn, absent.collect())] {
        if !names.is_empty() {
            page.prose(2 * INDENT, word, tone, &listed(&names, 4));
        }
    }
    let reached = group.bands.iter().rposition(|band| band.from <= *patched);
    for (index, band) in group.bands.iter().enumerate() {
        let (mark, tone) = if Some(index) == reached { (">", Tone::Strong) } else { (" ", Tone::Faint) };
        page.prose(2 * INDENT, &format!("{mark} from {} {done},", band.from), tone, &band.meaning);
    }
}
