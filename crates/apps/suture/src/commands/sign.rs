//! `suture sign`: adds a signed statement about a file.
//!
//! Everything is read, decided and signed before anything is written.

mod predicate;

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value};
use suture_bundle::begins_like_a_bundle;
use suture_host::Failure;
use suture_host::audit::act::{Act, content};
use suture_host::signer;
use suture_host::trust::provenance;
use suture_host::trust::signing::sign;
use suture_host::trust::statement_file;
use suture_host::trust::statement_file::StatementFile;
use suture_host::{bundles, files};
use suture_text::page::{INDENT, Look, Page, Tone};
use suture_trust::{Digest, KeyId, Kind, Role, Statement, Subject};

use crate::args::SignArgs;
use crate::console::Console;
use crate::exit::Exit;
use predicate::PredicateBuilder;

#[derive(Serialize)]
struct Document {
    schema: u32,
    signed: Vec<Signed>,
    /// The salt of a commitment, which has to be kept.
    salt_file: Option<String>,
}

#[derive(Serialize)]
struct Signed {
    file: String,
    /// SHA-256 of the file.
    digest: Digest,
    kind: Kind,
    role: Role,
    key: KeyId,
    /// SHA-256 of the statement, by which a withdrawal names it.
    id: Digest,
    /// Where it was added.
    statements: String,
}

/// A file that is signed.
struct Target {
    path: PathBuf,
    subject: Subject,
    statements: StatementFile,
    is_bundle: bool,
    /// The provenance predicates from the bundle's dossier, for `built` without `--predicate`.
    own: Vec<Map<String, Value>>,
}

impl Target {
    /// The file as a subject for the audit log.
    fn acted_on(&self) -> suture_audit_log::Subject {
        let kind = if self.is_bundle { "bundle" } else { "file" };
        suture_audit_log::Subject::digest(kind, &self.subject.digest.to_string())
    }
}

pub(super) fn run(args: &SignArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let kind = kind(args)?;
    act.is_called(format!("sign.{kind}"));
    act.word("role", args.role.as_str());
    let now = Timestamp::now();
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let targets = args.files.iter().map(|file| target(file, kind, args)).collect::<Result<Vec<_>, _>>()?;
    for target in &targets {
        act.on(target.acted_on());
    }
    let builder = PredicateBuilder::prepare(args, kind, now)?;
    let signer = match (&args.key, &args.agent) {
        (Some(file), _) => signer::from_file(file, &signer::passphrase_source())?,
        (None, asked) => signer::from_agent(asked.as_deref().unwrap_or_default())?,
    };
    act.by(signer.public_key().id().as_str());

    let mut ready = Vec::new();
    for target in &targets {
        let statements = builder.about(target, signer.public_key())?;
        let envelopes = statements.iter().map(|statement| sign(statement, &*signer));
        ready.push((target, envelopes.collect::<Result<Vec<_>, _>>()?));
    }
    for envelope in ready.iter().flat_map(|(_, envelopes)| envelopes) {
        act.on(content("statement", &envelope.payload));
    }
    let salt_file = builder.save_salt()?;
    let mut document = Document { schema: 1, signed: Vec::new(), salt_file };
    for (target, envelopes) in ready {
        statement_file::append(target.statements.path(), &envelopes)?;
        document.signed.extend(envelopes.iter().map(|envelope| Signed {
            file: target.path.display().to_string(),
            digest: target.subject.digest,
            kind,
            role: args.role,
            key: signer.public_key().id(),
            id: Digest::of(&envelope.payload),
            statements: target.statements.path().display().to_string(),
        }));
    }
    console.answer(&document, |look| text(&document, look))?;
    Ok(Exit::Done)
}

/// Determines the kind of statement, and checks that the role may sign it.
fn kind(args: &SignArgs) -> Result<Kind, Failure> {
    let kind = match (args.refuse, &args.withdraw, args.says) {
        (true, _, _) => Some(Kind::Refused),
        (_, Some(_), _) => Some(Kind::Withdrawn),
        (_, _, Some(kind)) => Some(kind),
        _ => args.role.says(),
    };
    let kind = kind.ok_or_else(|| {
        Failure::usage(format!("a {} says nothing about files", args.role)).help("sign in another role")
    })?;
    if kind.roles().contains(&args.role) {
        return Ok(kind);
    }
    let roles: Vec<&str> = kind.roles().iter().map(|role| role.as_str()).collect();
    Err(Failure::usage(format!("`{kind}` can't be said as {}", args.role))
        .why("it would not count")
        .help(format!("it is said as {}", roles.join(" or "))))
}

/// Reads a file to sign. An invalid bundle can only get a refusal or a withdrawal.
fn target(path: &Path, kind: Kind, args: &SignArgs) -> Result<Target, Failure> {
    let content = files::read(path, "the file")?;
    let is_bundle = begins_like_a_bundle(&content);
    let name = path.file_name().map_or_default(|name| name.to_string_lossy().into_owned());
    let statements = StatementFile::of(path, args.statements.as_deref());
    if !matches!(kind, Kind::Refused | Kind::Withdrawn)
        && (is_bundle || names_bundle(&name) || is_of_bundle(&statements)?)
    {
        bundles::require_sound(path, &content)?;
    }
    let subject = Subject { name, digest: Digest::of(&content) };
    let own = if kind == Kind::Built && args.predicate.is_none() {
        provenance::of_bundle(path, &content)?
    } else {
        Vec::new()
    };
    Ok(Target { path: path.to_owned(), subject, statements, is_bundle, own })
}

/// Whether the name ends in `.bundle`. Such a file counts as damaged if it is not a bundle.
fn names_bundle(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "bundle")
}

/// Whether an existing statement names a bundle as its subject.
fn is_of_bundle(statements: &StatementFile) -> Result<bool, Failure> {
    if !statements.path().exists() {
        return Ok(false);
    }
    let mut found = false;
    statements.each(|envelope| {
        let statement = envelope.and_then(|envelope| Statement::parse(&envelope.payload).ok());
        let subjects = statement.map_or_default(|statement| statement.subjects);
        found |= subjects.iter().any(|subject| names_bundle(&subject.name));
    })?;
    Ok(found)
}

fn text(document: &Document, look: &Look) -> String {
    let mut page = Page::new(*look);
    for signed in &document.signed {
        let words = format!("{} {}, as {}", signed.file, signed.kind, signed.role);
        page.heading(&suture_text::page::clean(&words));
        page.prose(INDENT, "", Tone::Plain, &format!("sha256 {}", signed.digest));
        page.prose(INDENT, "", Tone::Plain, &format!("with the key {}", signed.key));
        page.prose(INDENT, "", Tone::Plain, &format!("in {}", signed.statements));
        page.prose(INDENT, "", Tone::Faint, &format!("statement {}", signed.id));
    }
    if let Some(salt) = &document.salt_file {
        page.gap();
        page.prose(0, "", Tone::Warn, &format!("Keep {salt}: without it nobody can check the advisory."));
    }
    page.finish()
}
