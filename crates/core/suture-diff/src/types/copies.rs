//! Deduplicates type descriptions across units, so that each type is compared once.
//!
//! Each unit describes all types of its headers again. If a large structure changes, pairwise
//! comparison would be cubic in the number of units. Two descriptions are copies if they are equal
//! and the types that they refer to are copies too. Partition refinement finds these classes.

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use suture_elf::debug::{DebugError, DebugInfo, EntryId, Member, MemberPosition, Shape};

use super::equivalence::bare;

/// Maximum nesting depth of unnamed types.
const DEPTH_MAX: usize = 64;
/// The fingerprint size, in bytes, beyond which unnamed types are not followed. With damaged names,
/// every type may lead to every other.
const FINGERPRINT_MAX: usize = 1 << 14;
/// Maximum number of refinement rounds. Without convergence, all descriptions count as distinct.
const ROUNDS_MAX: usize = 256;

/// For each type of a build the first that is a copy of it.
#[derive(Debug, Default)]
pub(super) struct Copies {
    first: FxHashMap<EntryId, EntryId>,
    /// The deduplicated definitions, by name, of types that some units only declare.
    declared: FxHashMap<Rc<str>, Vec<EntryId>>,
}

impl Copies {
    /// Compares all types that `units` describe, and all that these lead to.
    pub(super) fn find(debug: &DebugInfo<'_>, units: &BTreeSet<u32>) -> Result<Self, DebugError> {
        let mut graph = Graph { debug, numbers: FxHashMap::default(), ids: Vec::new() };
        let mut declared = FxHashMap::default();
        for unit in units {
            for id in debug.described_in_unit(*unit)? {
                if let Some(definition) = definition(debug, id)? {
                    graph.number(definition);
                } else if let Entry::Vacant(place) = declared.entry(debug.known_type_name(id)?) {
                    let types = place.insert(debug.definitions_of(id)?.to_vec());
                    for id in types.iter() {
                        graph.number(*id);
                    }
                }
            }
        }
        let (mut classes, mut leads_to) = (Vec::new(), Vec::new());
        let mut fingerprint: FxHashMap<Vec<u8>, usize> = FxHashMap::default();
        while let Some(id) = graph.ids.get(classes.len()).copied() {
            let mut description =
                Description { graph: &mut graph, fingerprint: Vec::new(), leads_to: Vec::new() };
            description.body(id, 0)?;
            let Description { fingerprint: text, leads_to: others, .. } = description;
            let next = fingerprint.len();
            classes.push(*fingerprint.entry(text).or_insert(next));
            leads_to.push(others);
        }
        let mut total = fingerprint.len();
        for _ in 0..ROUNDS_MAX {
            let mut parted: FxHashMap<Vec<usize>, usize> = FxHashMap::default();
            let mut next = Vec::with_capacity(classes.len());
            for (class, others) in classes.iter().zip(&leads_to) {
                let key = std::iter::once(*class).chain(others.iter().map(|other| classes[*other])).collect();
                let number = parted.len();
                next.push(*parted.entry(key).or_insert(number));
            }
            classes = next;
            if parted.len() == total {
                return Ok(Self::of(&graph.ids, &classes, declared));
            }
            total = parted.len();
        }
        Ok(Self { first: FxHashMap::default(), declared })
    }

    fn of(ids: &[EntryId], classes: &[usize], mut declared: FxHashMap<Rc<str>, Vec<EntryId>>) -> Self {
        let mut firsts = FxHashMap::default();
        let first = ids.iter().zip(classes).map(|(id, class)| (*id, *firsts.entry(*class).or_insert(*id)));
        let first: FxHashMap<_, _> = first.collect();
        for types in declared.values_mut() {
            let mut seen = BTreeSet::new();
            types.retain_mut(|id| {
                *id = first.get(id).copied().unwrap_or(*id);
                seen.insert(*id)
            });
        }
        Self { first, declared }
    }

    /// The structures, unions and enumerations that a unit describes or declares, in its order,
    /// each by the first of its copies.
    pub(super) fn types_of_unit(&self, debug: &DebugInfo<'_>, unit: u32) -> Result<Vec<EntryId>, DebugError> {
        let (mut types, mut seen) = (Vec::new(), BTreeSet::new());
        for id in debug.described_in_unit(unit)? {
            if let Some(definition) = definition(debug, id)? {
                types.extend(Some(self.first(definition)).filter(|id| seen.insert(*id)));
            } else if let Some(elsewhere) = self.declared.get(&debug.known_type_name(id)?) {
                types.extend(elsewhere.iter().filter(|id| seen.insert(**id)));
            }
        }
        Ok(types)
    }

    /// The type that stands for all copies of this one.
    pub(super) fn first(&self, id: EntryId) -> EntryId {
        self.first.get(&id).copied().unwrap_or(id)
    }
}

/// The definition of a type in this unit or in a type unit. Returns `None` for a mere declaration.
fn definition(debug: &DebugInfo<'_>, id: EntryId) -> Result<Option<EntryId>, DebugError> {
    if matches!(&*debug.shape(id)?, Shape::Declaration { .. }) { Ok(None) } else { debug.definition_of(id) }
}

/// Types, numbered in the order in which they were met.
struct Graph<'a, 's> {
    debug: &'a DebugInfo<'s>,
    numbers: FxHashMap<EntryId, usize>,
    ids: Vec<EntryId>,
}

impl Graph<'_, '_> {
    fn number(&mut self, id: EntryId) -> usize {
        let next = self.ids.len();
        let number = *self.numbers.entry(id).or_insert(next);
        if number == next {
            self.ids.push(id);
        }
        number
    }
}

/// The fingerprint of one type, excluding the bodies of the named types that it refers to.
struct Description<'g, 'a, 's> {
    graph: &'g mut Graph<'a, 's>,
    fingerprint: Vec<u8>,
    leads_to: Vec<usize>,
}

impl Description<'_, '_, '_> {
    fn number(&mut self, number: u64) {
        self.fingerprint.extend(number.to_le_bytes());
    }

    fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        self.fingerprint.extend(text.as_bytes());
    }

    /// Adds a use of a type to the fingerprint.
    fn used(&mut self, id: Option<EntryId>, depth: usize) -> Result<(), DebugError> {
        let debug = self.graph.debug;
        let Some(id) = bare(debug, id)? else {
            self.fingerprint.push(0);
            return Ok(());
        };
        let shape = debug.shape(id)?;
        let may_have_name =
            matches!(&*shape, Shape::Aggregate(_) | Shape::Enumeration(_) | Shape::Declaration { .. });
        if !may_have_name || !debug.is_named(id)? {
            return self.body(id, depth + 1);
        }
        self.fingerprint.push(1);
        self.text(&debug.known_type_name(id)?);
        if let Some(definition) = debug.definition_of(id)? {
            self.fingerprint.push(1);
            let number = self.graph.number(definition);
            self.leads_to.push(number);
        }
        Ok(())
    }

    fn body(&mut self, id: EntryId, depth: usize) -> Result<(), DebugError> {
        if depth > DEPTH_MAX || depth > 0 && self.fingerprint.len() > FINGERPRINT_MAX {
            // Make the fingerprint unique.
            let number = self.graph.number(id);
            self.number(number as u64);
            return Ok(());
        }
        let debug = self.graph.debug;
        let shape = debug.shape(id)?;
        match &*shape {
            Shape::Base { name, encoding, size } => {
                self.fingerprint.extend([2, *encoding]);
                self.number(*size);
                self.text(name);
            }
            Shape::Pointer { name, kind, target } => {
                self.fingerprint.extend([3, *kind as u8]);
                self.text(name.as_deref().unwrap_or_default());
                self.used(*target, depth)?;
            }
            Shape::MemberPointer { class, target } => {
                self.fingerprint.push(4);
                self.used(*class, depth)?;
                self.used(*target, depth)?;
            }
            Shape::Array { element, counts } => {
                self.fingerprint.push(5);
                self.number(counts.len() as u64);
                for count in counts {
                    self.number(count.map_or(0, |count| count.wrapping_add(1)));
                }
                self.used(*element, depth)?;
            }
            Shape::Alias { target, .. } => {
                self.fingerprint.push(6);
                self.used(*target, depth)?;
            }
            Shape::Function { result, parameters } => {
                self.fingerprint.push(7);
                self.number(parameters.len() as u64);
                self.used(*result, depth)?;
                parameters.iter().try_for_each(|parameter| self.used(*parameter, depth))?;
            }
            Shape::Declaration { name } | Shape::Unspecified { name } => {
                self.fingerprint.push(8);
                self.text(name);
            }
            Shape::Enumeration(enumeration) => {
                self.fingerprint.push(9);
                self.own_name(id, depth)?;
                self.number(enumeration.size);
                self.number(enumeration.values.len() as u64);
                for (name, value) in &enumeration.values {
                    self.text(name);
                    self.number(*value);
                }
            }
            Shape::Aggregate(aggregate) => {
                self.fingerprint.extend([10, aggregate.kind as u8]);
                self.own_name(id, depth)?;
                self.number(aggregate.size);
                self.members(&aggregate.bases, depth)?;
                self.members(&aggregate.members, depth)?;
                self.number(aggregate.arguments.len() as u64);
                aggregate.arguments.iter().try_for_each(|argument| self.used(*argument, depth))?;
                self.number(aggregate.virtuals.len() as u64);
                for (place, name) in &aggregate.virtuals {
                    self.number(*place);
                    self.text(name);
                }
                if let Some(variants) = &aggregate.variants {
                    self.members(variants.discriminant.as_slice(), depth)?;
                    self.number(variants.variants.len() as u64);
                    for variant in &variants.variants {
                        self.number(u64::from(variant.value.is_some()));
                        self.number(variant.value.unwrap_or_default());
                        self.members(&variant.members, depth)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Numbers of types without names differ from unit to unit, and matter only where nothing uses
    /// the type.
    fn own_name(&mut self, id: EntryId, depth: usize) -> Result<(), DebugError> {
        let debug = self.graph.debug;
        if depth == 0 || debug.is_named(id)? {
            self.text(&debug.known_type_name(id)?);
        }
        Ok(())
    }

    fn members(&mut self, members: &[Member], depth: usize) -> Result<(), DebugError> {
        self.number(members.len() as u64);
        for member in members {
            self.text(&member.name);
            match &member.place {
                MemberPosition::Bit(bit) => {
                    self.fingerprint.push(0);
                    self.number(*bit);
                }
                MemberPosition::Computed(operations) => {
                    self.fingerprint.push(1);
                    self.number(operations.len() as u64);
                    self.fingerprint.extend(operations);
                }
            }
            self.number(member.bits.map_or(0, |bits| bits.wrapping_add(1)));
            self.used(member.type_id, depth)?;
        }
        Ok(())
    }
}
