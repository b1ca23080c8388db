//! Publishing: a plan of files to write is made and signed, and then carried out.
//!
//! Every file but `timestamp.json` has a version or a digest in its name. No file in use changes
//! until one rename replaces the timestamp, so a crash leaves the old channel intact. A new root is
//! written after the timestamp if the old keys have signed that too. Clients then accept the
//! channel at every step. If the old keys are lost, fetches fail between those two renames.

use std::collections::{BTreeMap, HashMap};

use jiff::Timestamp as Time;
use tough::TargetName;
use tough::schema::{Root, Target, Targets};

use crate::channel_dir::{self, Settings};
use crate::limits::{FILE_LEN_MAX, FILES_MAX};
use crate::metadata::{self, Document, keys_of, sha256};
use crate::name::Kind;
use crate::planned_write::{Content, TIMESTAMP, Write};
use crate::policy::{self, Files, staged};
use crate::published::{Current, Published};
use crate::write_out::carry_out;
use crate::{
    ChannelDir, ChannelError, Keys, PendingPublication, Rejection, Role, RoleSigner, content, directories,
    embargo, embargo_record, expiry, identity, lock, refusals, rotate,
};

/// The metadata to sign again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Whatever has changed; needs the keys of the roles concerned.
    Content,
    /// Snapshot and timestamp alone, before they expire.
    Refresh,
}

/// A publication that is signed and not carried out yet.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The files, in the order in which they must be written.
    pub writes: Vec<Write>,
    /// The resulting publication.
    pub publication: Publication,
    /// The SHA-256 of all files that it lists, by their names in the channel.
    pub(crate) signed: BTreeMap<String, String>,
}

/// The summary of a publication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publication {
    /// Version and expiry by role.
    pub roles: BTreeMap<Role, (u64, Time)>,
    /// Names in the channel that are new or have new content.
    pub added: Vec<String>,
    /// Names that are gone.
    pub removed: Vec<String>,
    /// Steps that failed after the commit, each with its remedy.
    pub left: Vec<String>,
}

/// Makes a plan and carries it out.
///
/// # Errors
/// Keys are missing ([`Rejection::KeysMissing`]), a bundle lacks a refusal
/// ([`Rejection::RefusalDropped`]), the trust policy can't be used, or the directory can't be read
/// or written.
pub fn publish(
    dir: &ChannelDir,
    scope: Scope,
    signers: &[&dyn RoleSigner],
    now: Time,
) -> Result<Publication, ChannelError> {
    publish_if(dir, scope, signers, now, |news| {
        // This crate knows no cases, so only the disclosure time counts.
        for bundle in news.embargoes()? {
            let bundle = bundle?;
            if bundle.embargo_until.is_none_or(|until| until <= now) {
                news.is_over(&bundle);
            }
        }
        Ok(())
    })
}

/// Like [`publish`], if `approve` approves. It is called under the channel's lock, after signing and
/// before anything is public.
///
/// # Errors
/// Those of [`publish`], and those of `approve`.
pub fn publish_if<E: From<ChannelError>>(
    dir: &ChannelDir,
    scope: Scope,
    signers: &[&dyn RoleSigner],
    now: Time,
    approve: impl FnOnce(&PendingPublication<'_>) -> Result<(), E>,
) -> Result<Publication, E> {
    let _lock = lock::acquire(dir)?;
    if scope == Scope::Content {
        content::check_content(dir)?;
        embargo_record::check_twice(dir)?;
        refusals::keep_all(dir)?;
    }
    let plan = plan(dir, scope, signers, now)?;
    let news = PendingPublication::of(dir, &plan.publication.added, &plan.signed);
    approve(&news)?;
    let sweep = || if scope == Scope::Content { embargo_record::sweep(dir, &news.over()) } else { Ok(()) };
    let left = carry_out(dir, &plan.writes, sweep)?;
    Ok(Publication { left, ..plan.publication })
}

/// Signs the metadata and lists the files to write.
///
/// # Errors
/// As [`publish`].
pub fn plan(
    dir: &ChannelDir,
    scope: Scope,
    signers: &[&dyn RoleSigner],
    now: Time,
) -> Result<Plan, ChannelError> {
    Planner::load(dir, scope, signers, now)?.plan()
}

/// All that a publication is made from.
struct Planner<'a> {
    dir: &'a ChannelDir,
    scope: Scope,
    signers: &'a [&'a dyn RoleSigner],
    now: Time,
    settings: Settings,
    published: Published,
    /// The root that will be in force.
    root: Document<Root>,
    /// Whether it is new.
    root_is_new: bool,
}

impl<'a> Planner<'a> {
    fn load(
        dir: &'a ChannelDir,
        scope: Scope,
        signers: &'a [&'a dyn RoleSigner],
        now: Time,
    ) -> Result<Self, ChannelError> {
        let settings = dir.settings()?;
        let published = Published::read(dir)?;
        let pending = rotate::read_pending(dir, published.root.as_ref())?;
        let root_is_new = pending.is_some();
        let root = pending.or_else(|| published.root.clone()).ok_or_else(|| {
            let what = format!("`{}`", dir.pending_root().display());
            ChannelError::input(
                what,
                "there is no root, neither published nor waiting",
                "restore it from a copy",
            )
        })?;
        if root_is_new {
            check_root(&root, published.root.as_ref())?;
        }
        if expiry::of(&root.signed.signed) <= now {
            let why = format!(
                "it expired at {}, and nodes refuse whatever comes with it",
                expiry::of(&root.signed.signed)
            );
            let help = "run `suture channel rotate --renew` with the keys of root, and then `suture channel publish`";
            return Err(ChannelError::input("the root metadata", why, help));
        }
        Ok(Self { dir, scope, signers, now, settings, published, root, root_is_new })
    }

    fn plan(self) -> Result<Plan, ChannelError> {
        let policy = staged::read(self.dir)?;
        let files = self.files(&policy)?;
        let patches = self.patches(&files)?;
        let targets = self.targets(&files)?;
        let snapshot = {
            let listed = [
                (Role::Targets, targets.listed(targets.signed.signed.version)),
                (Role::Patches, patches.listed(patches.signed.signed.version)),
            ];
            let version = self.published.next(Role::Snapshot);
            self.sign(Role::Snapshot, metadata::snapshot(version, self.expires(Role::Snapshot)?, listed))?
        };
        let timestamp = {
            let listed = snapshot.listed(snapshot.signed.signed.version);
            let version = self.published.next(Role::Timestamp);
            self.sign(Role::Timestamp, metadata::timestamp(version, self.expires(Role::Timestamp)?, listed))?
        };
        let mut writes = self.target_writes(&files, &policy, &[&targets, &patches]);
        let mut put = |name: String, bytes: &[u8]| {
            let path = self.dir.metadata().join(name);
            writes.push(Write { path, content: Content::Bytes(bytes.to_vec()) });
        };
        for (role, document) in [(Role::Patches, &patches), (Role::Targets, &targets)] {
            put(format!("{}.{role}.json", document.signed.signed.version), &document.bytes);
        }
        put(format!("{}.snapshot.json", snapshot.signed.signed.version), &snapshot.bytes);
        let mut last = vec![(TIMESTAMP.to_owned(), &timestamp.bytes)];
        if self.root_is_new {
            let old = self.published.root.as_ref().map(|root| &root.signed.signed);
            let both = old.is_some_and(|old| {
                old.verify_role(&timestamp.signed).is_ok()
                    && old.verify_role(&snapshot.signed).is_ok()
                    && old.verify_role(&targets.signed).is_ok()
            });
            let root = (format!("{}.root.json", self.root.signed.signed.version), &self.root.bytes);
            last.insert(usize::from(both), root);
        }
        for (name, bytes) in last {
            put(name, bytes);
        }
        let lists = [&targets, &patches].into_iter().flat_map(|list| &list.signed.signed.targets);
        let signed: BTreeMap<String, String> =
            lists.map(|(name, target)| (name.raw().to_owned(), sha256(target))).collect();
        let (added, removed) = self.difference(&signed);
        let roles = BTreeMap::from([
            (Role::Root, (self.root.signed.signed.version.get(), expiry::of(&self.root.signed.signed))),
            (Role::Targets, (targets.signed.signed.version.get(), expiry::of(&targets.signed.signed))),
            (Role::Snapshot, (snapshot.signed.signed.version.get(), expiry::of(&snapshot.signed.signed))),
            (Role::Timestamp, (timestamp.signed.signed.version.get(), expiry::of(&timestamp.signed.signed))),
            (Role::Patches, (patches.signed.signed.version.get(), expiry::of(&patches.signed.signed))),
        ]);
        Ok(Plan { writes, publication: Publication { roles, added, removed, left: Vec::new() }, signed })
    }

    /// The content, as metadata will list it.
    fn files(&self, policy: &Files) -> Result<BTreeMap<String, (Kind, Target)>, ChannelError> {
        let mut files = BTreeMap::new();
        if self.scope == Scope::Refresh {
            return Ok(files);
        }
        let directory = self.dir.content();
        for entry in directories::entries(&directory)? {
            let path = entry.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            // A temporary file of a killed `add`.
            if name.starts_with(channel_dir::UNFINISHED) {
                continue;
            }
            let kind = Kind::parse(&name).map_err(|why| {
                ChannelError::input(
                    format!("`{}`", path.display()),
                    why,
                    "only `suture channel add` puts files there",
                )
            })?;
            let content = channel_dir::read(&path, FILE_LEN_MAX)?.unwrap_or_default();
            let mut target = metadata::target(&content);
            if matches!(kind, Kind::Sealed(_)) {
                target
                    .custom
                    .insert("size_class".to_owned(), embargo::class_of_sealed(content.len() as u64).into());
            }
            if matches!(kind, Kind::Policy(_)) {
                return Err(policy::unusable(&path, "nobody knows whether all of it is there"));
            }
            files.insert(name, (kind, target));
            if files.len() > FILES_MAX {
                let why = format!("there are more than {FILES_MAX} files in it");
                return Err(ChannelError::input(
                    format!("`{}`", directory.display()),
                    why,
                    "take old bundles out",
                ));
            }
        }
        self.check_policy(policy)?;
        files.extend(policy::listed(policy).map(|(name, target)| {
            let kind = Kind::Policy(name.to_owned());
            (kind.target(), (kind, target))
        }));
        Ok(files)
    }

    /// Refuses to publish an unusable trust policy, or to withdraw a published one.
    fn check_policy(&self, files: &Files) -> Result<(), ChannelError> {
        let current = self.published.current.as_ref();
        let is_public = current.is_some_and(|current| !current.targets.signed.signed.targets.is_empty());
        if files.is_empty() && !is_public {
            return Ok(());
        }
        policy::check(files).map_err(|why| policy::unusable(&staged::file(self.dir), why))
    }

    fn patches(&self, files: &BTreeMap<String, (Kind, Target)>) -> Result<Document<Targets>, ChannelError> {
        let keys = &self.settings.patches;
        let old = self.published.current.as_ref().map(|current| &current.patches);
        let delegated = self.published.current.as_ref().and_then(delegated_keys);
        let files = of_role(files, Role::Patches)?;
        let same = |old: &Targets| old.targets == files && delegated.as_ref() == Some(keys);
        if let Some(old) = self.reusable(Role::Patches, keys, old, same)? {
            return Ok(old);
        }
        let version = self.published.next(Role::Patches);
        let patches = metadata::targets(version, self.expires(Role::Patches)?, files, None);
        metadata::sign(Role::Patches, patches, keys, None, self.signers)
    }

    fn targets(&self, files: &BTreeMap<String, (Kind, Target)>) -> Result<Document<Targets>, ChannelError> {
        let keys = keys_of(&self.root.signed.signed, Role::Targets)?;
        let delegations = metadata::delegations(&self.settings.patches)?;
        let old = self.published.current.as_ref().map(|current| &current.targets);
        let files = of_role(files, Role::Targets)?;
        let signed = |old: &Document<Targets>| self.root.signed.signed.verify_role(&old.signed).is_ok();
        let can_sign = keys.missing(self.signers).0 == 0;
        let same = |old: &Targets| {
            // Metadata from older versions stays until the targets key is available.
            let as_good = old.targets == files && metadata::channel_id(&old._extra).is_some();
            let as_was = !can_sign && digests(&old.targets) == digests(&files);
            (as_good || as_was) && old.delegations.as_ref() == Some(&delegations)
        };
        if let Some(old) = self.reusable(Role::Targets, &keys, old.filter(|old| signed(old)), same)? {
            return Ok(old);
        }
        let version = self.published.next(Role::Targets);
        let mut targets = metadata::targets(version, self.expires(Role::Targets)?, files, Some(delegations));
        metadata::set_channel_id(&mut targets._extra, &identity::of_dir(self.dir, &self.root.signed.signed)?);
        self.sign(Role::Targets, targets)
    }

    /// Returns the published metadata if it can be reused. It must be unchanged, and have half its
    /// lifetime left unless its keys are unavailable.
    fn reusable(
        &self,
        role: Role,
        keys: &Keys,
        old: Option<&Document<Targets>>,
        same: impl Fn(&Targets) -> bool,
    ) -> Result<Option<Document<Targets>>, ChannelError> {
        let alive = |old: &&Document<Targets>| expiry::of(&old.signed.signed) > self.now;
        if self.scope == Scope::Refresh {
            return old.filter(alive).cloned().map(Some).ok_or_else(|| {
                let why = "it is not published, has expired, or its keys have changed";
                let help = format!("run `suture channel publish` with the keys of the {role} role");
                ChannelError::input(format!("the {role} metadata"), why, help)
            });
        }
        let Some(old) = old.filter(alive).filter(|old| same(&old.signed.signed)) else { return Ok(None) };
        let half = self.now + self.settings.expires.of(role).half();
        let stays = expiry::of(&old.signed.signed) > half || keys.missing(self.signers).0 > 0;
        Ok(stays.then(|| old.clone()))
    }

    /// Signs for a top-level role. Under a new root, the role's old keys sign too if available.
    fn sign<T: tough::schema::Role>(&self, role: Role, signed: T) -> Result<Document<T>, ChannelError> {
        let keys = keys_of(&self.root.signed.signed, role)?;
        let old = self.published.root.as_ref().filter(|_| self.root_is_new);
        let old = old.map(|old| keys_of(&old.signed.signed, role)).transpose()?;
        metadata::sign(role, signed, &keys, old.as_ref(), self.signers)
    }

    fn expires(&self, role: Role) -> Result<Time, ChannelError> {
        self.settings.expires.of(role).after(self.now)
    }

    /// Plans copies of the listed files that aren't public yet. Names contain the digest, so
    /// existing files are skipped.
    fn target_writes(
        &self,
        files: &BTreeMap<String, (Kind, Target)>,
        policy: &Files,
        lists: &[&Document<Targets>],
    ) -> Vec<Write> {
        let listed = lists.iter().flat_map(|list| &list.signed.signed.targets);
        let listed =
            listed.filter_map(|(name, target)| Some((name.raw(), files.get(name.raw())?, sha256(target))));
        let writes = listed.map(|(name, (kind, _), sha256)| {
            let path = self.dir.targets().join(format!("{sha256}.{name}"));
            let content = match kind {
                Kind::Policy(file) => Content::Bytes(policy.get(file).cloned().unwrap_or_default()),
                _ => Content::File { from: self.dir.content().join(name), sha256 },
            };
            Write { path, content }
        });
        let mut writes: Vec<Write> = writes.filter(|write| !write.path.exists()).collect();
        writes.sort_by(|a, b| a.path.cmp(&b.path));
        writes
    }

    fn difference(&self, new: &BTreeMap<String, String>) -> (Vec<String>, Vec<String>) {
        let old = self.published.files();
        let added = new.iter().filter(|(name, digest)| old.get(*name) != Some(digest));
        let removed = old.keys().filter(|name| !new.contains_key(*name));
        (added.map(|(name, _)| name.clone()).collect(), removed.cloned().collect())
    }
}

/// The digests of the targets, without their custom fields.
fn digests(targets: &HashMap<TargetName, Target>) -> BTreeMap<&str, String> {
    targets.iter().map(|(name, target)| (name.raw(), sha256(target))).collect()
}

/// Checks that a new root meets both its own threshold and that of the previous root.
fn check_root(root: &Document<Root>, old: Option<&Document<Root>>) -> Result<(), ChannelError> {
    let mut sets = vec![keys_of(&root.signed.signed, Role::Root)?];
    sets.extend(old.map(|old| keys_of(&old.signed.signed, Role::Root)).transpose()?);
    let state = rotate::state(&root.signed, &sets);
    if let Some((missing, candidates)) = state.missing.into_iter().find(|(missing, _)| *missing > 0) {
        return Err(Rejection::KeysMissing { role: Role::Root, missing, candidates }.into());
    }
    let by = old.into_iter().map(|old| &old.signed.signed).chain([&root.signed.signed]);
    for signed_by in by {
        signed_by.verify_role(&root.signed).map_err(Rejection::other)?;
    }
    Ok(())
}

fn delegated_keys(current: &Current) -> Option<Keys> {
    let delegations = current.targets.signed.signed.delegations.as_ref()?;
    let role = delegations.roles.iter().find(|role| role.name == Role::Patches.name())?;
    let key = |id| delegations.keys.get(id).and_then(crate::PublicKey::of_tuf);
    let keys = role.keyids.iter().map(key).collect::<Option<_>>()?;
    Some(Keys { keys, threshold: role.threshold.get() })
}

fn of_role(
    files: &BTreeMap<String, (Kind, Target)>,
    role: Role,
) -> Result<HashMap<TargetName, Target>, ChannelError> {
    let own = files.iter().filter(|(_, (kind, _))| kind.role() == role);
    let named = own.map(|(name, (_, target))| {
        let name = TargetName::new(name.as_str()).map_err(|error| ChannelError::input(name, error, ""))?;
        Ok((name, target.clone()))
    });
    named.collect()
}
