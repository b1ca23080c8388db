//! Has the fix of each vulnerability ported by itself, and leaves the draft of a recipe for each that is refused.

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::{Recipe, Take};
use suture_fleet_api::proposal::plain;
use suture_host::Failure;
use suture_host::pipeline::{Outcome, Ported, Request};
use suture_proposal::update::{FixStatus, Step};
use suture_proposal::upstream::{PortReview, sentences};
use suture_text::page::{clean, counted};

use super::evidence::{Evidence, unconfirmed_option};
use super::make::Maker;
use crate::ecosystems::Job;
use crate::machine::{long_way, write};
use crate::recipes;

const DRAFTS: &str = "drafts";

/// A refusal for the user of `fix` or `propose`. The options of `suture build` are then available only in a recipe.
fn advised(id: &str, why: &str, is_unconfirmed: bool) -> String {
    let parts =
        why.split("; ").map(|part| if part.contains(" --") { "a recipe can decide that" } else { part });
    let option = unconfirmed_option(id);
    parts.chain(is_unconfirmed.then_some(&*option)).collect::<Vec<_>>().join("; ")
}

impl Maker<'_> {
    /// Makes one delta with all fixes of a Go program or a jar that can go live.
    pub(super) fn port(&self, steps: &[&Step], evidence: &mut Evidence<'_>) -> Result<(), Failure> {
        let (mut tried, mut fixes, mut drafts) = (Vec::new(), Vec::new(), 0);
        for (step, id) in steps.iter().flat_map(|step| step.holes.iter().map(move |id| (*step, id))) {
            if let Some(why) = step.needs_restart(id) {
                evidence.add_one(id, FixStatus::Open(why));
            } else {
                let fix = step.fixes.get(id).cloned().unwrap_or_default();
                let is_probed = fix.recipe.as_ref().is_some_and(recipes::is_shipped);
                let probe = recipes::probe(id).filter(|_| step.from.name == "stdlib" && !is_probed);
                fixes.push((step.from.name.clone(), FixLocation { is_probed, probe, ..fix }));
                tried.push((step, id));
            }
        }
        let Some((first, _)) = tried.first() else { return Ok(()) };
        let job = Job {
            local: self.local,
            ..Job::of(evidence.target, first, self.sources).map_err(Failure::usage)?
        };
        self.progress.step(&format!("{}: porting the fix of each vulnerability", job.target.path));
        let subject = job.ecosystem.port(&job, fixes, self.witnesses(job.target))?;
        let request = Request { is_staged: self.is_reviewed, ..subject.into() };
        let (results, built) = match long_way::build(request, self.marks, false, self.progress)? {
            Outcome::Ported(results, built) if results.len() == tried.len() => (results, built),
            _ => return Err(Failure::unexpected("the build has given no verdict")),
        };
        evidence.has_verdicts =
            results.iter().any(|result| !result.may_be_transient || result.draft.is_some());
        evidence.doubts_releases = results.iter().any(|result| result.doubts_release);
        if let Some(built) = built {
            evidence.delta = Some(self.delta(&job, &built)?);
            evidence.raised = built.raised;
            evidence.taken.extend(steps.iter().copied().cloned());
            evidence.is_ported = true;
        }
        for (
            (step, id),
            Ported { mut status, draft, tests, review, may_be_transient, unrelated, classes, .. },
        ) in tried.into_iter().zip(results)
        {
            evidence.is_conclusive &= !may_be_transient;
            evidence.classes.extend((!classes.is_empty()).then(|| (id.clone(), classes)));
            evidence.tests.extend((status == FixStatus::Live).then(|| (id.clone(), tests)));
            if status == FixStatus::Live {
                let known = evidence.unrelated_code.entry(id.clone()).or_insert_with(|| unrelated.clone());
                // One vulnerability may have a fix in a module, and another in Go's copy of that.
                known.retain(|function| unrelated.contains(function));
            }
            match (&mut status, step.recipe(id)) {
                (FixStatus::Live, recipe) => {
                    let ported = recipe
                        .map(|recipe| format!("{id} is ported {}", recipe.statements().join(" It is ")));
                    let findings =
                        review.iter().flat_map(PortReview::sentences).map(|text| format!("{id}: {text}"));
                    findings.chain(ported).for_each(|sentence| self.progress.detail(&clean(&sentence)));
                    if let Some(review) = review {
                        review.add_to(&mut evidence.ports, id);
                    }
                }
                (FixStatus::Open(why), None) => {
                    drafts += usize::from(draft.is_some_and(|take| self.draft(step, id, take, why).is_ok()));
                    *why = advised(id, why, review.is_some());
                }
                _ => {}
            }
            evidence.add_one(id, status);
        }
        evidence.unrelated_code.retain(|_, functions| !functions.is_empty());
        for sentence in sentences(evidence.tests.iter().filter(|(_, tests)| !tests.is_empty())) {
            self.progress.detail(&clean(&sentence));
        }
        if drafts > 0 {
            self.progress.detail(&format!(
                "{} has {} for the refused fixes; finished recipes belong in {}",
                self.sources.cache.join(DRAFTS).display(),
                counted(drafts, "draft"),
                self.sources.place(recipes::FOLDER).display()
            ));
        }
        Ok(())
    }

    /// An existing draft stays, because somebody may be working on it.
    fn draft(&self, Step { from, .. }: &Step, id: &str, take: Take, why: &str) -> Result<(), Failure> {
        let file = self.sources.cache.join(DRAFTS).join(plain(&format!("{id}-{}", from.version)) + ".toml");
        if file.exists() {
            Ok(())
        } else {
            write(&file, 0o644, Recipe::draft(id, (&from.name, &from.version), take, why))
        }
    }
}
