//! `suture advisory …`: writes and renders the public advisory for a case.
//!
//! ```text
//! case ──► begin ──┐
//! advisory.toml ───┤► Advisory ─► changes ─► revised ─► advisory.toml, a timeline entry
//! options ─────────┘       └────► csaf, osv, openvex, markdown, html
//!                  bundle ────────┘
//! ```

mod bundled;
mod changes;
mod documents;

use std::path::Path;

use serde::Serialize;
use suture_advisory::from_case::TooMany;
use suture_advisory::model::{Publisher, PublisherCategory};
use suture_advisory::{Advisory, Stage, StageError, Update, csaf, html, markdown, openvex, osv};
use suture_case::values::Line;
use suture_host::Failure;
use suture_host::audit::act::{Act, content};
use suture_host::cases::advisory::{self as location, AdvisoryLocation};
use suture_host::cases::changes::{Changes, now};
use suture_host::cases::disclosure;
use suture_host::cases::store::Stored;
use suture_policy::Protection;
use suture_text::page::clean;
use suture_transport::OperatorClient;

use super::case::who;
use super::connection::Connection;
use crate::args::advisory::{
    AdvisoryArgs, AdvisoryCommand, Category, Format, NewArgs, PublishArgs, RenderArgs, ShowArgs, StageChoice,
    UpdateArgs, VersionArgs,
};
use crate::args::connection::ConnectionArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::{Kind, Output};
use suture_host::engine::live::entries::subject;

pub(super) fn run(args: &AdvisoryArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        AdvisoryCommand::New(args) => new(args, act, console),
        AdvisoryCommand::Update(args) => update(args, act, console),
        AdvisoryCommand::Publish(args) => publish(args, act, console),
        AdvisoryCommand::Render(args) => render(args, act, console),
        AdvisoryCommand::Show(args) => show(args, console),
    }
}

fn new(args: &NewArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let location = AdvisoryLocation::find(&args.case, &args.place.cases)?;
    let stored = location.open_case()?;
    act.on(stored.subject());
    let file = location.file();
    if file.exists() {
        return Err(Failure::usage(format!("`{}` is there already", file.display()))
            .help("edit it, and make a version of it with `suture advisory update`"));
    }
    let publisher = Publisher {
        category: category(args.category),
        name: args.publisher.clone(),
        namespace: args.namespace.clone(),
        contact: args.contact.clone(),
    };
    let mut advisory = Advisory::begin(&stored.case, publisher).map_err(|error| too_many(&error))?;
    changes::apply(&args.changes, &mut advisory)?;
    let update = Update {
        to: None,
        summary: Line::fitting("Initial draft"),
        editorial: false,
        force: None,
        forbidden: None,
        case_until: stored.case.embargo_until,
        at: now()?,
        by: who(args.changes.by.as_ref())?,
    };
    let advisory = advisory.revised(&update).map_err(|refusal| refused(&file, &refusal))?;
    act.ignore_interruptions();
    act.on(content("advisory", location::write(&file, None, &advisory)?.as_bytes()));
    note(stored, &update, &advisory, Vec::new(), act)?;
    documents::answer(&file, &advisory, console)?;
    Ok(Exit::Done)
}

/// What `update` or `publish` is asked to do.
struct Request<'a> {
    case: &'a Path,
    to: Option<Stage>,
    note: &'a Line,
    editorial: bool,
    /// The server, and the rollouts to ask it about.
    rollouts: Option<(&'a ConnectionArgs, &'a [String])>,
}

fn update(args: &UpdateArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let UpdateArgs { case, note, editorial, .. } = args;
    let request = Request { case, to: args.stage.map(stage), note, editorial: *editorial, rollouts: None };
    revise(&request, &args.version, act, console)
}

fn publish(args: &PublishArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let PublishArgs { case, note, connection, rollouts, version } = args;
    let rollouts = Some((connection, rollouts.as_slice()));
    revise(
        &Request { case, to: Some(Stage::Published), note, editorial: false, rollouts },
        version,
        act,
        console,
    )
}

fn revise(request: &Request<'_>, args: &VersionArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let location = AdvisoryLocation::find(request.case, &args.place.cases)?;
    let stored = location.open_case()?;
    act.on(stored.subject());
    let file = location.file();
    let (text, mut advisory) = location::read(&file)?;
    act.on(content("advisory", text.as_bytes()));
    if advisory.id != stored.case.id {
        return Err(Failure::usage(format!("`{}` can't be used", file.display()))
            .why(&format!("it is about the case {}, in the directory of {}", advisory.id, stored.case.id))
            .help("make both the same"));
    }
    if args.from_case {
        advisory.take(&stored.case).map_err(|error| too_many(&error))?;
    }
    changes::apply(&args.changes, &mut advisory)?;
    let ask = |(server, names)| {
        let server = Connection::new(server, console)?;
        let rollout = |name: &str| server.ask(|client, login| client.rollout(login, name));
        disclosure::protection(&server.ask(OperatorClient::fleet)?.nodes, names, rollout, &advisory)
    };
    let protection = request.rollouts.map(ask).transpose()?;
    let forbidden = if request.to == Some(Stage::Published) && advisory.stage != Stage::Published {
        disclosure::objection(&location, protection.as_ref(), args.trust.as_deref())?
    } else {
        None
    };
    let update = Update {
        to: request.to,
        summary: request.note.clone(),
        editorial: request.editorial,
        forbidden,
        force: args.force.clone(),
        case_until: stored.case.embargo_until,
        at: now()?,
        by: who(args.changes.by.as_ref())?,
    };
    let remarks = remarks(&advisory, &update, protection.as_ref());
    let advisory = advisory.revised(&update).map_err(|refusal| refused(&file, &refusal))?;
    act.ignore_interruptions();
    act.became(content("advisory", location::write(&file, Some(&text), &advisory)?.as_bytes()));
    note(stored, &update, &advisory, remarks, act)?;
    if let Some(why) = &update.forbidden {
        console.note(&format!("--force has overruled the policy: {why}"));
    }
    documents::answer(&file, &advisory, console)?;
    Ok(Exit::Done)
}

fn render(args: &RenderArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let output = args.output.as_deref().map(|path| Output::new(path, Kind::Advisory, [args.case.as_path()]));
    let output = output.transpose()?;
    let bundle = bundled::patch(args)?;
    let file = match &bundle {
        Some(patch) => bundled::advisory_file(patch, args)?,
        None => AdvisoryLocation::find(&args.case, &args.place.cases)?.file(),
    };
    let (text, mut advisory) = location::read(&file)?;
    act.on(content("advisory", text.as_bytes()));
    check_version(&file, &advisory)?;
    if let Some(patch) = &bundle {
        act.on(subject(patch));
        bundled::complete(&mut advisory, patch, args, console)?;
    }
    let text = match args.format {
        Format::Csaf => json(csaf::csaf(&advisory).as_ref())?,
        Format::Osv => {
            check_versions(&file, &advisory)?;
            json(osv::osv(&advisory).as_ref())?
        }
        Format::Openvex => json(openvex::openvex(&advisory).as_ref())?,
        Format::Markdown => markdown::markdown(&advisory),
        Format::Html => html::html(&advisory),
    };
    act.on(content("document", text.as_bytes()));
    match &output {
        Some(output) => output.write(text.as_bytes())?,
        None => console.print(&text)?,
    }
    Ok(Exit::Done)
}

/// Refuses affected versions that OSV can't express. Tools would treat them as not affected.
fn check_versions(file: &Path, advisory: &Advisory) -> Result<(), Failure> {
    let inexpressible_versions = osv::inexpressible_versions(advisory);
    if inexpressible_versions.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!("`{}` can't be rendered as OSV", file.display()))
        .why(&format!("a machine would take these versions for not affected: {}", inexpressible_versions.join("; ")))
        .help(
            "write all that is `affected` under [program] as versions such as `1.1` (`=7` where that is one version), with the \
             `package` (ecosystem and name) also as ranges such as `>=1.0, <1.2`; or, without a `package`, name the `repository` \
             with `introduced_commits` and `fixed_commits`; `suture help advisory-format` shows an example",
        ))
}

/// Refuses to render a published advisory that was edited since its last version.
fn check_version(file: &Path, advisory: &Advisory) -> Result<(), Failure> {
    if !advisory.is_edited() {
        return Ok(());
    }
    if advisory.stage == Stage::Published || advisory.revision.is_empty() {
        let since = advisory.revision.last().map_or("it has no version".to_owned(), |last| {
            format!("it was edited since version {}", last.number)
        });
        return Err(Failure::usage(format!("`{}` can't be rendered", file.display()))
            .why(&since)
            .help("`suture advisory update CASE --note TEXT` makes a version of it"));
    }
    tracing::warn!("`{}` was edited since its last version", file.display());
    Ok(())
}

fn show(args: &ShowArgs, console: &Console) -> Result<Exit, Failure> {
    let file = AdvisoryLocation::find(&args.case, &args.place.cases)?.file();
    let (_, advisory) = location::read(&file)?;
    documents::answer(&file, &advisory, console)?;
    Ok(Exit::Done)
}

/// What the timeline keeps beside a version: the protection, and each rule that is overruled.
fn remarks(before: &Advisory, update: &Update, protection: Option<&Protection>) -> Vec<String> {
    let mut remarks = Vec::new();
    if update.forbidden.is_none() {
        remarks.extend(protection.map(|protection| clean(&protection.to_string())));
    }
    if let Some(reason) = &update.force {
        if before.revised(&Update { force: None, forbidden: None, ..update.clone() }).is_err() {
            remarks.push(format!("against the time that was agreed, because: {reason}"));
        }
        remarks.extend(
            update.forbidden.iter().map(|why| format!("against the policy ({why:.1000}), because: {reason}")),
        );
    }
    remarks
}

/// Writes the version into the timeline of the case.
fn note(
    stored: Stored,
    update: &Update,
    advisory: &Advisory,
    remarks: Vec<String>,
    act: &Act,
) -> Result<(), Failure> {
    let Some(last) = advisory.revision.last() else { return Ok(()) };
    act.word("version", &last.number.to_string());
    act.word("stage", last.stage.name());
    act.flag("forced", last.forced.is_some());
    let mut changes = Changes::default();
    changes.note(format!("made version {} of the advisory ({}): {}", last.number, last.stage, last.summary));
    for remark in remarks {
        changes.note(remark);
    }
    let word = if advisory.stage == Stage::Published { "published" } else { "advised" };
    let entry = changes.into_entry(word, update.at, update.by.clone())?;
    let case = stored.case.clone();
    stored.change(&case, entry, act).map(drop)
}

pub(super) fn too_many(error: &TooMany) -> Failure {
    Failure::usage("the advisory would exceed a size limit")
        .why(error)
        .help("move long text elsewhere and link to it as a reference")
}

fn refused(file: &Path, refusal: &StageError) -> Failure {
    let what = format!("there is no next version of `{}`", file.display());
    let code = match refusal {
        StageError::Backwards { .. } => "stage",
        StageError::Forbidden(_) => "disclosure",
        _ => "embargo",
    };
    let failure =
        if refusal.is_rule() { Failure::refused(what).with_code(code) } else { Failure::usage(what) };
    failure.why(refusal).help(refusal.help())
}

fn json(document: Option<&impl Serialize>) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(&document)
        .map_err(|error| Failure::unexpected("the advisory can't be written as JSON").why(&error))?;
    Ok(text + "\n")
}

fn stage(choice: StageChoice) -> Stage {
    match choice {
        StageChoice::Draft => Stage::Draft,
        StageChoice::Embargoed => Stage::Embargoed,
        StageChoice::Published => Stage::Published,
    }
}

fn category(choice: Category) -> PublisherCategory {
    match choice {
        Category::Vendor => PublisherCategory::Vendor,
        Category::Coordinator => PublisherCategory::Coordinator,
        Category::Discoverer => PublisherCategory::Discoverer,
        Category::User => PublisherCategory::User,
        Category::Other => PublisherCategory::Other,
    }
}
