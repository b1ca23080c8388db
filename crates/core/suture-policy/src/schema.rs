//! The Cedar schema against which all rules are validated.

/// The Cedar schema: the entities, actions and attributes that rules may use.
pub const SCHEMA: &str = include_str!("../../../../policies/suture.cedarschema");

/// [`SCHEMA`] converted to Cedar's JSON format.
pub(crate) const SCHEMA_JSON: &str = include_str!("schema.json");
