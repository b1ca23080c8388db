//! Builds a Go program with as many of its fixes as can go live together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::{BuildError, Builds, Complaint, FixState, GoFixes, Order, Pair};
use suture_proposal::update::Fate;

use super::{Built, Observer, Outcome, compare, stages};
use crate::Failure;
use crate::builds::failure;
use crate::comparison::Settings;

const UNCHANGED: &str =
    "the fixed version changes no code of the program, so a patch can't contain its fix; see the advisory";

pub(super) struct Trials<'a> {
    pub(super) fixes: GoFixes<'a>,
    pub(super) order: Order<'a>,
    pub(super) artifact: &'a Path,
    pub(super) settings: &'a Settings,
    pub(super) observer: &'a mut dyn Observer,
    /// The build without a fix is made for the first trial.
    pub(super) builds: Option<Builds>,
}

enum Trial {
    Live(Box<(Built, Pair)>),
    Unchanged,
    Failed(Vec<Complaint>),
}

impl Trials<'_> {
    pub(super) fn run(mut self) -> Result<Outcome, Failure> {
        let (mut best, mut accepted) = (None, BTreeSet::new());
        while let Some(changes) = self.fixes.next_trial() {
            best = match self.trial(&changes)? {
                Trial::Live(result) => Some(*result),
                Trial::Unchanged => None,
                Trial::Failed(complaints) => {
                    self.fixes.report(&changes, &complaints);
                    continue;
                }
            };
            self.fixes.report(&changes, &[]);
            accepted = changes;
        }
        let mut has_effect = BTreeMap::new();
        if let Some((built, pair)) = &best {
            self.observer.builds(pair)?;
            for change in &accepted {
                // An inlined function shows only in its callers, which another fix may have changed.
                let shows = accepted.len() == 1
                    || self.fixes.shows_in(*change, &built.whole.report)
                    || matches!(self.trial(&[*change].into())?, Trial::Live(_));
                has_effect.insert(*change, shows);
            }
        }
        let fate = |state| match state {
            FixState::Accepted(change) if has_effect.get(&change) == Some(&true) => Fate::Live,
            FixState::Accepted(_) => Fate::Open(UNCHANGED.to_owned()),
            FixState::Unused => Fate::NotInProgram,
            FixState::Refused(why) => Fate::Open(why),
        };
        let fates = self.fixes.states().into_iter().map(fate).collect();
        Ok(Outcome::Ported(fates, best.map(|(built, _)| Box::new(built))))
    }

    fn trial(&mut self, changes: &BTreeSet<usize>) -> Result<Trial, Failure> {
        let failed = |error| failure(&error);
        let mut fix = self.fixes.fix(changes).map_err(failed)?;
        if fix.diff.is_empty() {
            return Ok(Trial::Unchanged);
        }
        let builds = match &mut self.builds {
            Some(builds) => builds,
            none => none.insert(
                Builds::start_sandboxed(self.order, &fix.diff, &mut stages(self.observer)).map_err(failed)?,
            ),
        };
        self.observer.step(&match changes.len() {
            1 => "building with one change".to_owned(),
            count => format!("building with {count} changes"),
        });
        let pair = builds.with(&fix.diff, &mut |_| ());
        let pair = match pair.and_then(|pair| fix.add_newly_linked(&pair.old, &pair.new).map(|()| pair)) {
            Ok(pair) => pair,
            Err(BuildError::SameArtifact { .. }) => return Ok(Trial::Unchanged),
            Err(error) => return Complaint::of_error(error).map(Trial::Failed).map_err(failed),
        };
        let compared = compare(self.artifact, &pair, self.settings, self.observer)?;
        let complaints = Complaint::of_report(&compared.report);
        Ok(match compared.delta {
            _ if !complaints.is_empty() => Trial::Failed(complaints),
            None => Trial::Unchanged,
            Some(_) => Trial::Live(Box::new((
                Built { fix: Some(fix.diff), raised: fix.raised, ..Built::new(compared) },
                pair,
            ))),
        })
    }
}
