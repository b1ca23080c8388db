//! Finds the changed types that lie within other changed types, so that each cause is told once.

use std::collections::{BTreeMap, HashSet};

use suture_elf::debug::{Aggregate, DebugError, DebugInfo, EntryId, Shape};

use super::LayoutChange;
use super::equivalence::bare;

/// Sets what each change holds, and whose variant it is. `types` are the changed ones of the new build.
pub(super) fn relate(
    debug: &DebugInfo<'_>,
    types: &BTreeMap<String, EntryId>,
    changes: &mut [LayoutChange],
) -> Result<(), DebugError> {
    let mut owners = BTreeMap::new();
    for change in changes.iter_mut() {
        let Some(id) = types.get(&change.type_name) else { continue };
        let (mut open, mut seen) = (Vec::new(), HashSet::new());
        // A variant is a part of its enumeration, whether or not it has changed itself.
        for variant in variants(debug, *id)? {
            owners.insert(debug.type_name(variant)?, change.type_name.clone());
            open.extend(parts(debug, variant)?);
        }
        open.extend(parts(debug, *id)?);
        while let Some(part) = open.pop() {
            if !seen.insert(part) {
                continue;
            }
            let name = debug.type_name(part)?;
            if name != change.type_name && types.contains_key(&name) {
                change.holds.insert(name);
            } else {
                open.extend(parts(debug, part)?.into_iter().chain(variants(debug, part)?));
            }
        }
    }
    for change in changes {
        change.variant_of = owners.remove(&change.type_name);
    }
    Ok(())
}

/// The types of the members, bases or elements of a type.
fn parts(debug: &DebugInfo<'_>, id: EntryId) -> Result<Vec<EntryId>, DebugError> {
    let types = match &*debug.shape(id)? {
        Shape::Aggregate(own) => own.bases.iter().chain(&own.members).map(|member| member.type_id).collect(),
        Shape::Array { element, .. } => vec![*element],
        _ => Vec::new(),
    };
    types.into_iter().filter_map(|id| bare(debug, id).transpose()).collect()
}

fn variants(debug: &DebugInfo<'_>, id: EntryId) -> Result<Vec<EntryId>, DebugError> {
    let of = |own: &Aggregate| {
        let variants = own.variants.iter().flat_map(|all| &all.variants);
        variants.flat_map(|variant| &variant.members).filter_map(|member| member.type_id).collect()
    };
    Ok(if let Shape::Aggregate(own) = &*debug.shape(id)? { of(own) } else { Vec::new() })
}
