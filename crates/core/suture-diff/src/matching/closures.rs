//! Pairs what belongs to numbered scopes: lambdas and unnamed types of C++, closures of Rust.
//!
//! Adding a closure shifts the numbers of all later ones in the function. Matching by name would
//! then give closures the wrong code and static variables. So sibling scopes are first aligned in
//! source order ([`align`]). The old names are then renumbered and matched as usual. Outer scopes
//! are handled before inner ones.

use std::collections::{BTreeMap, BTreeSet};

use super::align::{self, Context, Scope};
use crate::closure_names::{self, Token};
use crate::debug_pair::Debug;
use crate::equivalence::Same;
use crate::impact::CallGraph;
use crate::pairs::{Ambiguity, Numbering, Pairs};
use crate::side::{EntityId, EntityKind, Side};

/// Maximum nesting depth of scopes.
const DEPTH_MAX: usize = 16;

/// The names of entities in numbered scopes.
type Texts = BTreeMap<EntityId, String>;

/// Corrects the pairs whose scope numbers have shifted.
pub(super) fn join<'d>((old, new): (&Side<'_, 'd>, &Side<'_, 'd>), debug: Debug<'_, 'd>, pairs: &mut Pairs) {
    let (x, y) = texts((old, new), debug, pairs);
    let mut numbered = Numbered { old, new, debug, x, y, numbering: Numbering::default(), left: Vec::new() };
    for depth in 0..DEPTH_MAX {
        if !numbered.level(depth, pairs) {
            break;
        }
    }
    numbered.pair_again(pairs);
    numbered.record_ambiguities(pairs);
    pairs.numbering = numbered.numbering;
}

struct Numbered<'s, 'b, 'd> {
    old: &'s Side<'b, 'd>,
    new: &'s Side<'b, 'd>,
    debug: Debug<'s, 'd>,
    /// The old names, renumbered as far as is known.
    x: Texts,
    y: Texts,
    numbering: Numbering,
    /// The entities of each unmatched old scope, with an entity of a candidate new scope.
    left: Vec<(Vec<EntityId>, EntityId)>,
}

/// The scopes, by parent prefix and number.
type Classes = BTreeMap<String, BTreeMap<i64, Scope>>;

impl Numbered<'_, '_, '_> {
    /// Aligns the scopes at `depth` and renumbers the old names. Returns whether the old build has
    /// any.
    fn level(&mut self, depth: usize, pairs: &mut Pairs) -> bool {
        let (olds, news) = (classes(self.old, &self.x, depth), classes(self.new, &self.y, depth));
        let mut numbers = BTreeMap::new();
        for (class, before) in &olds {
            let Some(after) = news.get(class) else { continue };
            let mut around = Context { old: self.old, new: self.new, debug: self.debug, pairs };
            let aligned = align::align(&mut around, before, after);
            for (left, beside) in aligned.left {
                let beside = after.get(&beside).and_then(|scope| scope.entities().next());
                let left = before.get(&left).map(|scope| scope.entities().collect());
                self.left.extend(left.zip(beside));
            }
            numbers.insert(class.clone(), aligned.numbers);
        }
        self.numbering.0.push(numbers);
        for text in self.x.values_mut() {
            *text = self.numbering.read_level(text, depth);
        }
        !olds.is_empty()
    }

    /// Separates pairs whose renumbered names differ, and matches them again.
    fn pair_again(&self, pairs: &mut Pairs) {
        for (new, is) in &self.y {
            if let Some(old) = pairs.old_of(*new)
                && self.x.get(&old).is_some_and(|was| was != is)
            {
                pairs.separate(old, *new);
            }
        }
        let mut free = groups(self.new, &self.y, |id| pairs.old_of(id).is_none());
        for (key, olds) in groups(self.old, &self.x, |id| pairs.new_of(id).is_none()) {
            if let Some(news) = free.remove(&key) {
                super::pair_group((self.old, self.new), self.debug, (olds, news), pairs);
            }
        }
    }

    /// Records an ambiguity for each unmatched old scope whose code is address-taken. Live pointers
    /// may lead to it.
    fn record_ambiguities(&self, pairs: &mut Pairs) {
        let is_left =
            |id: &EntityId| pairs.new_of(*id).is_none() && self.old.entity(*id).kind == EntityKind::Function;
        let open: Vec<_> = self
            .left
            .iter()
            .filter_map(|(left, beside)| {
                let left: Vec<_> = left.iter().copied().filter(is_left).collect();
                (!left.is_empty()).then_some((left, *beside))
            })
            .collect();
        if open.is_empty() {
            return;
        }
        let graph = CallGraph::new(self.old.build, crate::calls::scan);
        let is_taken = |id: &EntityId| graph.is_address_taken(self.old.entity(*id).address);
        let taken =
            open.into_iter().filter_map(|(left, beside)| Some((left.into_iter().find(is_taken)?, beside)));
        pairs.ambiguities.extend(taken.map(|(old, new)| Ambiguity::Scope { old, new }));
    }
}

/// The names of entities in numbered scopes of both builds. Hashed Rust names are looked up in the
/// debug information only if closures may have shifted.
fn texts<'d>(
    (old, new): (&Side<'_, 'd>, &Side<'_, 'd>),
    debug: Debug<'_, 'd>,
    pairs: &Pairs,
) -> (Texts, Texts) {
    let counts = [counts(old), counts(new)];
    let has_others =
        |name: &str| counts.iter().any(|counts| counts.get(name).is_some_and(|count| *count > 1));
    let is_moved = has_moved((old, new), debug, pairs, &has_others);
    let is_open = |side: &Side<'_, '_>, id: EntityId| {
        is_moved && (closure_names::is_closure(side, id) || has_others(&side.entity(id).key.base))
    };
    (
        closure_names::texts(old, debug.old, |id| is_open(old, id)),
        closure_names::texts(new, debug.new, |id| is_open(new, id)),
    )
}

/// Whether any closure with a hashed name and with siblings has changed.
fn has_moved<'d>(
    (old, new): (&Side<'_, 'd>, &Side<'_, 'd>),
    debug: Debug<'_, 'd>,
    pairs: &Pairs,
    has_others: &dyn Fn(&str) -> bool,
) -> bool {
    let same = Same::new((old, new), pairs, debug, &|_| false);
    let closures = |side: &Side<'_, '_>| {
        let is_one_of_several =
            |id: &EntityId| closure_names::is_closure(side, *id) && has_others(&side.entity(*id).key.base);
        (0..side.entities.len() as EntityId).filter(is_one_of_several).collect::<Vec<_>>()
    };
    let is_same = |new_id: EntityId| {
        pairs.old_of(new_id).is_some_and(|old_id| {
            let (was, is) = (old.entity(old_id), new.entity(new_id));
            let is_code = is.kind == EntityKind::Function;
            was.names == is.names && !(is_code && same.code_difference(old_id, new_id).is_some())
        })
    };
    closures(old).into_iter().any(|id| pairs.new_of(id).is_none()) || !closures(new).into_iter().all(is_same)
}

/// Counts the entities with hashed names, by base name.
fn counts<'s>(side: &'s Side<'_, '_>) -> BTreeMap<&'s str, usize> {
    let mut counts = BTreeMap::new();
    for id in (0..side.entities.len() as EntityId).filter(|id| closure_names::by_hash(side, *id)) {
        *counts.entry(side.entity(id).key.base.as_str()).or_default() += 1;
    }
    counts
}

fn classes(side: &Side<'_, '_>, texts: &Texts, depth: usize) -> Classes {
    let mut classes = Classes::new();
    for (id, text) in texts {
        let tokens = closure_names::tokens(text);
        let mut seen = BTreeSet::new();
        for token in tokens.iter().filter(|token| token.depth == depth && token.number >= 0) {
            let class = token.class(text);
            if !seen.insert((class.clone(), token.number)) {
                continue;
            }
            let is_own = |other: &Token| other.number == token.number && other.class(text) == class;
            let rest = closure_names::renumbered(text, |other| is_own(other).then(String::new));
            let scope = classes.entry(class).or_default().entry(token.number).or_default();
            scope.add(side, *id, rest);
        }
    }
    classes
}

type Key<'k> = (EntityKind, String, &'k [&'static str], &'k str);

fn groups<'k>(
    side: &'k Side<'_, '_>,
    texts: &'k Texts,
    is_free: impl Fn(EntityId) -> bool,
) -> BTreeMap<Key<'k>, Vec<EntityId>> {
    let mut groups: BTreeMap<Key<'k>, Vec<EntityId>> = BTreeMap::new();
    for (id, text) in texts.iter().filter(|(id, _)| is_free(**id)) {
        let entity = side.entity(*id);
        // `text` keeps the closure numbers, so the mangled name can drop them.
        let base = closure_names::wiped(&closure_names::skeleton(&entity.key.base));
        groups.entry((entity.kind, base, &entity.key.clones, text)).or_default().push(*id);
    }
    groups
}
