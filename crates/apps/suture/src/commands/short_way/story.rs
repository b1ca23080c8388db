//! Prints all that is known about one vulnerability and its fix.

use suture_advisory::incoming::FixLink;
use suture_advisory::recipe::Recipe;
use suture_fleet_api::scan::ScanVerdict;
use suture_proposal::update::FixStatus;
use suture_proposal::upstream::{PortReview, sentences};
use suture_text::page::{Page, Tone, clean, listed};
use suture_workflow::fix::Finding;
use suture_workflow::scan::report::Row;

use super::verdicts::{accepted, line, state, titled};

const NAMES_MAX: usize = 12;

/// `finding` is the update with its fix, if it has one.
pub(super) fn tell(page: &mut Page, row: &Row, finding: Option<&Finding>) {
    page.heading(&clean(&titled(&row.id, &row.vulnerability)));
    let (state, tone) = state(row);
    let pids: Vec<_> = row.pids.iter().map(i32::to_string).collect();
    line(page, state, tone, &format!("in {} ({}), {}", row.process, listed(&pids, 4), row.path));
    let mut fact = |mark: &str, texts: Vec<String>| {
        if !texts.is_empty() {
            line(page, mark, Tone::Faint, &listed(&texts, NAMES_MAX));
        }
    };
    let why = match (&row.verdict, finding.and_then(|finding| finding.fates.get(&row.id))) {
        (ScanVerdict::NotAffected(why), _) | (ScanVerdict::Open, Some(FixStatus::Open(why))) => {
            Some(why.clone())
        }
        (ScanVerdict::Accepted(acceptance), _) => Some(accepted(acceptance)),
        _ => finding.and_then(|finding| finding.refused_before.get(&row.id)).cloned(),
    };
    fact("why", Vec::from_iter(why));
    fact("evidence", Vec::from_iter(row.evidence_text()));
    fact("remedy", Vec::from_iter(row.next.clone()));
    fact("aliases", Vec::from_iter(row.vulnerability.aliases.clone()));
    fact("CVSS", row.vulnerability.vectors.clone());
    let fixed = row.fixed_in.iter().map(|to| format!("fixed in {to}"));
    fact(
        "component",
        [format!("{} {}", row.component.name, row.component.version)].into_iter().chain(fixed).collect(),
    );
    let Some(finding) = finding else { return };
    for fix in finding.update.steps_of(&row.build).filter_map(|step| step.fixes.get(&row.id)) {
        fact("packages", Vec::from_iter(fix.packages.clone()));
        fact("functions", Vec::from_iter(fix.functions.clone()));
        let address = |link: &FixLink| match link {
            FixLink::Commit(commit) => commit.to_string(),
            FixLink::Review(review) => review.to_string(),
        };
        fact(
            "links",
            fix.tracked.iter().map(ToString::to_string).chain(fix.commits.iter().map(address)).collect(),
        );
        for statement in fix.recipe.iter().flat_map(Recipe::statements) {
            fact("ported", vec![statement]);
        }
    }
    for sentence in finding.ports.get(&row.id).into_iter().flat_map(PortReview::sentences) {
        fact("backport", vec![sentence]);
    }
    for sentence in sentences(finding.tests.get_key_value(&row.id)) {
        fact("tests", vec![sentence.trim_start_matches(&format!("{}: ", row.id)).to_owned()]);
    }
}
