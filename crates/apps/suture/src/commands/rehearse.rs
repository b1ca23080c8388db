//! `suture rehearse BUNDLE`: tries a bundle in sandboxes, and signs the result.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Serialize;
use suture_agent::DataBoundary;
use suture_builder::System;
use suture_bundle::dossier::Dossier;
use suture_bundle::{Contents, Facts};
use suture_host::audit::act::{Act, content};
use suture_host::listing::fixes;
use suture_host::trust::{signing, statement_file};
use suture_host::{Failure, builds, bundles, comparison, files, signer};
use suture_rehearsal::{Delta, Replaced, Settings, Setup, Summary};
use suture_text::page::{INDENT, Look, Page, Tone, clean, listed};
use suture_trust::{Digest, KeyId, Kind, Statement, Subject};

use crate::args::RehearseArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;

const SETTINGS: &str = "the rehearsal file";
const NO_SNAPSHOT: &str = "the dossier says that the patch modifies data, but snapshots were not checked; \
                           add `[snapshot]` to the rehearsal file";
const SETTINGS_BYTES_MAX: u64 = 64 << 10;

#[derive(Serialize)]
struct Document {
    schema: u32,
    /// SHA-256 of the bundle.
    id: Digest,
    #[serde(flatten)]
    summary: Summary,
    signed: Option<Signed>,
}

#[derive(Serialize)]
struct Signed {
    key: KeyId,
    /// SHA-256 of the statement.
    id: Digest,
    /// Where it was added.
    statements: String,
}

pub(super) fn run(args: &RehearseArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let bundle = files::read_bundle(&args.file)?;
    act.on(content("bundle", &bundle));
    bundles::require_sound(&args.file, &bundle)?;
    let (_, contents) = bundles::open(&args.file, &bundle)?;
    let (settings, settings_digest) = read_settings(&args.settings)?;
    // Report an unusable key or directory before the slow part.
    let signer = signer::named(args.signer.key.as_deref(), args.signer.agent.as_deref())?;
    let path = args.statements.clone().unwrap_or_else(|| statement_file::beside(&args.file));
    signer.as_ref().map_or(Ok(()), |_| files::check_directory_of(&path))?;

    let mut summary = rehearse(args, &settings, &bundle, &contents)?;
    if contents.update.is_none() && !settings.has_snapshot() && modifies_data(contents.dossier) {
        summary.warnings.insert(0, NO_SNAPSHOT.to_owned());
    }
    let passed = summary.passed;
    let mut document = Document { schema: 1, id: Digest::of(&bundle), summary, signed: None };
    if let Some(signer) = signer {
        let key = signer.public_key().id();
        act.by(key.as_str());
        let envelope = signing::sign(&statement(args, &document, settings_digest)?, &*signer)?;
        let id = Digest::of(&envelope.payload);
        act.ignore_interruptions();
        act.on(content("statement", &envelope.payload));
        statement_file::append(&path, &[envelope])?;
        document.signed = Some(Signed { key, id, statements: path.display().to_string() });
    }
    if !passed {
        act.ends("rehearsal-failed");
    }
    console.answer(&document, |look| text(&document, *look))?;
    Ok(if passed { Exit::Done } else { Exit::PolicyRefused })
}

fn modifies_data(dossier: &str) -> bool {
    Dossier::parse(dossier)
        .is_ok_and(|dossier| DataBoundary::of(&dossier.answers.data.modified, &[]).modifies)
}

fn read_settings(path: &Path) -> Result<(Settings, Digest), Failure> {
    let bytes = files::read_bytes_up_to(path, SETTINGS, SETTINGS_BYTES_MAX)?;
    let settings = Settings::parse(&files::text(path, SETTINGS, &bytes)?).map_err(|why| {
        Failure::usage(format!("{SETTINGS} `{}` can't be used", path.display()))
            .why(&why)
            .help("`suture rehearse --help` lists its keys")
    })?;
    Ok((settings, Digest::of(&bytes)))
}

/// The build-id and the content of a file from `--fixed`.
fn read_fixed(path: &Path, facts: &[Facts]) -> Result<(String, Vec<u8>), Failure> {
    let content = files::read(path, "the fixed build")?;
    let id = comparison::build_id(&content);
    if facts.iter().all(|facts| facts.new_build_id != id) {
        return Err(Failure::usage(format!("no delta of the bundle was made from `{}`", path.display()))
            .help("name the file that `suture diff` got as --new, or that `suture build --keep` has left"));
    }
    Ok((id, content))
}

fn rehearse(
    args: &RehearseArgs,
    settings: &Settings,
    bundle: &[u8],
    contents: &Contents<'_>,
) -> Result<Summary, Failure> {
    let (facts, update) = (&contents.facts(), contents.update.as_ref());
    let unusable = || Failure::usage("the full update doesn't have the builds that it names");
    let unpacked =
        update.map(|bundled| suture_builder::update::builds(&bundled.update, &bundled.contents)).transpose();
    let unpacked = unpacked.map_err(|why| unusable().why(&why))?.unwrap_or_default();
    let replaced = update.iter().flat_map(|bundled| &bundled.update.builds).map(|build| {
        Some(Replaced { id: &build.old, old: unpacked.get(&build.old)?, new: unpacked.get(&build.new)? })
    });
    let replaced = &replaced.collect::<Option<Vec<_>>>().ok_or_else(unusable)?;
    let fixed: BTreeMap<_, _> =
        args.fixed.iter().map(|path| read_fixed(path, facts)).collect::<Result<_, _>>()?;
    let deltas = facts.iter().map(|facts| Delta {
        id: &facts.id,
        build: &facts.old_build_id,
        fixed: fixed.get(&facts.new_build_id).filter(|_| update.is_none()).map(Vec::as_slice),
        is_for_tests: comparison::is_for_tests(&facts.notes),
    });
    let (deltas, fix) = (&deltas.collect::<Vec<_>>(), fixes::Fix::of(&args.file, bundle, None)?);
    let bases = args.bases.iter().map(|path| files::read_perhaps_bundle(path, "the base patch"));
    let bases = bases.collect::<Result<Vec<_>, _>>()?;
    let named = [signer::PASSPHRASE_FILE, "SUTURE_AUDIT_KEY", "SSH_AUTH_SOCK"].map(std::env::var_os);
    let secrets: Vec<_> =
        named.into_iter().flatten().map(PathBuf::from).chain(args.signer.key.clone()).collect();
    let directory = args.settings.parent().unwrap_or(Path::new(""));
    let install = || {
        let _progress = Spinner::step("installing the service in a system of its own");
        System::with(&settings.packages, args.sources.as_deref(), &files::cache(args.cache.as_deref())?)
            .map_err(|error| Failure {
                what: "the packages can't be installed".to_owned(),
                ..builds::failure(&error)
            })
    };
    let installed = (!settings.packages.is_empty()).then(install).transpose()?;
    let system = installed.as_ref().map(System::directory);
    let setup = Setup {
        settings,
        directory,
        bundle,
        deltas,
        replaced,
        closes: &fix.vulnerabilities,
        bases: &bases,
        secrets: &secrets,
        system,
    };
    let progress = Cell::new(None);
    suture_rehearsal::rehearse(&setup, &|what| progress.set(Some(Spinner::step(what))))
}

fn statement(args: &RehearseArgs, document: &Document, settings: Digest) -> Result<Statement, Failure> {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let fields = document.summary.predicate(&[(name(&args.settings), settings)], Vec::new());
    let subject = Subject { name: name(&args.file), digest: document.id };
    let now = Timestamp::now();
    Statement::from_fields(
        vec![subject],
        Kind::Rehearsed,
        fields,
        Timestamp::from_second(now.as_second()).unwrap_or(now),
    )
    .map_err(|error| Failure::unexpected("the statement can't be made").why(&error))
}

fn text(document: &Document, look: Look) -> String {
    let mut page = Page::new(look);
    page.heading(&format!("bundle {}", document.id));
    for check in &document.summary.checks {
        let (word, tone) = if check.passed { ("passed", Tone::Good) } else { ("FAILED", Tone::Bad) };
        page.prose(INDENT, &format!("{word}  {:18}", clean(&check.name)), tone, &clean(&check.detail));
    }
    for id in &document.summary.untried {
        page.prose(INDENT, "not tried:", Tone::Strong, &format!("delta {id:.12} is for another build"));
    }
    let Summary { functions, evidence, obstacle, doubt, warnings, .. } = &document.summary;
    for (mark, when) in [
        ("ran under load:", (false, true)),
        ("ran at startup and under load:", (true, true)),
        ("ran only at startup:", (true, false)),
        ("never ran:", (false, false)),
    ] {
        let those =
            functions.iter().flatten().filter(|reached| (reached.at_startup, reached.under_load) == when);
        let names: Vec<_> = those.map(|reached| clean(&reached.function)).collect();
        if !names.is_empty() {
            page.prose(INDENT, mark, Tone::Strong, &listed(&names, 8));
        }
    }
    for warning in warnings {
        page.prose(INDENT, "warning:", Tone::Warn, &clean(warning));
    }
    if let Some(doubt) = doubt {
        page.prose(INDENT, "old state is unknown:", Tone::Warn, &clean(doubt));
    }
    match (obstacle, evidence) {
        (Some(why), _) => page.prose(INDENT, "not protected:", Tone::Bad, &clean(why)),
        (None, Some(evidence)) => page.prose(INDENT, "evidence:", Tone::Strong, evidence.words()),
        (None, None) => {}
    }
    page.gap();
    let signed = match &document.signed {
        Some(signed) => format!("signed, in {}", clean(&signed.statements)),
        None => "nothing was signed: give --key FILE or --agent NAME to say so".to_owned(),
    };
    let (word, tone) = if document.summary.passed { ("PASSED:", Tone::Good) } else { ("FAILED:", Tone::Bad) };
    page.prose(0, word, tone, &signed);
    page.finish()
}
