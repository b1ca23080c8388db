//! Applies the author's options to the objects of a build.

pub use suture_change::{DataAction, Earlier, Options};

use crate::names;
use crate::side::Entity;

/// The author's `--data` decision for an object.
pub(crate) fn decision(options: &Options, entity: &Entity<'_>) -> Option<DataAction> {
    let by_symbol = entity.names.iter().find_map(|name| options.data.get(*name));
    by_symbol.or_else(|| options.data.get(&names::demangle(entity.name))).copied()
}
