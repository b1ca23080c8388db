//! How a port compares with upstream: with the code of its releases, and by the tests that come with the fix.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use suture_text::page::listed;

/// The result of one test on one version of the source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "why")]
pub enum TestOutcome {
    /// It has passed.
    Passed,
    /// It has failed, and twice in a row if that confirms or refuses a port.
    Failed,
    /// It has no result, for this reason.
    NotRun(String),
}

/// A test that a fix adds or changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamTest {
    /// Its package or class, and its name.
    pub name: String,
    /// Its result without this fix.
    pub before: TestOutcome,
    /// Its result with all fixes of the patch.
    pub after: TestOutcome,
}

/// What shows that a port has the whole fix, from the strongest to the weakest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "why")]
pub enum Confirmation {
    /// The code that the vulnerable functions reach equals that of the fixed release.
    SameCode,
    /// This test of upstream fails without the port, and passes with it.
    Test(String),
    /// Suture ships a probe that fails without the port, and passes with it.
    Probe,
    /// Its shipped recipe has passed its probe on one version. No test confirms this port.
    Recipe,
    /// Nothing does. The text names what differs from the fixed release.
    Unconfirmed(String),
}

/// How a port compares with upstream's releases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortReview {
    /// The comparison with the fixed release.
    pub confirmation: Confirmation,
    /// The patched functions and their callees that upstream has changed again, by the newest release of the line.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub later_changes: BTreeMap<String, Vec<String>>,
    /// Why those are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_unknown: Option<String>,
}

/// The tests of each ported fix, by the id of its vulnerability.
pub type UpstreamTests = BTreeMap<String, Vec<UpstreamTest>>;

/// The reviews by the ids of vulnerabilities.
pub type PortReviews = BTreeMap<String, PortReview>;

impl PortReview {
    /// `later` has the newest release with its further changes, or why those are unknown.
    pub fn new(confirmation: Confirmation, later: Result<(String, Vec<String>), String>) -> Self {
        let later_unknown = later.clone().err();
        let later_changes = later.into_iter().filter(|(_, names)| !names.is_empty()).collect();
        Self { confirmation, later_changes, later_unknown }
    }

    /// What differs from the fixed release, if nothing confirms the port.
    pub fn doubt(&self) -> Option<&str> {
        if let Confirmation::Unconfirmed(why) = &self.confirmation { Some(why) } else { None }
    }

    /// Adds the review of another port for the same vulnerability. The weaker confirmation counts.
    pub fn add_to(mut self, all: &mut PortReviews, id: &str) {
        if let Some(known) = all.remove(id) {
            self.confirmation = self.confirmation.max(known.confirmation);
            self.later_changes.extend(known.later_changes);
            self.later_unknown = self.later_unknown.or(known.later_unknown);
        }
        all.insert(id.to_owned(), self);
    }

    /// Its findings for people.
    pub fn sentences(&self) -> Vec<String> {
        let confirmation = match &self.confirmation {
            Confirmation::SameCode => {
                "confirmed: the code that the vulnerable functions reach equals the fixed release's"
                    .to_owned()
            }
            Confirmation::Test(name) => format!("confirmed: upstream's {name} passes only with this fix"),
            Confirmation::Probe => "confirmed: a shipped probe passes only with this fix".to_owned(),
            Confirmation::Recipe => {
                "not confirmed here, but its shipped recipe has passed a probe on one version".to_owned()
            }
            Confirmation::Unconfirmed(why) => format!("UNCONFIRMED: {why}"),
        };
        let later = |(release, names): (&String, &Vec<String>)| {
            format!("upstream has changed {} again by {release}", listed(names, 8))
        };
        let unknown =
            self.later_unknown.iter().map(|why| format!("upstream's later changes are unknown: {why:.300}"));
        [confirmation].into_iter().chain(self.later_changes.iter().map(later)).chain(unknown).collect()
    }
}

impl UpstreamTest {
    /// Whether it fails before the port and passes after it.
    pub fn is_evidence(&self) -> bool {
        (&self.before, &self.after) == (&TestOutcome::Failed, &TestOutcome::Passed)
    }

    fn result(&self) -> String {
        use TestOutcome::{Failed, NotRun, Passed};
        match (&self.before, &self.after) {
            (Failed, Passed) => "failed before the port and passed after it".to_owned(),
            (Passed, Failed) => "passed before the port and FAILED after it".to_owned(),
            (Passed, Passed) => "passed before and after the port, which is no evidence".to_owned(),
            (Failed, Failed) => "FAILED before and after the port, which is no evidence".to_owned(),
            (_, NotRun(why)) => format!("gave no result after the port, and so no evidence: {why}"),
            (NotRun(why), Passed) => {
                format!("passed after the port, but gave no result before it, and so no evidence: {why}")
            }
            (NotRun(why), Failed) => format!("FAILED after the port, and gave no result before it: {why}"),
        }
    }
}

/// One sentence for each result that the tests of a fix have, with the evidence first. Fixes with the same tests share theirs.
pub fn sentences<'t>(fixes: impl IntoIterator<Item = (&'t String, &'t Vec<UpstreamTest>)>) -> Vec<String> {
    let mut groups = Vec::<(Vec<&str>, _)>::new();
    for (id, tests) in fixes {
        match groups.iter_mut().find(|(_, known)| *known == tests) {
            Some((ids, _)) => ids.push(id),
            None => groups.push((vec![id], tests)),
        }
    }
    groups.into_iter().flat_map(|(ids, tests)| of_fix(&ids.join(", "), tests)).collect()
}

fn of_fix(id: &str, tests: &[UpstreamTest]) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for test in tests {
        groups.entry((!test.is_evidence(), test.result())).or_default().push(test.name.clone());
    }
    if groups.is_empty() {
        return vec![format!("{id}: no upstream test was found for the fix")];
    }
    groups
        .iter()
        .map(|((_, result), names)| format!("{id}: upstream's {} {result}", listed(names, 6)))
        .collect()
}
