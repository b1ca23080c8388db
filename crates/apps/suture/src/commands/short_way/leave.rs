//! `suture leave`.

use std::collections::BTreeSet;

use serde::Serialize;
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, listed};
use suture_workflow::leave::{Action, Departure, Entry, Notice, Outcome, Protection, Request};

use super::verdicts::line;
use crate::args::short_way::LeaveArgs;
use crate::commands::connection::document;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Answer<'a> {
    #[serde(flatten)]
    departure: &'a Departure,
    dry_run: bool,
    /// Whether the machine was changed.
    left: bool,
}

pub(crate) fn run(args: &LeaveArgs, console: &Console) -> Result<Exit, Failure> {
    let request = Request { revert: args.revert, members: args.members };
    let planned = request.survey()?;
    if args.dry_run || !planned.changes_anything() {
        let answer = Answer { departure: &planned, dry_run: args.dry_run, left: false };
        console.answer(&document(answer), |look| plan(&planned, look))?;
        return Ok(if planned.obstacles.is_empty() { Exit::Done } else { Exit::TargetRefused });
    }
    planned.require_possible()?;
    if !console.is_json() {
        console.print(&plan(&planned, &console.look()))?;
    }
    let question = if planned.node.is_some() {
        "Leave the fleet, and remove these files?"
    } else {
        "Remove these files?"
    };
    if !super::confirm(question, args.yes, console)? {
        console.note("nothing was changed");
        return Ok(Exit::Usage);
    }
    let done = request.carry_out(console)?;
    console.answer(&document(Answer { departure: &done, dry_run: false, left: true }), |look| {
        result(&done, look)
    })?;
    Ok(if matches!(done.server, Some(Notice::NotRetired { .. })) { Exit::Failed } else { Exit::Done })
}

fn protection(page: &mut Page, patch: &Protection) {
    let rollout = patch.rollout.as_ref().map_or_default(|name| format!(" (rollout {name})"));
    page.prose(INDENT, "", Tone::Plain, &format!("{}{rollout}", patch.title));
    if !patch.vulnerabilities.is_empty() {
        line(page, "  closes", Tone::Faint, &Vec::from_iter(patch.vulnerabilities.clone()).join(", "));
    }
    let places: Vec<_> = patch
        .processes
        .iter()
        .map(|(name, pids)| {
            format!("{name} ({})", listed(&pids.iter().map(i32::to_string).collect::<Vec<_>>(), 4))
        })
        .collect();
    if !places.is_empty() {
        line(page, "  in", Tone::Faint, &places.join(", "));
    }
    let (tone, text) = match patch.outcome {
        Outcome::UntilRestart if places.is_empty() => {
            (Tone::Warn, "no process runs it now, and none that starts later gets it")
        }
        Outcome::UntilRestart => {
            (Tone::Warn, "the patch stays on, unmonitored, and is lost at the next restart")
        }
        Outcome::Reverted => (Tone::Bad, "the patch is reverted, and the processes are vulnerable at once"),
        Outcome::StaysInstalled => {
            (Tone::Good, "the full update stays installed, and Suture can no longer roll it back")
        }
        Outcome::Unknown => (Tone::Bad, "its bundle can't be read; `suture ps` shows the patches that run"),
    };
    line(page, "  then", tone, text);
    if let Some(warning) = patch.warning {
        line(page, "  warning", Tone::Bad, &format!("{warning}; start only a build with the fix"));
    }
}

fn files(page: &mut Page, heading: &str, entries: &[Entry], is_kept: bool) {
    let text = |entry: &Entry| {
        let restored =
            if entry.action == Action::Restore { "; the package's version is restored" } else { "" };
        let saved =
            entry.saved_as.as_ref().map(|copy| format!("; your changes are saved as {}", copy.display()));
        format!("{}{restored}{}", entry.why, saved.unwrap_or_default())
    };
    let chosen = entries.iter().filter(|entry| (entry.action == Action::Keep) == is_kept);
    let texts: Vec<_> = chosen.map(|entry| (entry.path.as_path(), text(entry))).collect();
    if !texts.is_empty() {
        page.heading(heading);
        let rows: Vec<_> = texts.iter().map(|(path, text)| (*path, text.as_str())).collect();
        super::paths(page, &rows, if is_kept { Tone::Faint } else { Tone::Plain });
    }
}

fn plan(departure: &Departure, look: &Look) -> String {
    let mut page = Page::new(*look);
    if !departure.changes_anything() {
        page.line("This machine has nothing of `suture join` or `suture fix` to remove.");
        files(&mut page, "Kept", &departure.files, true);
        return page.finish();
    }
    page.heading("Protection that will be lost");
    if departure.patches.is_empty() {
        page.prose(INDENT, "", Tone::Plain, "No patch of `suture fix` or of a fleet is on.");
    }
    for patch in &departure.patches {
        protection(&mut page, patch);
    }
    if let Some(node) = &departure.node {
        page.heading("Fleet");
        let text = format!(
            "The server retires {node}, and records that in its audit log. No rollout or rollback reaches this machine any more, and `suture exposure` no longer counts it."
        );
        page.prose(INDENT, "", Tone::Plain, &text);
    }
    if !departure.groups.is_empty() {
        let text = format!(
            "While this machine is a member of {}, rollouts to the other members may wait, because no agent reports for it.",
            listed(&departure.groups, 4)
        );
        page.prose(INDENT, "warning:", Tone::Warn, &text);
    }
    if !departure.units.is_empty() {
        page.heading("To be stopped and disabled");
        page.prose(INDENT, "", Tone::Plain, &departure.units.join(", "));
    }
    files(&mut page, "To be removed", &departure.files, false);
    files(&mut page, "To be kept", &departure.files, true);
    if !departure.obstacles.is_empty() {
        page.heading("This machine can't leave now");
    }
    for obstacle in &departure.obstacles {
        line(&mut page, "why", Tone::Bad, &obstacle.why);
        line(&mut page, "  next", Tone::Faint, &obstacle.help);
    }
    page.finish()
}

fn result(departure: &Departure, look: &Look) -> String {
    let (mut page, node) = (Page::new(*look), clean(departure.node.as_deref().unwrap_or("the node")));
    page.heading(&match departure.server {
        Some(Notice::Retired) => {
            format!("This machine has left its fleet, and the server has retired {node}")
        }
        Some(Notice::Cloned) => {
            format!("This machine has left its fleet, and its clone keeps the name {node}")
        }
        Some(Notice::NotRetired { .. }) => {
            format!("The files are removed, but the server has not confirmed that {node} is retired")
        }
        None => "The files are removed".to_owned(),
    });
    if let Some(Notice::NotRetired { why, command }) = &departure.server {
        line(&mut page, "why", Tone::Bad, why);
        line(
            &mut page,
            "next",
            Tone::Warn,
            "Rollouts may wait for the node until somebody who is logged in runs:",
        );
        page.line(&format!("{:14}{}", "", clean(command)));
    }
    let staying = departure
        .patches
        .iter()
        .filter(|patch| patch.outcome == Outcome::UntilRestart && !patch.processes.is_empty());
    let ids: BTreeSet<_> = staying.clone().flat_map(|patch| patch.vulnerabilities.clone()).collect();
    let names: BTreeSet<_> = staying.flat_map(|patch| patch.processes.keys().cloned()).collect();
    if !names.is_empty() {
        let reopened = if ids.is_empty() {
            String::new()
        } else {
            format!(", or a restart reopens {}", listed(&Vec::from_iter(ids), 4))
        };
        let text = format!(
            "Patches stay on in {}. Install the fixed versions{reopened}.",
            listed(&Vec::from_iter(names), 4)
        );
        page.prose(INDENT, "", Tone::Warn, &text);
        if departure.node.is_some() {
            let text = "A rollback can't reach this machine while it is outside the fleet. `sudo suture revert --all` removes the patches.";
            page.prose(INDENT, "", Tone::Warn, text);
        }
    }
    page.finish()
}
