//! Compares a Go fix as it is written, and has it rewritten if its new fields or variables are refused.

use std::collections::BTreeSet;
use std::path::Path;

use suture_backport::Complaint;
use suture_builder::{Builds, Pair, Recipe, Rewritten};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_text::page::clean;

use super::Observer;
use crate::Failure;
use crate::comparison::{Compared, Settings};

/// Only a struct with other fields counts, and only the initialiser that the compiler makes of a package's variables.
fn may_help(Refusal { code, symbol, .. }: &Refusal, with_other_fields: &BTreeSet<String>) -> bool {
    match code {
        RefusalCode::TypeLayoutChanged => with_other_fields.contains(symbol),
        RefusalCode::InitChanged => symbol.strip_suffix(".init").is_some(),
        _ => false,
    }
}

/// `pair` is the last result of `builds`. Returns the pair that the comparison is of.
pub(super) fn compare(
    path: &Path,
    pair: Pair,
    builds: Option<&mut Builds>,
    settings: &Settings,
    observer: &mut dyn Observer,
) -> Result<(Compared, Pair), Failure> {
    let Some(builds) = builds.filter(|_| Recipe::of(&pair.new).is_ok()) else {
        return Ok((super::compare(path, &pair, settings, observer)?, pair));
    };
    let mut plain = settings.clone();
    plain.choices.values.clear();
    let mut compared = super::compare(path, &pair, &plain, observer)?;
    if !compared.report.refusals.iter().any(|refusal| may_help(refusal, &compared.report.with_other_fields)) {
        return Ok((compared, pair));
    }
    observer.step("rewriting new fields and variables");
    let (rewritten, notes, obstacles) = match builds.rewrite(&settings.choices.decisions()) {
        Ok(Rewritten { pair, notes, obstacles, .. }) => (pair, notes, obstacles),
        Err(error) => {
            let mut complaints =
                Complaint::of_error(error).map_err(|error| crate::builds::failure(&error))?;
            (None, Vec::new(), [(String::new(), complaints.swap_remove(0).refusal.why)].into())
        }
    };
    if let Some(rewritten) = &rewritten {
        let mut settings = settings.clone();
        settings.choices.rewrite = Some(notes);
        compared = super::compare(path, rewritten, &settings, observer)?;
    }
    let report = &mut compared.report;
    for refusal in report.refusals.iter_mut().filter(|refusal| may_help(refusal, &report.with_other_fields)) {
        if let Some(why) = obstacles.get(&refusal.symbol.replace("%2e", ".")).or(obstacles.get("")) {
            refusal.message = clean(&format!("{}. It was not rewritten: {why:.400}", refusal.message));
        }
    }
    Ok((compared, rewritten.unwrap_or(pair)))
}
