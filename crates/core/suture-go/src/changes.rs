//! What has changed between two builds, and why that can't go live if it can't.

mod constants;
mod copies;
mod counts;
mod edits;
pub(crate) mod escapes;
mod foreign;
mod local_constants;
mod mixed;
mod new_state;
mod nil_fields;
mod old_code;
mod old_state;
mod pairs;
mod parked;
mod recomputed;
mod reflection;
mod repairs;
mod shadows;
mod stacked;
mod start;
mod stores;
mod types;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};
use suture_delta::go::{BaseCode, OldCode, Stores};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{AlreadyRun, DataChange, Parked};
use suture_diff::Options;

pub(crate) use self::old_state::{ESCAPER, InLoops};
use crate::link_map::Id;
use crate::names;
use crate::program::{Program, refusal};
use edits::Edits;
use mixed::{Mixed, Wait};
pub(crate) use pairs::Pairs;
pub(crate) use stacked::Running;
pub(crate) use start::NewError;
pub(crate) use types::Revived;

pub(crate) const RESTART: &str = "restart with the new build";

pub(crate) struct Changes<'p, 'd> {
    pub(crate) pairs: Pairs<'p, 'd>,
    /// The old build as the process has it: the old side of the pairs, or the shipped program that this is a twin of.
    pub(crate) process: &'p Program<'p, 'd>,
    /// The addresses of the variables and types of the new build that only the shipped program has.
    pub(crate) found: FxHashMap<Id, u64>,
    /// The place of the goroutine in the thread-local storage of the process, if the new build has another.
    pub(crate) thread_offset: Option<[u8; 4]>,
    /// The functions whose old entries will lead to new code: old, new, and whether only their references differ.
    pub(crate) replaced: Vec<(Id, Id, bool)>,
    /// The variables that get their new initial values, old and new.
    pub(crate) overwritten: Vec<(Id, Id)>,
    pub(crate) revived: Vec<Revived<'d>>,
    pub(crate) errors: Vec<NewError>,
    /// In the order of `Declared::functions`.
    pub(crate) hooks: [Option<Id>; 4],
    pub(crate) base: Base,
    pub(crate) old_code: Vec<(Id, OldCode)>,
    /// The functions of the old and of the new build that have to end before a switch to the other.
    pub(crate) awaited: [BTreeMap<Id, Wait>; 2],
    pub(crate) parked: Parked,
    pub(crate) with_other_fields: BTreeSet<String>,
    pub(crate) already_run: Vec<AlreadyRun>,
    pub(crate) in_loops: Vec<InLoops>,
    pub(crate) stores: Stores,
    pub(crate) data: Vec<DataChange>,
    pub(crate) notes: Vec<String>,
    pub(crate) refusals: Vec<Refusal>,
}

/// A symbol of a base patch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InBase {
    pub(crate) id: String,
    pub(crate) symbol: u32,
    pub(crate) name: String,
}

/// What base patches have put into the process.
#[derive(Debug, Default)]
pub(crate) struct Base {
    /// Their ids, oldest first.
    pub(crate) ids: Vec<String>,
    /// The variables and types of the new build that they have added.
    pub(crate) provided: FxHashMap<Id, InBase>,
    /// The code that runs for a function of the old build, by its address.
    pub(crate) running: FxHashMap<u64, InBase>,
    /// The addresses of their jumps. An earlier release has put each at the entry, and a patch on top must do so too.
    pub(crate) jumps: FxHashSet<u64>,
    /// Their functions that the new build doesn't have in this form.
    pub(crate) old_code: Vec<(InBase, BaseCode<()>)>,
    /// Those of their functions that have to end before the switch, each with its length.
    pub(crate) awaited: Vec<(InBase, u64)>,
}

impl<'p, 'd> Changes<'p, 'd> {
    /// Whether the process has a symbol of the new build.
    pub(crate) fn is_there(&self, id: Id) -> bool {
        self.address(id).is_some() || self.base.provided.contains_key(&id)
    }

    /// Its name and its address in the old build of the process.
    pub(crate) fn address(&self, id: Id) -> Option<(&'d str, u64)> {
        let paired = self.pairs.old_of(id).map(|own| self.process.symbol(own)).filter(|own| own.address != 0);
        let found = || Some((self.pairs.new.symbol(id).name, *self.found.get(&id)?));
        paired.map(|own| (own.name, own.address)).or_else(found)
    }

    pub(crate) fn find(old: &'p Program<'p, 'd>, new: &'p Program<'p, 'd>, options: &Options) -> Self {
        let pairs = Pairs::find(old, new, options);
        let (types, variables) = (types::compare(&pairs, options), variables::compare(&pairs, options));
        let (start, old_code) = (start::compare(&pairs, options), old_code::find(&pairs, options));
        let mut refusals =
            [types.refusals, variables.refusals, start.refusals, foreign::compare(old, new)].concat();
        add_unrelated(&mut refusals, old_code.refusals);
        let replaced = pairs.replaced();
        if refusals.is_empty() && replaced.is_empty() && variables.overwritten.is_empty() {
            let help =
                "check that the new build has the fixed source, and that the program links the fixed code";
            refusals.push(refusal("", RefusalCode::NoDifference, "the two builds do the same", help));
        }
        // A caller that combines fixes learns the obstacles of all packages from one build.
        let mut functions = old_code.functions.clone();
        functions.retain(|(_, code)| !is_explained(&refusals, &code.name));
        let edits = Edits::find(&pairs, &functions, start.hooks);
        let Mixed { awaited, refusals: of_frames } = parked::remaining_waits(&edits, start.hooks, options);
        let later = [
            new_state::compare(&edits, options),
            nil_fields::compare(&edits),
            local_constants::compare(&edits, options),
            counts::compare(&edits, options),
            of_frames,
        ];
        add_unrelated(&mut refusals, later.concat());
        let state = old_state::find(&edits, &functions, &variables.overwritten, !options.below.is_empty());
        let stores = if refusals.is_empty() { stores::find(&edits, start.hooks) } else { Stores::default() };
        let parked = parked::find(&edits, &functions, &awaited, &state.in_loops);
        let counted = old_code::without_spent_closures(&edits.sides[0], old_code.functions);
        drop(edits);
        let waits = [(old, "on"), (new, "off")].into_iter().zip(&awaited).flat_map(|((program, switch), all)| {
            all.iter().map(move |(id, Wait { why, .. })| {
                format!(
                    "{} {why}: the patch goes {switch} only while no goroutine is there, and that pause grows with the \
                     number of goroutines",
                    program.symbol(*id).name
                )
            })
        });
        let notes =
            [types.notes, variables.notes, start.notes, old_code.notes, waits.chain(state.notes).collect()]
                .concat();
        let mut changes = Self {
            pairs,
            process: old,
            found: FxHashMap::default(),
            thread_offset: None,
            replaced,
            overwritten: variables.overwritten,
            revived: types.revived,
            errors: start.errors,
            hooks: start.hooks,
            base: Base::default(),
            old_code: counted,
            data: variables.changes,
            awaited,
            parked,
            with_other_fields: types.with_other_fields,
            already_run: Vec::new(),
            in_loops: state.in_loops,
            stores,
            notes,
            refusals,
        };
        changes.add_already_run(state.lasting, options);
        changes
    }

    fn add_already_run(&mut self, found: Vec<AlreadyRun>, options: &Options) {
        for run in found {
            options.list_old_results(run, &mut self.already_run, &mut self.notes);
        }
    }
}

/// Whether the changes of a symbol may only follow from a refused change.
///
/// Another layout or constant changes the code of other packages too, if they can name it.
fn is_explained(refusals: &[Refusal], symbol: &str) -> bool {
    refusals.iter().any(|refusal| {
        let package = names::package(refusal.symbol.trim_start_matches(['*', '[', ']']));
        let spreads = refusal.code == RefusalCode::TypeLayoutChanged
            && (names::is_standard(package) || !names::is_standard(symbol));
        spreads || package.is_empty() || package == names::package(symbol)
    })
}

fn add_unrelated(refusals: &mut Vec<Refusal>, mut later: Vec<Refusal>) {
    later.retain(|refusal| !is_explained(refusals, &refusal.symbol));
    refusals.extend(later);
}
