//! Unstages bundles and policies. Published files stay until the next publication, and fetched
//! copies can't be recalled.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::embargo_record::{self, EmbargoEntry, EmbargoState};
use crate::limits::FILE_LEN_MAX;
use crate::name::{Kind, STATEMENTS};
use crate::policy::{Files, staged};
use crate::published::Published;
use crate::refusals::RefusalStore;
use crate::{ChannelDir, ChannelError, channel_dir, lock, metadata};

/// A file that was taken out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removed {
    /// Its name in the channel.
    pub name: String,
    /// The SHA-256 of what was there, in hexadecimal digits; `None` if it was no file.
    pub sha256: Option<String>,
    /// Whether the published metadata lists this name until the next publication.
    pub is_public: bool,
    /// Whether the content is unlisted but still served, because it was once public.
    pub is_served: bool,
}

impl Removed {
    fn new(
        dir: &ChannelDir,
        public: &BTreeMap<String, String>,
        name: String,
        sha256: Option<String>,
    ) -> Self {
        let is_public = public.contains_key(&name);
        let served = sha256.as_ref().filter(|sha256| public.get(&name) != Some(sha256));
        let served = served.map(|sha256| dir.targets().join(format!("{sha256}.{name}")));
        Self { is_served: served.is_some_and(|path| path.exists()), name, sha256, is_public }
    }
}

/// An embargo that holds though its bundle is not in the channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// The opaque public name.
    pub opaque: String,
    /// The disclosure time.
    pub until: Timestamp,
}

/// The result of a removal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovalResult {
    /// The files.
    pub files: Vec<Removed>,
    /// The embargoes that still hold.
    pub held: Vec<Held>,
    /// Opaque names of embargoes that ended.
    pub ended: Vec<String>,
}

/// Takes a bundle with its statements out of the channel. `name` is its own or the one in the
/// channel, which may be an opaque one.
///
/// Its refusals are stored and required if it is added again. Its embargo holds until the
/// disclosure time, or ends now if `early` is set.
///
/// # Errors
/// There is no such bundle, its embargo record is unreadable and `early` is not set, or the
/// directory can't be written.
pub fn remove(dir: &ChannelDir, name: &str, early: bool) -> Result<RemovalResult, ChannelError> {
    let _lock = lock::acquire(dir)?;
    let public = Published::read(dir)?.files();
    let mut taken = RemovalResult::default();
    let own = name.strip_prefix("bundle.").filter(|_| !exists(dir, &format!("bundle.{name}")));
    let own = own.unwrap_or(name);
    refuse_statements(dir, own)?;
    let opaque = name.strip_prefix("sealed.").unwrap_or(name);
    let entries = embargo_record::entries(dir)?.into_iter();
    let is_meant = |entry: &EmbargoEntry| match &entry.record {
        Ok(record) if record.state == EmbargoState::Replaced && !entry.in_content => false,
        Ok(record) => entry.opaque == opaque || record.name == own,
        Err(_) => entry.opaque == opaque,
    };
    let meant: Vec<EmbargoEntry> = entries.filter(is_meant).collect();
    refuse_unknown(&meant, early)?;
    if let Ok(kind @ Kind::Bundle(_)) = Kind::parse(&format!("bundle.{own}")) {
        let files = [kind.target(), format!("{}{STATEMENTS}", kind.target())];
        remember(dir, own, &files)?;
        for file in files {
            taken.files.extend(take_out(dir, &public, file)?);
        }
    }
    for entry in meant {
        let target = Kind::Sealed(entry.opaque.clone()).target();
        taken.files.extend(take_out(dir, &public, target)?);
        match entry.record {
            Ok(record) if early => embargo_record::end(dir, &entry.opaque, &record)?,
            Ok(record) if record.holds() => {
                taken.held.push(Held { opaque: entry.opaque, until: record.until });
                continue;
            }
            Ok(_) => continue,
            Err(_) => embargo_record::forget(dir, &entry.opaque)?,
        }
        taken.ended.push(entry.opaque);
    }
    if taken.files.is_empty() && taken.ended.is_empty() {
        return Err(nothing(name, &taken.held));
    }
    Ok(taken)
}

/// Refuses to remove only the statements, since the policy approved the bundle together with them.
fn refuse_statements(dir: &ChannelDir, name: &str) -> Result<(), ChannelError> {
    match name.strip_suffix(STATEMENTS) {
        Some(bundle) if exists(dir, &format!("bundle.{bundle}")) => Err(ChannelError::input(
            format!("`{}`", name.escape_debug()),
            format!("it is the statements about `{bundle}`, which go with it"),
            "name the bundle; other statements about it are put in with `suture channel add`",
        )),
        _ => Ok(()),
    }
}

/// Requires `early` to end an embargo whose record is unreadable.
fn refuse_unknown(meant: &[EmbargoEntry], early: bool) -> Result<(), ChannelError> {
    let unknown = meant.iter().filter_map(|entry| Some((entry.opaque.clone(), entry.record.clone().err()?)));
    let unknown: Vec<(String, String)> = unknown.collect();
    if early || unknown.is_empty() { Ok(()) } else { Err(embargo_record::unknown(&unknown)) }
}

fn nothing(name: &str, held: &[Held]) -> ChannelError {
    let what = format!("`{}`", name.escape_debug());
    if let Some(until) = held.iter().map(|embargo| embargo.until).max() {
        let why = format!("it is not in the channel any more, and its embargo holds until {until}");
        ChannelError::input(what, why, "say --early to end that, if it has become known")
    } else {
        let why = "no bundle of that name is in the channel";
        ChannelError::input(what, why, "`suture channel show` lists what is")
    }
}

/// Discards an unpublished trust policy and restores the published one, if any. A published policy
/// is never withdrawn.
///
/// # Errors
/// No new policy is staged, the published one is damaged, or the directory can't be written.
/// Nothing is changed then.
pub fn remove_policy(dir: &ChannelDir) -> Result<Vec<Removed>, ChannelError> {
    let _lock = lock::acquire(dir)?;
    let public = Published::read(dir)?.files();
    let restored = public_policy(dir, &public)?;
    let strays = staged::strays(dir)?;
    // A damaged staged policy counts as different from the published one.
    let staged = staged::read(dir);
    if strays.is_empty() && staged.as_ref().is_ok_and(|staged| *staged == restored) {
        let why = "no trust policy waits in it to be published";
        let help = "to replace a published policy, add another: `suture channel add --policy`";
        return Err(ChannelError::input("the channel", why, help));
    }
    let sha256 = |content: &[u8]| metadata::sha256(&metadata::target(content));
    let mut removed = BTreeMap::new();
    for name in strays {
        removed.insert(
            name.clone(),
            channel_dir::read(&dir.content().join(&name), FILE_LEN_MAX)?.unwrap_or_default(),
        );
    }
    removed.extend(
        staged.unwrap_or_default().into_iter().map(|(name, content)| (Kind::Policy(name).target(), content)),
    );
    staged::replace(dir, &restored)?;
    let removed = removed.into_iter().map(|(name, content)| (sha256(&content), name));
    let waited = removed.filter(|(sha256, name)| public.get(name) != Some(sha256));
    Ok(waited.map(|(sha256, name)| Removed::new(dir, &public, name, Some(sha256))).collect())
}

/// The trust policy that nodes get.
fn public_policy(dir: &ChannelDir, public: &BTreeMap<String, String>) -> Result<Files, ChannelError> {
    let mut files = Files::new();
    for (target, sha256) in public {
        let Ok(Kind::Policy(name)) = Kind::parse(target) else { continue };
        let path = dir.targets().join(format!("{sha256}.{target}"));
        let content = channel_dir::read(&path, FILE_LEN_MAX)?.unwrap_or_default();
        if metadata::sha256(&metadata::target(&content)) != *sha256 {
            let why = "it is not what was published";
            let help = "restore it from a copy, or put another policy in with `suture channel add --policy`";
            return Err(ChannelError::input(format!("`{}`", path.display()), why, help));
        }
        files.insert(name, content);
    }
    Ok(files)
}

/// Stores the refusals of a removed bundle, in case it is added again.
fn remember(dir: &ChannelDir, name: &str, [bundle, statements]: &[String; 2]) -> Result<(), ChannelError> {
    let read = |name: &String| channel_dir::read(&dir.content().join(name), FILE_LEN_MAX);
    match (read(bundle)?, read(statements)?) {
        (Some(bundle), Some(statements)) => RefusalStore::open(dir)?.remember(name, &bundle, &statements),
        _ => Ok(()),
    }
}

fn take_out(
    dir: &ChannelDir,
    public: &BTreeMap<String, String>,
    name: String,
) -> Result<Option<Removed>, ChannelError> {
    let path = dir.content().join(&name);
    let Ok(found) = path.symlink_metadata() else { return Ok(None) };
    let sha256 = if found.is_file() { dir.content_sha256(&name)? } else { None };
    channel_dir::remove(&path)?;
    Ok(Some(Removed::new(dir, public, name, sha256)))
}

fn exists(dir: &ChannelDir, name: &str) -> bool {
    dir.content().join(name).exists()
}
