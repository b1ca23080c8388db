//! Builds a verification summary from the accepted statements.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Verified;
use crate::digest::Digest;
use crate::predicate_fields::PredicateError;
use crate::summary::{Summary, Verdict};

/// The level claimed for a bundle that passed. SLSA reserves the prefix `SLSA_` for its provenance
/// levels.
const LEVEL: &str = "SUTURE_POLICY";

impl Summary {
    /// The summary of a verification: `verifier` and `policy` are URIs, `policy_digest` is what the
    /// rules were.
    ///
    /// # Errors
    /// A URI is too long or has control characters.
    pub fn of(
        bundle: Digest,
        found: &Verified,
        verdict: Verdict,
        verifier: &str,
        (policy, policy_digest): (&str, Digest),
        now: Timestamp,
    ) -> Result<Self, PredicateError> {
        let mut inputs: Vec<Digest> = found.accepted.iter().map(|accepted| accepted.id).collect();
        inputs.sort_unstable();
        inputs.dedup();
        let inputs: Vec<Value> =
            inputs.iter().map(|digest| json!({ "digest": { "sha256": digest } })).collect();
        let fields = json!({
            "verifier": { "id": verifier },
            "timeVerified": now,
            "resourceUri": format!("urn:suture:bundle:{bundle}"),
            "policy": { "uri": policy, "digest": { "sha256": policy_digest } },
            "inputAttestations": inputs,
            "verificationResult": verdict,
            "verifiedLevels": [if verdict == Verdict::Passed { LEVEL } else { "FAILED" }],
        });
        let Value::Object(fields) = fields else { unreachable!("it is written as an object") };
        Self::read(fields)
    }
}
