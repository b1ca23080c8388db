//! The client: downloads a whole channel into a directory, verified from a pinned root.
//!
//! `tough` runs the TUF client workflow (specification, section 5), with two exceptions. Expiry is
//! checked here, against the caller's time. The trusted state is one atomically replaced file
//! ([`trusted`]), so that a crash never loses it.

mod chain;
mod delivery;
mod explain;
mod trusted;

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;
use tough::schema::{self, Target, Targets};
use tough::{DefaultTransport, HttpTransportBuilder, IntoVec as _, Repository, RepositoryLoader, TargetName};
use url::Url;

use crate::error::shown;
use crate::limits::{
    CONNECT_TIME_MAX, Limits, POLICY_FILES_MAX, POLICY_LEN_MAX, ROOT_LEN_MAX, ROOT_UPDATES_MAX,
    SNAPSHOT_LEN_MAX, TARGETS_LEN_MAX, TIMESTAMP_LEN_MAX, TRIES_MAX,
};
use crate::name::Kind;
use crate::{ChannelError, Identities, Rejection, Role, embargo, expiry, metadata, padded_archive, policy};

use chain::Roots;
use delivery::Directory;
pub use delivery::{Delivered, Delivery, Fetched, UndecryptableBundle, fetched};
use trusted::Trusted;

/// The parameters of a fetch.
pub struct Fetch<'a> {
    /// Where the channel's `public` directory is: `https`, `http` or `file`.
    pub url: &'a Url,
    /// A root file of the channel, obtained out of band.
    pub root: &'a [u8],
    /// The directory for the trusted state of one channel. It is created if missing.
    pub datastore: &'a Path,
    /// The output directory. The result of an earlier fetch is replaced atomically.
    pub out: &'a Path,
    /// Private keys that decrypt embargoed bundles.
    pub identities: &'a Identities,
    /// The time.
    pub now: Timestamp,
    /// The download limits.
    pub limits: Limits,
}

/// Fetches a channel.
///
/// # Errors
/// The channel can't be trusted ([`ChannelError::Refused`]), downloaded or written. The output
/// directory is then unchanged. New keys and verified metadata are still stored, even if a listed
/// file is bad. Nothing older is accepted afterwards (TUF 5.3 to 5.6 come before 5.7).
pub fn fetch(request: &Fetch) -> Result<Delivery, ChannelError> {
    if !matches!(request.url.scheme(), "http" | "https" | "file") {
        let what = format!("the channel `{}`", request.url);
        return Err(ChannelError::input(
            what,
            "its address is neither https, http nor file",
            "give the address of its public directory",
        ));
    }
    Directory::check(request.out)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|source| ChannelError::Failed { what: "the runtime".to_owned(), source })?;
    runtime.block_on(run(request))
}

async fn run(request: &Fetch<'_>) -> Result<Delivery, ChannelError> {
    let mut trusted = Trusted::open(request.datastore, request.root, request.now)?;
    let transport = transport(request);
    let url = base(request, "metadata");
    let roots = Roots { transport: &transport, url: &url };
    if let Some(seen) = trusted.unlinked_root()?
        && !roots.connect(seen, trusted.pinned()).await?
    {
        let what = format!("the datastore `{}`", request.datastore.display());
        return Err(Rejection::OtherChannel { what }.into());
    }
    let scratch = trusted.scratch()?;
    let loaded = load(request, transport.clone(), &trusted, scratch.path()).await;
    let repository = match loaded {
        Ok(repository) => repository,
        Err(error) => {
            trusted.keep_root(scratch.path())?;
            return Err(explain::load(*error, scratch.path()));
        }
    };
    check_channel(request, &mut trusted, &repository, &roots).await?;
    let verified = trusted.check_root(&repository).and_then(|()| check_expiry(&repository, request.now));
    if let Err(refusal) = verified {
        trusted.keep_root(scratch.path())?;
        return Err(refusal.into());
    }
    let files = wanted(&repository, &request.limits)?;
    if let Some((version, digest)) = Directory::root(request.out)? {
        let newest = &repository.root().signed;
        let is_newest = newest.version.get() == version && metadata::digest(newest)? == digest;
        if !(is_newest || trusted.has_digest(version, &digest) || roots.has(version, &digest).await?) {
            let what = format!("what is in `{}`", request.out.display());
            return Err(Rejection::OtherChannel { what }.into());
        }
    }
    trusted.keep(scratch.path(), request.now)?;
    download(request, &repository, files).await
}

/// Off-spec: checks that the metadata names this channel, since another may share its keys.
async fn check_channel(
    request: &Fetch<'_>,
    trusted: &mut Trusted,
    repository: &Repository,
    roots: &Roots<'_>,
) -> Result<(), ChannelError> {
    let (root, targets) = (&repository.root().signed, &repository.targets().signed);
    let named: Vec<&str> =
        [&root._extra, &targets._extra].into_iter().filter_map(metadata::channel_id).collect();
    if named.is_empty() {
        return Ok(());
    }
    let first = if let Some(first) = trusted.first()? {
        first
    } else {
        let first = roots.first(trusted.pinned()).await?;
        trusted.set_first(first.clone());
        first
    };
    if named.iter().any(|named| *named != first) {
        return Err(Rejection::SignedForAnother { url: request.url.to_string() }.into());
    }
    Ok(())
}

fn base(request: &Fetch<'_>, part: &str) -> Url {
    let mut url = request.url.clone();
    // `fetch` has let only schemes through that have path segments.
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().push(part).push("");
    }
    url
}

fn transport(request: &Fetch<'_>) -> DefaultTransport {
    let http = HttpTransportBuilder::new()
        .timeout(request.limits.download_time_max)
        .connect_timeout(CONNECT_TIME_MAX)
        .tries(TRIES_MAX);
    DefaultTransport::new_with_http_settings(http)
}

async fn load(
    request: &Fetch<'_>,
    transport: DefaultTransport,
    trusted: &Trusted,
    scratch: &Path,
) -> Result<Repository, Box<tough::error::Error>> {
    let limits = tough::Limits {
        max_root_size: ROOT_LEN_MAX,
        max_targets_size: TARGETS_LEN_MAX,
        max_timestamp_size: TIMESTAMP_LEN_MAX,
        max_snapshot_size: SNAPSHOT_LEN_MAX,
        max_root_updates: ROOT_UPDATES_MAX,
    };
    RepositoryLoader::new(&trusted.root(), base(request, "metadata"), base(request, "targets"))
        .transport(transport)
        .limits(limits)
        .datastore(scratch)
        // Off-spec here, and done in `check_expiry`: tough has no other clock than the system's.
        .expiration_enforcement(tough::ExpirationEnforcement::Unsafe)
        .load()
        .await
        .map_err(Box::new)
}

/// TUF 5.3.10, 5.4.4, 5.5.6, 5.6.6 and, for delegated roles, 5.6.7: nothing that has expired
/// counts.
fn check_expiry(repository: &Repository, now: Timestamp) -> Result<(), Rejection> {
    let check = |role: &str, expired: Timestamp| {
        if expired > now { Ok(()) } else { Err(Rejection::Expired { role: role.to_owned(), expired, now }) }
    };
    check("root", expiry::of(&repository.root().signed))?;
    check("timestamp", expiry::of(&repository.timestamp().signed))?;
    check("snapshot", expiry::of(&repository.snapshot().signed))?;
    check("targets", expiry::of(&repository.targets().signed))?;
    each_delegated(&repository.targets().signed, &mut |role| match &role.targets {
        Some(targets) => check(&role.name, expiry::of(&targets.signed)),
        None => Err(Rejection::RoleDropped { role: role.name.clone() }),
    })
}

fn each_delegated(
    targets: &Targets,
    check: &mut impl FnMut(&schema::DelegatedRole) -> Result<(), Rejection>,
) -> Result<(), Rejection> {
    for role in targets.delegations.iter().flat_map(|delegations| &delegations.roles) {
        check(role)?;
        if let Some(targets) = &role.targets {
            each_delegated(&targets.signed, check)?;
        }
    }
    Ok(())
}

/// Lists the channel's files by name and checks the limits before any download.
fn wanted(
    repository: &Repository,
    limits: &Limits,
) -> Result<BTreeMap<Kind, (TargetName, Target)>, Rejection> {
    let too_much = |what, found, limit| Rejection::LimitExceeded { what, found, limit };
    let top = &repository.targets().signed;
    let mut files = BTreeMap::new();
    let mut total: u64 = 0;
    let mut policy_files = 0;
    for (count, (name, _)) in repository.all_targets().enumerate() {
        if count == limits.files_max {
            return Err(too_much("more files than", count as u64, limits.files_max as u64));
        }
        // If several roles list a name, the first in delegation order wins (TUF 5.6.7).
        let target = top.find_target(name, false);
        let target = target.map_err(|_| Rejection::OutsidePaths { name: name.raw().to_owned() })?;
        let kind = Kind::parse(name.raw())?;
        let is_policy = matches!(kind, Kind::Policy(_));
        let len_max = if is_policy { limits.file_len_max.min(POLICY_LEN_MAX) } else { limits.file_len_max };
        if target.length > len_max {
            return Err(too_much("a file of bytes", target.length, len_max));
        }
        policy_files += usize::from(is_policy);
        if policy_files > POLICY_FILES_MAX {
            return Err(too_much("files of its trust policy", policy_files as u64, POLICY_FILES_MAX as u64));
        }
        if files.insert(kind, (name.clone(), target.clone())).is_none() {
            total = total.saturating_add(target.length);
        }
    }
    if total > limits.fetch_len_max {
        return Err(too_much("files of bytes in all", total, limits.fetch_len_max));
    }
    Ok(files)
}

async fn download(
    request: &Fetch<'_>,
    repository: &Repository,
    files: BTreeMap<Kind, (TargetName, Target)>,
) -> Result<Delivery, ChannelError> {
    let mut directory = Directory::begin(request.out)?;
    let mut policy = policy::Files::new();
    for (kind, (name, target)) in &files {
        if let Kind::Sealed(opaque) = kind {
            if request.identities.is_empty() {
                directory.not_for_us(opaque, target.length);
                continue;
            }
            let sealed = content(repository, name).await?;
            let damaged = |why| Rejection::Sealed { name: opaque.clone(), why };
            match embargo::unseal(&sealed, request.identities).map_err(damaged)? {
                None => directory.not_for_us(opaque, target.length),
                Some(plain) => {
                    for file in padded_archive::unpack(&plain).map_err(damaged)? {
                        directory.put_unsealed(opaque, &file)?;
                    }
                }
            }
            continue;
        }
        let content = content(repository, name).await?;
        directory.put(kind, &content)?;
        if let Kind::Policy(name) = kind {
            policy.insert(name.clone(), content);
        }
    }
    // A channel may have no policy, but must not withdraw one that was fetched before.
    if !policy.is_empty() || Directory::has_policy(request.out) {
        let root = files.get(&Kind::Policy(policy::ROOT.to_owned())).map(|(_, target)| target);
        let old = request.out.join("trust");
        policy::check_whole(&policy, root, &old)
            .and_then(|()| policy::check(&policy))
            .map_err(|why| Rejection::TrustPolicy(shown(&why)))?;
    }
    directory.finish(repository, request.now)
}

/// The content of a file, no longer than was signed and with the digest that was signed (TUF 5.7).
async fn content(repository: &Repository, name: &TargetName) -> Result<Vec<u8>, ChannelError> {
    let stream = repository.read_target(name).await.map_err(explain::target)?;
    let stream = stream.ok_or_else(|| Rejection::OutsidePaths { name: name.raw().to_owned() })?;
    stream.into_vec().await.map_err(explain::target)
}

/// Versions by role, as far as the metadata names them.
fn versions(repository: &Repository) -> BTreeMap<String, u64> {
    let mut versions = BTreeMap::from([
        (Role::Root.to_string(), repository.root().signed.version.get()),
        (Role::Timestamp.to_string(), repository.timestamp().signed.version.get()),
        (Role::Snapshot.to_string(), repository.snapshot().signed.version.get()),
        (Role::Targets.to_string(), repository.targets().signed.version.get()),
    ]);
    let added = each_delegated(&repository.targets().signed, &mut |role| {
        let version = role.targets.as_ref().map_or(0, |targets| targets.signed.version.get());
        versions.insert(role.name.clone(), version);
        Ok(())
    });
    debug_assert!(added.is_ok(), "the closure refuses nothing");
    versions
}
