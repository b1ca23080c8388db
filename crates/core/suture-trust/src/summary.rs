//! A verification summary: "this bundle passed", and nothing about the fix in it.
//!
//! Follows SLSA's Verification Summary Attestation v1. It lists input statements by digest and
//! reveals neither their names nor their predicates.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::digest::Digest;
use crate::predicate_fields::{PredicateError, view};
use crate::text::check_name;

/// Maximum number of inputs that a summary names.
const INPUTS_MAX: usize = 10_000;

/// A SLSA verification summary v1, as it was received.
#[derive(Debug, Clone, PartialEq)]
pub struct Summary {
    fields: Map<String, Value>,
    time_verified: Option<Timestamp>,
    /// URI of the verifier.
    pub verifier: String,
    /// URI of the policy.
    pub policy: String,
    /// The result.
    pub verdict: Verdict,
    /// The statements that were looked at, if all of them have a SHA-256.
    pub inputs: Vec<Digest>,
}

/// How a verification ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    /// It passed.
    Passed,
    /// It did not.
    Failed,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    verifier: Identity,
    time_verified: Option<Timestamp>,
    #[serde(rename = "suture_signedOn")]
    signed_on: Option<Timestamp>,
    resource_uri: String,
    policy: Resource,
    #[serde(default)]
    input_attestations: Vec<Resource>,
    verification_result: Verdict,
    #[serde(rename = "verifiedLevels")]
    levels: Vec<String>,
}

#[derive(Deserialize)]
struct Identity {
    id: String,
}

#[derive(Deserialize)]
struct Resource {
    #[serde(default)]
    uri: String,
    #[serde(default)]
    digest: Map<String, Value>,
}

impl Summary {
    /// Reads SLSA's fields.
    ///
    /// # Errors
    /// A required field is missing or of another type, or levels are claimed of what failed.
    pub fn read(fields: Map<String, Value>) -> Result<Self, PredicateError> {
        let view: Fields = view(&fields)?;
        check(&view).map_err(PredicateError)?;
        let digest = |input: &Resource| input.digest.get("sha256")?.as_str()?.parse().ok();
        let inputs: Option<Vec<Digest>> = view.input_attestations.iter().map(digest).collect();
        Ok(Self {
            fields,
            time_verified: view.time_verified.or(view.signed_on),
            verifier: view.verifier.id,
            policy: view.policy.uri,
            verdict: view.verification_result,
            inputs: inputs.unwrap_or_default(),
        })
    }

    /// When it was verified, by the verifier's clock, or else signed.
    pub fn time_verified(&self) -> Option<Timestamp> {
        self.time_verified
    }

    pub(crate) fn to_value(&self) -> Value {
        Value::Object(self.fields.clone())
    }
}

fn check(view: &Fields) -> Result<(), String> {
    check_name("verifier.id", &view.verifier.id)?;
    check_name("resourceUri", &view.resource_uri)?;
    check_name("policy.uri", &view.policy.uri)?;
    if view.policy.uri.is_empty() {
        return Err("`policy.uri` is missing".to_owned());
    }
    if view.input_attestations.len() > INPUTS_MAX {
        return Err(format!("`inputAttestations` has more than {INPUTS_MAX} entries"));
    }
    if view.input_attestations.iter().any(|input| input.digest.is_empty()) {
        return Err("an entry of `inputAttestations` has no digest".to_owned());
    }
    if view.verification_result == Verdict::Failed && view.levels.iter().any(|level| level != "FAILED") {
        return Err("`verificationResult` is FAILED, `verifiedLevels` claims some".to_owned());
    }
    Ok(())
}
