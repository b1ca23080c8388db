//! Matches per-callsite static variables by their metadata.
//!
//! Some macros, such as the events and spans of `tracing`, emit a same-named static at each use.
//! Each has a metadata constant (file, line, fields) that points back to it, for a run-time
//! registry. The statics are matched by that metadata, ignoring line numbers. If the metadata or
//! the number of its uses changed, the callsite is new. It starts from its initial value and
//! registers itself on first use. One that has only moved keeps its old line: any thread may be reading
//! its metadata, and nobody can compute which.

use std::collections::BTreeMap;
use std::ops::Range;

use suture_elf::debug::{DebugError, DebugInfo, MemberPosition, Shape};

use crate::debug_pair::Debug;
use crate::equivalence;
use crate::fields::{self, Field};
use crate::names;
use crate::options::Options;
use crate::pairs::{Ambiguity, Pairs};
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};
use crate::types;

/// Maximum nesting of constants that is read.
const DEPTH_MAX: u32 = 4;
/// The size of a `&str`: pointer and length.
const TEXT_LEN: u64 = 16;

/// A variable with the constants that describe it.
struct Described {
    id: EntityId,
    constants: Vec<EntityId>,
}

type Groups<'s> = BTreeMap<&'s str, Vec<Described>>;

/// Pairs callsites with equal metadata, and unpairs all others.
pub(super) fn join(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    options: &Options,
    pairs: &mut Pairs,
) {
    let overwrites = || options.below.iter().flat_map(|earlier| &earlier.delta.meta.overwrites);
    let (mut befores, afters) = (groups(old), groups(new));
    for (name, after) in afters {
        let before = befores.remove(name).unwrap_or_default();
        let is_as_before = before.len() == after.len()
            && after.iter().all(|new_one| {
                let partner = pairs.old_of(new_one.id);
                let old_one = before.iter().find(|old_one| Some(old_one.id) == partner);
                old_one.is_some_and(|old_one| {
                    read(old, old_one, None).fingerprint == read(new, new_one, None).fingerprint
                })
            });
        // Their names may be ambiguous, but their metadata isn't.
        pairs.ambiguities.retain(|ambiguity| {
            !matches!(ambiguity, Ambiguity::Numbers { news, .. } if news.iter().all(|id| after.iter().any(|one| one.id == *id)))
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
        let mut olds = by_fingerprint(old, debug.old, before);
        for (fingerprint, news) in by_fingerprint(new, debug.new, after) {
            let olds = olds.remove(&fingerprint).filter(|olds| olds.len() == news.len());
            for (old_one, new_one) in olds.iter().flatten().zip(&news) {
                pairs.join(old_one.id, new_one.id);
                for (was, is) in old_one.constants.iter().zip(&new_one.constants) {
                    pairs.join(*was, *is);
                    // A base patch of an earlier release may have given it another line.
                    if overwrites().all(|object| object.address != old.entity(*was).address) {
                        pairs.shifted.insert(*is, texts(new, *is));
                    }
                }
            }
            if olds.is_none() {
                pairs.begin_anew.extend(news.iter().map(|one| one.id));
            }
        }
    }
}

/// Unpairs a variable and its constants.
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

/// Whether a variable is such a static, and so may start from its initial value.
pub(crate) fn is_one(side: &Side<'_, '_>, variable: EntityId) -> bool {
    names::is_rust(side.entity(variable).name) && !constants(side, variable).is_empty()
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

/// The constants that are declared in the initial value of a variable, are referred to there, and
/// lead back to it.
fn constants(side: &Side<'_, '_>, variable: EntityId) -> Vec<EntityId> {
    let base = &side.entity(variable).key.base;
    let objects = |of: EntityId| {
        let fields = side.fields(of);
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

/// Groups callsites by fingerprint, in source order.
fn by_fingerprint(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    group: Vec<Described>,
) -> BTreeMap<Vec<u8>, Vec<Described>> {
    let mut read: Vec<_> = group
        .into_iter()
        .map(|one| {
            let Reader { fingerprint, lines, .. } = read(side, &one, debug);
            (lines, fingerprint, one)
        })
        .collect();
    read.sort_by(|(x, ..), (y, ..)| x.cmp(y));
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (_, fingerprint, one) in read {
        found.entry(fingerprint).or_default().push(one);
    }
    found
}

/// Fingerprints a variable, its constants and their strings. With `debug`, line numbers are left
/// out.
fn read<'s, 'b, 'd>(
    side: &'s Side<'b, 'd>,
    one: &Described,
    debug: Option<&DebugInfo<'_>>,
) -> Reader<'s, 'b, 'd> {
    let mut reader =
        Reader { side, without_lines: debug.is_some(), fingerprint: Vec::new(), lines: Vec::new() };
    for id in one.constants.iter().copied().chain([one.id]) {
        let entity = side.entity(id);
        let lines = debug.and_then(|debug| lines(debug, entity.address).ok()).unwrap_or_default();
        reader.value(entity.address, entity.size, &lines, 0);
    }
    reader
}

/// The offsets of the fields whose texts are part of a constant's fingerprint.
fn texts(side: &Side<'_, '_>, constant: EntityId) -> Vec<u32> {
    let mut reader = Reader { side, without_lines: true, fingerprint: Vec::new(), lines: Vec::new() };
    let entity = side.entity(constant);
    reader.value(entity.address, entity.size, &[], 0)
}

/// The byte ranges of the line and column members of the value at `address`.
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
    fingerprint: Vec<u8>,
    /// The line numbers, big-endian, for sorting in source order.
    lines: Vec<u8>,
}

impl Reader<'_, '_, '_> {
    /// Adds a value to the fingerprint, and returns the offsets of its texts.
    fn value(&mut self, address: u64, size: u64, lines: &[Range<usize>], depth: u32) -> Vec<u32> {
        let (build, mut texts) = (self.side.build, Vec::new());
        let Some(mut bytes) = build.read(address, size).map(<[u8]>::to_vec) else { return texts };
        let fields = fields::of_data(build, address, size, false);
        for field in &fields {
            let at = field.offset as usize;
            let len = bytes
                .get(at + 8..at + 16)
                .map_or(0, |len| len.iter().rev().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte)));
            let is_text = self.lead(field, len, depth);
            texts.extend(is_text.then_some(field.offset));
            let erased = if is_text { TEXT_LEN as usize } else { usize::from(field.len) };
            let end = bytes.len().min(at + erased);
            bytes[at..end].fill(0);
        }
        for line in lines {
            if let Some(line) = bytes.get_mut(line.clone()) {
                self.lines.extend(line.iter().rev());
                line.fill(0);
            }
        }
        self.fingerprint.extend(bytes);
        texts
    }

    /// Adds a field's referent to the fingerprint if `len`, the next word, is a plausible length.
    /// Returns whether the referent is a string.
    fn lead(&mut self, field: &Field, len: u64, depth: u32) -> bool {
        let (side, address) = (self.side, field.address);
        let is_constant = match referent::meaning(side, field) {
            Meaning::Anonymous(..) => true,
            Meaning::Entity(id, _) => side.is_content(id),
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
        let place = without_line(text);
        if self.without_lines && (place.ends_with(b".rs:") || place.ends_with(b".rs")) {
            self.fingerprint.extend(equivalence::without_versions(place).flatten());
        } else {
            self.fingerprint.extend(text);
        }
        self.fingerprint.push(0);
        true
    }
}
