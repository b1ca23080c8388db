//! Decides in a worker whether a patch may run on this machine.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use suture_agent::{Settings, Source};
use suture_authorization::{Patch, Use};
use suture_host::Failure;
use suture_host::trust::permission::{self, Terms};
use suture_host::trust::statement_file::StatementFile;
use suture_host::trust::{freshness, trust_dir};
use suture_policy::Class;

use super::others_may_write;

/// The settings that an authorization depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trust {
    pub(super) directory: Option<PathBuf>,
    unverified: bool,
    pub(super) in_fleet: bool,
}

impl Trust {
    pub(super) fn of(settings: &Settings) -> Self {
        let in_fleet = matches!(settings.source, Source::Server(_));
        Self { directory: settings.trust.clone(), unverified: settings.unverified, in_fleet }
    }
}

/// Refuses a patch that the policy forbids. Without a trust root, it requires `unverified` and a
/// file that other users can't write to.
pub(super) fn permit(patch: &Patch, file: &Path, settings: &Trust, dark: bool) -> Result<(), Failure> {
    let trust = settings.directory.as_deref();
    if settings.in_fleet {
        return permit_in_fleet(patch, file, trust);
    }
    if trust_dir::find(trust).is_none() && !settings.unverified {
        return Err(Failure::refused(format!("nobody can say whether `{}` may run", file.display()))
            .with_code("no-trust-root")
            .why("this machine has no trust root")
            .help("set one up (`suture help trust-root-format`), or write `unverified = true` into the settings"));
    }
    if trust_dir::find(trust).is_none()
        && let Some(why) = others_may_write(file)
    {
        return Err(Failure::refused(format!("`{}` may not run", file.display()))
            .with_code("unsafe-bundle")
            .why(&format!("{why}, and no trust root verifies it"))
            .help("let only root write to it, or set up a trust root"));
    }
    let terms = Terms { trust, case: None };
    permission::require(patch, file, terms, &Use::Run { dark }, &|text| tracing::debug!("{text}"))
}

/// A server patches one node after the other, which only patches of the class `local` allow.
fn permit_in_fleet(patch: &Patch, file: &Path, trust: Option<&Path>) -> Result<(), Failure> {
    let directory = trust_dir::find(trust).ok_or_else(|| {
        Failure::refused("the node has no trust root")
            .with_code("no-trust-root")
            .help("set one up (`suture help trust-root-format`)")
    })?;
    permission::require_complete(patch, file)?;
    let (authority, statements) = (trust_dir::read(&directory)?, StatementFile::of(file, None));
    freshness::require(&directory, file)?;
    let answer = permission::ask(&authority, patch, file, &statements, &Use::Run { dark: false }, None)?;
    if !answer.decision.allowed {
        return Err(Failure::refused("the node's policy does not let the bundle run")
            .why(&permission::missing(&answer).join("; "))
            .help(format!(
                "`suture policy check {} --trust {}` says more",
                file.display(),
                directory.display()
            )));
    }
    if !patch.is_bundle || answer.decision.class != Class::Local {
        return Err(Failure::refused("a server may switch on only bundles of the consensus class `local`")
            .with_code("not-local"));
    }
    Ok(())
}
