//! Generates the types of the dashboard from the OpenAPI document.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use crate::server::Server;

/// The messages that the page reads.
const ROOTS: [&str; 6] = ["ReviewPage", "Identity", "FleetView", "RolloutView", "ExposureView", "LogLine"];

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A JSON schema in TypeScript. The names that it refers to are added to `names`.
fn typescript(schema: &Value, indent: &str, names: &mut Vec<String>) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap();
        names.push(name.to_owned());
        return name.to_owned();
    }
    if schema["enum"].is_array() {
        return items(&schema["enum"]).map(Value::to_string).collect::<Vec<_>>().join(" | ");
    }
    for (key, operator) in [("oneOf", " | "), ("allOf", " & ")] {
        if schema[key].is_array() {
            let parts: Vec<_> = items(&schema[key]).map(|part| typescript(part, indent, names)).collect();
            return parts.join(operator);
        }
    }
    let kinds = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    let of_kind = |kind: &str| match (kind, schema["properties"].as_object()) {
        ("integer", _) => "number".to_owned(),
        ("array", _) => format!("Array<{}>", typescript(&schema["items"], indent, names)),
        ("object", None) => {
            format!("Record<string, {}>", typescript(&schema["additionalProperties"], indent, names))
        }
        ("object", Some(properties)) => {
            let inner = format!("{indent}  ");
            let member = |(name, member): (&String, &Value)| {
                let mark = if items(&schema["required"]).any(|own| own == name) { "" } else { "?" };
                format!("{inner}{name}{mark}: {};\n", typescript(member, &inner, names))
            };
            format!("{{\n{}{indent}}}", properties.iter().map(member).collect::<Vec<_>>().concat())
        }
        _ => kind.to_owned(),
    };
    let kinds: Vec<_> = kinds.map(of_kind).collect();
    if kinds.is_empty() { "unknown".to_owned() } else { kinds.join(" | ") }
}

#[test]
fn the_types_of_the_dashboard_are_those_of_the_openapi_document() {
    let text = Server::start().connect(None).ask("GET /v1/openapi.json", "", "").unwrap().body;
    let document: Value = serde_json::from_str(&text).unwrap();
    let (mut names, mut types) = (ROOTS.map(str::to_owned).to_vec(), BTreeMap::new());
    while let Some(name) = names.pop() {
        let schema = document["components"]["schemas"].get(&name).unwrap_or_else(|| panic!("no {name}"));
        types.entry(name).or_insert_with_key(|name| {
            format!("\nexport type {name} = {};\n", typescript(schema, "", &mut names))
        });
    }
    let head = "// Generated from the OpenAPI document by tests/api/dashboard.rs.\n".to_owned();
    let generated = head + &types.into_values().collect::<String>();
    let (fresh, kept) = (
        concat!(env!("CARGO_TARGET_TMPDIR"), "/types.d.ts"),
        concat!(env!("CARGO_MANIFEST_DIR"), "/dashboard/types.d.ts"),
    );
    fs::write(fresh, &generated).unwrap();
    assert!(fs::read_to_string(kept).unwrap() == generated, "the API has changed; run: cp {fresh} {kept}");
}
