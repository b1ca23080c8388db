//! The activation of one assignment: which directive counts, what its programs were told, and what they say.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_activation::{Reply, Request, State};
use suture_fleet_api::act::Terms;
use suture_fleet_api::node::Directive;
use suture_rollout::{Activation, Generation, Readiness, Standing, Unit};

use crate::catalog::PatchState;
use crate::signers::{SignedPoint, Signers};

/// An `arm` and an `activate`.
const ACTS_MAX: usize = 2;

/// The part of a node in an activation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Arming {
    /// The server's directive with the highest generation.
    pub(super) offered: Option<Directive>,
    /// The last directive whose `arm` was signed. A forged one doesn't displace it.
    pub(super) signed: Option<Directive>,
    /// The point that the programs may be armed for, until they know its outcome.
    pub(super) open: Option<Terms>,
    /// The last point that is known not to activate.
    pub(super) called_off: Option<Terms>,
    /// Whether a program has said that the rule is active. The patch stays on then.
    pub(super) is_active: bool,
    /// Whether the server has decided for the signed point. That is final, even if a key expires later.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_decided: bool,
    /// What the present trust root makes of `signed`.
    #[serde(skip)]
    pub(super) proof: Option<Result<SignedPoint, String>>,
    /// Why `offered` is not signed.
    #[serde(skip)]
    pub(super) objection: Option<String>,
    /// The round that is waiting for its answers.
    #[serde(skip)]
    pub(super) asking: Option<Round>,
    #[serde(skip)]
    pub(super) heard: Option<Heard>,
    /// When the last round is repeated.
    #[serde(skip)]
    pub(super) next: Option<Duration>,
}

/// The requests that each program gets in a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Round {
    pub(super) activation: Activation,
    pub(super) requests: Vec<Request>,
    pub(super) occasion: Occasion,
    /// The processes that are told, if the server decides.
    pub(super) processes: Vec<(i32, PatchState)>,
}

/// The state of the patch when a round begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    /// It is on in all processes, under this order.
    On(Generation),
    /// It is to be taken off.
    Leaving,
    Other,
}

/// The answers to a round.
#[derive(Debug, Clone)]
pub(super) struct Heard {
    pub(super) round: Round,
    /// Where the programs stand together, if all have said so.
    pub(super) standing: Option<Standing>,
    pub(super) problem: Option<String>,
}

impl Arming {
    pub(super) fn offer(&mut self, directive: &Directive) {
        let generation = |directive: &Directive| directive.point.map(|point| point.generation);
        if self.offered.as_ref().is_none_or(|known| generation(known) <= generation(directive)) {
            let acts = directive.acts.iter().take(ACTS_MAX).cloned().collect();
            self.offered =
                Some(Directive { activation: directive.activation.clone(), point: directive.point, acts });
        }
    }

    /// Checks the directives again. `is_idle` says that the patch doesn't run.
    pub(super) fn verify(&mut self, signers: Result<&Signers, &str>, bundle: &str, is_idle: bool) {
        let check = |directive: &Directive| signers?.verify(bundle, directive);
        let terms =
            |directive: &Directive| (directive.activation.clone(), directive.point.map(|point| point.at));
        let offered = self.offered.as_ref().map(|offered| {
            // The programs would no longer be asked about a rule that may become active.
            match self.open.as_ref().filter(|open| !is_same_rule(&open.activation, &offered.activation)) {
                Some(open) => Err(format!("the patch is armed for another rule at {}", open.point())),
                None => check(offered),
            }
        });
        // An active rule has had its point. The same one may be signed again, with other keys.
        let is_same = self.offered.as_ref().map(terms) == self.signed.as_ref().map(terms);
        let is_decided = self.decided().is_some();
        let revokes = is_decided && !self.offered.as_ref().is_some_and(is_certain);
        match &offered {
            Some(Ok(point))
                if !self.is_active && !is_decided || is_same && point.approval.is_ok() && !revokes =>
            {
                self.signed.clone_from(&self.offered);
            }
            _ if is_idle && !self.is_active && !is_decided && self.open.is_none() => self.signed = None,
            _ => {}
        }
        self.objection = offered.and_then(Result::err);
        self.proof = self.signed.as_ref().map(check);
        if let (Some(signed), Ok(point)) = (&self.signed, self.point()) {
            self.is_decided |= is_certain(signed)
                && point.approval.is_ok()
                && self.called_off.as_ref() != Some(&point.terms);
        }
    }

    /// Whether the group applies the new rule, or may come to.
    pub(super) fn may_be_active(&self) -> bool {
        let point = self.signed.as_ref().and_then(|signed| signed.point);
        self.is_active
            || self.is_decided
            || self.open.is_some()
            || point.is_some_and(|point| point.progress != suture_rollout::Progress::CalledOff)
    }

    /// The point for which the server has decided, with the approval of two people.
    pub(super) fn decided(&self) -> Option<u64> {
        Some(self.signed.as_ref().filter(|_| self.is_decided)?.point?.at)
    }

    /// The point that counts now, or why none does.
    pub(super) fn point(&self) -> Result<&SignedPoint, &str> {
        match &self.proof {
            Some(proof) => proof.as_ref().map_err(String::as_str),
            None => Err(self.objection.as_deref().unwrap_or("the server has sent no activation")),
        }
    }

    /// What the programs are asked about.
    pub(super) fn activation(&self) -> Option<&Activation> {
        self.signed.as_ref().or(self.offered.as_ref()).map(|directive| &directive.activation)
    }

    /// Whether the patch has to wait for a call-off before it is taken off.
    pub(super) fn is_held(&self) -> bool {
        self.open.is_some()
            && self.heard.as_ref().is_none_or(|heard| heard.round.occasion != Occasion::Leaving)
    }

    /// Takes each program's replies to the open round. Returns whether one says that the rule is active.
    pub(super) fn hear(&mut self, programs: &[Vec<Result<Reply, String>>]) -> bool {
        let Some(round) = self.asking.take() else { return false };
        let last = |replies: &Vec<Result<Reply, String>>| {
            replies.iter().rev().find_map(|reply| match reply {
                Ok(Reply::Standing(standing)) => Some(*standing),
                _ => None,
            })
        };
        let standings: Vec<_> = programs.iter().filter_map(last).collect();
        let trouble = programs.iter().flatten().find_map(|reply| match reply {
            Ok(Reply::Standing(_)) => None,
            Ok(Reply::Refused(refusal)) => Some(format!("the program refuses the activation: {refusal}")),
            Err(why) => Some(why.clone()),
        });
        let lacks = matches!(round.occasion, Occasion::On(_)) && standings.iter().any(|one| !one.supported);
        let Activation { feature, version, .. } = &round.activation;
        let lack = lacks.then(|| {
            format!("the patch is on, but the program says that it lacks version {version} of `{feature}`")
        });
        let standing = together(&standings).filter(|_| standings.len() == programs.len());
        if let Some(Standing { at: Some(at), readiness: Readiness::CalledOff, .. }) = standing
            && let Some(over) = self.open.take_if(|open| open.at == at && open.activation == round.activation)
        {
            self.called_off = Some(over);
        }
        // Without a signature, the server could name any active feature to make a bad patch stay.
        let is_signed = self.signed.as_ref().is_some_and(|signed| signed.activation == round.activation);
        self.heard = Some(Heard { round, standing, problem: lack.or(trouble) });
        is_signed && standings.iter().any(|one| one.state >= State::Active)
    }
}

fn is_certain(directive: &Directive) -> bool {
    !directive.activation.decided_by.is_group()
        && directive.point.is_some_and(|point| point.progress.is_certain())
}

fn is_same_rule(one: &Activation, other: &Activation) -> bool {
    (&one.group, &one.feature, one.version, one.decided_by)
        == (&other.group, &other.feature, other.version, other.decided_by)
}

/// An active rule on any program counts. Otherwise the program that is furthest behind does.
fn together(standings: &[suture_activation::Standing]) -> Option<Standing> {
    let furthest = standings.iter().max_by_key(|one| one.state).filter(|one| one.state >= State::Active);
    let chosen = furthest.or_else(|| standings.iter().min_by_key(|one| one.state))?;
    let readiness = match chosen.state {
        State::Unarmed => Readiness::Unarmed,
        // A stored commit stays when the program restarts, but doesn't count without the patch.
        State::Armed | State::Committed if standings.iter().any(|one| !one.supported) => Readiness::Unarmed,
        State::Armed => Readiness::Armed,
        State::Committed => Readiness::Committed,
        State::CalledOff => Readiness::CalledOff,
        State::Active => Readiness::Active,
        State::Stopped => Readiness::Stopped,
    };
    Some(Standing { position: standings.iter().map(|one| one.position).max()?, at: chosen.at, readiness })
}

/// An activation and its point in the form of the library.
pub(super) fn library_terms(activation: &Activation, at: u64) -> Result<suture_activation::Terms, String> {
    let Activation { feature, version, unit, threshold, wait, .. } = activation;
    let feature = feature.parse().map_err(|why| format!("the activation's feature can't be used: {why}"))?;
    let unit = match unit {
        Unit::Height => suture_activation::Unit::Height,
        Unit::Term => suture_activation::Unit::Term,
        Unit::Time => suture_activation::Unit::Time,
    };
    Ok(suture_activation::Terms { feature, version: *version, unit, at, threshold: *threshold, wait: *wait })
}
