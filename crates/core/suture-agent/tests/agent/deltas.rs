//! Deltas that are only their footprints.

use suture_agent::Delta;
use suture_patch::{Change, Part};

/// `changes` are such as `f=1 g=2`: version 1 of the function `f`, and version 2 of `g`.
pub(crate) fn delta(id: &str, (old, new): (&str, &str), bases: &[&str], changes: &str) -> Delta {
    let bases = bases.iter().map(ToString::to_string).collect();
    let mut part = Part { id: id.into(), old: old.into(), new: new.into(), bases, ..Part::default() };
    for (name, version) in changes.split_whitespace().filter_map(|change| change.split_once('=')) {
        part.footprint.changes.insert(name.into(), Change { name: name.into(), digest: version.into() });
    }
    Delta::new(part, false)
}
