//! Comparison of type layouts: may new code work on what old code has left in memory?
//!
//! An added field changes no symbol, and often not even `sizeof`. Only the debug information shows
//! it.
//!
//! - All types defined by the units of changed functions are compared, because casts hide which
//!   function uses which type. Members and pointers are followed.
//! - Named types are matched by qualified name, and unnamed ones by their use.
//! - If a unit has several types of one name (from macros), each needs an equal type in the other
//!   build, in both directions.
//! - Two versions of a crate have types of one name, which need not be equal (`versions`).
//! - New types, new enumerators and renames with the same layout are not changes.
//! - Anything that can't be proven equal counts as changed.

mod copies;
mod describe;
mod equivalence;
mod functions;
mod held;
pub(crate) mod holders;
mod in_place;
mod renumbered;
mod versions;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::rc::Rc;

use suture_elf::debug::{DebugError, DebugInfo, EntryId, Shape, VariableInfo};

pub use crate::units::Units;
use copies::Copies;
pub(crate) use describe::is_future;
use equivalence::Layouts;
pub(crate) use equivalence::bare;
use renumbered::Unnamed;

/// Entry addresses of a function in the two builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FunctionPair {
    /// In the old build; `None` if it is new.
    pub old: Option<u64>,
    /// In the new build.
    pub new: u64,
}

/// A changed type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LayoutChange {
    /// Its name, scopes included.
    pub type_name: String,
    /// The names that it has in the old build. Empty if it is no type of its own there.
    pub old_names: BTreeSet<String>,
    /// Source file in the new build; empty if unknown.
    pub file: String,
    /// Line of its declaration; 0 if unknown.
    pub line: u32,
    /// The change, without the type name: "member 'flags' moves from offset 8 to 12".
    pub description: String,
    /// The consequence of the change.
    pub kind: LayoutChangeKind,
    /// Whether the size and all member offsets are unchanged. Then only the author knows whether
    /// new code can use live objects.
    pub keeps_places: bool,
    /// The nearest changed types whose values lie within its own. It may have changed only with them.
    pub holds: BTreeSet<String>,
    /// The changed Rust enumeration or future of which it is a variant.
    pub variant_of: Option<String>,
}

/// The consequence of a type change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LayoutChangeKind {
    /// New code would misread live objects.
    Layout,
    /// An enumerator changed its value, so stored values change their meaning.
    EnumValue,
}

/// Variables that are the same in both builds, in pairs (old, new).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Variables {
    /// Addresses.
    pub objects: Vec<(u64, u64)>,
    /// Offsets in the thread-local block of the build.
    pub thread_locals: Vec<(u64, u64)>,
}

/// Compares the layouts that the given functions and variables of the two builds depend on.
///
/// `now` rewrites an old name with the new build's closure numbers. `units` says which units of one
/// file name are the same. The result is sorted by name. Fails if the debug information can't be read.
pub fn compare_layouts(
    (old, new): (&DebugInfo<'_>, &DebugInfo<'_>),
    functions: &[FunctionPair],
    variables: &Variables,
    now: &dyn Fn(&str) -> String,
    units: &Units,
) -> Result<Vec<LayoutChange>, DebugError> {
    let mut comparison = Comparison {
        old,
        new,
        layouts: Layouts::new(old, new, now),
        now,
        units,
        copies: (Copies::default(), Copies::default()),
        names: OldNames::default(),
        queue: VecDeque::new(),
        seen: HashSet::new(),
        same: HashSet::new(),
        other: HashSet::new(),
        of_variables: Vec::new(),
        doubtful: Vec::new(),
        changes: BTreeMap::new(),
        changed: BTreeMap::new(),
    };
    comparison.functions(functions)?;
    comparison.objects(&variables.objects)?;
    comparison.thread_locals(&variables.thread_locals)?;
    comparison.work_off()?;
    comparison.settle_versions(functions)?;
    let mut changes: Vec<_> = comparison.changes.into_values().collect();
    held::relate(new, &comparison.changed, &mut changes)?;
    Ok(changes)
}

struct Comparison<'a, 'o, 'n> {
    old: &'a DebugInfo<'o>,
    new: &'a DebugInfo<'n>,
    layouts: Layouts<'a, 'o, 'n>,
    now: &'a dyn Fn(&str) -> String,
    units: &'a Units,
    /// Duplicate type descriptions in the old and the new build.
    copies: (Copies, Copies),
    names: OldNames,
    queue: VecDeque<(EntryId, EntryId)>,
    seen: HashSet<(EntryId, EntryId)>,
    /// Pairs that were found to be the same, with all that they lead to.
    same: HashSet<(EntryId, EntryId)>,
    /// Pairs that differ, directly or in a type that they refer to.
    other: HashSet<(EntryId, EntryId)>,
    /// The old and the new type of each variable.
    of_variables: Vec<(EntryId, EntryId)>,
    /// Pairs that differ although the old type is still in the new build, with their difference.
    doubtful: Vec<((EntryId, EntryId), String)>,
    changes: BTreeMap<(String, LayoutChangeKind), LayoutChange>,
    /// The types of the new build that have another layout, by name.
    changed: BTreeMap<String, EntryId>,
}

/// Types that the old units of the changed functions define, by name.
#[derive(Default)]
struct OldNames {
    in_unit: HashMap<String, HashMap<String, Vec<EntryId>>>,
    anywhere: HashMap<String, EntryId>,
}

impl Comparison<'_, '_, '_> {
    fn functions(&mut self, functions: &[FunctionPair]) -> Result<(), DebugError> {
        let (mut old_units, mut new_units) = (BTreeSet::new(), BTreeSet::new());
        for pair in functions {
            if let Some(address) = pair.old {
                old_units.extend(self.old.uses(address)?.units);
            }
            new_units.extend(self.new.uses(pair.new)?.units);
        }
        self.copies = (Copies::find(self.old, &old_units)?, Copies::find(self.new, &new_units)?);
        let mut numbers = Unnamed::default();
        for unit in old_units {
            let unit_name = self.units.name_of_old(unit, &self.old.unit_name(unit).unwrap_or_default());
            let unit_names = self.names.in_unit.entry(unit_name.clone()).or_default();
            for id in self.copies.0.types_of_unit(self.old, unit)? {
                let name = (self.now)(&self.old.known_type_name(id)?);
                numbers.add_old(self.old, &unit_name, id)?;
                self.names.anywhere.entry(name.clone()).or_insert(id);
                add_once(unit_names.entry(name).or_default(), id);
            }
        }
        for unit in new_units {
            let unit_name = self.units.name_of_new(unit, &self.new.unit_name(unit).unwrap_or_default());
            let mut by_name: BTreeMap<Rc<str>, Vec<EntryId>> = BTreeMap::new();
            for id in self.copies.1.types_of_unit(self.new, unit)? {
                let name = self.new.known_type_name(id)?;
                // Without a name and outside any scope: compared where it is used.
                if self.new.is_named(id)? || name.contains("::") {
                    add_once(by_name.entry(name).or_default(), id);
                } else if let Some((name, description)) = numbers.difference(self.new, &unit_name, id)? {
                    self.record(name, self.new.declared_at(id), description, LayoutChangeKind::EnumValue);
                }
            }
            for (name, ids) in by_name {
                self.find_partners(&name, &ids, &unit_name)?;
            }
        }
        for pair in functions {
            self.renamed_parameters(*pair)?;
        }
        Ok(())
    }

    /// Queues the new unit's types of this name for comparison with their old counterparts.
    fn find_partners(&mut self, name: &str, ids: &[EntryId], unit_name: &str) -> Result<(), DebugError> {
        let partners = self.names.in_unit.get(unit_name).and_then(|names| names.get(name));
        match (partners.cloned().unwrap_or_default().as_slice(), ids) {
            ([], ids) => ids.iter().try_for_each(|id| self.find_partner(*id, name)),
            ([partner], [id]) => {
                self.queue.push_back((*partner, *id));
                Ok(())
            }
            (partners, ids) => self.find_among(partners, ids),
        }
    }

    /// Matches several same-named types in both directions. An unmatched new type could misread
    /// live data, and an unmatched old type has changed.
    fn find_among(&mut self, partners: &[EntryId], ids: &[EntryId]) -> Result<(), DebugError> {
        let olds = partners.iter().map(|a| ids.iter().map(|b| (*a, *b)).collect());
        let news = ids.iter().map(|b| partners.iter().map(|a| (*a, *b)).collect());
        let choices: Vec<Vec<(EntryId, EntryId)>> = olds.chain(news).collect();
        for pairs in choices {
            let mut is_found = false;
            for (a, b) in &pairs {
                is_found = is_found || self.is_same(*a, *b)?;
            }
            // Queue an unmatched type, so that its difference is reported.
            self.queue.extend(pairs.first().filter(|_| !is_found));
        }
        Ok(())
    }

    /// The pair that stands for all copies of the two types.
    fn first(&self, (a, b): (EntryId, EntryId)) -> (EntryId, EntryId) {
        (self.copies.0.first(a), self.copies.1.first(b))
    }

    /// Whether two types, and all types that they depend on, are equal.
    fn is_same(&mut self, a: EntryId, b: EntryId) -> Result<bool, DebugError> {
        self.queue.extend(self.layouts.take_assumed_pairs());
        let root = self.first((a, b));
        let mut open = vec![root];
        let mut seen = HashSet::new();
        while let Some(pair) = open.pop() {
            let (a, b) = self.first(pair);
            if self.same.contains(&(a, b)) || !seen.insert((a, b)) {
                continue;
            }
            let differs = self.other.contains(&(a, b))
                || self.layouts.difference(a, b)?.is_some()
                || describe::changed_constant(self.old, self.new, a, b)?.is_some();
            open.extend(self.layouts.take_assumed_pairs());
            if differs {
                self.other.extend([root, (a, b)]);
                return Ok(false);
            }
        }
        self.same.extend(seen);
        Ok(true)
    }

    /// Matches a type that is new to its unit with a same-named type elsewhere in the old build.
    fn find_partner(&mut self, id: EntryId, name: &str) -> Result<(), DebugError> {
        if let Some(partner) = self.names.anywhere.get(name) {
            self.queue.push_back((*partner, id));
            return Ok(());
        }
        // The type is new to this unit, but other units may have created live objects of it.
        let mut first = None;
        // A compiler-numbered name may have belonged to another type in the old build.
        let is_own_name = (self.now)(name) == name;
        let mut partners = Vec::new();
        for partner in self.old.types_named(name)?.iter().filter(|_| is_own_name) {
            add_once(&mut partners, self.copies.0.first(*partner));
        }
        for partner in partners {
            if self.layouts.difference(partner, id)?.is_none() {
                return Ok(());
            }
            first = first.or(Some(partner));
        }
        self.queue.extend(first.map(|partner| (partner, id)));
        Ok(())
    }

    /// A parameter that points to a type which has a new name and another layout: the old name is
    /// gone and the new one was not there, so by name alone nothing would be compared.
    fn renamed_parameters(&mut self, pair: FunctionPair) -> Result<(), DebugError> {
        let Some(old) = pair.old else { return Ok(()) };
        let (Some(old), Some(new)) = (self.old.signature_at(old)?, self.new.signature_at(pair.new)?) else {
            return Ok(());
        };
        if old.parameters.len() != new.parameters.len() {
            return Ok(());
        }
        for (a, b) in old.parameters.into_iter().zip(new.parameters) {
            let (Some(a), Some(b)) = (pointee(self.old, a)?, pointee(self.new, b)?) else { continue };
            let (was, is) = ((self.now)(&self.old.type_name(a)?), self.new.type_name(b)?);
            let is_renamed =
                was != is && self.new.types_named(&was)?.is_empty() && self.old.types_named(&is)?.is_empty();
            if is_renamed {
                self.queue.push_back((a, b));
            }
        }
        Ok(())
    }

    fn objects(&mut self, objects: &[(u64, u64)]) -> Result<(), DebugError> {
        for (old, new) in objects {
            let (was, is) = (self.old.variable_at(*old)?, self.new.variable_at(*new)?);
            let (made_before, made_now) = (self.old.made_of(*old)?, self.new.made_of(*new)?);
            let how = |made: &Option<(VariableInfo, Vec<u8>)>| made.as_ref().map(|(_, how)| how.clone());
            let is_alike = how(&made_before) == how(&made_now);
            let [before, now] = [made_before, made_now].map(|made| made.map(|(variable, _)| variable));
            if is_alike {
                self.variables(before, now)?;
            } else {
                let known = now.or(before).or(is.clone()).or(was.clone()).unwrap_or_default();
                let description = "the compiler keeps its value in another form".to_owned();
                self.record(known.name.clone(), known.place(), description, LayoutChangeKind::Layout);
            }
            self.variables(was, is)?;
        }
        Ok(())
    }

    fn thread_locals(&mut self, offsets: &[(u64, u64)]) -> Result<(), DebugError> {
        for (old, new) in offsets {
            self.variables(self.old.thread_local_at(*old)?, self.new.thread_local_at(*new)?)?;
        }
        Ok(())
    }

    fn variables(&mut self, was: Option<VariableInfo>, is: Option<VariableInfo>) -> Result<(), DebugError> {
        let (Some(was), Some(is)) = (was, is) else { return Ok(()) };
        self.of_variables.extend(was.type_id.zip(is.type_id));
        if let (Some(a), Some(b)) = (was.type_id, is.type_id)
            && let Some(description) = self.layouts.difference_of_use(Some(a), Some(b))?
        {
            let description = format!("of the variable '{}': {description}", is.name);
            self.record_layout((a, b), (is.file, is.line), description)?;
        }
        Ok(())
    }

    /// Compares the queued pairs. Each comparison may queue the types that it depends on.
    fn work_off(&mut self) -> Result<(), DebugError> {
        loop {
            self.queue.extend(self.layouts.take_assumed_pairs());
            let Some(pair) = self.queue.pop_front() else { return Ok(()) };
            let (a, b) = self.first(pair);
            if !self.seen.insert((a, b)) {
                continue;
            }
            if let Some(description) = self.layouts.difference(a, b)? {
                if self.are_two(a, b)? {
                    continue;
                }
                if self.stays(a)? {
                    self.doubtful.push(((a, b), description));
                } else {
                    self.record_layout((a, b), self.new.declared_at(b), description)?;
                }
            } else if let Some(description) = describe::changed_constant(self.old, self.new, a, b)? {
                let name = self.new.type_name(b)?;
                let old_name = self.old.type_name(a)?;
                let change =
                    self.record(name, self.new.declared_at(b), description, LayoutChangeKind::EnumValue);
                change.old_names.insert(old_name);
            }
        }
    }

    /// Whether two distinct types share a name because one holds a function item and the other a
    /// function pointer. At least one then exists in both builds, and is queued with its real
    /// counterpart.
    fn are_two(&mut self, a: EntryId, b: EntryId) -> Result<bool, DebugError> {
        let (x, y) = (functions::held(self.old, a)?, functions::held(self.new, b)?);
        if x == y || x.len() != y.len() {
            return Ok(false);
        }
        let like = |debug: &DebugInfo<'_>, name: &str, held: &[bool]| {
            let mut found = None;
            for id in debug.types_named(name)?.iter() {
                if found.is_none() && functions::held(debug, *id)? == held {
                    found = Some(*id);
                }
            }
            Ok::<_, DebugError>(found)
        };
        let before = like(self.old, &self.old.type_name(a)?, &y)?;
        let after = like(self.new, &self.new.type_name(b)?, &x)?;
        self.queue.extend(before.map(|before| (before, b)));
        self.queue.extend(after.map(|after| (a, after)));
        Ok(before.is_some() || after.is_some())
    }

    fn record(
        &mut self,
        type_name: String,
        (file, line): (String, u32),
        description: String,
        kind: LayoutChangeKind,
    ) -> &mut LayoutChange {
        let keeps_places = kind == LayoutChangeKind::EnumValue;
        let (key, holds, variant_of) = ((type_name.clone(), kind), BTreeSet::new(), None);
        let old_names = BTreeSet::new();
        let change = LayoutChange {
            type_name,
            old_names,
            file,
            line,
            description,
            kind,
            keeps_places,
            holds,
            variant_of,
        };
        self.changes.entry(key).or_insert(change)
    }

    /// Records another layout of a type, or of a variable's type.
    fn record_layout(
        &mut self,
        (a, b): (EntryId, EntryId),
        place: (String, u32),
        description: String,
    ) -> Result<(), DebugError> {
        let name = self.new.type_name(b)?;
        let key = (name.clone(), LayoutChangeKind::Layout);
        self.changed.entry(name.clone()).or_insert(b);
        let keeps_places = in_place::keeps_places((self.old, Some(a)), (self.new, Some(b)), 0)?;
        // One name may stand for several types.
        let is_known = self.changes.get(&key).is_none_or(|known| known.keeps_places);
        let old_name = self.old.type_name(a)?;
        let change = self.record(name, place, description, LayoutChangeKind::Layout);
        change.keeps_places = is_known && keeps_places;
        change.old_names.insert(old_name);
        Ok(())
    }
}

fn add_once(ids: &mut Vec<EntryId>, id: EntryId) {
    if !ids.contains(&id) {
        ids.push(id);
    }
}

/// The structure that a pointer leads to.
fn pointee(debug: &DebugInfo<'_>, id: Option<EntryId>) -> Result<Option<EntryId>, DebugError> {
    let Some(id) = bare(debug, id)? else { return Ok(None) };
    let target = match &*debug.shape(id)? {
        Shape::Pointer { target, .. } => *target,
        _ => return Ok(None),
    };
    let Some(id) = bare(debug, target)? else { return Ok(None) };
    Ok(matches!(&*debug.shape(id)?, Shape::Aggregate(_)).then_some(id))
}
