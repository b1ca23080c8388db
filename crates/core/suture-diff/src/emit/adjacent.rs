//! Keeps included objects adjacent, in one section and at the same distance as in the new build.
//!
//! The address between two objects may mean the end of one or the start of the other.

use std::collections::{BTreeMap, BTreeSet};

use super::Emitter;
use super::one_past_end::touch;
use crate::one_past_end::{self, Types};
use crate::side::{EntityId, EntityKind};
use suture_delta::model::Section;

/// An object that the delta includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    /// Its address in the new build, or that of its original if it is a copy.
    pub(super) start: u64,
    pub(super) symbol: u32,
}

impl Emitter<'_, '_, '_, '_> {
    /// Merges each group of adjacent objects into one section and drops the emptied sections. All
    /// sections must be filled first.
    pub(crate) fn join_neighbours(&mut self) {
        self.keep_neighbours();
        let mut emptied = BTreeSet::new();
        for group in groups(&self.side_by_side) {
            self.join(&group, &mut emptied);
        }
        self.drop_sections(&emptied);
    }

    /// Keeps consecutive new file-local objects adjacent. A later patch may refer to the address
    /// where they meet.
    fn keep_neighbours(&mut self) {
        let (side, types) = (self.same.new, Types(self.same.debug.new));
        let member =
            |id: EntityId| Some(Member { start: side.entity(id).address, symbol: *self.carried.get(&id)? });
        let mut pairs = Vec::new();
        for second in self.carried.keys().copied() {
            let object = side.entity(second);
            if object.kind == EntityKind::Object && object.local {
                let before =
                    one_past_end::neighbours(side, types, object.address, one_past_end::own_file(object));
                let before = before.filter(|first| touch(side, *first, second));
                pairs.extend(before.filter_map(|first| Some((member(first)?, member(second)?))));
            }
        }
        self.side_by_side.extend(pairs);
    }

    fn join(&mut self, group: &BTreeSet<Member>, emptied: &mut BTreeSet<u32>) {
        let Some(Member { start: base, .. }) = group.first().copied() else { return };
        let member = |one: &Member| (one.start - base, one.symbol, self.symbols[one.symbol as usize].section);
        let members: Vec<(u64, u32, u32)> = group.iter().map(member).collect();
        let Some((_, _, image)) = members.first().copied() else { return };
        let align = members.iter().map(|(_, _, section)| self.sections[*section as usize].align).max();
        let align = align.unwrap_or(1);
        let lead = base % align;
        let mut joined = Section {
            name: self.sections[image as usize].name.clone(),
            kind: self.sections[image as usize].kind,
            align,
            data: Vec::new(),
            size: 0,
            relocations: Vec::new(),
        };
        for (distance, symbol, section) in members {
            append(&mut joined, lead + distance, &self.sections[section as usize]);
            if section != image {
                emptied.insert(section);
            }
            let symbol = &mut self.symbols[symbol as usize];
            (symbol.section, symbol.offset) = (image, lead + distance);
        }
        joined.relocations.sort_by_key(|relocation| relocation.offset);
        joined.relocations.dedup_by_key(|relocation| relocation.offset);
        self.sections[image as usize] = joined;
    }

    fn drop_sections(&mut self, emptied: &BTreeSet<u32>) {
        let mut number = 0;
        self.sections.retain(|_| {
            number += 1;
            !emptied.contains(&(number - 1))
        });
        for symbol in &mut self.symbols {
            symbol.section -= emptied.range(..symbol.section).count() as u32;
        }
    }
}

/// Puts `part` at an offset of `whole`.
fn append(whole: &mut Section, offset: u64, part: &Section) {
    let end = offset.saturating_add(part.size);
    whole.size = whole.size.max(end);
    if !part.data.is_empty() {
        whole.data.resize(whole.data.len().max(end as usize), 0);
        whole.data[offset as usize..end as usize].copy_from_slice(&part.data);
    }
    whole.relocations.extend(part.relocations.iter().copied().map(|mut relocation| {
        relocation.offset += offset;
        relocation
    }));
}

/// The connected components of the adjacency pairs.
fn groups(pairs: &BTreeSet<(Member, Member)>) -> Vec<BTreeSet<Member>> {
    let mut group_of: BTreeMap<Member, usize> = BTreeMap::new();
    let mut groups: Vec<BTreeSet<Member>> = Vec::new();
    for (first, second) in pairs {
        let known: BTreeSet<usize> =
            [first, second].iter().filter_map(|id| group_of.get(id).copied()).collect();
        let mut group = BTreeSet::from([*first, *second]);
        for number in known {
            group.append(&mut groups[number]);
        }
        group_of.extend(group.iter().map(|id| (*id, groups.len())));
        groups.push(group);
    }
    groups.retain(|group| !group.is_empty());
    groups
}
