//! `suture case …`: the record of a vulnerability.
//!
//! ```text
//!  options ─┐
//!  prompts ─┴► changes ─► Case ─► store (case.toml, timeline.jsonl)
//!                          └────► Judge: tables, rules ─► page, documents
//! ```

mod changes;
mod delta;
mod documents;
mod list;
mod page;
mod prompts;
mod published;

use std::path::Path;

use suture_audit_log::Subject;
use suture_case::names::{CaseId, VulnerabilityId};
use suture_case::values::Line;
use suture_case::{Case, epss, kev};
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::cases::changes::{Changes, now};
use suture_host::cases::judge::Judge;
use suture_host::cases::store::Store;
use suture_host::cases::unusable;
use suture_host::files;

use crate::args::case::{CaseArgs, CaseCommand, CasesDirArgs, ClassifyArgs, NewArgs, RulesArgs, ShowArgs};
use crate::console::Console;
use crate::exit::Exit;
use changes::Editor;

pub(super) fn run(args: &CaseArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        CaseCommand::New(args) => new(args, act, console),
        CaseCommand::Classify(args) => classify(args, act, console),
        CaseCommand::Show(args) => show(args, console),
        CaseCommand::List(args) => list::run(args, console),
    }
}

/// Decides the route of a case by `pack`, or else by the rules of this machine.
pub(super) fn route(
    place: &CasesDirArgs,
    rules: &RulesArgs,
    id: &CaseId,
    pack: Option<suture_policy::Pack>,
) -> Result<suture_authorization::Routed, Failure> {
    let mut judge = Judge::new(rules.trust.as_deref())?;
    if let Some(pack) = pack {
        judge.rules.pack = pack;
    }
    judge.route(&Store::at(&place.cases).open(id)?.case)
}

/// A case as a subject for the audit log.
pub(super) fn subject(cases: &Path, id: &CaseId) -> Result<Subject, Failure> {
    Store::at(cases).open(id).map(|stored| stored.subject())
}

fn new(args: &NewArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let store = Store::at(&args.place.cases);
    let (id, mut asked) = published::completed(args)?;
    store.refuse_existing(&id)?;
    if args.changes.embargo_until.is_none() {
        act.on(Subject::id("case", id.as_str()));
    }
    let by = who(args.changes.by.as_ref())?;
    let (mut title, mut program) = (asked.title.clone(), asked.program.clone());
    if console.may_ask() && (title.is_none() || program.is_none()) {
        prompts::for_new(&mut asked)?;
        (title, program) = (asked.title.clone(), asked.program.clone());
    }
    let (Some(title), Some(program)) = (title, program) else {
        return Err(Failure::usage("a new case needs a title and a program")
            .help("give --title and --program, or run it on a terminal"));
    };
    let now = now()?;
    let mut case = Case::new(id, title, program, now);
    let mut changes = Changes::default();
    Editor(&mut changes).apply(&asked, &mut case, now)?;
    let judge = Judge::new(args.rules.trust.as_deref())?;
    let stored = changes.open(&store, &case, by, &judge, act)?;
    documents::answer(&stored, &judge, console)?;
    Ok(Exit::Done)
}

fn classify(args: &ClassifyArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let store = Store::at(&args.place.cases);
    let judge = Judge::new(args.rules.trust.as_deref())?;
    let mut asked = args.changes.clone();
    let says_nothing = asked.is_empty() && args.kev.is_none() && args.epss.is_none() && !args.has_analysis();
    if says_nothing && console.may_ask() {
        // Prompt without holding the lock. The case is read again before the answers are applied.
        let case = store.open(&args.id)?.case;
        prompts::for_open(&case, &judge.classify(&case), &mut asked)?;
    }
    let stored = store.open_to_change(&args.id)?;
    act.on(stored.subject());
    let mut case = stored.case.clone();
    let mut changes = Changes::default();
    Editor(&mut changes).apply(&asked, &mut case, now()?)?;
    look_up(args, &mut case, &mut changes)?;
    let stored = changes.classify(stored, &case, || who(asked.by.as_ref()), &judge, act)?;
    documents::answer(&stored, &judge, console)?;
    Ok(Exit::Done)
}

fn show(args: &ShowArgs, console: &Console) -> Result<Exit, Failure> {
    let stored = Store::at(&args.place.cases).open(&args.id)?;
    let judge = Judge::new(args.rules.trust.as_deref())?;
    if args.ssvc {
        let urgency = judge.classify(&stored.case).urgency;
        let list = suture_case::selection::selection_list(
            &stored.case,
            &judge.tables,
            &urgency,
            stored.changed_at(),
        );
        documents::print(&list)?;
    } else if args.facts {
        crate::console::print(&judge.question(&stored.case)?)?;
    } else {
        documents::answer(&stored, &judge, console)?;
    }
    Ok(Exit::Done)
}

/// Reads the KEV, EPSS, delta and analysis files in `args`, and records their facts in the case.
fn look_up(args: &ClassifyArgs, case: &mut Case, changes: &mut Changes) -> Result<(), Failure> {
    let cves: Vec<VulnerabilityId> = case.cves().cloned().collect();
    if let Some(path) = &args.kev {
        let text = read(path, "the KEV catalogue", kev::CATALOG_BYTES_MAX)?;
        let found = kev::look_up(&text, &cves).map_err(|error| unusable(path, &error))?;
        let listed: Vec<&str> = found.listed.iter().map(|listed| listed.cve.as_str()).collect();
        changes.note(format!(
            "looked at KEV {}, which lists {}",
            found.catalog,
            if listed.is_empty() { "none of its ids".to_owned() } else { listed.join(", ") }
        ));
        case.kev = Some(found);
    }
    if let Some(path) = &args.epss {
        let text = read(path, "the EPSS scores", epss::FILE_BYTES_MAX)?;
        let found = epss::look_up(&text, &cves).map_err(|error| unusable(path, &error))?;
        changes.note(format!("looked at EPSS {} of {}", found.model, found.date));
        case.epss = Some(found);
    }
    if let Some(path) = &args.delta {
        changes.read_delta(case, path, &files::read_delta_bytes(path)?)?;
    }
    if let Some(path) = &args.analysis {
        let refused = delta::refusal(path)?;
        changes.note("the analysis asks for a full update".to_owned());
        (case.delta, case.full_update) = (None, Some(refused));
    }
    Ok(())
}

fn read(path: &Path, role: &str, limit: usize) -> Result<String, Failure> {
    files::read_text_up_to(path, role, limit as u64)
}

/// The author of a change: `--by`, or else the user name.
pub(super) fn who(named: Option<&Line>) -> Result<Line, Failure> {
    if let Some(name) = named {
        return Ok(name.clone());
    }
    let user = suture_process::user_name(suture_os::process::effective_uid());
    let user = user.and_then(|name| name.parse().ok());
    user.ok_or_else(|| Failure::usage("your user name is unknown").help("give your name with --by NAME"))
}
