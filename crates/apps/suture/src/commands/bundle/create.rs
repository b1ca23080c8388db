//! `suture bundle create DELTA… --dossier FILE [--document FILE…] -o FILE`.

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_audit_log::Subject;
use suture_bundle::dossier::{Dossier, Finding, lint};
use suture_bundle::{
    Bundle, BundleError, Contents, DOSSIER, Digest, Facts, Member, MemberName, Payload, PayloadError,
    payload_name,
};
use suture_delta::format::{FormatError, Invalid, Rule};
use suture_host::audit::act::{Act, content};
use suture_host::files;
use suture_host::trust::statement_file;
use suture_host::trust::statement_file::StatementFile;
use suture_host::{Failure, bundles};
use suture_text::page::{Page, Tone, counted, grouped};
use suture_trust::{Envelope, Statement};

use super::super::dossier;
use crate::args::BundleCreateArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::{Kind, Output};

#[derive(Serialize)]
struct Document {
    schema: u32,
    /// SHA-256 of the bundle; `null` if it was not made.
    id: Option<String>,
    /// Where it was written.
    path: Option<String>,
    bytes: Option<usize>,
    /// Open questions in the dossier, which block the bundle.
    gaps: Vec<Finding>,
}

/// The file of a delta or of a full update.
pub(in crate::commands) struct PayloadFile {
    facts: Facts,
    bytes: Vec<u8>,
}

impl PayloadFile {
    pub(in crate::commands) fn facts(&self) -> Facts {
        self.facts.clone()
    }

    /// The payload as a subject for the audit log.
    pub(in crate::commands) fn subject(&self) -> Subject {
        Subject::digest("delta", &self.facts.id)
    }
}

pub(super) fn run(args: &BundleCreateArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let inputs = args.deltas.iter().chain([&args.dossier]).chain(&args.documents);
    let output = Output::new(&args.output, Kind::Bundle, inputs.map(PathBuf::as_path))?;
    let deltas = read_payloads(&args.deltas)?;
    let written = files::read_bytes_up_to(&args.dossier, "the dossier", files::TEXT_BYTES_MAX)?;
    act.on_each(deltas.iter().map(PayloadFile::subject));
    act.on(content("dossier", &written));
    let dossier = files::text(&args.dossier, "the dossier", &written)?;
    let gaps = gaps(&args.dossier, &dossier, &deltas)?;
    if !gaps.is_empty() {
        let document = Document { schema: 1, id: None, path: None, bytes: None, gaps };
        console.answer(&document, |look| {
            let mut page = Page::new(*look);
            let what =
                format!("no bundle is made before {} answered", dossier::are_gaps(document.gaps.len()));
            page.prose(0, "REFUSED:", Tone::Bad, &what);
            dossier::gaps(&document.gaps, &args.dossier, &mut page);
            page.finish()
        })?;
        act.ends("gaps");
        act.count("gaps", document.gaps.len());
        return Ok(Exit::PolicyRefused);
    }
    let documents = read_documents(&args.documents)?;
    let bytes = bundle(&deltas, &dossier, &documents)?;
    act.on(content("bundle", &bytes));
    protect_signed_output(&args.output, &bytes)?;
    output.write(&bytes)?;
    let (id, path) = (Digest::of(&bytes).to_string(), args.output.display().to_string());
    let document = Document { schema: 1, id: Some(id), path: Some(path), bytes: Some(bytes.len()), gaps };
    console.answer(&document, |_| {
        let id = document.id.as_deref().unwrap_or_default();
        format!("bundle {id}\n  {} bytes, {}\n", grouped(bytes.len() as u64), args.output.display())
    })?;
    Ok(Exit::Done)
}

/// Refuses to replace a signed bundle, or to write a bundle beside statements about another.
fn protect_signed_output(output: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let taken = |path: &Path, why: &str, help: &str| {
        Err(Failure::usage(format!("`{}` is there already", path.display())).why(why).help(help))
    };
    let is_old = output.is_file() && output.metadata().is_ok_and(|old| old.len() > 0);
    if is_old && files::read_bundle(output)? == bytes {
        return Ok(());
    }
    let id = Digest::of(bytes);
    let is_about = |envelope: &Envelope| {
        Statement::parse(&envelope.payload).is_ok_and(|statement| statement.is_about(id))
    };
    // The write follows symbolic links, so check beside the link's target too.
    let target = output.canonicalize().unwrap_or_else(|_| output.to_owned());
    for file in [output, target.as_path()] {
        for beside in [statement_file::beside(file), statement_file::summary_beside(file)] {
            let mut is_kept = true;
            let statements = StatementFile::perhaps(beside);
            statements.each(|envelope| is_kept &= envelope.is_some_and(is_about))?;
            if !is_kept {
                let why = "some of its contents are not about the new bundle, and would refer to no bundle \
                           that is left";
                let help = "name another file with -o, or move bundle and statements away together";
                return taken(statements.path(), why, help);
            }
        }
    }
    Ok(())
}

/// The deltas of these files, each once.
pub(in crate::commands) fn read_payloads(paths: &[PathBuf]) -> Result<Vec<PayloadFile>, Failure> {
    let mut deltas: Vec<PayloadFile> = Vec::with_capacity(paths.len());
    for path in paths {
        let bytes = files::read_perhaps_bundle(path, "the delta")?;
        let (_, facts) = Payload::read(&bytes).map_err(|error| unusable(path, &error))?;
        if deltas.iter().all(|known| known.facts.id != facts.id) {
            deltas.push(PayloadFile { facts, bytes });
        }
    }
    Ok(deltas)
}

fn unusable(path: &Path, error: &PayloadError) -> Failure {
    let failure = match error {
        PayloadError::Delta(FormatError::Invalid(Invalid { rule: Rule::NotHot, .. })) => {
            Failure::not_live_patchable(format!("`{}` is not a hot patch", path.display()))
        }
        _ => Failure::usage(format!("`{}` is not a {} that can be used", path.display(), error.kind())),
    };
    failure.why(error).help(error.help())
}

fn gaps(path: &Path, text: &str, deltas: &[PayloadFile]) -> Result<Vec<Finding>, Failure> {
    let dossier = Dossier::parse(text).map_err(|error| bundles::unusable_dossier(path, &error))?;
    let facts: Vec<Facts> = deltas.iter().map(PayloadFile::facts).collect();
    Ok(lint(&dossier, Some(&facts)))
}

/// Reads the documents, which keep their file names in the bundle.
fn read_documents(paths: &[PathBuf]) -> Result<Vec<(MemberName, Vec<u8>)>, Failure> {
    let read = |path: &PathBuf| {
        let file_name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy();
        let name = MemberName::new(&format!("documents/{file_name}")).map_err(|rule| {
            Failure::usage(format!("the document `{}` can't keep its name in a bundle", path.display()))
                .why(&rule)
                .help("give it a name of letters and digits of ASCII, `.`, `_`, `+` and `-`")
        })?;
        Ok((name, files::read_document(path)?))
    };
    paths.iter().map(read).collect()
}

fn bundle(
    deltas: &[PayloadFile],
    dossier: &str,
    documents: &[(MemberName, Vec<u8>)],
) -> Result<Vec<u8>, Failure> {
    let failure = |why: &dyn std::fmt::Display, help: &str| {
        Failure::usage("no bundle can be made of these files").why(&why.to_string()).help(help)
    };
    let name = |name: Result<MemberName, suture_bundle::NameRule>| {
        name.map_err(|rule| Failure::unexpected("a member can't be named").why(&rule))
    };
    let mut members = vec![Member { name: name(MemberName::new(DOSSIER))?, content: dossier.as_bytes() }];
    for file in deltas {
        members.push(Member { name: name(payload_name(&file.facts))?, content: &file.bytes });
    }
    members.extend(documents.iter().map(|(name, content)| Member { name: name.clone(), content }));
    let bundle = Bundle::new(members).map_err(|error| failure(&error, error.help()))?;
    Contents::read(&bundle).map_err(|error| failure(&error, error.help()))?;
    let bytes = bundle.write().map_err(|error| failure(&error, error.help()))?;
    read_back(&bundle, &bytes)?;
    Ok(bytes)
}

/// Checks that `bytes` parse back to `bundle`.
fn read_back(bundle: &Bundle<'_>, bytes: &[u8]) -> Result<(), Failure> {
    let again: Result<Bundle<'_>, BundleError> = Bundle::read(bytes);
    if again.as_ref() == Ok(bundle) {
        return Ok(());
    }
    Err(Failure::unexpected(format!(
        "the bundle of {} can't be read back",
        counted(bundle.members().len(), "member")
    ))
    .help("nothing was written; this is a defect of suture that should be reported"))
}
