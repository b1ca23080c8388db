//! Remembers the vulnerabilities whose fix a build has shown to change nothing in a file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use suture_fleet_api::scan::{Impact, Scan};
use suture_fleet_api::software::Service;
use suture_host::Failure;
use suture_proposal::update::{Fate, Fates, Update};

use crate::ecosystems::registry;
use crate::machine::write;

const FILE: &str = "/var/lib/suture/fix/unaffected.json";

/// For each build-id, the ids with the version whose fix was tried. A later version may fix more.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Proofs(BTreeMap<String, BTreeSet<(String, String)>>);

impl Proofs {
    /// If the file is lost, the vulnerabilities are open until the next build.
    pub(super) fn read() -> Self {
        std::fs::read(FILE).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    pub(super) fn remember(update: &Update, fates: &Fates) -> Result<(), Failure> {
        let mut proofs = Self::read();
        proofs.add(update, fates);
        if proofs.0.is_empty() {
            Ok(())
        } else {
            write(Path::new(FILE), 0o644, serde_json::json!(proofs).to_string())
        }
    }

    pub(super) fn add(&mut self, update: &Update, fates: &Fates) {
        for target in &update.targets {
            for step in &target.steps {
                for id in step.holes.iter().filter(|id| fates.get(*id) == Some(&Fate::NotInProgram)) {
                    self.0
                        .entry(target.build.clone())
                        .or_default()
                        .extend(step.to.clone().map(|to| (id.clone(), to)));
                }
            }
        }
    }

    pub(super) fn apply(&self, scan: &mut Scan, service: &Service) {
        for (file, proven) in service.files.iter().filter_map(|file| Some((file, self.0.get(&file.build)?))) {
            for finding in
                scan.files.get_mut(&service.key_of(file)).into_iter().flat_map(|file| &mut file.findings)
            {
                let (Impact::FixedIn(to), Some(registry)) =
                    (&finding.impact, registry(finding.component.ecosystem))
                else {
                    continue;
                };
                if proven
                    .iter()
                    .any(|(id, tried)| *id == finding.id && (tried == to || registry.is_later(tried, to)))
                {
                    finding.impact = Impact::NotAffected("its fix changes no code that runs".to_owned());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_stored_file_opens() {
        let stored = include_str!("../../../../../fixtures/released/fix/unaffected.json");
        let proofs: super::Proofs = serde_json::from_str(stored).unwrap();
        assert!(proofs.0["0a1b"].contains(&("CVE-2099-0001".to_owned(), "1.0-2".to_owned())));
    }
}
