//! Variables that a constant describes, and which of them is which.
//!
//! Macros put a static variable into the code for each of their uses, all of one name, with a constant that says what it stands for (file,
//! line, fields) and leads back to it: by that, a registry of the process knows the place in the code (events and spans of `tracing`). What tells
//! two of them apart is what their constants say, lines aside. One that says something new, or of which there are not as many as before, is another
//! place: it begins anew, and makes itself known as each does that is run for the first time.

use std::collections::BTreeMap;
use std::ops::Range;

use suture_elf::debug::{DebugError, DebugInfo, MemberPosition, Shape};

use super::{Doubt, Pairs};
use crate::compare::Debug;
use crate::equivalence;
use crate::fields::{self, Field};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};
use crate::types;

/// Constants in constants that are read.
const DEPTH_MAX: u32 = 4;
/// Length of a reference to a text, with the text's length.
const TEXT_LEN: u64 = 16;

/// A variable with the constants that describe it.
struct Described {
    id: EntityId,
    constants: Vec<EntityId>,
}

type Groups<'s> = BTreeMap<&'s str, Vec<Described>>;

/// Pairs those that say the same; no other is what it was.
pub(super) fn join((old, new): (&Side<'_, '_>, &Side<'_, '_>), debug: Debug<'_, '_>, pairs: &mut Pairs) {
    let (mut befores, afters) = (groups(old), groups(new));
    for (name, after) in afters {
        let before = befores.remove(name).unwrap_or_default();
        let is_as_before = before.len() == after.len()
            && after.iter().all(|new_one| {
                let partner = pairs.old_of(new_one.id);
                let old_one = before.iter().find(|old_one| Some(old_one.id) == partner);
                old_one.is_some_and(|old_one| read(old, old_one, None).said == read(new, new_one, None).said)
            });
        if is_as_before {
            continue;
        }
        for one in &before {
            part(pairs, one, Pairs::new_of, Pairs::separate);
        }
        for one in &after {
            part(pairs, one, Pairs::old_of, |pairs, new, old| pairs.separate(old, new));
        }
        let mut olds = by_what_is_said(old, debug.old, before);
        for (said, news) in by_what_is_said(new, debug.new, after) {
            let olds = olds.remove(&said).filter(|olds| olds.len() == news.len());
            for (old_one, new_one) in olds.iter().flatten().zip(&news) {
                pairs.join(old_one.id, new_one.id);
                old_one.constants.iter().zip(&new_one.constants).for_each(|(o, n)| pairs.join(*o, *n));
            }
            if olds.is_none() {
                pairs.begin_anew.extend(news.iter().map(|one| one.id));
            }
            let is_told = |doubt: &Doubt| matches!(doubt, Doubt::Numbers { news: told, .. } if told.contains(&news[0].id));
            pairs.doubts.retain(|doubt| !is_told(doubt));
        }
    }
}

/// Takes a variable and its constants from their partners.
fn part(
    pairs: &mut Pairs,
    one: &Described,
    partner: fn(&Pairs, EntityId) -> Option<EntityId>,
    separate: impl Fn(&mut Pairs, EntityId, EntityId),
) {
    for id in one.constants.iter().copied().chain([one.id]) {
        if let Some(other) = partner(pairs, id) {
            separate(pairs, id, other);
        }
    }
}

fn groups<'s>(side: &'s Side<'_, '_>) -> Groups<'s> {
    let mut groups = Groups::new();
    for (id, entity) in (0..).zip(&side.entities) {
        if entity.kind == EntityKind::Object && entity.writable && names::is_rust(entity.name) {
            let constants = constants(side, id);
            if !constants.is_empty() {
                groups.entry(entity.key.base.as_str()).or_default().push(Described { id, constants });
            }
        }
    }
    groups
}

/// The constants that are declared in the initial value of a variable, are referred to there, and lead back to it.
fn constants(side: &Side<'_, '_>, variable: EntityId) -> Vec<EntityId> {
    let base = &side.entity(variable).key.base;
    let objects = |of: EntityId| {
        let fields = fields::of_entity(side, of);
        fields.into_iter().filter_map(|field| match referent::meaning(side, &field) {
            Meaning::Entity(id, 0) => Some(id),
            _ => None,
        })
    };
    let is_own = |id: &EntityId| {
        let entity = side.entity(*id);
        let is_inside = entity.key.base.len() > base.len() && entity.key.base.starts_with(base.as_str());
        entity.kind == EntityKind::Object && !entity.writable && is_inside
    };
    objects(variable).filter(|id| is_own(id) && objects(*id).any(|back| back == variable)).collect()
}

/// In the order of the source.
fn by_what_is_said(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    group: Vec<Described>,
) -> BTreeMap<Vec<u8>, Vec<Described>> {
    let mut read: Vec<_> = group
        .into_iter()
        .map(|one| {
            let Reader { said, lines, .. } = read(side, &one, debug);
            (lines, said, one)
        })
        .collect();
    read.sort_by(|(x, ..), (y, ..)| x.cmp(y));
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (_, said, one) in read {
        found.entry(said).or_default().push(one);
    }
    found
}

/// The initial values of a variable and its constants with the texts that they lead to; with `debug` without the lines in them.
fn read<'s, 'b, 'd>(
    side: &'s Side<'b, 'd>,
    one: &Described,
    debug: Option<&DebugInfo<'_>>,
) -> Reader<'s, 'b, 'd> {
    let mut reader = Reader { side, without_lines: debug.is_some(), said: Vec::new(), lines: Vec::new() };
    for id in one.constants.iter().copied().chain([one.id]) {
        let entity = side.entity(id);
        let lines = debug.and_then(|debug| lines(debug, entity.address).ok()).unwrap_or_default();
        reader.value(entity.address, entity.size, &lines, 0);
    }
    reader
}

/// Where the value at `address` has members that say where in the source something stands.
fn lines(debug: &DebugInfo<'_>, address: u64) -> Result<Vec<Range<usize>>, DebugError> {
    const NAMES: [&str; 3] = ["line", "column", "col"];
    let variable = debug.variable_at(address)?;
    let Some(id) = types::bare(debug, variable.and_then(|variable| variable.type_id))? else {
        return Ok(Vec::new());
    };
    let shape = debug.shape(id)?;
    let Shape::Aggregate(aggregate) = &*shape else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for member in aggregate.members.iter().filter(|member| NAMES.contains(&member.name.as_str())) {
        let size = match types::bare(debug, member.type_id)?.map(|id| debug.shape(id)).transpose()?.as_deref()
        {
            Some(Shape::Base { size, .. }) => *size,
            Some(Shape::Aggregate(number)) => number.size,
            _ => 0,
        };
        if let MemberPosition::Bit(bit) = member.place {
            found.push((bit / 8) as usize..(bit / 8 + size) as usize);
        }
    }
    Ok(found)
}

/// A text without the line at its end: `src/main.rs:17`.
fn without_line(text: &[u8]) -> &[u8] {
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let place = &text[..text.len() - digits];
    if digits > 0 && place.ends_with(b".rs:") { place } else { text }
}

struct Reader<'s, 'b, 'd> {
    side: &'s Side<'b, 'd>,
    without_lines: bool,
    said: Vec<u8>,
    /// The numbers of the lines, so that they have the order of the source.
    lines: Vec<u8>,
}

impl Reader<'_, '_, '_> {
    fn value(&mut self, address: u64, size: u64, lines: &[Range<usize>], depth: u32) {
        let build = self.side.build;
        let Some(mut bytes) = build.read(address, size).map(<[u8]>::to_vec) else { return };
        let fields = fields::of_data(build, address, size, false);
        for field in &fields {
            let at = field.offset as usize;
            let len = bytes
                .get(at + 8..at + 16)
                .map_or(0, |len| len.iter().rev().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte)));
            let erased =
                if self.lead(field, len, depth) { TEXT_LEN as usize } else { usize::from(field.len) };
            let end = bytes.len().min(at + erased);
            bytes[at..end].fill(0);
        }
        for line in lines {
            if let Some(line) = bytes.get_mut(line.clone()) {
                self.lines.extend(line.iter().rev());
                line.fill(0);
            }
        }
        self.said.extend(bytes);
    }

    /// Reads what a field leads to, if `len` behind it may be how long that is. Whether it is a text.
    fn lead(&mut self, field: &Field, len: u64, depth: u32) -> bool {
        let (side, address) = (self.side, field.address);
        let is_constant = match referent::meaning(side, field) {
            Meaning::Anonymous(..) => true,
            Meaning::Entity(id, _) => referent::is_content(side, id),
            _ => false,
        };
        let room = equivalence::extent(side, address);
        if !is_constant || len == 0 || len > room || depth > DEPTH_MAX {
            return false;
        }
        if !fields::of_data(side.build, address, len, false).is_empty() {
            self.value(address, room.min(len.saturating_mul(TEXT_LEN)), &[], depth + 1);
            return false;
        }
        let text = side.build.read(address, len).unwrap_or_default();
        self.said.extend(if self.without_lines { without_line(text) } else { text });
        self.said.push(0);
        true
    }
}
