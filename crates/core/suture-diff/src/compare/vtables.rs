//! Compares the vtables of Rust `dyn` objects.
//!
//! Vtables have no symbols and look like other constants. If one changes, the code that creates the
//! object changes and includes the new vtable. Live objects keep the old one, so changed callers
//! could call the wrong method. The debug information names each vtable by type and trait.

use std::collections::{BTreeMap, BTreeSet};

use suture_elf::debug::{DebugError, DebugInfo, Shape};

use crate::equivalence::Same;
use suture_delta::refusal::{Refusal, RefusalCode};

/// Addresses of the copies of each table, by its name.
type Tables = BTreeMap<String, Vec<u64>>;

/// Refuses each vtable that differs between the builds, unless it is that of a `settled` type.
pub(super) fn compare(same: &Same<'_, '_, '_>, settled: &BTreeSet<String>) -> Vec<Refusal> {
    let (Some(old), Some(new)) = (same.debug.old, same.debug.new) else { return Vec::new() };
    if !same.new.has_rust {
        return Vec::new();
    }
    let now = |name: String| same.pairs.renumbered(&name);
    let (befores, afters) = match (tables(old, now), tables(new, |name| name)) {
        (Ok(befores), Ok(afters)) => (befores, afters),
        (Err(error), _) | (_, Err(error)) => return vec![unknown(&error)],
    };
    let is_same = |a: u64, b: u64| matches!(is_same((old, a), (new, b), same), Ok(true));
    let is_settled = |name: &str| {
        name.strip_prefix('<')
            .and_then(|name| name.rsplit_once(" as "))
            .is_some_and(|(own, _)| settled.contains(own))
    };
    let changed = afters.iter().filter(|(name, _)| !is_settled(name)).filter(|(name, afters)| {
        befores.get(*name).is_some_and(|befores| {
            // Codegen units have copies of their own.
            // Each derive in a `const _` makes tables of one name, so there a further one is no change.
            !(befores.iter().all(|a| afters.iter().any(|b| is_same(*a, *b)))
                && (name.contains("::_::") || afters.iter().all(|b| befores.iter().any(|a| is_same(*a, *b)))))
        })
    });
    changed.map(|(name, _)| refusal(name)).collect()
}

/// The tables, under the names that they have in the new build.
fn tables(debug: &DebugInfo<'_>, now: impl Fn(String) -> String) -> Result<Tables, DebugError> {
    let mut tables = Tables::new();
    for (address, name) in debug.rust_vtables()? {
        tables.entry(now(name)).or_default().push(address);
    }
    Ok(tables)
}

fn is_same(
    (old, a): (&DebugInfo<'_>, u64),
    (new, b): (&DebugInfo<'_>, u64),
    same: &Same<'_, '_, '_>,
) -> Result<bool, DebugError> {
    let (Some(size), Some(after)) = (size(old, a)?, size(new, b)?) else { return Ok(false) };
    let before = ((a, false), same.old.build.read(a, size));
    Ok(size == after && !same.contents_differ(before, ((b, false), same.new.build.read(b, size)), size))
}

/// Length of a table in bytes.
fn size(debug: &DebugInfo<'_>, address: u64) -> Result<Option<u64>, DebugError> {
    let Some(id) = debug.variable_at(address)?.and_then(|variable| variable.type_id) else { return Ok(None) };
    Ok(match &*debug.shape(id)? {
        Shape::Aggregate(aggregate) => Some(aggregate.size),
        _ => None,
    })
}

fn unknown(error: &DebugError) -> Refusal {
    Refusal {
        code: RefusalCode::NoDebugInfo,
        message: format!(
            "the debug information can't be read ({error}), so that changed tables would go unseen"
        ),
        help: "make both builds again with -C debuginfo=2".to_owned(),
        ..refusal("")
    }
}

fn refusal(name: &str) -> Refusal {
    Refusal {
        code: RefusalCode::VtableChanged,
        symbol: name.to_owned(),
        file: String::new(),
        line: 0,
        message: "`dyn` objects that live in the process have the old table of methods".to_owned(),
        help: "don't change which methods the trait has or the type overrides, or restart with the new build"
            .to_owned(),
    }
}
