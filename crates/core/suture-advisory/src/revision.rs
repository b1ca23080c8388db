//! Creates the next revision of an advisory and checks its stage transition.
//!
//! Versions are semantic, as in CSAF 2.0 (3.1.11.2), and stay below 1.0.0 until publication. After
//! that:
//!
//! - The major number grows if products or their status change, so that readers must recheck their
//!   systems.
//! - The minor number grows if other content changes.
//! - The patch number grows for editorial corrections.
//!
//! The kind of change is computed from digests stored in each revision. Only an editorial change
//! has to be declared.

use suture_case::model::Tlp;
use suture_case::values::{Digest, Line, List, Moment};

pub use crate::history::Revision;
use crate::model::{Advisory, REVISIONS_MAX};
use crate::revision_number::Change;
pub use crate::revision_number::Version;
use crate::stage::{Stage, StageError};

/// A request for a new revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The target stage. `None` keeps the current one.
    pub to: Option<Stage>,
    /// A summary of the changes.
    pub summary: Line,
    /// Whether only words have changed, and no meaning.
    pub editorial: bool,
    /// Why a rule is to be overruled, if one has to be.
    pub force: Option<Line>,
    /// The end of the case's embargo.
    pub case_until: Option<Moment>,
    /// Why the policy forbids disclosure, if it does.
    pub forbidden: Option<String>,
    /// When.
    pub at: Moment,
    /// Its author.
    pub by: Line,
}

impl Advisory {
    /// The advisory with its next version.
    ///
    /// Publishing sets TLP:CLEAR. Revision times strictly increase: the new one is at least a
    /// second after the last.
    ///
    /// # Errors
    /// Nothing has changed, or a rule forbids the update and is not overridden.
    pub fn revised(&self, update: &Update) -> Result<Self, StageError> {
        let to = update.to.unwrap_or(self.stage);
        let forced = self.override_reason(to, update)?;
        let mut next = self.clone();
        next.stage = to;
        if to == Stage::Published {
            next.tlp = Tlp::Clear;
        }
        let last = self.revision.last();
        let revision = Revision {
            number: next.number(last, update.editorial)?,
            at: last.map_or(update.at, |last| update.at.max(one_second_after(last.at))),
            stage: to,
            summary: update.summary.clone(),
            by: update.by.clone(),
            forced,
            held_until: next.disclose_at.filter(|_| to == Stage::Embargoed),
            products: next.products_digest(),
            content: next.content_digest(),
        };
        let mut revisions = self.revision.to_vec();
        revisions.push(revision);
        next.revision = List::new(revisions).map_err(|_| StageError::Full)?;
        Ok(next)
    }

    /// The revisions to show, oldest first. A published advisory omits unpublished ones, as CSAF
    /// requires (6.1.18).
    pub fn history(&self) -> impl DoubleEndedIterator<Item = &Revision> {
        let published = self.stage == Stage::Published;
        self.revision.iter().filter(move |revision| !published || revision.stage == Stage::Published)
    }

    /// Whether the content has changed since the last revision.
    pub fn is_edited(&self) -> bool {
        self.revision.last().is_none_or(|last| last.content != self.content_digest())
    }

    /// Checks the transition. Returns the reason to record if `update.force` overrides a rule.
    fn override_reason(&self, to: Stage, update: &Update) -> Result<Option<Line>, StageError> {
        match (permits(self, to, update), &update.force) {
            (Ok(()), Some(_)) => Err(StageError::NothingToForce),
            (Ok(()), None) => Ok(None),
            (
                Err(StageError::TooEarly(_) | StageError::Forbidden(_) | StageError::Shortened { .. }),
                Some(reason),
            ) => Ok(Some(reason.clone())),
            (Err(refusal), _) => Err(refusal),
        }
    }

    fn number(&self, last: Option<&Revision>, editorial: bool) -> Result<Version, StageError> {
        let Some(last) = last else {
            return Ok(if self.stage == Stage::Published { Version::FIRST } else { Version::FIRST_DRAFT });
        };
        if self.stage == Stage::Published && last.stage != Stage::Published {
            return Ok(Version::FIRST);
        }
        let products_changed = last.products != self.products_digest();
        if last.content == self.content_digest() && last.stage == self.stage {
            return Err(StageError::NothingChanged(last.number));
        }
        let change = match (products_changed, editorial) {
            (true, true) => return Err(StageError::NotEditorial(last.number)),
            (true, false) => Change::Products,
            (false, true) => Change::Editorial,
            (false, false) => Change::Content,
        };
        Ok(last.number.next(change))
    }

    /// Digest of the program and hot patches, which readers compare with their systems.
    fn products_digest(&self) -> Digest {
        let text = serde_json::to_vec(&(&self.program, &self.hot_patch));
        Digest::of(&text.unwrap_or_default())
    }

    fn content_digest(&self) -> Digest {
        let plain = Self { revision: List::default(), stage: Stage::Draft, ..self.clone() };
        Digest::of(&serde_json::to_vec(&plain).unwrap_or_default())
    }
}

fn one_second_after(moment: Moment) -> Moment {
    Moment::from_unix_s(moment.unix_s().saturating_add(1)).unwrap_or(moment)
}

/// Versions and times grow, stages don't go back, and the last one has the stage of the advisory.
pub(crate) fn check(revisions: &List<Revision, REVISIONS_MAX>, stage: Stage) -> Result<(), String> {
    for (before, after) in revisions.iter().zip(revisions.iter().skip(1)) {
        if after.number <= before.number || after.at <= before.at || after.stage < before.stage {
            return Err(format!("revision {} does not come after {}", after.number, before.number));
        }
    }
    for revision in revisions.iter() {
        if (revision.number.major > 0) != (revision.stage == Stage::Published) {
            return Err(format!(
                "revision {} is {}, and published revisions are those from 1.0.0 on",
                revision.number, revision.stage
            ));
        }
    }
    match revisions.last() {
        None if stage != Stage::Draft => Err(format!(
            "it is {stage} without a revision; `suture advisory update --stage {stage}` makes it so"
        )),
        Some(last) if last.stage != stage => Err(format!(
            "it says {stage} and its last revision {}; `suture advisory update --stage` changes the stage",
            last.stage
        )),
        _ => Ok(()),
    }
}

/// Checks that `update` may move `advisory` to the stage `to`. Rules that can be overridden come
/// last.
fn permits(advisory: &Advisory, to: Stage, update: &Update) -> Result<(), StageError> {
    if to < advisory.stage {
        return Err(StageError::Backwards { from: advisory.stage, to });
    }
    match to {
        Stage::Draft => Ok(()),
        Stage::Embargoed => embargo(advisory),
        Stage::Published if advisory.stage == Stage::Published => Ok(()),
        Stage::Published => publication(advisory, update),
    }
}

fn embargo(advisory: &Advisory) -> Result<(), StageError> {
    if advisory.tlp < Tlp::Amber {
        return Err(StageError::TooOpen(advisory.tlp));
    }
    let says = advisory.disclose_at.ok_or(StageError::NoDisclosureTime)?;
    match announced_embargo_end(advisory) {
        Some(told) if says < told => Err(StageError::Shortened { told, says }),
        _ => Ok(()),
    }
}

fn publication(advisory: &Advisory, update: &Update) -> Result<(), StageError> {
    if advisory.summary.is_none() {
        return Err(StageError::Incomplete("what the vulnerability is (summary)"));
    }
    let program = &advisory.program;
    if program.affected.is_empty() && program.fixed.is_empty() && advisory.hot_patch.is_empty() {
        return Err(StageError::Incomplete("which versions are affected or fixed (program)"));
    }
    match advisory.disclose_at.max(announced_embargo_end(advisory)).max(update.case_until) {
        Some(until) if update.at < until => Err(StageError::TooEarly(until)),
        _ => update.forbidden.clone().map_or(Ok(()), |why| Err(StageError::Forbidden(why))),
    }
}

/// The end of the embargo that the last revision announced.
fn announced_embargo_end(advisory: &Advisory) -> Option<Moment> {
    advisory.revision.last().filter(|last| last.stage == Stage::Embargoed).and_then(|last| last.held_until)
}
