//! Treats `null` fields and empty times of SLSA and in-toto predicates as unset.
//!
//! <https://slsa.dev/spec/v1.0/provenance#parsing-rules>: unset, null and empty mean the same. Only
//! the parsed view is filtered. The original fields are kept and signed unchanged.

use serde_json::{Map, Value};

/// Times that may be left out.
const TIMES: [&str; 4] = ["startedOn", "finishedOn", "timeVerified", "suture_signedOn"];

/// `fields` without those that are not set, at any depth.
pub(crate) fn set(fields: &Map<String, Value>) -> Map<String, Value> {
    let is_set = |(name, value): &(&String, &Value)| {
        let is_no_time = TIMES.contains(&name.as_str()) && value.as_str() == Some("");
        !(value.is_null() || is_no_time)
    };
    fields.iter().filter(is_set).map(|(name, value)| (name.clone(), within(value))).collect()
}

fn within(value: &Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(set(fields)),
        Value::Array(items) => Value::Array(items.iter().map(within).collect()),
        other => other.clone(),
    }
}
