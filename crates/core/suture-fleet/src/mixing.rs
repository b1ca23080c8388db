//! Judges whether patched and unpatched nodes may run side by side, as they do between stages.

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::BadInput;
use suture_rollout::{Class, Plan};

use crate::limits::{line, require};

/// How long nodes with and without a patch may run side by side.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Mixed {
    /// Without a limit.
    #[default]
    Always,
    /// As this text says.
    Limited(String),
    /// Not at all.
    Never,
}

/// What a bundle's dossier and code say about mixed versions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Mixing {
    /// The answer in the dossier.
    pub mixed: Mixed,
    /// The versions of the protocol without and with the patch, if they differ.
    pub protocols: Option<(String, String)>,
    /// Whether the patch asks `suture-activation` for the version that a peer has agreed to.
    pub negotiates: bool,
}

impl Mixing {
    /// Only for a `replicated` patch does each node insist on one point of activation, so that versions never mix.
    pub(crate) fn check(&self, plan: &Plan) -> Result<(), ApiError> {
        require(self.mixed != Mixed::Never || plan.class == Class::Replicated, || {
            BadInput.because(
                "the dossier says that nodes with and without the patch can't run side by side, and in \
                 stages they do; declare the class `replicated` there, and plan an [activation]",
            )
        })
    }

    pub(crate) fn warnings(&self, plan: &Plan) -> Vec<String> {
        let mut warnings = Vec::new();
        if plan.class == Class::Replicated {
            return warnings;
        }
        if let Mixed::Limited(limit) = &self.mixed {
            warnings.push(format!(
                "the dossier limits how long patched and unpatched nodes may mix: {limit:.200}"
            ));
        }
        if let Some((before, after)) = &self.protocols
            && plan.class == Class::Wire
            && !self.negotiates
        {
            warnings.push(format!(
                "the patch changes the protocol from {before:.40} to {after:.40}, and asks `suture-activation` \
                 for no agreed version; make sure that the program negotiates in its own way"
            ));
        }
        warnings.iter().map(|warning| line(warning)).collect()
    }
}
