//! The short answer of `suture fix`: the worst vulnerabilities, as many as fit on one screen, and one next command.

use std::collections::BTreeSet;

use suture_fleet_api::exposure::PatchEvidence;
use suture_fleet_api::scan::ScanVerdict;
use suture_proposal::update::FixStatus;
use suture_text::page::{INDENT, Look, Page, Tone, clean, counted, listed, paint};
use suture_workflow::fix::{Finding, Request, RestartState, Survey};
use suture_workflow::footprint::Installed;
use suture_workflow::patches::Sources;
use suture_workflow::scan::report::Row;

use super::{fix, story, verdicts};
use crate::args::short_way::{FixArgs, SearchArgs};

/// A terminal of the usual 24 lines also shows the command, the start of the work and the next prompt.
const SCREEN_LINES: usize = 20;
/// The table keeps this many lines, however long the rest is.
const TABLE_LINES_MIN: usize = 8;
/// For output that goes to a file.
const WIDTH: usize = 120;
const GAPS_MAX: usize = 3;
const HEAD: [&str; 6] = ["STATE", "VULNERABILITY", "SEVERITY", "PROCESS", "PATCH", "SUMMARY"];

/// One line of the table, and the reason below it.
struct Entry {
    cells: [String; 6],
    tone: Tone,
    why: Option<String>,
}

impl Entry {
    /// `None` for a vulnerability that only the totals count.
    fn of(row: &Row, finding: Option<&Finding>, names_process: bool) -> Option<Self> {
        let status = finding.map(|finding| finding.fates.get(&row.id));
        let refused_before = finding.and_then(|finding| finding.refused_before.get(&row.id));
        let (patch, why) = match (&row.verdict, status) {
            (ScanVerdict::NotAffected(_) | ScanVerdict::Deferred, _) => return None,
            (ScanVerdict::Accepted(acceptance), _) => ("", Some(verdicts::accepted(acceptance))),
            (ScanVerdict::Patched, _) if row.evidence == Some(PatchEvidence::Verified) => ("verified", None),
            (ScanVerdict::Patched, _) if row.unconfirmed.is_some() => {
                ("unconfirmed", row.unconfirmed.clone())
            }
            (ScanVerdict::Patched, _) => (if row.doubt.is_some() { "applied*" } else { "applied" }, None),
            (_, Some(Some(FixStatus::Open(why)))) => ("", Some(why.clone())),
            (_, Some(None)) if refused_before.is_some() => ("to retry", refused_before.cloned()),
            (_, Some(None)) => ("to build", row.evidence_text()),
            _ => ("", row.evidence_text().or_else(|| row.next.clone())),
        };
        let (state, tone) = verdicts::state(row);
        let tone = if row.unconfirmed.is_some() { Tone::Warn } else { tone };
        let process = if names_process { row.process.as_str() } else { "" };
        let cells = [
            state,
            &row.id,
            &verdicts::severity(&row.vulnerability),
            process,
            patch,
            &row.vulnerability.title,
        ];
        Some(Self { cells: cells.map(clean), tone, why })
    }
}

/// The verdicts come with the worst first.
fn entries(survey: &Survey) -> Vec<Entry> {
    let rows = &survey.report.verdicts;
    let names_process = rows.iter().any(|row| row.process != rows[0].process);
    let entry =
        |row| Entry::of(row, survey.updates.iter().find(|finding| finding.explains(row)), names_process);
    let mut all: Vec<_> = rows.iter().filter_map(entry).collect();
    all.dedup_by(|one, other| (&one.cells, &one.why) == (&other.cells, &other.why));
    all
}

fn cut(text: &str, width: usize) -> String {
    if text.chars().count() > width {
        format!("{:.*}…", width.saturating_sub(1), text)
    } else {
        text.to_owned()
    }
}

/// Writes as many entries as fit into `lines`. Reasons are cut to one line only if that lets more of them in.
fn table(page: &mut Page, entries: &[Entry], lines: usize) {
    if entries.is_empty() {
        return;
    }
    let look = Look { width: page.look().width.or(Some(WIDTH)), ..page.look() };
    let room = |used: usize| look.width.unwrap_or(WIDTH).saturating_sub(used).max(HEAD[5].len());
    let width = |at: usize| {
        let widest =
            entries.iter().map(|entry| entry.cells[at].chars().count()).max().filter(|width| *width > 0);
        widest.map(|width| width.max(HEAD[at].len()))
    };
    let widths = [0, 1, 2, 3, 4].map(width);
    let line = |cells: [&str; 6], tone| {
        let padded =
            cells.iter().zip(widths).filter_map(|(cell, width)| Some(format!("{cell:0$}  ", width?)));
        let start: String = padded.collect();
        let (state, rest) = start.split_at(cells[0].len());
        format!("{}{rest}{}\n", paint(look, state, tone), cut(cells[5], room(start.chars().count())))
    };
    let block = |(at, entry): (usize, &Entry), is_whole: bool| {
        let mut reason = Page::new(look);
        // Neighbours with one reason share it.
        if let Some(why) = entry
            .why
            .as_ref()
            .filter(|_| entries.get(at + 1).is_none_or(|next| next.why != entry.why || !is_whole))
        {
            let why = if is_whole { why.clone() } else { cut(&clean(why), room(INDENT + "why ".len())) };
            reason.prose(INDENT, "why", Tone::Faint, &why);
        }
        line(entry.cells.each_ref().map(String::as_str), entry.tone) + &reason.finish()
    };
    // The head and the count of the rest take two lines.
    let mut left = lines.saturating_sub(2);
    let urgent = entries.iter().enumerate().filter(|(_, entry)| entry.tone != Tone::Good);
    let is_whole = urgent.map(|entry| block(entry, true).lines().count()).sum::<usize>() <= left;
    page.line(&paint(look, line(HEAD, Tone::Plain).trim_end(), Tone::Faint));
    let mut shown = 0;
    for text in entries.iter().enumerate().map(|entry| block(entry, is_whole)) {
        let Some(rest) = left.checked_sub(text.lines().count()) else { break };
        page.line(&text);
        (left, shown) = (rest, shown + 1);
    }
    let rest = entries[shown..].chunk_by(|one, other| one.cells[0] == other.cells[0]);
    let rest: Vec<_> = rest.map(|same| format!("{} more {}", same.len(), same[0].cells[0])).collect();
    if !rest.is_empty() {
        page.line(&paint(look, &format!("… and {}", rest.join(", ")), Tone::Faint));
    }
}

/// The table, with the room that `rest` leaves on the screen.
fn above(rest: Page, survey: &Survey) -> Page {
    let (mut page, rest) = (Page::new(rest.look()), rest.finish());
    let lines = SCREEN_LINES.saturating_sub(rest.lines().count() + 1).max(TABLE_LINES_MIN);
    table(&mut page, &entries(survey), lines);
    if !rest.is_empty() {
        page.gap();
        page.line(&rest);
    }
    page
}

/// What the next builds bring into the processes, besides upstream's fixes.
fn hazards(page: &mut Page, survey: &Survey) {
    let due = || survey.updates.iter().filter(|finding| finding.is_due());
    for finding in due() {
        for (id, vulnerability) in &finding.update.introduces {
            verdicts::line(page, "introduces", Tone::Bad, &verdicts::titled(id, vulnerability));
        }
        fix::recipes(page, finding, false);
    }
    let shipped = |finding: &Finding| {
        finding
            .recipes
            .iter()
            .filter(|(id, recipe)| recipe.file.is_none() && !finding.fates.contains_key(*id))
            .count()
    };
    if let count @ 1.. = due().map(shipped).sum() {
        let recipes = counted(count, "shipped recipe");
        page.prose(
            0,
            "",
            Tone::Warn,
            &format!("The build uses {recipes}, written by a language model and not reviewed."),
        );
    }
}

/// What is about to be built. The table is left out if nobody is asked, because the result has it too.
pub(super) fn preview(survey: &Survey, is_confirmed: bool, look: &Look) -> Page {
    let mut rest = Page::new(*look);
    hazards(&mut rest, survey);
    if is_confirmed { rest } else { above(rest, survey) }
}

/// Names the places of an installation in one sentence.
pub(super) fn installs(page: &mut Page, installs: &[Installed]) {
    let paths: Vec<_> = installs.iter().map(|part| part.path.display().to_string()).collect();
    if !paths.is_empty() {
        let text = format!("To be installed: {}. `sudo suture leave` uninstalls.", paths.join(", "));
        page.prose(0, "", Tone::Faint, &text);
    }
}

/// `fix` for another target, with the options that have decided this result.
fn command(target: Option<&str>, FixArgs { members, search, .. }: &FixArgs) -> String {
    let SearchArgs { advisories, new_releases, own_recipes_only, unconfirmed, accept, places } = search;
    let mut words = Vec::from_iter(target.map(str::to_owned));
    for (flag, is_set) in
        [("members", members), ("new-releases", new_releases), ("own-recipes-only", own_recipes_only)]
    {
        words.extend(is_set.then(|| format!("--{flag}")));
    }
    let cache = Some(&places.cache).filter(|cache| *cache != Sources::CACHE);
    let paths = [("advisories", advisories.as_ref()), ("sources", places.sources.as_ref()), ("cache", cache)];
    let paths = paths.map(|(flag, path)| (flag, Vec::from_iter(path.map(|path| path.display().to_string()))));
    let lists = [("unconfirmed", unconfirmed), ("accept", accept), ("archive", &places.archives)];
    for (flag, values) in paths.into_iter().chain(lists.map(|(flag, values)| (flag, values.clone()))) {
        words.extend(values.into_iter().flat_map(|value| [format!("--{flag}"), value]));
    }
    format!("sudo suture fix {}", shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default())
}

/// The one command that closes most, or that makes the patches permanent.
fn next(survey: &Survey, args: &FixArgs) -> Option<String> {
    let packages: BTreeSet<_> = survey.updates.iter().flat_map(|finding| finding.packages.clone()).collect();
    let open = || survey.report.verdicts.iter().filter(|row| row.verdict == ScanVerdict::Open);
    if survey.updates.iter().any(Finding::is_due) {
        Some(command(args.target.as_deref(), args))
    } else if let Some(restart) =
        survey.restarts.iter().find(|restart| restart.state == RestartState::Offered)
    {
        let closed = open().filter(|row| restart.fates.get(&row.id) == Some(&FixStatus::Restart));
        let count = closed.map(|row| &row.id).collect::<BTreeSet<_>>().len();
        Some(format!(
            "{} --restart   # closes {count} more, and ends open connections",
            command(Some(&restart.pids[0].to_string()), args)
        ))
    } else if packages.is_empty() {
        open().find_map(|row| row.next.clone())
    } else {
        let command = suture_workflow::fix::upgrade_command(&Vec::from_iter(packages).join(" "))?;
        Some(format!("{command}   # permanent, and may restart their daemons"))
    }
}

pub(super) fn page(
    survey: &Survey,
    (request, args): (&Request<'_>, &FixArgs),
    planned: &[Installed],
    look: &Look,
) -> String {
    let (mut rest, rows) = (Page::new(*look), &survey.report.verdicts);
    let asked = if args.dry_run { survey.named() } else { Vec::new() };
    let processes: BTreeSet<_> = rows.iter().map(|row| row.process.clone()).collect();
    if let Some(doubt) = rows.iter().find_map(|row| row.doubt.as_ref()) {
        rest.prose(0, "*", Tone::Warn, &format!("old state is unknown: {doubt}"));
    }
    hazards(&mut rest, survey);
    installs(&mut rest, planned);
    for restart in survey.restarts.iter().filter(|_| request.restarts) {
        fix::restart(&mut rest, restart);
    }
    let gaps = survey.report.unchecked.sentences();
    for gap in gaps.iter().take(GAPS_MAX) {
        rest.prose(0, "Not checked:", Tone::Warn, gap);
    }
    if gaps.len() > GAPS_MAX {
        rest.prose(0, "Not checked:", Tone::Warn, &format!("{} more", gaps.len() - GAPS_MAX));
    }
    fix::remarks(&mut rest, survey);
    let names = listed(&Vec::from_iter(processes), 3);
    let lead = if names.is_empty() { names } else { format!("{names}. ") };
    rest.prose(0, "", Tone::Plain, &(lead + &verdicts::totals(&survey.report)));
    // A process may have a patch that no agent would apply again.
    if survey
        .updates
        .iter()
        .flat_map(|finding| finding.fates.values())
        .any(|status| *status == FixStatus::Live)
    {
        rest.prose(
            0,
            "",
            Tone::Plain,
            "The patches persist across restarts. `sudo suture fix --undo` reverts them.",
        );
    }
    if !rows.is_empty() && asked.is_empty() {
        rest.prose(
            0,
            "",
            Tone::Faint,
            "`suture fix --dry-run ID` explains one vulnerability, and --verbose lists all.",
        );
    }
    if let Some(command) = next(survey, args) {
        rest.line(&format!("{} {}", paint(*look, "Next:", Tone::Strong), clean(&command)));
    }
    if asked.is_empty() {
        return above(rest, survey).finish();
    }
    let mut page = Page::new(*look);
    for row in asked {
        story::tell(&mut page, row, survey.updates.iter().find(|finding| finding.explains(row)));
    }
    page.gap();
    page.finish() + &rest.finish()
}
