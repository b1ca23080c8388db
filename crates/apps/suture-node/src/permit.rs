//! Decides in a worker whether a patch may run on this machine.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_activation::DECISION_SYMBOL;
use suture_agent::{Settings, Signers, Source, SwitchOn};
use suture_authorization::{Authority, Authorization, Patch, Use, admit, undecided};
use suture_fleet_api::node::Directive;
use suture_host::Failure;
use suture_host::trust::permission::{self, Terms};
use suture_host::trust::statement_file::StatementFile;
use suture_host::trust::{freshness, trust_dir};
use suture_patch::Class;
use suture_patch::POINT_SYMBOL;
use suture_rollout::Decider;
use suture_text::page::listed;

use crate::others_may_write;

/// The settings that an authorization depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trust {
    pub(crate) directory: Option<PathBuf>,
    unverified: bool,
    pub(crate) in_fleet: bool,
}

impl Trust {
    /// The machine's trust root decides, or else root alone.
    pub(crate) const OF_MACHINE: Self = Self { directory: None, unverified: true, in_fleet: false };

    pub(crate) fn of(settings: &Settings) -> Self {
        let in_fleet = matches!(settings.source, Source::Server(_));
        Self { directory: settings.trust.clone(), unverified: settings.unverified, in_fleet }
    }
}

/// The point for which a `replicated` patch is to go on, in the fleet with this id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Point {
    pub(crate) fleet: String,
    pub(crate) directive: Directive,
}

/// Refuses a patch that the policy forbids. Without a trust root, it requires `unverified` and a
/// file that other users can't write to.
pub(crate) fn permit(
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

/// Refuses a file that is not the bundle with this digest.
pub(crate) fn require_unchanged(patch: &Patch, file: &Path, digest: &str) -> Result<(), Failure> {
    if patch.digest.to_string() == digest {
        return Ok(());
    }
    Err(Failure::refused(format!("`{}` has changed", file.display()))
        .with_code("changed")
        .why("it is not the file that was checked"))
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

    /// Requires that the patch may take the first step of a rollout. Returns whether it needs a signed point.
    fn admit(&self) -> Result<bool, Failure> {
        let answer = admit(self.patch, |wanted| self.ask(wanted))?;
        let is_replicated = answer.decision.class == Class::Replicated;
        // No policy can allow this.
        if is_replicated && !self.patch.method.may_be_replicated() {
            return Err(Failure::refused("the update is `replicated`, and would change the rule one member at a time")
                .with_code("no-point")
                .help("ship a version that changes its rule at a point, and name that in the dossier's `activates_at`"));
        }
        if self.points() > usize::from(is_replicated) {
            return Err(Failure::refused(
                "the patch asks for a point of activation that no rollout would name",
            )
            .with_code("no-point")
            .help("give it the class `replicated`, and write the points of earlier rules as constants"));
        }
        self.require(&answer)?;
        Ok(is_replicated && self.patch.method.is_live())
    }

    /// The most points that it asks an agent for in one program.
    fn points(&self) -> usize {
        self.patch.payloads.iter().map(|(payload, _)| payload.points()).max().unwrap_or(0)
    }

    /// Requires all that a `replicated` patch needs to go on, except for the signed point.
    fn admit_at_point(&self) -> Result<(), Failure> {
        if let Some(facts) =
            undecided(self.patch, if self.points() > 0 { POINT_SYMBOL } else { DECISION_SYMBOL })
        {
            let changed: Vec<_> = facts.functions.iter().map(|function| function.name.clone()).collect();
            return Err(Failure::refused(format!(
                "the patch of `{}` is `replicated`, but never calls `{DECISION_SYMBOL}`, nor asks for its point",
                facts.program
            ))
            .with_code("no-decision")
            .why(&format!("{} would change the rule at once, on this node alone", listed(&changed, 4)))
            .help("ask where the old and the new rule differ, and make the bundle again"));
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
pub(crate) fn signers(settings: &Trust, fleet: &str) -> Result<Signers, String> {
    let authority = directory(settings).and_then(|directory| trust_dir::read(&directory));
    let root = authority.map_err(|failure| failure.in_one_line())?.root;
    Ok(Signers { fleet: fleet.to_owned(), root, now: Timestamp::now() })
}

/// Refuses a patch that may not even be applied dark. Says how a server may switch it on.
pub(crate) fn switch_on(patch: &Patch, file: &Path, settings: &Trust) -> Result<SwitchOn, Failure> {
    if !settings.in_fleet {
        return permit(patch, file, settings, false, None).map(|()| SwitchOn::Stages);
    }
    let question = Question::new(patch, file, settings)?;
    Ok(if question.admit()? {
        let refusal = question.admit_at_point().err().map(|failure| failure.in_one_line());
        SwitchOn::Activation {
            refusal,
            decider: if question.points() > 0 { Decider::Server } else { Decider::Group },
        }
    } else {
        SwitchOn::Stages
    })
}

/// The signatures are checked again here: a key may have been revoked since the agent looked.
fn permit_in_fleet(question: &Question<'_>, dark: bool, point: Option<&Point>) -> Result<(), Failure> {
    if !question.admit()? || dark {
        return Ok(());
    }
    let unsigned = |why: &str| {
        Failure::refused("a patch of the class `replicated` is applied only for a signed activation point")
            .with_code("no-point")
            .why(&why)
    };
    let Point { fleet, directive } = point.ok_or_else(|| unsigned("the server has sent none"))?;
    let signers =
        Signers { fleet: fleet.clone(), root: question.authority.root.clone(), now: Timestamp::now() };
    signers.verify(&question.patch.digest.to_string(), directive).map_err(|why| unsigned(&why))?;
    question.admit_at_point()
}
