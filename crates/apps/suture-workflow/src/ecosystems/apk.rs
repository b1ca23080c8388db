//! The packages of Alpine and Wolfi. They are judged by advisories, and never changed.

use std::path::Path;

use suture_fleet_api::software::{Component, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::Subject;
use suture_identify::identifiers::Apk;
use suture_proposal::advisories::Matches;

use super::{Job, Lookup, Registry, Rehearsal, packages};

const REFUSAL: &str = "Suture can't patch or update apk packages";

impl Registry for Apk {
    fn name(&self) -> &'static str {
        "Alpine"
    }

    fn find_fixes(&self, package: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        packages::by_advisories(self, (package, file), lookup, REFUSAL)
    }

    fn upgrade(&self, package: &Component, to: &str) -> String {
        packages::upgrade(package, to)
    }

    fn obstacle(&self, _: &Job<'_>) -> Option<String> {
        Some(REFUSAL.to_owned())
    }

    fn request(&self, _: &Job<'_>) -> Result<Subject, Failure> {
        Err(Failure::not_live_patchable(REFUSAL))
    }

    fn rehearsal(&self, _: &Job<'_>, _: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}
