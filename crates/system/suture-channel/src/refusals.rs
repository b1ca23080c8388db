//! Keeps refusals attached to their bundle. A refusal blocks a bundle until its signer withdraws
//! it. Adding the bundle again must not drop the refusal, even under another name or after a
//! removal.
//!
//! Refusals are stored in `refusals` by the bundle's digest, and published ones count too. A
//! withdrawal accompanies the refusal instead of replacing it, so only its signer has to be
//! trusted.
//!
//! Only refusals of trusted signers are stored and required: one that nobody can withdraw would
//! block a bundle forever. A signer is trusted if this machine's trust root or the channel's policy
//! names them. Their refusals count even in a format that this version can't parse. A possible
//! refusal without a valid signature is rejected before anything is stored. Untrusted signers block
//! nothing. Without any trust root, every statement that claims to be a refusal counts as one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use jiff::Timestamp;
use suture_trust::{
    Digest, ENVELOPES_MAX, Envelope, IN_TOTO, Kind as StatementKind, Lines, Rejected, Statement, TrustRoot,
    read_lines, read_lines_for_any, verify,
};

use crate::error::shown;
use crate::limits::FILE_LEN_MAX;
use crate::name::{Kind, STATEMENTS};
use crate::published::Published;
use crate::{ChannelDir, ChannelError, Rejection, channel_dir, content, embargo_record, lock, policy};

/// Verifies and stores the refusals of a channel.
pub(crate) struct RefusalStore<'a> {
    dir: &'a ChannelDir,
    /// The trust roots. A refusal counts if any of them accepts it.
    roots: Vec<TrustRoot>,
    /// Published statements that may be refusals, by bundle.
    public: BTreeMap<Digest, Lines>,
}

/// Identifies a refusal by trust root, signer and payload, regardless of other signatures on its
/// envelope.
type RefusalId = (usize, String, Vec<u8>);

/// The refusals of a bundle in one statements file.
#[derive(Default)]
struct FoundRefusals {
    /// The refusals that count, each with its envelope.
    refusals: BTreeMap<RefusalId, Envelope>,
    /// Possible refusals without a valid signature: line number and defect.
    unverifiable: BTreeSet<(usize, String)>,
}

/// A line that was forgotten since no key has signed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dropped {
    /// SHA-256 of the line.
    pub sha256: String,
}

impl<'a> RefusalStore<'a> {
    pub(crate) fn open(dir: &'a ChannelDir) -> Result<Self, ChannelError> {
        let public = Published::read(dir)?.files();
        let waiting = dir.read_content(&Kind::Policy(policy::ROOT.to_owned()).target())?;
        let waiting = waiting.and_then(|text| parse_root(&text));
        let known = [dir.trust().cloned(), public_root(dir, &public)?, waiting];
        let mut roots: Vec<TrustRoot> = Vec::new();
        for root in known.into_iter().flatten() {
            if !roots.contains(&root) {
                roots.push(root);
            }
        }
        let public = public_refusals(dir, &public, &roots)?;
        Ok(Self { dir, roots, public })
    }

    /// Checks that `statements` contain every known refusal of the bundle and no unverifiable one.
    /// Stores the new refusals.
    pub(crate) fn keep(&self, name: &str, bundle: &[u8], statements: &[u8]) -> Result<(), ChannelError> {
        let digest = Digest::of(bundle);
        let offered = self.find_refusals(digest, &lines(name, statements, &self.roots)?);
        let remembered = self.find_refusals(digest, &self.remembered(digest)?);
        let public = self.public.get(&digest).map_or_default(|public| self.find_refusals(digest, public));
        let mut known = remembered.refusals.iter().chain(&public.refusals);
        if let Some((_, dropped)) = known.find(|(id, _)| !offered.refusals.contains_key(*id)) {
            return Err(Rejection::RefusalDropped { name: name.to_owned(), reason: reason(dropped) }.into());
        }
        if !remembered.unverifiable.is_empty() {
            let file = format!("{digest}{STATEMENTS}");
            let lines = remembered.describe();
            return Err(Rejection::DoubtfulMemory { name: name.to_owned(), file, lines }.into());
        }
        if !offered.unverifiable.is_empty() {
            return Err(Rejection::Doubtful { name: name.to_owned(), lines: offered.describe() }.into());
        }
        self.add(digest, &offered)
    }

    /// Remembers the refusals of a bundle that are in statements.
    pub(crate) fn remember(&self, name: &str, bundle: &[u8], statements: &[u8]) -> Result<(), ChannelError> {
        let digest = Digest::of(bundle);
        self.add(digest, &self.find_refusals(digest, &lines(name, statements, &self.roots)?))
    }

    fn add(&self, bundle: Digest, found: &FoundRefusals) -> Result<(), ChannelError> {
        let remembered = self.remembered(bundle)?;
        let known = self.find_refusals(bundle, &remembered);
        let new: Vec<&Envelope> = found
            .refusals
            .iter()
            .filter(|(id, _)| !known.refusals.contains_key(*id))
            .map(|(_, line)| line)
            .collect();
        if new.is_empty() {
            return Ok(());
        }
        // Damaged lines stay: each may be a refusal, and only `forget_unverifiable` drops them.
        let stored = channel_dir::read(&self.file(bundle), FILE_LEN_MAX)?.unwrap_or_default();
        let stored = String::from_utf8_lossy(&stored);
        self.write(bundle, stored.lines().map(str::to_owned).chain(new.into_iter().map(Envelope::to_json)))
    }

    fn write(&self, bundle: Digest, refusals: impl Iterator<Item = String>) -> Result<(), ChannelError> {
        let mut lines: Vec<String> = Vec::new();
        for line in refusals.map(|refusal| refusal + "\n") {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        let path = self.file(bundle);
        if lines.len() > ENVELOPES_MAX {
            let why = format!("there are more than {ENVELOPES_MAX} refusals of one bundle");
            return Err(ChannelError::input(
                format!("`{}`", path.display()),
                why,
                "let some of them be withdrawn",
            ));
        }
        let directory = self.dir.refusals();
        // Refusals may concern embargoed bundles.
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
        made.map_err(ChannelError::at(&directory))?;
        channel_dir::replace(&path, lines.concat().as_bytes())
    }

    fn remembered(&self, bundle: Digest) -> Result<Lines, ChannelError> {
        let path = self.file(bundle);
        let Some(text) = channel_dir::read(&path, FILE_LEN_MAX)? else { return Ok(Lines::default()) };
        read_lines(&text).map_err(|why| {
            ChannelError::input(format!("`{}`", path.display()), why, "restore it from a copy")
        })
    }

    fn file(&self, bundle: Digest) -> PathBuf {
        self.dir.refusals().join(format!("{bundle}{STATEMENTS}"))
    }

    fn find_refusals(&self, bundle: Digest, lines: &Lines) -> FoundRefusals {
        let mut found = FoundRefusals::default();
        let unread = lines
            .unread
            .iter()
            .map(|unread| (unread.line, format!("it is not a DSSE envelope: {}", unread.why)));
        found.unverifiable.extend(unread);
        if self.roots.is_empty() {
            found.take_all(bundle, lines);
        }
        let mut unverifiable = Vec::new();
        for (number, root) in self.roots.iter().enumerate() {
            unverifiable.extend(found.take(number, root, bundle, lines));
        }
        let counts = |index: usize| {
            lines
                .envelopes
                .get(index)
                .is_some_and(|(_, line)| found.refusals.values().any(|known| known == line))
        };
        unverifiable.retain(|(index, _)| !counts(*index));
        let line = |index: usize| lines.envelopes.get(index).map_or(0, |(line, _)| *line);
        found.unverifiable.extend(unverifiable.into_iter().map(|(index, why)| (line(index), why)));
        found
    }
}

impl FoundRefusals {
    /// Adds the refusals that `root` accepts. Returns the unverifiable ones by envelope index.
    fn take(
        &mut self,
        number: usize,
        root: &TrustRoot,
        bundle: Digest,
        lines: &Lines,
    ) -> Vec<(usize, String)> {
        // The current time has no bearing on a refusal.
        let verified = verify(root, bundle, lines.envelopes(), Timestamp::UNIX_EPOCH);
        let mut add = |index: usize, principal: &str| {
            if let Some((_, envelope)) = lines.envelopes.get(index) {
                let id = (number, principal.to_owned(), envelope.payload.clone());
                self.refusals.entry(id).or_insert_with(|| envelope.clone());
            }
        };
        verified.of(StatementKind::Refused).for_each(|refusal| add(refusal.index, &refusal.principal));
        let mut unverifiable = Vec::new();
        for rejected in verified.unverifiable() {
            match &rejected.principal {
                // The signer may refuse, but this version can't parse the statement.
                Some(principal) => add(rejected.index, principal),
                None => unverifiable.push((rejected.index, describe(rejected, root))),
            }
        }
        unverifiable
    }

    /// Adds every refusal without verification, once per signature.
    fn take_all(&mut self, bundle: Digest, lines: &Lines) {
        for (_, envelope) in lines.envelopes.iter().filter(|(_, envelope)| refuses(envelope, bundle)) {
            for signature in &envelope.signatures {
                let id = [&envelope.payload[..], &signature.signature].concat();
                self.refusals.insert((0, signature.key.to_string(), id), envelope.clone());
            }
        }
    }

    fn describe(&self) -> String {
        let lines = self.unverifiable.iter().map(|(line, why)| format!("line {line}: {}", shown(why)));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Describes the defect of a line and its possible signer.
fn describe(rejected: &Rejected, root: &TrustRoot) -> String {
    let owner = rejected.key.as_ref().and_then(|key| root.key(key));
    let owner = owner.map(|(owner, _)| format!("; it names a key of {}", owner.name));
    format!("{}{}", rejected.reason, owner.unwrap_or_default())
}

/// Runs [`RefusalStore::keep`] on every staged bundle, however it was added.
pub(crate) fn keep_all(dir: &ChannelDir) -> Result<(), ChannelError> {
    let store = RefusalStore::open(dir)?;
    for target in content::content_names(dir)? {
        let Ok(Kind::Bundle(name)) = Kind::parse(&target) else { continue };
        if name.ends_with(STATEMENTS) {
            continue;
        }
        let path = dir.content().join(&target);
        let bundle = channel_dir::read(&path, FILE_LEN_MAX)?.unwrap_or_default();
        let statements =
            channel_dir::read(&dir.content().join(format!("{target}{STATEMENTS}")), FILE_LEN_MAX)?;
        store.keep(&name, &bundle, &statements.unwrap_or_default())?;
    }
    for (entry, record) in embargo_record::records(dir)?.into_iter().filter(|(entry, _)| entry.in_content) {
        // The approval checks reject a bundle with a damaged record.
        if let Ok((bundle, statements)) = record.read(dir, &entry.opaque) {
            store.keep(&record.name, &bundle, &statements.unwrap_or_default())?;
        }
    }
    Ok(())
}

/// Deletes the stored lines about a bundle that no known key has signed. Valid refusals stay.
///
/// # Errors
/// There is no trust root, or the directory can't be read or written.
pub fn forget_unverifiable(dir: &ChannelDir, bundle: &[u8]) -> Result<Vec<Dropped>, ChannelError> {
    let _lock = lock::acquire(dir)?;
    let store = RefusalStore::open(dir)?;
    let digest = Digest::of(bundle);
    if store.roots.is_empty() {
        let why = "no trusted signers are known, so no signature can be verified";
        return Err(ChannelError::input(
            "the record of refusals",
            why,
            "give a trust directory with --trust",
        ));
    }
    let lines = store.remembered(digest)?;
    let unverifiable = store.find_refusals(digest, &lines).unverifiable;
    if unverifiable.is_empty() {
        return Ok(Vec::new());
    }
    let path = store.file(digest);
    let text = channel_dir::read(&path, FILE_LEN_MAX)?.unwrap_or_default();
    let is_unverifiable = |number: usize| unverifiable.iter().any(|(line, _)| *line == number + 1);
    let dropped =
        text.split(|byte| *byte == b'\n').enumerate().filter(|(number, _)| is_unverifiable(*number));
    let dropped = dropped.map(|(_, line)| Dropped { sha256: embargo_record::sha256(line) }).collect();
    let retained = lines.envelopes.iter().filter(|(line, _)| !is_unverifiable(line - 1));
    store.write(digest, retained.map(|(_, envelope)| envelope.to_json()))?;
    Ok(dropped)
}

/// The trust root of the published policy, which nodes use, if it can be parsed.
pub(crate) fn public_root(
    dir: &ChannelDir,
    public: &BTreeMap<String, String>,
) -> Result<Option<TrustRoot>, ChannelError> {
    let name = Kind::Policy(policy::ROOT.to_owned()).target();
    let Some(digest) = public.get(&name) else { return Ok(None) };
    Ok(parse_root(&public_file(dir, &name, digest)?))
}

fn parse_root(text: &[u8]) -> Option<TrustRoot> {
    TrustRoot::parse(std::str::from_utf8(text).ok()?).ok()
}

/// Collects the published statements that may be refusals. An unparsable one is attributed to the
/// bundle that it accompanies.
fn public_refusals(
    dir: &ChannelDir,
    public: &BTreeMap<String, String>,
    roots: &[TrustRoot],
) -> Result<BTreeMap<Digest, Lines>, ChannelError> {
    let mut found: BTreeMap<Digest, Lines> = BTreeMap::new();
    for (name, digest) in public.iter().filter(|(name, _)| name.ends_with(STATEMENTS)) {
        let own = name
            .strip_suffix(STATEMENTS)
            .and_then(|bundle| public.get(bundle))
            .and_then(|digest| digest.parse().ok());
        let lines = lines(name, &public_file(dir, name, digest)?, roots)?;
        for (line, envelope) in lines.envelopes {
            let statement = Statement::parse(&envelope.payload);
            let about: Vec<Digest> = match statement {
                Ok(statement) if statement.kind() != StatementKind::Refused => continue,
                Ok(statement) => statement.subjects.iter().map(|subject| subject.digest).collect(),
                Err(_) => own.into_iter().collect(),
            };
            for bundle in about {
                found.entry(bundle).or_default().envelopes.push((line, envelope.clone()));
            }
        }
    }
    Ok(found)
}

/// A file that is public, as it was published.
fn public_file(dir: &ChannelDir, name: &str, digest: &str) -> Result<Vec<u8>, ChannelError> {
    let path = dir.targets().join(format!("{digest}.{name}"));
    // Fall back to the staged copy, from which a lost file is published again.
    for content in [channel_dir::read(&path, FILE_LEN_MAX)?, dir.read_content(name)?] {
        if let Some(content) = content.filter(|content| embargo_record::sha256(content) == digest) {
            return Ok(content);
        }
    }
    let why = "it is not what was published";
    Err(ChannelError::input(format!("`{}`", path.display()), why, "restore it from a copy"))
}

fn lines(name: &str, statements: &[u8], roots: &[TrustRoot]) -> Result<Lines, ChannelError> {
    read_lines_for_any(statements, roots)
        .map_err(|why| ChannelError::input(format!("the statements about `{name}`"), why, ""))
}

fn refuses(envelope: &Envelope, bundle: Digest) -> bool {
    let statement = (envelope.payload_type == IN_TOTO).then(|| Statement::parse(&envelope.payload));
    statement
        .and_then(Result::ok)
        .is_some_and(|statement| statement.kind() == StatementKind::Refused && statement.is_about(bundle))
}

fn reason(refusal: &Envelope) -> String {
    let statement = Statement::parse(&refusal.payload);
    let unread = |error| format!("in a form that is not known here: {error}");
    statement.map_or_else(unread, |statement| shown(statement.predicate.words()))
}
