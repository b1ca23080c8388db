//! Stacked patches: finds the parts of a new build that the base patches already provide.
//!
//! A later fix is built from a source that contains all earlier fixes. Its delta is first made
//! between the running build and the newest one. Everything that the base patches provide is then
//! removed: identically replaced functions, new functions and new variables. Those variables live
//! in the base patch images and must not be duplicated. The remaining delta refers to the base
//! patches by id, so that the patcher can require them.
//!
//! ```text
//!  old build ──┐
//!              ├─► full delta ──┐
//!  newest build┘                ├─► BasePatches ─► the delta of the last step
//!  earlier deltas, oldest first ┘
//! ```

mod alike;
mod contents;
mod rules;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use crate::names;
use crate::options::{Earlier, Options};
use crate::side::EntityId;
use suture_delta::model::{Delta, Entered, PatchCode, SymbolKind};
use suture_delta::refusal::{Refusal, RefusalCode};

use alike::EquivalentSymbols;

/// A symbol in the patch image of a base patch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Provided {
    /// Id of the patch, hex.
    pub(crate) id: String,
    /// Index into its symbols.
    pub(crate) symbol: u32,
}

/// The topmost replacement of an old function among the base patches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Top {
    /// The code that runs.
    pub(crate) code: Provided,
    /// Offset of the patch site from the function's entry, or from the end of its `endbr64`.
    pub(crate) behind: u64,
    /// The jump goes to this symbol plus `offset`.
    pub(crate) entered: Provided,
    pub(crate) offset: u64,
    /// All its code ranges. No thread may be in them while it is replaced.
    pub(crate) ranges: Vec<PatchCode>,
}

/// The code and data that the base patches provide to a new patch.
#[derive(Debug, Clone, Default)]
pub(crate) struct BasePatches {
    provided: BTreeMap<EntityId, Provided>,
    places: BTreeMap<EntityId, (usize, u32, u64)>,
    tops: BTreeMap<u64, Top>,
    settled_data: BTreeSet<u64>,
}

/// The delta as it would be without base patches, and its symbol for each included entity.
pub(crate) struct Full<'a> {
    pub(crate) delta: &'a Delta,
    pub(crate) carried: &'a BTreeMap<EntityId, u32>,
    /// All parts of the function or object that an entity belongs to.
    pub(crate) whole: &'a dyn Fn(EntityId) -> Vec<EntityId>,
}

impl BasePatches {
    /// Finds the parts of `full` that the base patches `below` provide.
    ///
    /// # Errors
    /// Returns refusals if the new build is incompatible with the base patches.
    pub(crate) fn find(full: &Full<'_>, below: &[Earlier], options: &Options) -> Result<Self, Vec<Refusal>> {
        let tops = tops(below);
        let mut refusals = undone(full.delta, below);
        let variables = variables::pair(full.delta, below, &mut refusals);
        let alike = EquivalentSymbols::find(full.delta, below, &tops, &variables);
        variables::check(&alike, &variables, options, &mut refusals);
        refusals.extend(alike.changed_behind_pointers());
        if !refusals.is_empty() {
            return Err(refusals);
        }
        let found = |id: EntityId| full.carried.get(&id).and_then(|symbol| alike.provided(*symbol));
        let provided =
            full.carried.keys().filter(|id| (full.whole)(**id).into_iter().all(|part| found(part).is_some()));
        let provided: BTreeMap<_, _> = provided.filter_map(|id| Some((*id, found(*id)?))).collect();
        let place = |(id, provided): (&EntityId, &Provided)| {
            let below = below.iter().enumerate().find(|(_, earlier)| earlier.id.to_string() == provided.id);
            let (index, earlier) = below?;
            let symbol = earlier.delta.symbols.get(provided.symbol as usize)?;
            Some((*id, (index, symbol.section, symbol.offset)))
        };
        let places = provided.iter().filter_map(place).collect();
        let settled_data = alike.settled_overwrites().collect();
        Ok(Self { provided, places, tops, settled_data })
    }

    /// The base patch symbol that provides a function or object of the new build.
    pub(crate) fn provided(&self, id: EntityId) -> Option<&Provided> {
        self.provided.get(&id)
    }

    /// The location of a provided entity: base patch index, section index and offset.
    pub(crate) fn place(&self, id: EntityId) -> Option<(usize, u32, u64)> {
        self.places.get(&id).copied()
    }

    /// Where calls of the old build's function at `address` go.
    pub(crate) fn top(&self, address: u64) -> Option<&Top> {
        self.tops.get(&address)
    }

    /// Whether the object at `address` of the old build has its new content already.
    pub(crate) fn has_content(&self, address: u64) -> bool {
        self.settled_data.contains(&address)
    }
}

/// Checks that the base patches form a stack and were made for the build with this id.
pub fn preconditions(build_id: &str, below: &[Earlier]) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for (index, earlier) in below.iter().enumerate() {
        let meta = &earlier.delta.meta;
        if meta.old.build_id != build_id {
            let message = format!(
                "patch {} is for build {} and the old build is {build_id}",
                earlier.id, meta.old.build_id
            );
            refusals.push(mismatch("", message, "give the build that was started as the old build"));
        }
        let before: Vec<String> = below[..index].iter().map(|earlier| earlier.id.to_string()).collect();
        if meta.on != before {
            let message = if meta.on.is_empty() {
                format!("patch {} is not based on the patches listed before it", earlier.id)
            } else {
                format!("patch {} stands on {}", earlier.id, meta.on.join(" and "))
            };
            refusals.push(mismatch(
                "",
                message,
                "name every patch that the process has with --on, oldest first",
            ));
        }
    }
    refusals
}

/// Adds the author's `--data` decisions from the base patches to `options`.
pub fn inherit(options: &Options) -> Options {
    let mut options = options.clone();
    for change in options.below.iter().flat_map(|earlier| &earlier.delta.meta.report.data) {
        let action = match change.action.as_str() {
            "keep" => crate::options::DataAction::Keep,
            "overwrite" => crate::options::DataAction::Overwrite,
            _ => continue,
        };
        options.data.entry(change.symbol.clone()).or_insert(action);
    }
    options
}

fn mismatch(symbol: &str, message: String, help: &str) -> Refusal {
    Refusal {
        code: RefusalCode::StackMismatch,
        symbol: names::demangle(symbol),
        file: String::new(),
        line: 0,
        message,
        help: help.to_owned(),
    }
}

/// The code that runs for each function that is replaced: the last patch counts.
fn tops(below: &[Earlier]) -> BTreeMap<u64, Top> {
    let mut tops = BTreeMap::new();
    for Earlier { id, delta } in below {
        let place = |symbol| Provided { id: id.to_string(), symbol };
        for site in &delta.meta.sites {
            let code = &delta.symbols[site.code as usize].name;
            let is_part = |(index, symbol): &(u32, &suture_delta::model::Symbol)| {
                symbol.kind == SymbolKind::Function
                    && (*index == site.code
                        || *index == site.stub
                        || site.entered.is_some_and(|entered| *index == entered.symbol)
                        || names::fragment_parent(&symbol.name) == Some(code))
            };
            let parts = (0..).zip(&delta.symbols).filter(is_part);
            let ranges = parts
                .map(|(symbol, part)| PatchCode { id: id.to_string(), symbol, size: part.size })
                .collect();
            let entered = site.entered.unwrap_or(Entered { symbol: site.code, offset: 0 });
            let behind = site.entered.map_or(0, |_| site.jump_address - site.address);
            let (entered, offset) = (place(entered.symbol), entered.offset);
            tops.insert(site.address, Top { code: place(site.code), behind, entered, offset, ranges });
        }
    }
    tops
}

/// Refuses changes of base patches that the newest build has undone.
pub fn undone(full: &Delta, below: &[Earlier]) -> Vec<Refusal> {
    let help = "revert that patch first, or build from a source that still has its fix";
    let sites: BTreeSet<u64> = full.meta.sites.iter().map(|site| site.address).collect();
    let objects: BTreeSet<u64> = full.meta.overwrites.iter().map(|object| object.address).collect();
    let mut refusals = Vec::new();
    for Earlier { id, delta } in below {
        for site in delta.meta.sites.iter().filter(|site| !sites.contains(&site.address)) {
            let message = format!("patch {id} replaces it, and the new build has it as it was before");
            refusals.push(mismatch(&site.symbol, message, help));
        }
        for object in delta.meta.overwrites.iter().filter(|object| !objects.contains(&object.address)) {
            let message = format!("patch {id} changes it, and the new build has it as it was before");
            refusals.push(mismatch(&object.name, message, help));
        }
    }
    refusals
}
