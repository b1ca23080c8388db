//! Matches the functions and objects of the new build with those of the old one.
//!
//! Matching is one to one, so that a change in one of many copies of a generic is not hidden.
//! Stable names come first. Ties are broken by declaration ([`by_declaration`]), exact name, bytes,
//! and finally order. Address bytes are ignored, because they change when the linker moves things.
//!
//! Later passes revisit numbered scopes ([`closures`]), macro-generated statics
//! ([`callsite_statics`]), and removed and new variables ([`moved_variables`]). New code must not
//! lose a live value. Undecidable cases are recorded in [`Pairs::ambiguities`].

mod align;
mod by_content;
mod by_declaration;
pub(crate) mod callsite_statics;
mod closures;
mod moved_variables;
mod thread_local;

use std::collections::{BTreeMap, BTreeSet};

use crate::debug_pair::Debug;
use crate::names::{self, Key};
use crate::options::Options;
use crate::pairs::{Numbering, Pairs};
use crate::side::{EntityId, EntityKind, Side};
use crate::units::Units;

type Groups<'k> = BTreeMap<(EntityKind, &'k Key, &'k str), Vec<EntityId>>;

/// Pairs the entities of two builds.
pub(crate) fn pair<'d>(
    old: &Side<'_, 'd>,
    new: &Side<'_, 'd>,
    debug: Debug<'_, 'd>,
    options: &Options,
) -> Pairs {
    let units = Units::find((old, new), debug);
    let mut pairs = Pairs {
        shifted: BTreeMap::new(),
        to_new: vec![None; old.entities.len()],
        to_old: vec![None; new.entities.len()],
        tls_to_old: thread_local::pair((old, new), debug, &units),
        numbering: Numbering::default(),
        units,
        begin_anew: BTreeSet::new(),
        ambiguities: Vec::new(),
    };
    // With the source file first; then without it, for link-time optimisation loses it and a
    // function may become global or local.
    for with_file in [true, false] {
        let old_groups = groups(old, with_file, |id| pairs.new_of(id).is_none());
        let new_groups = groups(new, with_file, |id| pairs.old_of(id).is_none());
        for (key, olds) in old_groups {
            if let Some(news) = new_groups.get(&key) {
                pair_group((old, new), debug, (olds, news.clone()), &mut pairs);
            }
        }
    }
    closures::join((old, new), debug, &mut pairs);
    callsite_statics::join((old, new), debug, options, &mut pairs);
    moved_variables::join((old, new), debug, options, &mut pairs);
    pairs
}

fn groups<'k>(side: &'k Side<'_, '_>, with_file: bool, is_free: impl Fn(EntityId) -> bool) -> Groups<'k> {
    let mut groups: Groups<'k> = BTreeMap::new();
    for (id, entity) in (0..).zip(&side.entities) {
        if is_free(id) {
            // A Rust file symbol names a codegen unit, and the partitioning changes with every
            // build.
            let by_file = with_file && !names::is_rust(entity.name);
            let file = if by_file { entity.file.unwrap_or_default() } else { "" };
            groups.entry((entity.kind, &entity.key, file)).or_default().push(id);
        }
    }
    groups
}

fn pair_group(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    (mut olds, mut news): (Vec<EntityId>, Vec<EntityId>),
    pairs: &mut Pairs,
) {
    let is_single = olds.len() == 1 && news.len() == 1;
    if !is_single && by_declaration::is_numbered(new, &news) {
        by_declaration::join_numbered((old, new), (&mut olds, &mut news), pairs);
    } else if !is_single
        || by_declaration::needs_declaration_check(old.entity(olds[0]), new.entity(news[0]))
        || pairs.units.are_apart((old, olds[0]), (new, news[0]), debug)
    {
        by_declaration::join((old, new), debug, (&mut olds, &mut news), pairs);
    }
    by_content::join((old, new), debug, (olds, news), pairs);
}
