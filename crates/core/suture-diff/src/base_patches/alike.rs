//! Which symbols of a delta are the same as symbols of earlier ones.
//!
//! Two symbols are alike if their bytes are equal and their referents are alike. References may be
//! cyclic. So all candidates start as alike, and differing pairs are removed until a fixed point is
//! reached. Equivalence of automata is found in this way (Hopcroft and Karp, "A linear algorithm
//! for testing equivalence of finite automata", 1971).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::contents::Contents;
use super::{Provided, Top, mismatch};
use crate::names;
use crate::options::Earlier;
use suture_delta::model::{
    Delta, Relocation, RelocationKind, Resolution, Section, SectionKind, Symbol, SymbolKind, Target,
};
use suture_delta::refusal::Refusal;

/// A symbol of a base patch: which patch, and the index of the symbol.
pub(super) type BaseSymbol = (usize, u32);

/// The pairs of equivalent symbols between the full delta and the base patches.
pub(super) struct EquivalentSymbols<'a> {
    full: Contents<'a>,
    below: Vec<Contents<'a>>,
    ids: HashMap<String, usize>,
    pairs: BTreeSet<(u32, BaseSymbol)>,
}

impl<'a> EquivalentSymbols<'a> {
    pub(super) fn find(
        full: &'a Delta,
        below: &'a [Earlier],
        tops: &BTreeMap<u64, Top>,
        variables: &BTreeMap<u32, BaseSymbol>,
    ) -> Self {
        let ids = below.iter().enumerate().map(|(index, earlier)| (earlier.id.to_string(), index)).collect();
        let mut alike = Self {
            full: Contents::of(full),
            below: below.iter().map(|earlier| Contents::of(&earlier.delta)).collect(),
            ids,
            pairs: variables.iter().map(|(symbol, place)| (*symbol, *place)).collect(),
        };
        alike.add_candidates(tops);
        let fixed: BTreeSet<u32> = variables.keys().copied().collect();
        loop {
            let (kept, gone): (BTreeSet<_>, BTreeSet<_>) = alike
                .pairs
                .iter()
                .copied()
                .partition(|(symbol, place)| fixed.contains(symbol) || alike.is_alike(*symbol, *place));
            alike.pairs = kept;
            if gone.is_empty() {
                return alike;
            }
        }
    }

    /// Adds all pairs of symbols with equal names and bytes. For a replaced function, only the
    /// topmost replacement is a candidate.
    fn add_candidates(&mut self, tops: &BTreeMap<u64, Top>) {
        let mut by_class: HashMap<Class, Vec<BaseSymbol>> = HashMap::new();
        for (index, contents) in self.below.iter().enumerate() {
            for (symbol, found) in (0..).zip(&contents.delta.symbols) {
                if let Some(class) = class(contents.delta, found) {
                    by_class.entry(class).or_default().push((index, symbol));
                }
            }
        }
        let full = self.full.delta;
        let running = |symbol: u32| {
            let site = full.meta.sites.iter().find(|site| site.code == symbol)?;
            Some(tops.get(&site.address).map(|top| (self.ids.get(&top.code.id).copied(), top.code.symbol)))
        };
        let mut pairs = Vec::new();
        for (symbol, found) in (0..).zip(&full.symbols) {
            let candidates = class(full, found).and_then(|class| by_class.get(&class));
            let only = running(symbol);
            for place in candidates.into_iter().flatten() {
                let runs = only.is_none_or(|top| top == Some((Some(place.0), place.1)));
                if runs && self.has_same_bytes(symbol, *place) {
                    pairs.push((symbol, *place));
                }
            }
        }
        self.pairs.extend(pairs);
    }

    fn has_same_bytes(&self, symbol: u32, (below, other): BaseSymbol) -> bool {
        let (a, b) = (self.full.piece(symbol), self.below[below].piece(other));
        a.zip(b).is_some_and(|(a, b)| (a.kind, a.size, a.data) == (b.kind, b.size, b.data))
    }

    /// Whether a symbol equals one of a base patch in bytes, relocations and unwind rules.
    pub(super) fn is_alike(&self, symbol: u32, (below, other): BaseSymbol) -> bool {
        let (a, b) = (&self.full, &self.below[below]);
        let (Some(here), Some(there)) = (a.piece(symbol), b.piece(other)) else { return false };
        let target = |x: Target, y: Target| self.is_alike_target(x, below, y);
        let (own, its) = (a.rules(symbol), b.rules(other));
        self.has_same_bytes(symbol, (below, other))
            && relocations(&here.relocations, &there.relocations, &target)
            && own.len() == its.len()
            && own.iter().zip(its).all(|(x, y)| x.is_alike(y, &target))
    }

    fn is_alike_target(&self, here: Target, below: usize, there: Target) -> bool {
        let resolution =
            |index: u32| self.below[below].delta.references.get(index as usize).map(|r| &r.resolution);
        match (here, there) {
            (Target::Symbol(here), Target::Symbol(there)) => self.pairs.contains(&(here, (below, there))),
            (Target::Symbol(here), Target::Reference(there)) => match resolution(there) {
                Some(Resolution::Patch { id, symbol }) => {
                    self.ids.get(id).is_some_and(|index| self.pairs.contains(&(here, (*index, *symbol))))
                }
                _ => false,
            },
            (Target::Reference(here), Target::Reference(there)) => {
                let here = self.full.delta.references.get(here as usize).map(|r| &r.resolution);
                match (here, resolution(there)) {
                    (Some(Resolution::Chosen { by: here }), Some(Resolution::Chosen { by: there })) => {
                        self.is_alike_target(*here, below, *there)
                    }
                    (here, there) => here == there,
                }
            }
            (Target::Reference(_), Target::Symbol(_)) => false,
        }
    }

    /// Name of a symbol, its size in a base patch and its size now.
    pub(super) fn sizes(&self, symbol: u32, (below, other): BaseSymbol) -> (&str, u64, u64) {
        let at = |contents: &Contents<'a>, index: u32| contents.delta.symbols.get(index as usize);
        let size = |symbol: Option<&Symbol>| symbol.map_or(0, |symbol| symbol.size);
        let (now, before) = (at(&self.full, symbol), at(&self.below[below], other));
        (now.map_or("", |symbol| symbol.name.as_str()), size(before), size(now))
    }

    /// The newest base patch symbol that is equivalent to `symbol`.
    pub(super) fn provided(&self, symbol: u32) -> Option<Provided> {
        let places = self.pairs.range((symbol, (0, 0))..=(symbol, (usize::MAX, u32::MAX)));
        let (_, (below, symbol)) =
            places.max_by_key(|(_, (below, symbol))| (*below, std::cmp::Reverse(*symbol)))?;
        let id = self.ids.iter().find(|(_, index)| *index == below).map(|(id, _)| id.clone())?;
        Some(Provided { id, symbol: *symbol })
    }

    /// Addresses of old objects that already hold their new content, written by the last base patch
    /// that overwrote them.
    pub(super) fn settled_overwrites(&self) -> impl Iterator<Item = u64> {
        self.full
            .delta
            .meta
            .overwrites
            .iter()
            .filter(|object| {
                let earlier = self.below.iter().enumerate().rev().find_map(|(index, contents)| {
                    let same = contents
                        .delta
                        .meta
                        .overwrites
                        .iter()
                        .find(|other| other.address == object.address)?;
                    Some((index, same.content))
                });
                earlier.is_some_and(|place| self.is_alike(object.content, place))
            })
            .map(|object| object.address)
    }

    /// Refuses changed functions that a base patch added and whose address is taken.
    pub(super) fn changed_behind_pointers(&self) -> Vec<Refusal> {
        let full = self.full.delta;
        let replaced: BTreeSet<u32> = full.meta.sites.iter().map(|site| site.code).collect();
        let mut refusals = Vec::new();
        for (symbol, found) in (0..).zip(&full.symbols) {
            let is_new = found.kind == SymbolKind::Function && !replaced.contains(&symbol);
            if !is_new || self.provided(symbol).is_some() {
                continue;
            }
            let Some(class) = class(full, found) else { continue };
            let taken = self.below.iter().enumerate().find(|(index, contents)| {
                (0..).zip(&contents.delta.symbols).any(|(other, candidate)| {
                    self::class(contents.delta, candidate).as_ref() == Some(&class)
                        && self.is_address_taken((*index, other))
                })
            });
            if let Some((index, _)) = taken {
                let id = self.ids.iter().find(|(_, other)| **other == index).map_or("", |(id, _)| id);
                let message = format!(
                    "patch {id} added it and takes its address, so the process holds pointers to it, and it changed"
                );
                let help = "revert that patch first, or leave the function as it is and write a new one";
                refusals.push(mismatch(&found.name, message, help));
            }
        }
        refusals
    }

    /// Whether any base patch takes the address of this function, rather than calling it.
    fn is_address_taken(&self, (of, function): BaseSymbol) -> bool {
        self.below.iter().enumerate().any(|(index, contents)| {
            let is_it = |target: Target| match target {
                Target::Symbol(symbol) => (index, symbol) == (of, function),
                Target::Reference(reference) => {
                    let found = contents.delta.references.get(reference as usize).map(|r| &r.resolution);
                    matches!(found, Some(Resolution::Patch { id, symbol })
                        if *symbol == function && self.ids.get(id) == Some(&of))
                }
            };
            contents.delta.sections.iter().any(|section| {
                let speaks_of = section.relocations.iter().filter(|relocation| is_it(relocation.target));
                speaks_of.into_iter().any(|relocation| takes_address(section, relocation))
            })
        })
    }
}

/// Whether two relocation lists are equivalent. `alike` compares their targets.
pub(super) fn relocations(
    a: &[Relocation],
    b: &[Relocation],
    alike: &dyn Fn(Target, Target) -> bool,
) -> bool {
    let same = |(x, y): (&Relocation, &Relocation)| {
        (x.offset, x.kind, x.addend) == (y.offset, y.kind, y.addend) && alike(x.target, y.target)
    };
    a.len() == b.len() && a.iter().zip(b).all(same)
}

/// The section kind and name key that equivalent symbols must share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Class {
    kind: SectionKind,
    key: names::Key,
}

/// The class of a symbol, or `None` for symbols private to one delta, such as trampolines.
pub(super) fn class(delta: &Delta, symbol: &Symbol) -> Option<Class> {
    let kind = delta.sections.get(symbol.section as usize)?.kind;
    let own =
        ["suture_stub.", "suture_old.", "suture_enter."].iter().any(|prefix| symbol.name.starts_with(prefix));
    if own || matches!(kind, SectionKind::Template | SectionKind::Frames) {
        return None;
    }
    // A variable moves from `.bss` to `.data` when it gains an initialiser.
    let kind = if kind == SectionKind::Bss { SectionKind::Data } else { kind };
    Some(Class { kind, key: names::key(&symbol.name) })
}

/// Whether a relocation takes an address: it is neither in a direct branch nor in unwind rules.
fn takes_address(section: &Section, relocation: &Relocation) -> bool {
    let at = relocation.offset as usize;
    let before = |back: usize| at.checked_sub(back).and_then(|at| section.data.get(at)).copied();
    let is_branch = matches!(before(1), Some(0xe8 | 0xe9))
        || (before(2) == Some(0x0f) && matches!(before(1), Some(0x80..=0x8f)));
    let in_rules = section.kind == SectionKind::Frames;
    !(in_rules || section.kind == SectionKind::Text && relocation.kind == RelocationKind::Pc32 && is_branch)
}
