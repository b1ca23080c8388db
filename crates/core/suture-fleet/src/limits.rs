//! Bounds what operators and nodes send, so that every record fits into an entry of the log.

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::BadInput;
use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::node::NodeReport;
use suture_rollout::{Membership, Node};

/// An entry has 64 KiB, and escaping can double the JSON of a record.
const JSON_BYTES_MAX: usize = 28 << 10;
const NAME_BYTES_MAX: usize = 253;
const LABELS_MAX: usize = 64;
const REASON_BYTES_MAX: usize = 1000;
const PATCHES_MAX: usize = 1000;
const UNLOADED_MAX: usize = 1_000;
const SENTENCES_MAX: usize = 16;
const SENTENCE_BYTES_MAX: usize = 400;
const TEXT_BYTES_MAX: usize = 2000;
const VERSION_BYTES_MAX: usize = 64;
const SIGNALS_MAX: usize = 32;
const SIGNAL_BYTES_MAX: usize = 64;
const MEMBERSHIPS_MAX: usize = 32;
const PEERS_MAX: usize = 2048;
const GROUP_NAME_BYTES_MAX: usize = 128;

pub(crate) fn require(holds: bool, otherwise: impl FnOnce() -> ApiError) -> Result<(), ApiError> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

/// Names stand in URLs, certificates, queries and commands of load balancers.
pub(crate) fn check_name(what: &str, name: &str) -> Result<(), ApiError> {
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    require(is_plain && name.len() <= NAME_BYTES_MAX, || {
        BadInput.because(format!(
            "`{}` can't be {what}; use up to {NAME_BYTES_MAX} letters, digits and . _ -, first a letter or digit",
            clip(name, NAME_BYTES_MAX)
        ))
    })
}

pub(crate) fn check_node(node: &Node) -> Result<(), ApiError> {
    check_name("the name of a node", &node.name)?;
    let mut texts = node.labels.keys().chain(node.labels.values()).chain(&node.groups).chain([&node.region]);
    let are_plain = texts.all(|text| text.len() <= NAME_BYTES_MAX && !text.contains(char::is_control));
    require(are_plain && node.labels.len() + node.groups.len() <= LABELS_MAX, || {
        BadInput.because(format!(
            "give at most {LABELS_MAX} labels and groups, each one line of up to {NAME_BYTES_MAX} bytes"
        ))
    })
}

pub(crate) fn check_digest(text: &str) -> Result<(), ApiError> {
    let is_hex = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    require(is_hex && text.len() == 64, || {
        BadInput
            .because("`token` is not a SHA-256; give the digest of the secret in small hexadecimal digits")
    })
}

pub(crate) fn check_reason(reason: &str) -> Result<(), ApiError> {
    require(reason.len() <= REASON_BYTES_MAX, || {
        BadInput.because(format!("the reason is longer than {REASON_BYTES_MAX} bytes; shorten it"))
    })
}

pub(crate) fn check_size(what: &str, value: &impl serde::Serialize) -> Result<(), ApiError> {
    require(serde_json::to_vec(value).is_ok_and(|json| json.len() <= JSON_BYTES_MAX), || {
        BadInput
            .because(format!("{what} takes more than {} KiB in the log; shorten it", JSON_BYTES_MAX >> 10))
    })
}

fn clip(text: &str, bytes: usize) -> String {
    let kept = text[..text.floor_char_boundary(bytes)].replace(char::is_control, " ");
    if text.len() > bytes { kept + "…" } else { kept }
}

/// One line of bounded length.
pub(crate) fn line(text: &str) -> String {
    clip(text, TEXT_BYTES_MAX)
}

fn clip_all(sentences: &mut Vec<String>) {
    let more = sentences.len().saturating_sub(SENTENCES_MAX);
    let kept = sentences.iter().take(SENTENCES_MAX).map(|text| clip(text, SENTENCE_BYTES_MAX));
    *sentences = kept.chain((more > 0).then(|| format!("and {more} more"))).collect();
}

/// A membership beyond the limits counts as unknown. A shortened one could make a group look safe.
fn trim_groups(memberships: &mut Vec<Membership>) {
    let are_too_many = memberships.len() > MEMBERSHIPS_MAX;
    memberships.truncate(MEMBERSHIPS_MAX);
    for view in memberships {
        let is_plain = |name: &String| name.len() <= GROUP_NAME_BYTES_MAX && !name.contains(char::is_control);
        let are_plain = view.peers.keys().chain([&view.group]).all(is_plain);
        view.warning = view.warning.as_ref().map(|warning| clip(warning, SENTENCE_BYTES_MAX));
        let problem = if let Some(problem) = &view.problem {
            clip(problem, SENTENCE_BYTES_MAX)
        } else if are_too_many {
            format!("the node has more than {MEMBERSHIPS_MAX} members of groups")
        } else if view.peers.len() > PEERS_MAX {
            format!("the group has more than {PEERS_MAX} members")
        } else if !are_plain {
            format!("a name in the group isn't one line of up to {GROUP_NAME_BYTES_MAX} bytes")
        } else if !view.peers.contains_key(&view.member) {
            "it isn't among the members that it lists".to_owned()
        } else {
            continue;
        };
        let group = clip(&view.group, GROUP_NAME_BYTES_MAX);
        // The rollout needs the name, to count the member as away whatever the others say.
        let member =
            Some(std::mem::take(&mut view.member)).filter(|name| view.problem.is_some() && is_plain(name));
        *view = Membership {
            group,
            member: member.unwrap_or_default(),
            problem: Some(problem),
            ..Membership::default()
        };
    }
}

fn trim_processes(groups: &mut Vec<ProcessGroup>) {
    ProcessGroup::limit(groups);
    groups.shrink_to_fit();
    groups.iter_mut().for_each(trim_group);
}

fn trim_group(group: &mut ProcessGroup) {
    group.name = clip(&group.name, VERSION_BYTES_MAX);
    group.pids.truncate(ProcessGroup::PIDS_MAX);
    for finding in group.fixes.values_mut() {
        finding.build = clip(&finding.build, NAME_BYTES_MAX);
        finding.why = finding.why.as_deref().map(|why| clip(why, SENTENCE_BYTES_MAX));
    }
}

/// Shortens a report. Refusing it could hide a crash.
pub(crate) fn trim(report: &mut NodeReport) {
    report.version = clip(&report.version, VERSION_BYTES_MAX);
    report.machine = report.machine.as_deref().map(|machine| clip(machine, SENTENCE_BYTES_MAX));
    report.patches.retain(|patch| patch.rollout.len() <= NAME_BYTES_MAX);
    report.patches.truncate(PATCHES_MAX);
    // The server keeps the last report of each instance.
    report.patches.shrink_to_fit();
    for patch in &mut report.patches {
        patch.error = patch.error.as_deref().map(line);
        patch.harm = patch.harm.as_deref().map(line);
        patch.build = patch.build.as_deref().map(line);
        patch.other_build = patch.other_build.as_deref().map(|text| clip(text, SENTENCE_BYTES_MAX));
        clip_all(&mut patch.notes);
    }
    report.signals.retain(|name| name.len() <= SIGNAL_BYTES_MAX);
    report.signals.truncate(SIGNALS_MAX);
    let unloaded = std::mem::take(&mut report.unloaded).into_iter();
    report.unloaded = unloaded.filter(|key| key.len() <= NAME_BYTES_MAX).take(UNLOADED_MAX).collect();
    if let Some(groups) = &mut report.processes {
        trim_processes(groups);
    }
    if let Some(listing) = &mut report.listing {
        listing.instances.iter_mut().for_each(|instance| trim_group(&mut instance.processes));
    }
    trim_groups(&mut report.groups);
    let stated = std::mem::take(&mut report.consensus).into_iter();
    report.consensus =
        stated.filter(|(name, _)| name.len() <= GROUP_NAME_BYTES_MAX).take(PEERS_MAX).collect();
    if let Some(audit) = &mut report.audit {
        clip_all(&mut audit.drift);
        clip_all(&mut audit.unchecked);
    }
}
