//! Collects the search terms for leak checks from cases, advisories and deltas.

use std::path::Path;

use crate::{Failure, files};
use suture_advisory::leak::Secrets;
use suture_delta::Delta;

use super::advisory::{self, AdvisoryLocation};
use super::store::Store;

/// Adds the secret terms of a case and of its advisory.
pub fn of_case(named: &Path, cases: &Path, secrets: &mut Secrets) -> Result<(), Failure> {
    let location = AdvisoryLocation::find(named, cases)?;
    let AdvisoryLocation::Case { cases, id } = &location else {
        return Err(Failure::usage(format!("`{}` is not a case", named.display()))
            .help("name a case or its directory"));
    };
    let case = Store::at(cases).open(id)?.case;
    secrets.ids.extend(case.ids.iter().map(ToString::to_string));
    secrets.titles.push(case.title.to_string());
    secrets.known.push(case.program.name.to_string());
    if let Some(delta) = &case.delta {
        secrets.symbols.extend(delta.touches.iter().map(|touch| touch.function.to_string()));
        secrets.symbols.extend(delta.by_pointer.iter().map(ToString::to_string));
    }
    if files::may_exist(&location.file()) {
        let (_, advisory) = advisory::read(&location.file())?;
        secrets.titles.push(advisory.title.to_string());
        secrets.ids.extend(advisory.ids.iter().map(ToString::to_string));
        secrets.weaknesses.extend(advisory.cwe.iter().map(ToString::to_string));
        secrets.ids.extend(advisory.program.fixed_commits.iter().map(|commit| commit.as_str().to_owned()));
        secrets.known.extend(advisory.program.vendor.iter().map(ToString::to_string));
    }
    Ok(())
}

/// Adds the symbols and source paths that a delta changes.
pub fn of_delta(delta: &Delta, secrets: &mut Secrets) {
    let report = &delta.meta.report;
    for function in &report.changed {
        secrets.symbols.extend([function.name.clone(), function.symbol.clone()]);
        secrets.paths.push(function.file.clone());
    }
    for function in report.new.iter().chain(&report.removed) {
        secrets.symbols.extend([function.name.clone(), function.symbol.clone()]);
        secrets.paths.push(function.file.clone());
    }
    for object in &report.data {
        secrets.symbols.extend([object.name.clone(), object.symbol.clone()]);
    }
    secrets.known.push(delta.meta.old.name.clone());
}
