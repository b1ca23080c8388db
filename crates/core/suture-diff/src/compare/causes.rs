//! Tells each cause of changed layouts once. One new field changes every type that holds its type.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{LayoutChange, is_future};

/// The changes that no other one explains. Each says how many others follow from it.
pub(super) fn innermost(changes: &[LayoutChange]) -> Vec<LayoutChange> {
    let mut holders = BTreeMap::<&str, Vec<&LayoutChange>>::new();
    for change in changes {
        change.holds.iter().for_each(|held| holders.entry(held).or_default().push(change));
    }
    // The locals of a future have types of their own, which other code may share. Its await points are its own.
    let is_cause = |change: &&LayoutChange| {
        change.variant_of.is_none() && (change.holds.is_empty() || change.description.contains("await point"))
    };
    let told = |cause: &LayoutChange| {
        let (mut open, mut outer) = (vec![cause], BTreeSet::new());
        while let Some(inner) = open.pop() {
            let next = holders.get(inner.type_name.as_str()).into_iter().flatten();
            open.extend(next.filter(|holder| holder.variant_of.is_none() && outer.insert(&holder.type_name)));
        }
        let others = match outer.len() {
            0 => String::new(),
            1 => "; one type that holds it changes too".to_owned(),
            count => format!("; {count} types that hold it change too"),
        };
        LayoutChange { description: own_words(cause, changes) + &others, ..cause.clone() }
    };
    let causes: Vec<_> = changes.iter().filter(is_cause).map(told).collect();
    // Different types of one name can seem to hold each other.
    if causes.is_empty() { changes.to_vec() } else { causes }
}

/// An enumeration or a future only gets another size. Its variants say why.
fn own_words(cause: &LayoutChange, changes: &[LayoutChange]) -> String {
    let mut variants = changes.iter().filter(|change| change.variant_of.as_ref() == Some(&cause.type_name));
    let added = variants.find(|variant| variant.description.contains("is new"));
    match added.filter(|_| cause.description.starts_with("its size")) {
        Some(variant) if is_future(&cause.type_name) => {
            format!("it keeps a new local variable across an await: {}", variant.description)
        }
        Some(variant) => {
            let name = variant.type_name.rsplit("::").next().unwrap_or_default();
            format!("in its variant '{name}', {}", variant.description)
        }
        None => cause.description.clone(),
    }
}
