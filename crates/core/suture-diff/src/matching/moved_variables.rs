//! Matches variables that were moved or renamed.
//!
//! A moved or renamed static looks like one removed and one new variable, so its live value would
//! be lost. The two are paired if name and type agree, no other candidate exists, and they share a
//! user. For weaker matches the author must decide. `--data NAME=keep` keeps the live value, and
//! `--data NAME=overwrite` starts from the initial value.

use suture_elf::debug::DebugInfo;

use crate::debug_pair::Debug;
use crate::names;
use crate::options::{DataAction, Options, decision};
use crate::pairs::{Ambiguity, Pairs};
use crate::side::{EntityId, EntityKind, Side};
use crate::xrefs::References;

/// A variable that may have moved.
struct Variable {
    id: EntityId,
    /// Its name without scopes.
    name: String,
    size: u64,
    /// As debug information has it.
    type_name: Option<String>,
    /// The enclosing function or other scope.
    scope: String,
    in_function: bool,
    /// The files that define or declare it.
    files: Vec<String>,
}

impl Variable {
    fn has_type_of(&self, other: &Self) -> bool {
        match (&self.type_name, &other.type_name) {
            (Some(this), Some(other)) => this == other,
            _ => self.size == other.size,
        }
    }

    /// Whether the two could be one.
    fn may_be(&self, other: &Self) -> bool {
        let is_near = || self.files.iter().any(|file| other.files.contains(file));
        self.name == other.name || (self.has_type_of(other) && is_near())
    }

    /// Whether name and type agree, and the two are not local to different functions.
    fn is_like(&self, other: &Self) -> bool {
        let is_known = self.type_name.is_some() && other.type_name.is_some();
        let of_two_functions = self.in_function && other.in_function && self.scope != other.scope;
        self.name == other.name && is_known && self.has_type_of(other) && !of_two_functions
    }
}

/// Pairs variables whose match is proven or declared by the author. Records possible matches as
/// ambiguities.
pub(super) fn join(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    options: &Options,
    pairs: &mut Pairs,
) {
    let is_open = |id| !pairs.begin_anew.contains(&id) && !is_ambiguous(pairs, id, false);
    let is_free = |id| pairs.old_of(id).is_none() && is_open(id);
    let mut news = variables(new, debug.new, is_free);
    if news.is_empty() {
        return;
    }
    let users = Users { before: References::new(old), after: References::new(new) };
    let mut olds = variables(old, debug.old, |id| !is_ambiguous(pairs, id, true));
    olds.retain(|old| news.iter().any(|new| old.may_be(new)) && users.have_left(old.id, pairs));
    for (o, n) in shown((&olds, &news), &users, pairs) {
        pairs.replace_pair(o, n);
        olds.retain(|variable| variable.id != o);
    }
    news.retain(|variable| pairs.old_of(variable.id).is_none() && !begins_anew(new, variable.id, options));
    for variable in &news {
        let mut all: Vec<&Variable> = olds.iter().filter(|old| old.may_be(variable)).collect();
        all.sort_by_key(|old| old.name != variable.name);
        match (decision(options, new.entity(variable.id)), all.as_slice()) {
            (Some(DataAction::Keep), [one]) => {
                let one = one.id;
                pairs.replace_pair(one, variable.id);
                olds.retain(|old| old.id != one);
            }
            (_, [first, ..]) => {
                pairs.ambiguities.push(Ambiguity::Variable { old: first.id, new: variable.id });
            }
            (_, []) => {}
        }
    }
}

/// The users of variables in both builds.
struct Users<'s, 'b, 'd> {
    before: References<'s, 'b, 'd>,
    after: References<'s, 'b, 'd>,
}

impl Users<'_, '_, '_> {
    /// Whether a variable of the old build is gone, or nothing uses what is left of it.
    fn have_left(&self, old: EntityId, pairs: &Pairs) -> bool {
        pairs.new_of(old).is_none_or(|new| {
            self.after.readers_of(new).functions.is_empty()
                && !self.before.readers_of(old).functions.is_empty()
        })
    }

    /// Whether a function that used the one uses the other.
    fn are_common(&self, (old, new): (EntityId, EntityId), pairs: &Pairs) -> bool {
        let users = self.after.readers_of(new).functions;
        let were = self.before.readers_of(old).functions;
        were.into_iter().any(|user| pairs.new_of(user).is_some_and(|user| users.contains(&user)))
    }
}

/// Whether the variable is already part of a recorded ambiguity.
fn is_ambiguous(pairs: &Pairs, id: EntityId, is_old: bool) -> bool {
    pairs.ambiguities.iter().any(|ambiguity| match ambiguity {
        Ambiguity::Numbers { olds, news, .. } => if is_old { olds } else { news }.contains(&id),
        Ambiguity::Variable { .. } | Ambiguity::Scope { .. } => false,
    })
}

/// Whether the variable is known to be new: the author declared it so, or a base patch added it.
fn begins_anew(new: &Side<'_, '_>, id: EntityId, options: &Options) -> bool {
    let entity = new.entity(id);
    let added = options.below.iter().flat_map(|earlier| &earlier.delta.meta.report.data);
    let is_added = added.into_iter().any(|change| change.change == "new" && change.symbol == entity.name);
    is_added || decision(options, entity) == Some(DataAction::Overwrite)
}

/// The proven matches.
fn shown(
    (olds, news): (&[Variable], &[Variable]),
    users: &Users<'_, '_, '_>,
    pairs: &Pairs,
) -> Vec<(EntityId, EntityId)> {
    let only = |variable: &Variable, among: &[Variable]| {
        let mut named = among.iter().filter(|other| other.name == variable.name);
        named.next().filter(|other| other.is_like(variable) && named.next().is_none()).map(|other| other.id)
    };
    let alike = olds.iter().filter_map(|variable| {
        let found = news.iter().find(|new| Some(new.id) == only(variable, news))?;
        (only(found, olds) == Some(variable.id)).then_some((variable.id, found.id))
    });
    alike.filter(|pair| users.are_common(*pair, pairs)).collect()
}

fn variables(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    is_asked: impl Fn(EntityId) -> bool,
) -> Vec<Variable> {
    let is_made =
        |name: &str| names::is_guard(name) || names::is_of_class(name) || name.starts_with("DW.ref.");
    let is_variable = |id: &EntityId| {
        let entity = side.entity(*id);
        entity.kind == EntityKind::Object && entity.writable && !entity.imported && !is_made(entity.name)
    };
    let all = (0..side.entities.len() as EntityId).filter(is_variable);
    all.filter(|id| is_asked(*id)).map(|id| variable(side, debug, id)).collect()
}

fn variable(side: &Side<'_, '_>, debug: Option<&DebugInfo<'_>>, id: EntityId) -> Variable {
    let entity = side.entity(id);
    let known = debug.and_then(|debug| debug.variable_at(entity.address).ok()?);
    let declared = debug.and_then(|debug| debug.declared_variable_at(entity.address).ok()?);
    let type_name = known.as_ref().and_then(|known| debug?.type_name(known.type_id?).ok());
    let (scope, in_function) = declared.map_or((String::new(), false), |declared| {
        let scope = declared.path.rsplit_once("::").map_or("", |(scope, _)| scope).to_owned();
        (scope, declared.in_function)
    });
    let shown = names::demangle(&entity.key.base);
    let own_name = shown.rsplit("::").next().unwrap_or(&shown);
    let (name, mut files) = match known {
        Some(known) => (known.name, vec![known.file, known.unit]),
        None => (own_name.to_owned(), Vec::new()),
    };
    files.extend(entity.file.map(str::to_owned));
    files.retain(|file| !file.is_empty());
    Variable { id, name, size: entity.size, type_name, scope, in_function, files }
}
