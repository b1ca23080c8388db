//! `suture audit verify`: a log, an export or a proof, with public keys alone.

use std::path::Path;

use serde::Serialize;
use suture_audit_log::{Entry, Finding, Policy, Time};
use suture_host::Failure;
use suture_host::audit::public_files::{checkpoint, log_key, policy};
use suture_host::audit::verification::{NotVerified, Verified, What, mismatch, verify};
use suture_text::page::{Look, Page, grouped};

use super::directory;
use super::unrecorded::{self, Waiting};
use crate::args::audit::{LogTrustArgs, VerifyArgs};
use crate::console::{Console, Spinner};
use crate::exit::Exit;

/// The result of the verification. `finding` is set if it failed.
#[derive(Default, Serialize)]
struct Document {
    schema: u32,
    /// `log`, `entry` or `consistency`.
    what: &'static str,
    verified: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    finding: Option<FoundLine>,
    origin: Option<String>,
    size: Option<u64>,
    root: Option<String>,
    /// Time of the last entry.
    last: Option<Time>,
    witnesses: Vec<WitnessLine>,
    /// Operations that are not in the log yet.
    #[serde(flatten)]
    waiting: Waiting,
    /// The entry that a proof proves.
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entry: Option<Entry>,
}

#[derive(Serialize)]
struct FoundLine {
    code: &'static str,
    /// First and last entry that it is about.
    entries: Option<(u64, u64)>,
    message: String,
    help: &'static str,
}

#[derive(Serialize)]
struct WitnessLine {
    name: String,
    /// Seconds since 1970.
    at: u64,
}

pub(super) fn run(args: &VerifyArgs, console: &Console) -> Result<Exit, Failure> {
    let policy = trust(&args.trust)?;
    let path = directory(args.what.as_ref())?;
    let since = args.since.iter().map(|path| checkpoint(path)).collect::<Result<Vec<_>, _>>()?;
    let progress = Spinner::start("checking every entry");
    let verified = verify(&path, &policy, since);
    drop(progress);
    match verified {
        Ok(verified) => {
            let waiting = unrecorded::of(&path, console);
            let document = Document { waiting, ..verified.into() };
            console.answer(&document, |look| text(&document, look))?;
            Ok(Exit::Done)
        }
        Err(NotVerified::Failure(failure)) => Err(failure),
        Err(NotVerified::Found(finding)) => refuse(&finding, &path, console),
    }
}

fn refuse(finding: &Finding, path: &Path, console: &Console) -> Result<Exit, Failure> {
    let failure = mismatch(finding, path);
    if !console.is_json() {
        return Err(failure);
    }
    let found = FoundLine {
        code: finding.code(),
        entries: finding.entries(),
        message: finding.to_string(),
        help: finding.help(),
    };
    let document = Document { schema: 1, what: "log", finding: Some(found), ..Document::default() };
    console.answer(&document, |_| String::new())?;
    console.explain(&failure);
    Ok(Exit::of(&failure))
}

pub(crate) fn trust(args: &LogTrustArgs) -> Result<Policy, Failure> {
    match (&args.key, &args.policy) {
        (_, Some(path)) => policy(path),
        (Some(key), None) => log_key(key).map(Policy::of_log),
        (None, None) => Err(Failure::usage("no key is given").help("give --key or --policy")),
    }
}

impl From<Verified> for Document {
    fn from(Verified { checkpoint, acceptance, what }: Verified) -> Self {
        let tree = checkpoint.checkpoint();
        let signed = Self {
            schema: 1,
            verified: true,
            origin: Some(tree.origin.clone()),
            size: Some(tree.size),
            root: Some(tree.root.to_string()),
            witnesses: acceptance.witnesses.into_iter().map(|(name, at)| WitnessLine { name, at }).collect(),
            ..Self::default()
        };
        match what {
            What::Log(last) => Self { what: "log", last, ..signed },
            What::Entry(index, entry) => {
                Self { what: "entry", index: Some(index), entry: Some(*entry), ..signed }
            }
            What::Consistency => Self { what: "consistency", ..signed },
        }
    }
}

fn text(document: &Document, look: &Look) -> String {
    let mut page = Page::new(*look);
    let (origin, size) = (document.origin.as_deref().unwrap_or_default(), document.size.unwrap_or_default());
    match (&document.entry, document.index) {
        (Some(entry), Some(index)) => {
            page.line(&format!(
                "entry {index} is in {origin}: {} by {} on {}",
                entry.act, entry.actor.name, entry.when
            ));
        }
        _ if document.what == "consistency" => {
            page.line(&format!("{origin} grew to {} entries", grouped(size)));
        }
        _ => {
            page.line(&format!("all {} entries of {origin} are as they were signed", grouped(size)));
        }
    }
    if let Some(last) = document.last {
        page.line(&format!("the last one is of {last}"));
    }
    for witness in &document.witnesses {
        let at =
            i64::try_from(witness.at).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
        let at = at.map_or_else(|| witness.at.to_string(), |at| at.to_string());
        page.line(&format!("witnessed by {} at {at}", witness.name));
    }
    unrecorded::show(&document.waiting, &mut page);
    page.finish()
}
