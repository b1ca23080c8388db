//! Checks that a build with the build-id of a delta's new build has the delta's code and data.
//!
//! A build-id is only a label. The delta has the fixed functions with gaps for addresses, so all
//! other bytes must be equal, and the gaps must lead to the same constants.

use std::collections::BTreeMap;

use suture_delta::model::{Delta, Relocation, RelocationKind, Symbol, Target};
use suture_elf::{Build, Slot};
use suture_process::TargetProcess;

use super::code;
use crate::engine::live::findings::Findings;

/// How the symbols of unnamed constants begin.
const CONSTANT: &str = ".Lconstant.";

/// Whether a build has one part of a fix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proof {
    Absent,
    Open(&'static str),
    Present,
}

const REWRITTEN: Proof = Proof::Open("the delta has no plain copy of this function");

/// Checks each module that claims the fix of one of `deltas`.
pub(super) fn compare(target: &TargetProcess, deltas: &BTreeMap<String, Delta>, found: &mut Findings) {
    for (id, delta) in deltas.iter().filter(|(_, delta)| delta.meta.new.build_id != delta.meta.old.build_id) {
        for module in target.copies(&delta.meta.new.build_id) {
            let claim = format!("{} has the build-id of the fix in patch {id:.12}", module.name);
            let proofs = code::read_file(target, module)
                .and_then(|file| Ok(proofs(delta, &Build::parse(&file).map_err(std::io::Error::other)?)));
            let proofs =
                proofs.map_err(|why| found.unchecked.push(format!("{claim}, but can't be read: {why}")));
            for (name, proof) in proofs.unwrap_or_default() {
                match proof {
                    Proof::Present => {}
                    Proof::Absent => found.drift.push(format!("{claim}, but not the fixed {name}")),
                    Proof::Open(why) => found.unchecked.push(format!("{claim}, but {why}: {name}")),
                }
            }
        }
    }
}

/// The proof for each function and object of a fix, by name.
pub(super) fn proofs<'d>(delta: &'d Delta, build: &Build<'_>) -> Vec<(&'d str, Proof)> {
    let report = &delta.meta.report;
    let changed = report.changed.iter().map(|f| (&f.name, &f.symbol, f.old_size, f.new_size));
    let new = report.new.iter().map(|f| (&f.name, &f.symbol, 0, f.size));
    let functions = changed.chain(new).map(|(name, symbol, old_size, size)| {
        (name.as_str(), function(delta, build, symbol, (old_size, size)).unwrap_or(REWRITTEN))
    });
    let objects = delta.meta.overwrites.iter().map(|object| {
        let piece = delta.symbols.get(object.content as usize).and_then(|own| Piece::of(delta, own));
        let change =
            report.data.iter().find(|change| change.name == object.name && change.new_size == object.size);
        let proof = piece.zip(change).and_then(|(piece, change)| piece.object(build, &change.symbol));
        (object.name.as_str(), proof.unwrap_or(Proof::Open("this object can't be compared")))
    });
    functions.chain(objects).collect()
}

/// Whether `build` has the content that a constant has without the fix.
pub(super) fn has_old_constant(delta: &Delta, build: &Build<'_>, name: &str) -> bool {
    let old = || {
        let object = delta.meta.overwrites.iter().find(|object| object.name == name)?;
        let change = delta.meta.report.data.iter().find(|change| change.name == name)?;
        let content = delta.symbols.get(object.expected.as_ref()?.content as usize)?;
        Piece::of(delta, content)?.object(build, &change.symbol)
    };
    old() == Some(Proof::Present)
}

/// The weakest proof among a function and its cold parts. The sizes include those.
fn function(delta: &Delta, build: &Build<'_>, symbol: &str, (old_size, size): (u64, u64)) -> Option<Proof> {
    let parts = || delta.symbols.iter().filter(|own| is_part(&own.name, symbol));
    if parts().map(|part| part.size).sum::<u64>() != size {
        return None;
    }
    let proof = |part| {
        Piece::of(delta, part).map_or(REWRITTEN, |piece| piece.code(build, &part.name, old_size == size))
    };
    parts().map(proof).min()
}

/// Whether the symbol `name` is `function` or a cold part of it.
pub(super) fn is_part(name: &str, function: &str) -> bool {
    name.strip_prefix(function).is_some_and(|rest| rest.is_empty() || rest.starts_with(".cold"))
}

/// A function or object of a delta.
struct Piece<'d> {
    delta: &'d Delta,
    /// `None` in the gaps.
    bytes: Vec<Option<u8>>,
    /// With offsets from the first byte.
    gaps: Vec<Relocation>,
}

impl<'d> Piece<'d> {
    fn of(delta: &'d Delta, symbol: &Symbol) -> Option<Self> {
        let section = delta.sections.get(symbol.section as usize)?;
        let data = section.data.get(symbol.offset as usize..)?.get(..symbol.size as usize)?;
        let mut bytes: Vec<_> = data.iter().copied().map(Some).collect();
        let moved =
            |gap: &Relocation| Some(Relocation { offset: gap.offset.checked_sub(symbol.offset)?, ..*gap });
        let gaps: Vec<_> =
            section.relocations.iter().filter_map(moved).filter(|gap| gap.offset < symbol.size).collect();
        for gap in &gaps {
            let is_short = matches!(
                gap.kind,
                RelocationKind::Abs32 | RelocationKind::Abs32Signed | RelocationKind::Pc32
            );
            bytes[gap.offset as usize..].get_mut(..if is_short { 4 } else { 8 })?.fill(None);
        }
        (!bytes.is_empty()).then_some(Self { delta, bytes, gaps })
    }

    fn code(&self, build: &Build<'_>, symbol: &str, has_old_size: bool) -> Proof {
        let named = addresses(build, symbol);
        let places = if named.is_empty() { self.search(build) } else { named };
        let is_here = |address: &u64| self.is_at(build, *address) && self.has_constants(build, *address);
        match places.into_iter().find(is_here) {
            // In the larger code models, the delta has distances of the old build in place of gaps.
            None if self.delta.offset_table().is_some() => REWRITTEN,
            // In Go, it may load the address of an itab that the build names directly.
            None if self
                .delta
                .meta
                .kind
                .go()
                .into_iter()
                .flat_map(|go| &go.itabs)
                .any(|itab| !itab.uses.is_empty()) =>
            {
                REWRITTEN
            }
            None => Proof::Absent,
            // The old function may differ only in what its gaps lead to.
            Some(address) if has_old_size && !self.has_names(build, address) => {
                Proof::Open("its symbols don't show what this function refers to")
            }
            Some(_) => Proof::Present,
        }
    }

    fn object(&self, build: &Build<'_>, symbol: &str) -> Option<Proof> {
        let places = addresses(build, symbol);
        build.read(*places.first()?, 1)?;
        if places.into_iter().any(|address| self.is_at(build, address)) {
            return self.gaps.is_empty().then_some(Proof::Present);
        }
        Some(Proof::Absent)
    }

    /// The places with these bytes, for a stripped build.
    fn search(&self, build: &Build<'_>) -> Vec<u64> {
        let sections =
            build.sections().iter().filter(|section| section.is_loaded() && !section.is_writable());
        let places =
            sections.flat_map(|section| section.data.windows(self.bytes.len()).zip(section.address..));
        places.filter(|(bytes, _)| self.matches(bytes)).map(|(_, address)| address).collect()
    }

    fn matches(&self, bytes: &[u8]) -> bool {
        self.bytes.iter().zip(bytes).all(|(wanted, found)| wanted.is_none_or(|wanted| wanted == *found))
    }

    fn is_at(&self, build: &Build<'_>, address: u64) -> bool {
        build.read(address, self.bytes.len() as u64).is_some_and(|bytes| self.matches(bytes))
    }

    /// The constant of the delta that a gap leads to.
    fn constant(&self, gap: &Relocation) -> Option<Self> {
        let Target::Symbol(index) = gap.target else { return None };
        let symbol = self.delta.symbols.get(index as usize)?;
        let is_named =
            self.delta.meta.report.data.iter().any(|data| data.symbol == symbol.name && !data.writable);
        (is_named || symbol.name.starts_with(CONSTANT)).then(|| Self::of(self.delta, symbol))?
    }

    fn has_constants(&self, build: &Build<'_>, address: u64) -> bool {
        let mut constants =
            self.gaps.iter().filter_map(|gap| self.constant(gap).zip(referent(build, address, gap)));
        constants.all(|(constant, place)| constant.is_at(build, place))
    }

    /// Whether all other gaps lead to something with the name that the delta gives.
    fn has_names(&self, build: &Build<'_>, address: u64) -> bool {
        self.gaps.iter().all(|gap| {
            let name = match gap.target {
                Target::Symbol(index) => self.delta.symbols.get(index as usize).map(|symbol| &symbol.name),
                Target::Reference(index) => {
                    self.delta.references.get(index as usize).map(|other| &other.name)
                }
            };
            let Some((name, place)) = name.zip(referent(build, address, gap)) else { return false };
            let name = unversioned(name);
            let slot = build.slot(build.stub(place).unwrap_or(place));
            self.constant(gap).is_some()
                || matches!(slot, Some(Slot::Import(import, ..)) if import.name == name)
                || addresses(build, name).contains(&place)
        })
    }
}

fn unversioned(name: &str) -> &str {
    name.split_once('@').map_or(name, |(name, _)| name)
}

pub(super) fn addresses(build: &Build<'_>, name: &str) -> Vec<u64> {
    let defined =
        build.symbols().iter().chain(build.dynamic_symbols()).filter(|symbol| symbol.section.is_some());
    defined.filter(|symbol| unversioned(symbol.name) == name).map(|symbol| symbol.address).collect()
}

/// Where a gap of 32 bits leads in the code at `address`.
fn referent(build: &Build<'_>, address: u64, gap: &Relocation) -> Option<u64> {
    let place = address.wrapping_add(gap.offset);
    let value =
        i64::from(i32::from_le_bytes(build.read(place, 4)?.try_into().ok()?)).wrapping_sub(gap.addend);
    match gap.kind {
        RelocationKind::Pc32 => Some(place.wrapping_add_signed(value)),
        RelocationKind::Abs32 | RelocationKind::Abs32Signed => Some(value as u64),
        RelocationKind::Abs64
        | RelocationKind::Pc64
        | RelocationKind::OffsetTable64
        | RelocationKind::Module32 => None,
    }
}
