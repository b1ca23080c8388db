//! `suture audit init DIR`.

use std::path::Path;

use serde::Serialize;
use suture_audit_log::{Draft, KeyKind, Outcome, Signer as _, Subject, Value, VerifierKey};
use suture_audit_store::{Log, Predecessor, Settings};
use suture_host::Failure;
use suture_host::audit::log_key::{LogKey, agents};
use suture_host::audit::record::{actor, now, unusable, warn};
use suture_text::page::{Page, counted};

use crate::args::audit::InitArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    origin: String,
    /// Public key, for auditors.
    vkey: String,
    /// How many pending operations of the predecessor were added to this log.
    #[serde(skip_serializing_if = "is_zero")]
    carried: usize,
}

pub(super) fn run(args: &InitArgs, console: &Console) -> Result<Exit, Failure> {
    let key = LogKey::of_log(&args.key, &args.origin)?;
    let vkey = VerifierKey::new(key.name(), KeyKind::Note, &key.public_key()).map_err(|error| {
        Failure::usage(format!("`{}` can't be the name of a log", args.origin))
            .why(&error)
            .help("take a URL without `https://`, such as `example.com/suture-audit`")
    })?;
    let mut old = args.after.as_deref().map(|old| predecessor(old, args)).transpose()?;
    // Store absolute paths, because later commands run in other directories.
    let key_file =
        if agents(&args.key).is_some() { Some(args.key.clone()) } else { args.key.canonicalize().ok() };
    let directory_before = args.after.as_ref().and_then(|directory| directory.canonicalize().ok());
    let settings = Settings { predecessor: directory_before, ..Settings::new(vkey.clone(), key_file) };
    let failed = |error| unusable(&args.directory, &error);
    let first = || {
        // Close the predecessor permanently, at the state that the new log records.
        old.as_mut().map_or(Ok(()), |old| old.close(&args.origin))?;
        Ok((now()?, vec![first(args, &vkey, old.as_ref())]))
    };
    let mut log = Log::create_with(&args.directory, &settings, &key, first).map_err(failed)?;
    let carried = carry(&mut log, &key, console);
    let document = Document { schema: 1, origin: args.origin.clone(), vkey: vkey.to_string(), carried };
    console.answer(&document, |look| {
        let mut page = Page::new(*look);
        page.line(&format!("{} is kept in {}", args.origin, args.directory.display()));
        page.line("auditors need its public key:");
        page.line(&format!("  {vkey}"));
        if carried > 0 {
            page.line(&format!("{} that the old log did not get is in it", counted(carried, "act")));
        }
        page.line(&format!(
            "operations are recorded where SUTURE_AUDIT_DIR={} is set",
            args.directory.display()
        ));
        page.finish()
    })?;
    Ok(Exit::Done)
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// Appends the predecessor's pending operations. If that fails, the next operation retries.
fn carry(log: &mut Log, key: &LogKey, console: &Console) -> usize {
    match now().and_then(|now| log.settle(now, key)) {
        Ok(settled) => {
            warn(&settled.unusable, &|text| console.note(text));
            settled.count
        }
        Err(error) => {
            console.note(&format!(
                "what is pending beside the old log is added with the next operation: {error}"
            ));
            0
        }
    }
}

/// Builds the first entry. It names this log, and the predecessor's root hash and size.
fn first(args: &InitArgs, vkey: &VerifierKey, old: Option<&Predecessor>) -> Draft {
    let mut first = Draft {
        act: "log.init".to_owned(),
        actor: actor(),
        subjects: vec![Subject::id("log", args.origin.clone())],
        outcome: Outcome::done(),
        detail: [("vkey".to_owned(), Value::Text(vkey.to_string()))].into(),
    };
    if let Some(old) = old {
        let tree = old.checkpoint().checkpoint();
        let root = Subject::digest("predecessor", &hex::encode(tree.root.0));
        first.subjects.push(Subject { id: Some(tree.origin.clone()), ..root });
        // Nobody has a log of 2^63 entries.
        let size = i64::try_from(tree.size).unwrap_or(i64::MAX);
        first.detail.insert("predecessor_size".to_owned(), Value::Number(size));
    }
    first
}

/// Checks the predecessor, and locks it against further entries.
fn predecessor(directory: &Path, args: &InitArgs) -> Result<Predecessor, Failure> {
    let wrong = |why: &str, help: &str| {
        Failure::usage(format!("`{}` can't be followed by another log", directory.display()))
            .why(why)
            .help(help)
    };
    let settings = Settings::read(directory).map_err(|error| unusable(directory, &error))?;
    if settings.vkey.name() == args.origin {
        return Err(wrong(
            "it has the same name, and two logs with one name look like a forked log",
            "give the new one a name of its own with --origin",
        ));
    }
    let same = directory.canonicalize().is_ok_and(|old| args.directory.canonicalize().ok() == Some(old));
    if same {
        return Err(wrong(
            "the new log would overwrite it",
            "name another directory; a log is never overwritten",
        ));
    }
    if let Some(successor) = settings.successor.filter(|successor| *successor != args.origin) {
        return Err(wrong(
            &format!("the log {successor} follows it already"),
            "continue that log instead; if its creation was interrupted, create it again with the same name",
        ));
    }
    Predecessor::hold(directory).map_err(|error| unusable(directory, &error))
}
