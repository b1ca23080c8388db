//! The parts of a CSAF document that a case needs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Published, items, text};

pub(super) fn read(file: &Value) -> Published {
    let (tree, vulnerabilities) = (&file["product_tree"], items(&file["vulnerabilities"]));
    let related = items(&tree["relationships"]).map(|own| &own["full_product_name"]);
    let mut products: Vec<_> =
        items(&tree["full_product_names"]).chain(related).map(|own| (own, None)).collect();
    collect(tree, None, &mut products);
    let names: BTreeMap<_, _> =
        products.iter().map(|(own, name)| (text(&own["product_id"]), (text(&own["name"]), *name))).collect();
    let with_status = |keys: &[&str]| -> BTreeSet<(&str, Option<&str>)> {
        let ids = vulnerabilities
            .clone()
            .flat_map(|own| keys.iter().flat_map(|key| items(&own["product_status"][*key])));
        ids.filter_map(|id| names.get(text(id)).copied()).collect()
    };
    let affected = with_status(&["first_affected", "known_affected", "last_affected", "under_investigation"]);
    let fixed = with_status(&["first_fixed", "fixed"]);
    let first = affected.iter().chain(&fixed).chain(names.values()).next();
    let ids =
        vulnerabilities.clone().flat_map(|own| items(&own["ids"]).map(|id| &id["text"]).chain([&own["cve"]]));
    // CSAF 2.1 has `metrics` in place of `scores`.
    let scores = vulnerabilities
        .clone()
        .flat_map(|own| items(&own["scores"]).chain(items(&own["metrics"]).map(|metric| &metric["content"])));
    Published {
        id: text(&file["document"]["tracking"]["id"]).to_owned(),
        ids: ids.flat_map(|id| text(id).parse()).collect(),
        title: text(&file["document"]["title"]).to_owned(),
        program: first.map_or("", |(full, name)| name.unwrap_or(full)).to_owned(),
        affected: affected.iter().map(|(name, _)| (*name).to_owned()).collect(),
        fixed: fixed.iter().map(|(name, _)| (*name).to_owned()).collect(),
        ..Published::default()
    }
    .scored(scores.flat_map(|own| ["cvss_v3", "cvss_v4"].map(|key| text(&own[key]["vectorString"]))))
}

/// Each product with the name that its branch has without the version. The JSON reader limits the depth.
fn collect<'a>(branch: &'a Value, above: Option<&'a str>, products: &mut Vec<(&'a Value, Option<&'a str>)>) {
    let name = if branch["category"] == "product_name" { branch["name"].as_str() } else { above };
    products.extend(branch.get("product").map(|product| (product, name)));
    for below in items(&branch["branches"]) {
        collect(below, name, products);
    }
}
