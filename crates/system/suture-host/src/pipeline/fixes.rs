//! Builds a Go program or a jar with as many of its fixes as can go live together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_backport::{Complaint, Judge, Ports, Trial};
use suture_builder::Pair;
use suture_delta::report::{CriticalPath, LastingWait, Report};
use suture_proposal::update::FixStatus;
use suture_proposal::upstream::{Confirmation, PortReview};
use suture_search::{Obstacle, Refusal};

use super::witnesses::{needs_one_of, old_results};
use super::{Built, Observer, Outcome, Ported, obstacles, rewrite};
use crate::Failure;
use crate::builds::failure;
use crate::comparison::{Choices, Compared, Settings};

const UNCHANGED: &str =
    "the fixed version changes no code of the program, so a patch can't contain its fix; see the advisory";

pub(super) struct Trials<'a> {
    pub(super) fixes: &'a mut dyn Ports,
    pub(super) artifact: &'a Path,
    pub(super) settings: &'a Settings,
    pub(super) observer: &'a mut dyn Observer,
    /// The processes that say which old state of a trial they have.
    pub(super) witnesses: &'a [i32],
    pub(super) is_staged: bool,
    pub(super) waits: Waits,
}

/// The waits for parked goroutines that have refused a trial. One idle connection would block the whole patch, or its revert.
#[derive(Default)]
pub(super) struct Waits {
    found: Vec<LastingWait>,
    /// For each retried change, the callees that stay in their old version for old frames, which then need no wait.
    unredirected: BTreeMap<usize, BTreeSet<String>>,
}

fn refusal(LastingWait { function, why, .. }: &LastingWait) -> Refusal {
    Obstacle::Wait(function.clone()).because(format!(
        "`{function}` {why}, and a goroutine may stay in it for as long as a connection or a loop lasts, \
         which would keep all fixes from being applied or reverted"
    ))
}

impl Trials<'_> {
    pub(super) fn run(mut self) -> Result<Outcome, Failure> {
        let (mut judge, mut best, mut had_transient_failure) = (Judge::default(), None, false);
        let failed = |error| failure(&error);
        loop {
            let Some(changes) = self.next_trial() else {
                if judge.approves(self.fixes, &mut |what| self.observer.step(what)).map_err(failed)? {
                    break;
                }
                continue;
            };
            if !judge.admits(self.fixes, &changes, &mut |what| self.observer.step(what)).map_err(failed)? {
                continue;
            }
            let mut complaints = Vec::new();
            match self.trial(&changes)? {
                Trial::Passed(result) => best = Some(result),
                Trial::Unchanged => best = None,
                Trial::Failed(found) => complaints = found,
            }
            tracing::debug!(?changes, ?complaints);
            had_transient_failure |= complaints.iter().any(|complaint| complaint.may_be_transient);
            self.fixes.report(&changes, &complaints);
        }
        // The judge, or the last twin, may have refused all that had passed.
        let accepted = self.fixes.search().accepted().clone();
        let best = best.filter(|_| !accepted.is_empty());
        let [mut effective, mut idle] = [BTreeSet::new(), accepted.clone()];
        if let Some((built, pair)) = &best {
            self.observer.builds(pair)?;
            [effective, idle] = self.effective(&accepted, built)?;
        }
        let parked = best.iter().flat_map(|(built, _)| &built.whole.report.parked.old_code);
        let lacked: Vec<_> =
            parked.map(|(name, parts)| (name, self.fixes.lacked_in(&accepted, parts))).collect();
        let mut results = Vec::new();
        for (fix, state) in self.fixes.results().into_iter().enumerate() {
            let spares =
                |(_, changes): &&(_, BTreeSet<_>)| matches!(&state, Ok(change) if !changes.contains(change));
            let unrelated = lacked.iter().filter(spares).map(|(name, _)| (*name).clone()).collect();
            let (mut draft, mut tests, mut review) = Default::default();
            let status = match (state, judge.findings.remove(&fix)) {
                (Ok(change), Some((confirmation, results))) if effective.contains(&change) => {
                    let later = self.fixes.later_changes(fix, &accepted);
                    (tests, review) = (results, Some(PortReview::new(confirmation, later)));
                    FixStatus::Live
                }
                (Ok(change), Some((Confirmation::SameCode | Confirmation::Test(_), _)))
                    if idle.contains(&change) && self.fixes.mends_only_absent(fix, change) =>
                {
                    FixStatus::NotInProgram
                }
                (Ok(_), _) => FixStatus::Open(UNCHANGED.to_owned()),
                (Err(status @ FixStatus::Open(_)), _) => {
                    (draft, review) = (self.fixes.draft(fix), self.unconfirmed(fix));
                    status
                }
                (Err(status), _) => status,
            };
            let may_be_transient = matches!(status, FixStatus::Open(_))
                && (had_transient_failure || self.fixes.lacks_source(fix));
            let doubts_release = self.fixes.is_misplaced(fix) || judge.faulty.contains(&fix);
            let classes =
                if matches!(status, FixStatus::Open(_)) { self.fixes.classes(fix) } else { BTreeSet::new() };
            results.push(Ported {
                status,
                draft,
                tests,
                review,
                may_be_transient,
                doubts_release,
                unrelated,
                classes,
            });
        }
        Ok(Outcome::Ported(results, best.map(|(built, _)| Box::new(built))))
    }

    /// The review of a port that the user could take.
    fn unconfirmed(&mut self, fix: usize) -> Option<PortReview> {
        let refusals = self.fixes.search().result(fix).err()?;
        let why = refusals.iter().find(|refusal| refusal.obstacle == Obstacle::Unconfirmed)?.why.clone();
        Some(PortReview::new(Confirmation::Unconfirmed(why), Ok(Default::default())))
    }

    /// A fix that has no port without a wait is tried once more. Its old frames then stay wholly in old code.
    fn next_trial(&mut self) -> Option<BTreeSet<usize>> {
        let trial = self.fixes.next_trial();
        let planned = &trial.clone().unwrap_or_else(|| self.fixes.search().accepted().clone());
        let is_avoidable = |wait: &&LastingWait| {
            !wait.callees.is_empty() && !planned.iter().any(|change| self.fixes.edits(*change, &wait.callees))
        };
        let avoidable: Vec<_> = self.waits.found.iter().filter(is_avoidable).collect();
        let may_pass = |obstacle: &Obstacle| avoidable.iter().any(|wait| refusal(wait).obstacle == *obstacle);
        let retried = self.fixes.search().retry(planned, &may_pass);
        if retried.is_empty() {
            return trial;
        }
        let callees: BTreeSet<_> = avoidable.iter().flat_map(|wait| wait.callees.clone()).collect();
        self.waits.unredirected.extend(retried.into_iter().map(|change| (change, callees.clone())));
        self.fixes.next_trial()
    }

    fn lasting_waits(&mut self, report: &Report, brief: &[String]) -> Vec<Complaint> {
        let lasting = || report.parked.waits.iter().filter(|wait| !brief.contains(&wait.function));
        self.waits.found.extend(lasting().cloned());
        // Another port of two functions that change together would cost a build, and most likely have the same wait.
        for wait in lasting().filter(|wait| wait.partners.len() > 1 && !wait.callees.is_empty()) {
            self.fixes.rule_out(&wait.partners, &refusal(wait));
        }
        let complaint = |wait: &LastingWait| {
            let is_changed = report.changed.iter().any(|changed| changed.name == wait.function);
            let partners = wait.partners.iter().filter(|name| !is_changed && !name.is_empty());
            // The reason names only one of them.
            let cause = partners.min_by_key(|name| !wait.why.contains(*name)).unwrap_or(&wait.function);
            let mut complaint = Complaint::new(cause, refusal(wait));
            complaint.partners.extend(wait.partners.iter().cloned());
            complaint
        };
        lasting().map(complaint).collect()
    }

    /// The accepted changes that alter the program, and those that are known to leave it as it is.
    fn effective(
        &mut self,
        accepted: &BTreeSet<usize>,
        built: &Built,
    ) -> Result<[BTreeSet<usize>; 2], Failure> {
        let shows = |change: &usize| accepted.len() == 1 || self.fixes.shows_in(*change, &built.whole.report);
        let (mut found, hidden): (BTreeSet<_>, BTreeSet<_>) = accepted.iter().copied().partition(shows);
        // Most are in code that the linker has left out, which one build shows for all.
        if hidden.len() > 1 && matches!(self.trial(&hidden)?, Trial::Unchanged) {
            return Ok([found, hidden]);
        }
        let mut idle = BTreeSet::new();
        // An inlined function shows only in its callers, which another fix may have changed.
        for change in hidden {
            let trial = self.trial(&[change].into())?;
            found.extend(matches!(trial, Trial::Passed(_)).then_some(change));
            idle.extend(matches!(trial, Trial::Unchanged).then_some(change));
        }
        Ok([found, idle])
    }

    fn trial(&mut self, changes: &BTreeSet<usize>) -> Result<Trial<(Built, Pair)>, Failure> {
        let unloaded = self.unloaded(changes);
        let options = changes.iter().flat_map(|change| self.fixes.options(*change)).cloned();
        let choices = match Choices::read(&Vec::from_iter(options.collect::<BTreeSet<_>>())) {
            Ok(choices) => {
                let callees = changes.iter().filter_map(|change| self.waits.unredirected.get(change));
                let callees: BTreeSet<_> = callees.flatten().cloned().collect();
                Choices { unredirected: callees.into_iter().collect(), ..choices }
            }
            Err(why) => return Ok(Trial::Failed(vec![Complaint::about("", why)])),
        };
        let (pair, fix) = match self.fixes.build(changes, &mut |what| self.observer.step(what)) {
            Ok(Trial::Passed(built)) => built,
            Ok(Trial::Unchanged) => return Ok(Trial::Unchanged),
            Ok(Trial::Failed(complaints)) => return Ok(Trial::Failed(complaints)),
            Err(error) => return Err(failure(&error)),
        };
        // Only a JVM can tell whether it has loaded a class.
        let has_jvm = !self.witnesses.is_empty() && suture_identify::is_jar(&pair.old);
        let on_load = choices.on_load || has_jvm || !unloaded.is_empty();
        let settings = Settings { choices: Choices { on_load, ..choices }, ..self.settings.clone() };
        let (compared, pair) =
            rewrite::compare(self.artifact, pair, self.fixes.builds(), &settings, self.observer)?;
        let (refusals, waits) = (
            Complaint::of_report(&compared.report),
            self.lasting_waits(&compared.report, &settings.choices.brief),
        );
        let complaints = [
            refusals,
            self.old_state(&pair, &compared, &unloaded),
            waits,
            self.consensus_changes(&compared.report),
        ]
        .concat();
        Ok(match compared.delta {
            _ if !complaints.is_empty() => Trial::Failed(complaints),
            None => Trial::Unchanged,
            Some(_) => Trial::Passed((
                Built { fix: Some(fix.diff), raised: fix.raised, ..Built::new(compared) },
                pair,
            )),
        })
    }

    /// The classes of each fix in a trial that no JVM of the fleet has loaded. None stand for the whole jar.
    fn unloaded(&mut self, changes: &BTreeSet<usize>) -> Vec<BTreeSet<String>> {
        let fixes = self.fixes.search().choices(changes).into_keys();
        fixes
            .filter(|fix| self.fixes.locations()[*fix].is_unloaded)
            .map(|fix| self.fixes.classes(fix))
            .collect()
    }

    /// The changes with which a patched member may decide otherwise than the rest of its group.
    fn consensus_changes(&self, report: &Report) -> Vec<Complaint> {
        let mut paths: Vec<_> = report
            .critical
            .iter()
            .filter(|path| self.is_staged && suture_authorization::is_replicated(path))
            .collect();
        paths.sort_by_key(|path| path.path.len());
        let complaint = |path: &CriticalPath| {
            let why = format!(
                "it changes consensus code ({}), so members with and without it might disagree",
                path.told(" calls ")
            );
            Complaint::about(&path.function, why)
        };
        paths.into_iter().map(complaint).collect()
    }

    /// The changes that would keep the whole patch from protecting.
    fn old_state(
        &mut self,
        pair: &Pair,
        compared: &Compared,
        unloaded: &[BTreeSet<String>],
    ) -> Vec<Complaint> {
        if !suture_identify::is_jar(&pair.old) {
            let found = old_results(&compared.report, compared.delta.as_deref(), self.witnesses);
            // Any other change of such a function would have the same finding.
            for run in found.iter().filter(|run| run.is_in_objects()) {
                self.fixes
                    .rule_out(&[run.function.clone()].into(), &Obstacle::Comparison.because(run.warning()));
            }
            return found.iter().map(|run| Complaint::about(&run.function, run.warning())).collect();
        }
        let holding = compared.delta.iter().flat_map(|delta| obstacles(delta, self.witnesses));
        holding
            .filter(|held| !unloaded.iter().any(|classes| needs_one_of(held, classes)))
            .map(|held| Complaint::about(&held.function, format!("`{}` {}", held.function, held.why)))
            .collect()
    }
}
