//! `suture channel publish` and `refresh`.

use jiff::Timestamp;
use serde::Serialize;
use suture_channel::{ChannelDir, ChannelError, PendingPublication, Role, Scope};
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::publishing::{PublishChecks, Settings};

use super::keys::{self, Signers};
use super::{failure, record};
use crate::args::channel::{PublishArgs, RefreshArgs};
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    roles: Vec<RoleDocument>,
    /// Names in the channel that are new or have new content.
    added: Vec<String>,
    /// Names that are gone.
    removed: Vec<String>,
    /// Cleanup steps that failed after the publication, with advice.
    left: Vec<String>,
}

#[derive(Serialize)]
struct RoleDocument {
    role: Role,
    version: u64,
    expires: Timestamp,
}

/// Why nothing was published.
enum Stop {
    /// The channel operation failed.
    Channel(ChannelError),
    /// A publish check refused.
    PublishChecks(Failure),
}

impl From<ChannelError> for Stop {
    fn from(error: ChannelError) -> Self {
        Self::Channel(error)
    }
}

impl Stop {
    fn into_failure(self) -> Failure {
        match self {
            Self::Channel(error) => failure("nothing was published", &error),
            Self::PublishChecks(failure) => failure,
        }
    }
}

pub(super) fn publish(args: &PublishArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let signers = Signers::read(&args.signing)?;
    let settings = Settings {
        trust: args.gate.trust.as_deref(),
        cases: &args.gate.cases,
        without_case: &args.gate.without_case,
        secrets: &args.gate.secrets,
        known: &args.gate.known,
    };
    let note = |text: &str| console.note(text);
    let publish_checks = PublishChecks::open(settings, &signers.as_dyn(), &note)?;
    let check = |pending: &PendingPublication<'_>| publish_checks.check(pending).map_err(Stop::PublishChecks);
    let channel_dir = ChannelDir::new(&args.directory).with_trust_root(publish_checks.root());
    run(&channel_dir, Scope::Content, &signers, keys::time(&args.signing), check, act, console)
}

/// Renews signatures. No new content becomes public, so the publish checks are skipped.
pub(super) fn refresh(args: &RefreshArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let signers = Signers::read(&args.signing)?;
    run(
        &ChannelDir::new(&args.directory),
        Scope::Refresh,
        &signers,
        keys::time(&args.signing),
        |_| Ok(()),
        act,
        console,
    )
}

fn run(
    channel_dir: &ChannelDir,
    scope: Scope,
    signers: &Signers,
    now: Timestamp,
    check: impl FnOnce(&PendingPublication<'_>) -> Result<(), Stop>,
    act: &Act,
    console: &Console,
) -> Result<Exit, Failure> {
    record::channel(act, channel_dir);
    let published = suture_channel::publish_if(channel_dir, scope, &signers.as_dyn(), now, check);
    record::keys(act, signers);
    if let Err(Stop::Channel(ChannelError::HalfPublished { root, .. })) = &published {
        record::root(act, root);
    }
    let published = published.map_err(Stop::into_failure)?;
    record::channel(act, channel_dir);
    record::newest(act, channel_dir);
    record::published(act, channel_dir, &published.added, &published.removed);
    if !published.left.is_empty() {
        act.ends("unfinished");
    }
    for left in &published.left {
        console.note(&format!("it is public, but something could not be cleaned up: {left}"));
    }
    let role = |(role, (version, expires)): (&Role, &(u64, Timestamp))| RoleDocument {
        role: *role,
        version: *version,
        expires: *expires,
    };
    let document = Document {
        schema: 1,
        roles: published.roles.iter().map(role).collect(),
        added: published.added,
        removed: published.removed,
        left: published.left,
    };
    console.answer(&document, |_| text(&document))?;
    Ok(Exit::Done)
}

fn text(document: &Document) -> String {
    let added = document.added.iter().map(|name| format!("added    {name}\n"));
    let removed = document.removed.iter().map(|name| format!("removed  {name}\n"));
    let roles = document.roles.iter().map(|role| {
        format!("{:<9}  version {}, good until {}\n", role.role.name(), role.version, role.expires)
    });
    added.chain(removed).chain(roles).collect()
}
