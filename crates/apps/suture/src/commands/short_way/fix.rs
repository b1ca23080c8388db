//! `suture fix`.

use std::collections::BTreeSet;

use serde_json::json;
use suture_host::Failure;
use suture_proposal::update::FixStatus;
use suture_text::page::{Look, Page, Tone, clean, counted, listed};
use suture_workflow::Progress;
use suture_workflow::fix::{self, Finding, Request, Restart, RestartState, Survey};
use suture_workflow::footprint::{self, Installed};
use suture_workflow::prerequisites::MissingTools;

use super::{BUILD_TIME, overview, verdicts};
use crate::args::short_way::FixArgs;
use crate::commands::connection::document;
use crate::console::{BriefProgress, Console};
use crate::exit::Exit;

#[derive(serde::Serialize)]
struct Answer<'a> {
    #[serde(flatten)]
    survey: &'a Survey,
    installs: &'a [Installed],
}

/// Does long work. Its progress has left the terminal afterwards.
fn working<T>(console: &Console, work: impl FnOnce(&dyn Progress) -> T) -> T {
    if console.is_verbose || console.is_json() { work(console) } else { work(&BriefProgress::new(console)) }
}

pub(crate) fn run(args: &FixArgs, console: &Console) -> Result<Exit, Failure> {
    let target = args.target.as_deref().map(str::trim);
    if args.undo {
        let titles =
            if args.restart { fix::undo_restarts } else { fix::undo }(target, args.dry_run, console)?;
        let verb = if args.dry_run { "would revert" } else { "reverted" };
        let text = if titles.is_empty() {
            format!("`suture fix` keeps no such {}", if args.restart { "update" } else { "patch" })
        } else {
            format!("{verb} {}", titles.join("; "))
        };
        return console
            .answer(&document(json!({ "undone": titles, "dry_run": args.dry_run })), |_| clean(&text) + "\n")
            .map(|()| Exit::Done);
    }
    if !args.dry_run {
        Request::require_ungoverned()?;
    }
    let request = Request {
        target,
        sources: &super::sources(&args.search)?,
        probation: args.probation,
        members: args.members,
        again: args.again,
        rehearses: !args.no_rehearsal,
        restarts: args.restart || args.restart_with.is_some(),
    };
    let mut survey = working(console, |progress| request.survey(progress))?;
    let due = survey.updates.iter().filter(|own| own.is_due()).count();
    let mut installs = if due > 0 { footprint::of_fix(&request.sources.cache) } else { Vec::new() };
    if due > 0 && !args.dry_run {
        if !console.is_json() {
            let mut page = if console.is_verbose {
                list(&survey, &console.look())
            } else {
                overview::preview(&survey, args.yes, &console.look())
            };
            if console.is_verbose || !args.yes {
                super::installs(&mut page, &installs);
            } else {
                overview::installs(&mut page, &installs);
            }
            console.print(&page.finish())?;
        }
        missing_tools(&survey, console);
        if !super::confirm(
            &format!(
                "{BUILD_TIME} An agent then reapplies each patch after a restart.\nBuild {}, and apply what can go live?",
                counted(due, "update")
            ),
            args.yes,
            console,
        )? {
            return Ok(Exit::NotHot);
        }
        working(console, |progress| request.carry_out(&mut survey, progress))?;
    } else {
        missing_tools(&survey, console);
    }
    let offered: Vec<_> =
        survey.restarts.iter().filter(|restart| restart.state == RestartState::Offered).map(title).collect();
    if request.restarts && !offered.is_empty() {
        if installs.is_empty() {
            installs = footprint::of_restart(&request.sources.cache);
            if !args.dry_run && !console.is_json() {
                console.preface(|page| super::installs(page, &installs));
            }
        }
        let question = format!("Restart {}? Open connections will end.", offered.join("; "));
        if !args.dry_run && super::confirm(&question, args.yes, console)? {
            working(console, |progress| {
                request.restart(&mut survey, args.restart_with.as_deref(), progress)
            })?;
        }
    }
    if !args.dry_run {
        survey.watch_unloaded(due > 0, console)?;
    }
    let planned = if args.dry_run { installs.as_slice() } else { &[] };
    console.answer(&document(Answer { survey: &survey, installs: &installs }), |look| {
        if console.is_verbose {
            text(&survey, planned, look)
        } else {
            overview::page(&survey, (&request, args), planned, look)
        }
    })?;
    Ok(if survey.is_open() {
        Exit::NotHot
    } else if survey.report.unchecked.is_empty() {
        Exit::Done
    } else {
        Exit::Failed
    })
}

fn missing_tools(survey: &Survey, console: &Console) {
    MissingTools::summary(survey.updates.iter().map(|finding| &finding.missing_tools))
        .inspect(|advice| console.note(advice));
}

fn list(survey: &Survey, look: &Look) -> Page {
    let mut page = Page::new(*look);
    let mut findings: Vec<_> = survey.updates.iter().collect();
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.update.rank()));
    for finding @ Finding { update, processes, fates, refused_before, .. } in findings {
        let places = processes.iter().map(|(name, pids)| match pids.as_slice() {
            [pid] => format!("{name} ({pid})"),
            _ => format!("{} of {name}", pids.len()),
        });
        page.heading(&clean(&format!(
            "{} {}, for {}",
            update.subject,
            update.to,
            listed(&places.collect::<Vec<_>>(), 4)
        )));
        let rows: Vec<_> = survey.report.verdicts.iter().filter(|row| finding.explains(row)).collect();
        verdicts::update(&mut page, update, fates, refused_before, &rows, "patched");
        recipes(&mut page, finding, true);
    }
    page
}

/// Names the recipes that the next build will use, because they are code for the target process.
pub(super) fn recipes(page: &mut Page, finding: &Finding, has_shipped: bool) {
    for (id, recipe) in finding.recipes.iter().filter(|(id, _)| !finding.fates.contains_key(*id)) {
        if let Some(file) = recipe
            .file
            .as_ref()
            .map(|file| file.to_string_lossy())
            .or(has_shipped.then_some("shipped".into()))
        {
            let text = format!("{id}, {file} ({}): {}", recipe.author, recipe.summary);
            verdicts::line(page, "by recipe", Tone::Warn, &text);
        }
    }
}

fn title(Restart { daemon, pids, update, .. }: &Restart) -> String {
    clean(&format!(
        "{daemon} ({}) with {}",
        listed(&pids.iter().map(i32::to_string).collect::<Vec<_>>(), 2),
        update.to
    ))
}

pub(super) fn restart(page: &mut Page, restart: &Restart) {
    page.heading(&format!("Restart of {}", restart.daemon));
    let (mark, tone, next) = match &restart.state {
        RestartState::Failed(why) => return verdicts::line(page, "failed", Tone::Bad, why),
        RestartState::Useless => return verdicts::restart(page, &restart.update, &restart.fates, ""),
        RestartState::Offered => {
            ("would close", Tone::Warn, format!("`sudo suture fix {} --restart` does it", restart.pids[0]))
        }
        RestartState::Done => (
            "closed",
            Tone::Good,
            format!("`sudo suture fix {} --undo --restart` rolls it back", restart.daemon),
        ),
    };
    verdicts::line(page, "versions", tone, &restart.update.to);
    verdicts::restart(page, &restart.update, &restart.fates, mark);
    restart.not_rehearsed.as_ref().inspect(|why| verdicts::line(page, "unrehearsed", Tone::Warn, why));
    verdicts::line(page, "  next", Tone::Faint, &next);
}

/// What the verdicts don't show.
pub(super) fn remarks(page: &mut Page, survey: &Survey) {
    let names = |all: &BTreeSet<String>| (!all.is_empty()).then(|| listed(&Vec::from_iter(all.clone()), 8));
    let left_out = names(&survey.left_out).map(|names| {
        format!(
            "These processes also have open vulnerabilities in {names}. Name the process to include them."
        )
    });
    let withdrawn = names(&survey.report.withdrawn).map(|ids| {
        format!(
            "No advisory lists {ids} any more, and the patch stays on. `sudo suture fix --undo` reverts it."
        )
    });
    for remark in left_out.iter().chain(&withdrawn) {
        page.prose(0, "", Tone::Warn, remark);
    }
}

fn text(survey: &Survey, planned: &[Installed], look: &Look) -> String {
    let mut page = list(survey, look);
    for one in &survey.restarts {
        restart(&mut page, one);
    }
    verdicts::report(&mut page, &survey.report, &|row| {
        survey.updates.iter().any(|finding| finding.explains(row))
    });
    remarks(&mut page, survey);
    if survey.updates.iter().flat_map(|own| own.fates.values()).any(|status| *status == FixStatus::Live) {
        page.gap();
        page.prose(
            0,
            "",
            Tone::Plain,
            "The patches persist across restarts. `sudo suture fix --undo` reverts them.",
        );
    }
    let packages: Vec<_> = survey.updates.iter().flat_map(|own| own.packages.clone()).collect();
    if let Some(command) = fix::upgrade_command(&packages.join(" ")).filter(|_| !packages.is_empty()) {
        page.gap();
        page.prose(
            0,
            "",
            Tone::Plain,
            "An upgrade and a restart fix these packages permanently. The upgrade may restart their daemons:",
        );
        page.line(&clean(&format!("  {command}")));
    }
    if !planned.is_empty() {
        super::installs(&mut page, planned);
    }
    page.finish()
}
