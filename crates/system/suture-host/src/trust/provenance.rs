//! Converts the build records in a bundle's dossier to SLSA provenance predicates.

use std::path::Path;

use serde_json::{Map, Value, json};
use suture_bundle::dossier::{Dossier, Origin};
use suture_bundle::{BundledDelta, begins_like_a_bundle};

use crate::{Failure, bundles};

/// Returns one predicate for each build, covering all deltas made from it.
pub fn of_bundle(path: &Path, bytes: &[u8]) -> Result<Vec<Map<String, Value>>, Failure> {
    if !begins_like_a_bundle(bytes) {
        return Err(Failure::usage("`built` needs --predicate")
            .why(&format!("`{}` is not a bundle, so it has no build provenance", path.display()))
            .help("`suture help statement-format` has an example"));
    }
    let (_, contents) = bundles::open(path, bytes)?;
    bundles::require_deltas(path, &contents, "name the SLSA provenance of its files with --predicate")?;
    let dossier =
        Dossier::parse(contents.dossier).map_err(|error| bundles::unusable_dossier(path, &error))?;
    let mut builds: Vec<(Map<String, Value>, &Origin, Vec<Value>)> = Vec::new();
    for delta in &contents.deltas {
        let stated = dossier.answers.delta.iter().find(|stated| stated.id == delta.facts.id);
        let origin = stated.map(|stated| &stated.origin).filter(|origin| origin.is_known());
        let origin = origin.ok_or_else(|| unknown(delta))?;
        let definition = origin.build_definition();
        let made = json!({"name": delta.name.as_str(), "digest": {"sha256": delta.facts.id}});
        let same =
            builds.iter_mut().find(|(known, by, _)| *known == definition && by.builder == origin.builder);
        match same {
            Some((_, _, products)) => products.push(made),
            None => builds.push((definition, origin, vec![made])),
        }
    }
    Ok(builds.into_iter().map(|(definition, origin, made)| provenance(definition, origin, &made)).collect())
}

/// Builds one predicate. The statement's subject is the bundle, so the deltas are by-products.
fn provenance(definition: Map<String, Value>, origin: &Origin, made: &[Value]) -> Map<String, Value> {
    Map::from_iter([
        ("buildDefinition".to_owned(), Value::Object(definition)),
        ("runDetails".to_owned(), json!({"builder": {"id": origin.builder}, "byproducts": made})),
    ])
}

fn unknown(delta: &BundledDelta) -> Failure {
    Failure::usage(format!("it is unknown how {} was built", delta.name))
        .why("the dossier has no record of its builds")
        .help("draft the dossier with --provenance, or write what you know as SLSA provenance and name it with --predicate")
}
