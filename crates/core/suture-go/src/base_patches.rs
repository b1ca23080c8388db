//! Stacked patches: takes what base patches have done out of the changes.
//!
//! The delta with all fixes is compared with theirs. The variables and types that they have added stay where they are,
//! since the process has values of them. Their functions are never called by new code, which brings its own copies.

mod alike;

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};
use suture_delta::Delta;
use suture_delta::go::BaseCode;
use suture_delta::model::{Hooks, SymbolKind, Target};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::{DataAction, Earlier, Options};

use crate::analysis::Link;
use crate::changes::escapes::Uses;
use crate::changes::{Changes, InBase, Running};
use crate::descriptor::Descriptor;
use crate::link_map::{Id, Kind};
use crate::program::{Program, refusal};
use crate::{arch, hooks, names};
use alike::{Identity, Piece, Place};

const REPLACE: &str = "make the delta without --base, and apply it with --replace";

/// The delta with all fixes beside the base patches.
struct Stack<'s> {
    full: &'s Delta,
    /// The symbol of `full` for each one of the new build.
    placed: &'s FxHashMap<Id, u32>,
    below: &'s [Earlier],
    /// The symbols of the base patches by their names, oldest first. A closure has that of its function.
    named: FxHashMap<&'s str, Vec<Place>>,
    alike: FxHashMap<(u32, Place), bool>,
    identities: FxHashMap<u32, Identity>,
}

/// Leaves the changes that the base patches lack. `full` has all.
pub(crate) fn subtract(
    changes: &mut Changes<'_, '_>,
    full: &Delta,
    placed: &FxHashMap<Id, u32>,
    options: &Options,
) {
    let (old, new) = (changes.process, changes.pairs.new);
    let stack = Stack::new(new, full, placed, &options.below);
    changes.refusals = suture_diff::base_patches::undone(full, stack.below);
    changes.refusals.extend(stack.changed_layouts());
    if changes.refusals.is_empty() {
        stack.provide(changes, options);
    }
    let outdated =
        if changes.refusals.is_empty() { stack.find_old_code(changes, options) } else { Vec::new() };
    let mut running = FxHashMap::default();
    for (base, earlier) in stack.below.iter().enumerate() {
        running.extend(earlier.delta.meta.sites.iter().map(|site| (site.address, (base, site.code))));
        changes.base.jumps.extend(earlier.delta.meta.sites.iter().map(|site| site.jump_address));
    }
    let runs = |(before, after, _): &mut (Id, Id, bool)| {
        running.get(&old.symbol(*before).address).is_some_and(|place| stack.is_alike(*after, *place))
    };
    let done: FxHashSet<Id> = changes.replaced.extract_if(.., runs).map(|(before, ..)| before).collect();
    changes.old_code.retain(|(id, _)| !done.contains(id));
    changes
        .overwritten
        .retain(|(before, after)| !stack.has_content(old.symbol(*before).address, new, *after));
    for (kind, hook) in changes.hooks.iter_mut().enumerate() {
        let earlier = stack
            .below
            .iter()
            .enumerate()
            .filter_map(|(base, own)| Some((base, listed(own.delta.meta.hooks)[kind]?)));
        hook.take_if(|id| earlier.clone().any(|place| stack.is_alike(*id, place)));
    }
    for id in changes.compare_with_base(&outdated, options) {
        let name = new.symbol(id).name;
        let copies = stack
            .pieces()
            .filter(|(_, piece)| piece.symbol.kind == SymbolKind::Function && piece.symbol.name == name);
        changes.base.awaited.extend(copies.map(|(place, piece)| (stack.in_base(place), piece.symbol.size)));
    }
    changes.base.ids = stack.below.iter().map(|earlier| earlier.id.to_string()).collect();
    changes.base.running =
        running.into_iter().map(|(address, place)| (address, stack.in_base(place))).collect();
    if changes.refusals.is_empty() && changes.replaced.is_empty() && changes.overwritten.is_empty() {
        let help = "check that the new build has the fixed source, and that the program links the fixed code";
        changes.refusals.push(refusal(
            "",
            RefusalCode::NoDifference,
            "the base patches already contain all changes",
            help,
        ));
    }
}

fn listed(hooks: Hooks) -> [Option<u32>; 4] {
    [hooks.pre_apply, hooks.post_apply, hooks.pre_revert, hooks.post_revert]
}

impl<'s> Stack<'s> {
    fn new(
        new: &Program<'_, '_>,
        full: &'s Delta,
        placed: &'s FxHashMap<Id, u32>,
        below: &'s [Earlier],
    ) -> Self {
        let mut named = FxHashMap::<_, Vec<_>>::default();
        for (base, earlier) in below.iter().enumerate() {
            for (index, symbol) in (0..).zip(&earlier.delta.symbols) {
                named.entry(family(symbol)).or_default().push((base, index));
            }
        }
        let (mut candidates, mut identities) = (Vec::new(), FxHashMap::default());
        for (symbol, index) in placed.iter().map(|(id, index)| (new.symbol(*id), *index)) {
            let identity = match symbol.kind {
                Kind::Function => Identity::Content,
                Kind::Variable if symbol.is_named => Identity::Name,
                Kind::Type if symbol.is_named => Identity::Type,
                Kind::Itab if symbol.is_named => Identity::Itab,
                _ => continue,
            };
            identities.insert(index, identity);
            let namesakes = named.get(family(&full.symbols[index as usize])).into_iter().flatten();
            candidates.extend(namesakes.map(|place| (index, *place)));
        }
        let identity = |index| identities.get(&index).copied().unwrap_or(Identity::Content);
        let alike = alike::find(full, below, candidates, identity);
        Self { full, placed, below, named, alike, identities }
    }

    fn is_alike(&self, id: Id, place: Place) -> bool {
        self.placed.get(&id).is_some_and(|index| self.alike.get(&(*index, place)) == Some(&true))
    }

    fn in_base(&self, (base, symbol): Place) -> InBase {
        let Earlier { id, delta } = &self.below[base];
        InBase { id: id.to_string(), symbol, name: delta.symbols[symbol as usize].name.clone() }
    }

    /// Also a type without a descriptor has live values.
    fn changed_layouts(&self) -> Vec<Refusal> {
        let now = self.full.meta.kind.go().into_iter().flat_map(|go| &go.added);
        let changed = now.filter_map(|(name, layout)| {
            let was_other = |earlier: &&Earlier| {
                earlier
                    .delta
                    .meta
                    .kind
                    .go()
                    .and_then(|go| go.added.get(name))
                    .is_some_and(|was| was != layout)
            };
            let message = format!(
                "patch {} has added it with another type or layout",
                self.below.iter().find(was_other)?.id
            );
            Some(refusal(name, RefusalCode::TypeLayoutChanged, &message, REPLACE))
        });
        changed.collect()
    }

    fn provide(&self, changes: &mut Changes<'_, '_>, options: &Options) {
        let new = changes.pairs.new;
        for (id, index) in self.placed.iter().collect::<BTreeMap<_, _>>() {
            let (symbol, own) = (new.symbol(*id), &self.full.symbols[*index as usize]);
            let is_shared = symbol.is_named && matches!(symbol.kind, Kind::Variable | Kind::Type);
            let Some(place @ &(base, other)) =
                self.named.get(own.name.as_str()).and_then(|all| all.first()).filter(|_| is_shared)
            else {
                continue;
            };
            let (name, patch) = (symbol.name, &self.below[base]);
            let is_kept = options.data.get(name) == Some(&DataAction::Keep)
                && patch.delta.symbols[other as usize].size == own.size;
            if self.is_alike(*id, *place) || is_kept {
                changes.base.provided.insert(*id, self.in_base(*place));
            } else if symbol.kind == Kind::Variable {
                let message = format!("patch {} has added it with another initial value", patch.id);
                let help = format!("say --data '{name}=keep' if the live value may stay, or {REPLACE}");
                changes.refusals.push(refusal(name, RefusalCode::InitialiserChanged, &message, &help));
            } else {
                let message =
                    format!("patch {} has added it, and it or one of its methods has changed", patch.id);
                changes.refusals.push(refusal(
                    names::of_type(name),
                    RefusalCode::StackMismatch,
                    &message,
                    REPLACE,
                ));
            }
        }
    }

    /// Whether the last base patch that overwrites a variable gives it the value of the new build.
    fn has_content(&self, address: u64, new: &Program<'_, '_>, id: Id) -> bool {
        let mut contents = self.below.iter().rev().filter_map(|Earlier { delta, .. }| {
            Piece::of(delta, delta.meta.overwrites.iter().find(|own| own.address == address)?.content)
        });
        let wanted = new.bytes(new.symbol(id)).iter().chain(std::iter::repeat(&0));
        contents.next().is_some_and(|content| content.bytes.iter().zip(wanted).all(|(was, is)| was == is))
    }

    /// The references of a function of a base patch, as far as the new build has their targets.
    fn links(&self, new: &Program<'_, '_>, successor: Id, base: usize, piece: &Piece<'_>) -> Vec<Link> {
        let used = || new.symbol(successor).references.iter().map(|reference| reference.target);
        let is_data = |id: &Id| {
            let symbol = new.symbol(*id);
            !symbol.is_named && symbol.kind != Kind::Function && !names::is_function_value(symbol.name)
        };
        let pair = |id: Id, target| {
            let (index, place) = (*self.placed.get(&id)?, alike::place_of(self.below, base, target)?);
            let size = self.below[place.0].delta.symbols.get(place.1 as usize)?.size;
            (self.full.symbols[index as usize].size == size).then_some((index, place))
        };
        let pairs = piece
            .fields()
            .flat_map(|(_, target)| used().filter(is_data).filter_map(move |id| pair(id, target)));
        let identity = |index| self.identities.get(&index).copied().unwrap_or(Identity::Content);
        let alike = alike::find(self.full, self.below, pairs.collect(), identity);
        let counterpart = |target: Target| {
            let name = piece.name_of(target);
            let is_same = |id: &Id| match pair(*id, target) {
                Some(pair) if is_data(id) => alike.get(&pair) == Some(&true),
                None if is_data(id) && matches!(target, Target::Symbol(_)) => false,
                _ => new.symbol(*id).name == name,
            };
            used().find(is_same).or_else(|| new.find(name, false)).or_else(|| new.find(name, true))
        };
        piece.links().filter_map(|(at, target, addend)| Some((at, counterpart(target)?, addend))).collect()
    }

    /// Returns the last version of each function that the new build changes again.
    fn find_old_code(&self, changes: &mut Changes<'_, '_>, options: &Options) -> Vec<Running> {
        let new = changes.pairs.new;
        let current: FxHashSet<Place> =
            self.alike.iter().filter(|(_, is_alike)| **is_alike).map(|((_, place), _)| *place).collect();
        let of_hooks: Vec<_> =
            self.named.keys().filter_map(|name| name.strip_suffix(&hooks::RUNNER[1..])).collect();
        let functions: FxHashMap<&str, Id> = self
            .placed
            .iter()
            .map(|(id, index)| (self.full.symbols[*index as usize].name.as_str(), *id))
            .collect();
        let mut outdated = BTreeMap::new();
        let (values, closures) = self.addresses_taken(changes.pairs.old);
        for (place, piece) in self
            .pieces()
            .filter(|(place, own)| own.symbol.kind == SymbolKind::Function && !current.contains(place))
        {
            let name = piece.symbol.name.as_str();
            if of_hooks.iter().chain(&["suture."]).any(|start| name.starts_with(start)) {
                continue;
            }
            if values.contains(&place) && !options.ignored_symbols.contains(name) {
                let message = format!(
                    "patch {} has added it, the process may keep it as a value, and it has changed",
                    self.below[place.0].id
                );
                let help =
                    format!("{REPLACE}; if no such value outlives a call, say --ignore-symbol '{name}'");
                changes.refusals.push(refusal(name, RefusalCode::StackMismatch, &message, &help));
            }
            let successor = functions.get(name).filter(|id| new.symbol(**id).kind == Kind::Function);
            let closure_size = closures.get(&place).copied().unwrap_or(0);
            if let Some((id, after)) =
                successor.and_then(|id| Some((id, Piece::of(self.full, self.placed[id])?)))
            {
                let (was, is) = (uses(&piece), uses(&after));
                changes
                    .base
                    .awaited
                    .extend(was.keeps_more_than(&is).then(|| (self.in_base(place), piece.symbol.size)));
                // A later base patch may already have this version.
                if !current.iter().any(|other| other.0 > place.0 && self.is_alike(*id, *other)) {
                    let plain = piece.clone().without_slots();
                    let links = self.links(new, *id, place.0, &plain);
                    outdated.insert(
                        *id,
                        Running { id: *id, code: plain.bytes, links, is_counted: closure_size > 0 },
                    );
                }
                if is.keeps_more_than(&was) {
                    changes.awaited[1].entry(*id).or_default().parts.clear();
                }
            }
            let code = BaseCode { name: name.to_owned(), start: (), len: piece.symbol.size, closure_size };
            changes.base.old_code.push((self.in_base(place), code));
        }
        outdated.into_values().collect()
    }

    fn pieces(&self) -> impl Iterator<Item = (Place, Piece<'s>)> {
        self.below.iter().enumerate().flat_map(|(base, Earlier { delta, .. })| {
            (0..delta.symbols.len() as u32)
                .filter_map(move |index| Some(((base, index), Piece::of(delta, index)?)))
        })
    }

    /// The functions that data of base patches lead to, and the most bytes that a closure of each has on the heap.
    fn addresses_taken(&self, old: &Program<'_, '_>) -> (FxHashSet<Place>, FxHashMap<Place, u64>) {
        let (mut values, mut closures) = (FxHashSet::default(), FxHashMap::default());
        for ((base, _), piece) in self.pieces() {
            let place = |target| alike::place_of(self.below, base, target);
            if piece.symbol.kind != SymbolKind::Function {
                // A jump table is as old as its function.
                let is_table =
                    names::is_numbered_data(&piece.symbol.name) && piece.symbol.name.contains(".jump");
                values.extend(piece.fields().filter(|_| !is_table).filter_map(|(_, target)| place(target)));
                continue;
            }
            let size = |target: Target| match place(target) {
                Some((base, index)) => {
                    Some(u64::from_le_bytes(*Piece::of(&self.below[base].delta, index)?.bytes.first_chunk()?))
                }
                None => Some(Descriptor::of(old, old.find(piece.name_of(target), false)?).size()),
            };
            let types = piece
                .fields()
                .map(|(_, target)| target)
                .filter(|own| names::is_closure_type(piece.name_of(*own)));
            let size = types.filter_map(size).max().unwrap_or(0);
            for taken in piece
                .fields()
                .filter(|(at, _)| !arch::is_call(&piece.bytes, *at))
                .filter_map(|(_, own)| place(own))
            {
                closures.entry(taken).and_modify(|most: &mut u64| *most = size.max(*most)).or_insert(size);
            }
        }
        for (base, earlier) in self.below.iter().enumerate() {
            let methods = earlier.delta.meta.kind.go().into_iter().flat_map(|go| &go.methods);
            let code = methods.flat_map(|own| [own.through_interface, own.through_reflection]).flatten();
            values.extend(code.filter_map(|target| alike::place_of(self.below, base, target)));
        }
        (values, closures)
    }
}

fn family(symbol: &suture_delta::model::Symbol) -> &str {
    if symbol.kind == SymbolKind::Function { names::stem(&symbol.name) } else { &symbol.name }
}

fn uses<'d>(piece: &Piece<'d>) -> Uses<'d> {
    let fields: FxHashMap<usize, Target> = piece.fields().collect();
    Uses::of_code(&piece.bytes, |field| Some(piece.name_of(*fields.get(&field)?)))
}
