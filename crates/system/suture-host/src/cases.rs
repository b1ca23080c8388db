//! The records of vulnerabilities on disk: cases, their advisories, and what must stay secret about them.

pub mod advisory;
pub mod changes;
pub mod disclosure;
pub mod judge;
pub mod secrets;
pub mod store;

use std::path::Path;

use suture_case::names::CaseId;
use suture_case::table::{Table, built_in};
use suture_case::{Case, CaseError, Classification};

use self::store::Store;
use crate::Failure;

/// Reads and classifies a case.
pub fn classified(cases: &Path, id: &CaseId) -> Result<(Case, Classification), Failure> {
    let case = Store::at(cases).open(id)?.case;
    let found = suture_case::classify(&case, &tables()?);
    Ok((case, found))
}

/// The facts about a case that the policy evaluates.
pub fn for_rules(cases: &Path, id: &CaseId) -> Result<suture_policy::CaseFacts, Failure> {
    let (case, found) = classified(cases, id)?;
    Ok(suture_authorization::view(&case, &found).facts)
}

/// Says where a file of a case is wrong.
pub fn unusable(path: &Path, error: &CaseError) -> Failure {
    Failure::usage(format!("`{}:{}` can't be used", path.display(), error.line))
        .why(error)
        .help(error.help.clone())
}

/// The built-in decision tables.
pub fn tables() -> Result<Vec<Table>, Failure> {
    built_in().map_err(|error| Failure::unexpected("a decision table can't be used").why(&error))
}
