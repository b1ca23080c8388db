//! Finds what one person has signed about a bundle, and what the bundle would lack without it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::NotFound;
use suture_fleet_api::view::{SignedPatch, SignedStatement};
use suture_trust::{Kind, Principal, lines};

use super::{Leader, Replica};
use crate::bundles::{decide, parse};

impl Leader<'_> {
    /// The person, and the bundles to ask [`Self::signed_patch`] about.
    pub(crate) fn signer(&self, name: &str) -> Result<(Principal, Vec<String>), ApiError> {
        let person = self.replica.trust.authority.root.principal(name).ok_or_else(|| {
            NotFound.because(format!("there is no principal {name:?}; see the server's trust root"))
        })?;
        Ok((person.clone(), self.fleet.bundle_digests()))
    }

    /// Returns `None` if they have signed nothing about it.
    pub(crate) fn signed_patch(
        &mut self,
        person: &Principal,
        digest: &str,
        before: Timestamp,
    ) -> Result<Option<SignedPatch>, ApiError> {
        let Replica { store, trust, bundles, .. } = &mut *self.replica;
        let signed = self.fleet.signed_patch(trust.access().fleet, person, digest, before);
        let Some((mut signed, bundle)) = signed.zip(self.fleet.bundle(digest)) else { return Ok(None) };
        let mut older = BTreeSet::new();
        if let Some(statements) = self.fleet.statements_before(digest, before) {
            let file = bundles.get(store, statements)?;
            older.extend(lines(&file).filter_map(|(_, line)| person.statement_in(&line.ok()?)));
        }
        let mut others = String::new();
        for envelope in lines(&bundles.get(store, &bundle.statements)?).filter_map(|(_, line)| line.ok()) {
            match person.statement_in(&envelope) {
                Some((digest, kind)) if kind != Kind::Refused => signed.statements.push(SignedStatement {
                    digest,
                    kind: kind.to_string(),
                    is_older: older.contains(&(digest, kind)),
                }),
                _ => others.extend([envelope.to_json().as_str(), "\n"]),
            }
        }
        if signed.statements.is_empty() {
            return Ok(None);
        }
        let patch = parse(&bundles.get(store, digest)?)?;
        let decided = decide(&trust.authority, &patch, others.as_bytes());
        signed
            .missing
            .extend(decided.map_or_else(|error| vec![error.message], |found| found.approvals.missing));
        Ok(Some(signed))
    }
}
