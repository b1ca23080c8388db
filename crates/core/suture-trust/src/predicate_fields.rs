//! Deserializes the fields of a predicate, and defines the error for invalid ones.

use serde::Deserialize;
use serde_json::{Map, Value};
use thiserror::Error;

use crate::text::error_line;
use crate::unset::set;

/// Why a predicate can't be used: the field and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct PredicateError(pub(crate) String);

pub(crate) fn view<T: for<'de> Deserialize<'de>>(fields: &Map<String, Value>) -> Result<T, PredicateError> {
    T::deserialize(Value::Object(set(fields))).map_err(|error| PredicateError(error_line(&error)))
}
