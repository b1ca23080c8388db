//! Lets the update judge the ports of a package, by the rules for Go and jars.
//!
//! A port is confirmed by its code, or else by its tests. Any other goes live only if the user has taken it.
//! A port is refused if it fails tests that the update passes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use suture_builder::series::{Objection, Part, State, Verdict};
use suture_builder::test_run::not_run;
use suture_proposal::upstream::TestOutcome::{self, Failed, Passed};
use suture_proposal::upstream::{Confirmation, PortReview, PortReviews, UpstreamTest, UpstreamTests};
use suture_text::page::listed;

use super::Observer;
use super::confirm::Difference;
use super::suite::{NAME, Suite};
use crate::Failure;

/// After this time, no further port is tested for its confirmation.
const CONFIRMING_TIME: Duration = Duration::from_mins(15);
const UNTRIED: &str = "it was not run without the port";
const UNREAD: &str = "Suture reads no release of a package after its update";

pub(super) struct Judge<'a> {
    suite: Suite<'a>,
    /// The vulnerabilities whose unconfirmed ports the user takes.
    taken: BTreeSet<String>,
    /// For each vulnerability, the functions in which its smallest port differs from the update.
    doubts: BTreeMap<String, Vec<String>>,
    /// The vulnerabilities that their code hasn't confirmed, and what stands in for that.
    excused: BTreeMap<String, Option<Confirmation>>,
    /// Whether the tests have failed once, so that each part has to pass them.
    is_strict: bool,
    /// The outcome for the chosen part, and the vulnerabilities whose tests it has.
    outcome: Option<(TestOutcome, BTreeSet<String>)>,
    spent: Duration,
}

impl<'a> Judge<'a> {
    pub(super) fn new(suite: Suite<'a>, taken: BTreeSet<String>) -> Self {
        let (doubts, excused, is_strict, outcome, spent) = Default::default();
        Self { suite, taken, doubts, excused, is_strict, outcome, spent }
    }

    /// Whether a port may differ from the update. A test excuses only the functions that it calls.
    pub(super) fn excuses(&self, port: usize, is_callee: bool) -> bool {
        self.suite.series.cves_of(port).iter().all(|id| match self.excused.get(id) {
            Some(Some(Confirmation::Test(_))) => is_callee,
            other => other.is_some_and(Option::is_some),
        })
    }

    /// Notes the differences of a part that has changed the program, and removes the excused ones.
    pub(super) fn weigh(&mut self, part: &Part, differing: &mut Vec<Difference>) {
        let mut doubts = BTreeMap::<_, Vec<_>>::new();
        differing.retain_mut(|Difference { function, ports, is_callee, is_shared, .. }| {
            let suspects = if ports.is_empty() { part } else { &*ports };
            for id in BTreeSet::from_iter(suspects.iter().flat_map(|port| self.suite.series.cves_of(*port))) {
                doubts.entry(id.clone()).or_default().push(format!("`{function}`"));
            }
            let counts =
                if *is_shared { part } else { suspects }.iter().any(|port| !self.excuses(*port, *is_callee));
            ports.retain(|port| !self.excuses(*port, *is_callee));
            counts
        });
        doubts.append(&mut self.doubts);
        self.doubts = doubts;
    }

    /// The objection of the tests to a part that could go live with this `fix`.
    pub(super) fn objection(
        &self,
        part: &Part,
        fix: &[u8],
        observer: &mut dyn Observer,
    ) -> Result<Option<Objection>, Failure> {
        let why = match self
            .is_strict
            .then(|| self.suite.after(fix, &self.suite.tested(part), observer))
            .transpose()?
        {
            None | Some(Passed) => return Ok(None),
            Some(Failed) => format!("the backport fails upstream's {NAME}, which the update passes"),
            Some(TestOutcome::NotRun(why)) => {
                format!("some backport fails upstream's {NAME}, and it has no result for this one: {why}")
            }
        };
        Ok(Some(Objection { why, ..Objection::default() }))
    }

    /// Whether the result of a search is final. `live` is its part, with the diff. Otherwise the next search has other rules.
    pub(super) fn approves(
        &mut self,
        verdicts: &[Verdict],
        live: Option<(&Part, &[u8])>,
        observer: &mut dyn Observer,
    ) -> Result<bool, Failure> {
        let mut is_final = true;
        for id in
            verdicts.iter().filter(|own| own.state == State::NeedsRestart).filter_map(|own| own.id.as_ref())
        {
            let Some(doubt) = self.doubt(id).filter(|_| !self.excused.contains_key(id)) else { continue };
            let start = Instant::now();
            let excuse = if self.spent < CONFIRMING_TIME && self.suite.confirms(id, observer)? {
                Some(Confirmation::Test(NAME.to_owned()))
            } else {
                self.taken.contains(id).then_some(doubt)
            };
            self.spent += start.elapsed();
            is_final &= excuse.is_none();
            self.excused.insert(id.clone(), excuse);
        }
        self.outcome = None;
        if let Some((part, fix)) = live.filter(|_| is_final) {
            let ids = self.suite.tested(part);
            let is_tested = |own: &Verdict| own.id.as_ref().is_some_and(|id| ids.contains(id));
            // The tests of a fix for another program come along, because the old ones may fail with it.
            if verdicts.iter().any(|own| own.state != State::NotInProgram && is_tested(own)) {
                let outcome = self.suite.after(fix, &ids, observer)?;
                is_final = self.is_strict || outcome != Failed;
                self.is_strict |= !is_final;
                self.outcome = Some((outcome, ids));
            }
        }
        Ok(is_final)
    }

    fn doubt(&self, id: &str) -> Option<Confirmation> {
        let names = listed(self.doubts.get(id)?, 6);
        Some(Confirmation::Unconfirmed(format!("the port differs from {} in {names}", self.suite.update)))
    }

    /// The findings about the ports of the final search.
    pub(super) fn findings(&self, verdicts: &[Verdict]) -> (PortReviews, UpstreamTests) {
        let (mut reviews, mut tests) = (PortReviews::new(), UpstreamTests::new());
        for Verdict { id, state, patches, .. } in verdicts {
            let Some(id) = id.as_ref().filter(|_| !patches.is_empty()) else { continue };
            let excuse = self.excused.get(id).cloned().flatten();
            let confirmation = match state {
                State::Live | State::LiveInPart => Some(excuse.clone().unwrap_or(Confirmation::SameCode)),
                State::NeedsRestart => self.doubt(id).filter(|_| excuse.is_none()),
                State::NotInProgram => None,
            };
            reviews
                .extend(confirmation.map(|own| (id.clone(), PortReview::new(own, Err(UNREAD.to_owned())))));
            if let Some((after, _)) = self.outcome.as_ref().filter(|(_, ids)| ids.contains(id)) {
                let (before, after) = match (&excuse, after) {
                    (Some(Confirmation::Test(_)), _) => (Failed, after.clone()),
                    // Only a failure without the port shows that the package's rules run these tests at all.
                    (_, Passed) => (
                        not_run(UNTRIED),
                        not_run("the package builds, but its rules may not run these tests"),
                    ),
                    _ => (not_run(UNTRIED), after.clone()),
                };
                tests.insert(id.clone(), vec![UpstreamTest { name: NAME.to_owned(), before, after }]);
            }
        }
        (reviews, tests)
    }
}
