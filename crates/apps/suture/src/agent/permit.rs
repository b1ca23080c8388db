//! Decides in a worker whether a patch may run on this machine.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_activation::DECISION_SYMBOL;
use suture_agent::{Road, Settings, Signers, Source};
use suture_authorization::{Authority, Authorization, Patch, Use};
use suture_fleet_api::node::Directive;
use suture_host::Failure;
use suture_host::trust::permission::{self, Terms};
use suture_host::trust::statement_file::StatementFile;
use suture_host::trust::{freshness, trust_dir};
use suture_policy::Class;
use suture_text::page::listed;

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

/// The point for which a `replicated` patch is to go on, in the fleet with this id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Point {
    pub(super) fleet: String,
    pub(super) directive: Directive,
}

/// Refuses a patch that the policy forbids. Without a trust root, it requires `unverified` and a
/// file that other users can't write to.
pub(super) fn permit(
    patch: &Patch,
    file: &Path,
    settings: &Trust,
    dark: bool,
    point: Option<&Point>,
) -> Result<(), Failure> {
    let trust = settings.directory.as_deref();
    if settings.in_fleet {
        return permit_in_fleet(&Question::new(patch, file, settings)?, dark, point);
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

/// The node's policy, and one bundle of the server.
struct Question<'a> {
    directory: PathBuf,
    authority: Authority,
    patch: &'a Patch,
    file: &'a Path,
}

impl<'a> Question<'a> {
    fn new(patch: &'a Patch, file: &'a Path, settings: &Trust) -> Result<Self, Failure> {
        let directory = directory(settings)?;
        permission::require_complete(patch, file)?;
        let authority = trust_dir::read(&directory)?;
        freshness::require(&directory, file)?;
        if !patch.is_bundle {
            return Err(Failure::refused("a server may send only bundles, and this is a bare delta"));
        }
        Ok(Self { directory, authority, patch, file })
    }

    fn ask(&self, wanted: &Use) -> Result<Authorization, Failure> {
        let statements = StatementFile::of(self.file, None);
        permission::ask(&self.authority, self.patch, self.file, &statements, wanted, None)
    }

    fn require(&self, answer: &Authorization) -> Result<(), Failure> {
        if answer.decision.allowed {
            return Ok(());
        }
        let dark = if answer.decision.class == Class::Replicated { " --dark" } else { "" };
        let (file, directory) = (self.file.display(), self.directory.display());
        Err(Failure::refused("the node's policy does not let the bundle run")
            .why(&permission::missing(answer).join("; "))
            .help(format!("`suture policy check {file} --trust {directory}{dark}` says more")))
    }

    /// Requires that the patch may take the first step of its road. Returns whether it is `replicated`.
    fn admit(&self) -> Result<bool, Failure> {
        let live = self.ask(&Use::Run { dark: false })?;
        let is_replicated = live.decision.class == Class::Replicated;
        self.require(&if is_replicated { self.ask(&Use::Run { dark: true })? } else { live })?;
        Ok(is_replicated)
    }

    /// Requires all that a `replicated` patch needs to go on, except for the signed point.
    fn admit_at_point(&self) -> Result<(), Failure> {
        let deltas = || self.patch.deltas.iter().map(|(delta, _)| delta);
        let strictest = deltas().map(suture_authorization::class).max();
        let mut decisive = deltas().filter(|delta| Some(suture_authorization::class(delta)) == strictest);
        if let Some(delta) = decisive.find(|delta| !suture_authorization::refers_to(delta, DECISION_SYMBOL)) {
            let changed: Vec<_> = delta.meta.sites.iter().map(|site| site.name.clone()).collect();
            return Err(Failure::refused(format!(
                "the patch of `{}` is `replicated`, but never calls `{DECISION_SYMBOL}`",
                delta.meta.old.name
            ))
            .with_code("no-decision")
            .why(&format!("{} would change the rule at once, on this node alone", listed(&changed, 4)))
            .help("ask that function where the old and the new rule differ, and make the bundle again"));
        }
        self.require(&self.ask(&Use::ActivateAtPoint)?)
    }
}

fn directory(settings: &Trust) -> Result<PathBuf, Failure> {
    trust_dir::find(settings.directory.as_deref()).ok_or_else(|| {
        Failure::refused("the node has no trust root")
            .with_code("no-trust-root")
            .help("set one up (`suture help trust-root-format`)")
    })
}

/// The people whose acts count in the fleet with this id.
pub(super) fn signers(settings: &Trust, fleet: &str) -> Result<Signers, Failure> {
    let root = trust_dir::read(&directory(settings)?)?.root;
    Ok(Signers { fleet: fleet.to_owned(), root, now: Timestamp::now() })
}

/// Refuses a patch that may not even be applied dark. Says how a server may switch it on.
pub(super) fn road(patch: &Patch, file: &Path, settings: &Trust) -> Result<Road, Failure> {
    if !settings.in_fleet {
        return permit(patch, file, settings, false, None).map(|()| Road::Stages);
    }
    let question = Question::new(patch, file, settings)?;
    Ok(if question.admit()? {
        Road::Activation { refusal: question.admit_at_point().err().map(|failure| failure.in_one_line()) }
    } else {
        Road::Stages
    })
}

/// The signatures are checked again here: a key may have been revoked since the agent looked.
fn permit_in_fleet(question: &Question<'_>, dark: bool, point: Option<&Point>) -> Result<(), Failure> {
    if !question.admit()? || dark {
        return Ok(());
    }
    let unsigned = |why: &str| {
        Failure::refused("a patch of the class `replicated` goes on only for a signed point")
            .with_code("no-point")
            .why(&why)
    };
    let Point { fleet, directive } = point.ok_or_else(|| unsigned("the server has sent none"))?;
    let signers =
        Signers { fleet: fleet.clone(), root: question.authority.root.clone(), now: Timestamp::now() };
    signers.verify(&question.patch.digest.to_string(), directive).map_err(|why| unsigned(&why))?;
    question.admit_at_point()
}
