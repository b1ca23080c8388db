//! Patches a program that somebody else has linked, and whose twin therefore has other addresses or only some packages.
//!
//! ```text
//!  twin ──► changes ◄── fixed twin        both have link maps, and are compared as usual
//!   │          │
//!  placement   ▼
//!   └─► shipped program ◄── delta         every address in the delta is one of the shipped program
//! ```
//!
//! A function of the twin is *proven* if the shipped program has its code, its frame and its constants. The twin is
//! *whole* if that accounts for all Go functions of both. The README has the argument for a twin that is not.

mod partial;
mod placement;
mod revival;

use std::collections::BTreeMap;

use suture_delta::refusal::Refusal;
use suture_elf::Build;

use self::placement::Placement;
use crate::changes::Changes;
use crate::error::GoError;
use crate::link_map::{self, Id, Kind};
use crate::module::Module;
use crate::names;
use crate::program::Program;

/// The section in which a shipped program carries its twin to the comparison.
pub const SECTION: &str = ".suture.go.twin";
/// A longer text is an embedded file.
const STAMP_LEN_MAX: usize = 1000;

/// How much of a shipped program its twin has.
#[derive(Debug, Clone, Default)]
pub struct Proof {
    /// For each package, one of its functions that the twin lacks or has with other code.
    /// Instances of generics and wrappers are compiled by their users, and have the empty package.
    pub unproven: BTreeMap<String, String>,
    /// For each package, one of its functions that both have, with different code.
    pub differing: BTreeMap<String, String>,
    /// A function of the twin that is not proven.
    pub extra: Option<String>,
    /// The string variables that begin with another value in the shipped program, such as those of `-ldflags -X`.
    pub stamps: Vec<(String, String)>,
    /// Another variable that begins with another value, such as one with embedded files.
    pub other_data: Option<String>,
}

impl Proof {
    /// Compares a build that has a link map with a shipped one.
    pub fn of(twin: &Build<'_>, shipped: &Build<'_>) -> Result<Self, GoError> {
        let twin = Program::read(twin)?;
        let Shipped { program, placement } = Shipped::read(&twin, shipped)?;
        let mut proof =
            Self { extra: placement.extra.map(|id| twin.symbol(id).name.to_owned()), ..Self::default() };
        for function in placement.unproven.iter().filter_map(|entry| program.module.function(*entry)) {
            let name = function.name();
            let is_shared = name.contains('[') || function.is_generated() && !names::is_init(name);
            let package = if is_shared { String::new() } else { names::import_path(name) };
            proof.unproven.entry(package).or_insert_with(|| name.to_owned());
        }
        for (id, symbol) in
            twin.symbols().filter(|(id, _)| twin.function(*id).is_some_and(|own| own.is_of_go()))
        {
            if !placement.is_proven(id) && !placement.absent.contains(&id) && !symbol.name.contains('[') {
                proof
                    .differing
                    .entry(names::import_path(symbol.name))
                    .or_insert_with(|| symbol.name.to_owned());
            }
        }
        for (id, symbol) in
            twin.symbols().filter(|(_, symbol)| symbol.is_named && !names::is_runtime(symbol.name))
        {
            let (Some(address), Some(kind)) = (placement.address(id), twin.facts.variables.get(symbol.name))
            else {
                continue;
            };
            if kind == "string" {
                let [own, its] = [(twin.build, symbol.address), (shipped, address)]
                    .map(|(build, header)| crate::module::text(build, header).unwrap_or_default());
                if own != its && (its.len() > STAMP_LEN_MAX || its.contains(char::is_control)) {
                    proof.other_data.get_or_insert_with(|| symbol.name.to_owned());
                } else if own != its {
                    proof.stamps.push((symbol.name.to_owned(), its.to_owned()));
                }
            } else if symbol.kind == Kind::Variable
                && placement.has_other_value(id)
                && !names::is_standard(symbol.name)
            {
                proof.other_data.get_or_insert_with(|| symbol.name.to_owned());
            }
        }
        proof.stamps.sort();
        Ok(proof)
    }

    /// A function that keeps the twin from being whole.
    pub fn difference(&self) -> Option<&str> {
        self.differing
            .values()
            .chain(self.unproven.values().rev())
            .chain(&self.extra)
            .next()
            .map(String::as_str)
    }
}

/// The old side of a comparison: the file of a shipped program, with its twin in a section that is not loaded.
pub fn with_twin(shipped: &[u8], twin: Vec<u8>) -> Result<Vec<u8>, GoError> {
    link_map::with_section(shipped, SECTION, twin).ok_or_else(|| GoError::damaged("the file"))
}

/// The twin that [`with_twin`] has added.
pub fn twin_in<'d>(build: &Build<'d>) -> Option<&'d [u8]> {
    build.section(SECTION).map(|section| section.data)
}

/// A shipped program, with the symbols of its twin.
pub(crate) struct Shipped<'b, 'd> {
    /// Its symbols have the ids of the twin's. One that is not found has the address 0.
    pub(crate) program: Program<'b, 'd>,
    placement: Placement,
}

impl<'b, 'd> Shipped<'b, 'd> {
    pub(crate) fn read(twin: &Program<'_, 'd>, build: &'b Build<'d>) -> Result<Self, GoError> {
        let module = Module::find(build, &twin.facts)?;
        let placement = Placement::find(twin, build, &module);
        Ok(Self { program: twin.moved_to(build, module, |id| placement.address(id)), placement })
    }

    /// Turns the changes of the twin into those of the shipped program, or refuses them.
    pub(crate) fn adopt<'p>(&'p self, changes: &mut Changes<'p, 'd>) {
        changes.process = &self.program;
        changes.thread_offset = self.placement.thread_offset;
        if !self.is_whole() {
            partial::adopt(self, changes);
        }
    }

    fn is_whole(&self) -> bool {
        self.placement.unproven.is_empty() && self.placement.extra.is_none()
    }

    /// The refusals that depend on the symbols which the delta brings.
    pub(crate) fn check_carried(&self, changes: &Changes<'_, '_>, carried: &[Id]) -> Vec<Refusal> {
        let calls = if self.is_whole() { Vec::new() } else { partial::new_calls(self, changes, carried) };
        [calls, partial::second_copies(self, changes, carried)].concat()
    }
}
