//! Judges the expectations of a scenario, before the clean-up can meet any of them.

use std::time::Duration;

use suture_fleet_api::drill::{Mark, Part};

use super::{Drill, Look, SiteError};
use crate::chain::Chain;
use crate::facts::Facts;
use crate::file::Span;
use crate::score::{judged, marked, timed};
use crate::target::WRITES;

/// What was seen, and the time that was measured.
type Finding = Result<(Option<Duration>, String), String>;

fn untimed(result: Result<String, String>) -> Finding {
    result.map(|detail| (None, detail))
}

fn measured(result: Result<(Duration, String), String>) -> Finding {
    result.map(|(took, detail)| (Some(took), detail))
}

impl Drill<'_> {
    pub(super) fn check_expectations(&mut self) {
        self.check_log();
        self.check_chain();
        if self.scenario.expect.nothing_lost {
            self.expect("nothing lost", None, |drill| {
                untimed(drill.check(WRITES, true, drill.target.timeout))
            });
        }
    }

    fn expect(&mut self, name: &str, budget: Option<Span>, find: impl FnOnce(&mut Self) -> Finding) {
        if self.site.is_interrupted() {
            return self.add(marked(Part::Expectation, name, Mark::Skipped, ""));
        }
        let finding = find(self);
        let took = finding.as_ref().ok().and_then(|(took, _)| *took);
        let line = judged(Part::Expectation, name, finding.map(|(_, detail)| detail));
        self.add(timed(line, took, budget.map(|span| span.0)));
    }

    fn facts(&mut self) -> Result<Facts, String> {
        self.until(self.target.timeout, |drill| match drill.site.log() {
            Ok(log) => Look::Done(Facts::of(&log, &drill.rollouts)),
            Err(SiteError::Unavailable(why)) => Look::NotYet(why),
            Err(trouble) => Look::Never(trouble.to_string()),
        })
    }

    fn check_log(&mut self) {
        let (expect, mut facts) = (&self.scenario.expect, None);
        let mut check = |is_expected: bool, name: &str, budget, find: fn(&Facts) -> Finding| {
            if is_expected {
                self.expect(name, budget, |drill| {
                    find(facts.get_or_insert_with(|| drill.facts()).as_ref().map_err(Clone::clone)?)
                });
            }
        };
        let (detected, rolled_back) = (expect.detected_within, expect.rolled_back_within);
        check(detected.is_some(), "detected", detected, |facts| measured(facts.detection()));
        check(rolled_back.is_some(), "rolled back", rolled_back, |facts| measured(facts.rollback()));
        check(expect.canary_only, "only the canary stage began", None, |facts| match facts.last_stage {
            0 => Ok((None, String::new())),
            stage => Err(format!("stage {} began", stage.saturating_add(1))),
        });
        check(expect.nothing_patched, "no node ran the patch", None, |facts| match &facts.patched {
            None => Ok((None, String::new())),
            Some(node) => Err(format!("{node} ran it")),
        });
        check(expect.restored, "a checkpoint was restored", None, |facts| match &facts.restored {
            Some(node) => Ok((None, format!("on {node}"))),
            None => Err("no node has reported a restore".to_owned()),
        });
    }

    fn check_chain(&mut self) {
        let (expect, mut still_runs) = (&self.scenario.expect, None);
        let mut check = |is_expected: bool, name: &str, budget, find: fn(&Chain) -> Finding| {
            if is_expected && self.target.has_consensus {
                self.expect(name, budget, |drill| {
                    let still_runs = still_runs.get_or_insert_with(|| drill.await_height()).clone();
                    // A fork explains more than the halt that follows it.
                    let finding = find(drill.chain.as_ref().ok_or("the chain was not sampled")?)?;
                    still_runs.map(|_| finding)
                });
            } else if is_expected {
                self.add(marked(Part::Expectation, name, Mark::NotApplicable, "the site has no chain"));
            }
        };
        let halt = expect.halted_at_most;
        check(expect.no_height_missed, "no height missed", None, |chain| untimed(chain.no_height_missed()));
        check(halt.is_some(), "longest halt", halt, |chain| Ok((Some(chain.longest_halt()), String::new())));
        check(expect.no_fork, "no fork", None, |chain| untimed(chain.no_fork()));
    }
}
