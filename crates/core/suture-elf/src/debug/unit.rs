//! One unit, parsed on demand.

use std::cell::OnceCell;

use super::error::DebugError;
use super::index::Index;
use super::lines::Lines;
use super::{DebugInfo, Slice};

/// A compilation, partial or type unit.
#[derive(Debug)]
pub(super) struct Unit<'s> {
    pub(super) header: gimli::UnitHeader<Slice<'s>>,
    /// Path of its main source file, as passed to the compiler, and the directory in which the
    /// compiler ran.
    pub(super) name: Option<Slice<'s>>,
    pub(super) directory: Option<Slice<'s>>,
    parsed: OnceCell<Result<Box<gimli::Unit<Slice<'s>>>, DebugError>>,
    lines: OnceCell<Result<Lines<'s>, DebugError>>,
    index: OnceCell<Result<Index, DebugError>>,
}

impl<'s> Unit<'s> {
    pub(super) fn new(header: gimli::UnitHeader<Slice<'s>>) -> Self {
        Self {
            header,
            name: None,
            directory: None,
            parsed: OnceCell::new(),
            lines: OnceCell::new(),
            index: OnceCell::new(),
        }
    }
}

impl<'s> DebugInfo<'s> {
    /// How many units the code and the variables are in. Their numbers begin at 0.
    pub fn units(&self) -> u32 {
        self.info_units as u32
    }

    /// Name of the unit: the path of its main source file, as passed to the compiler.
    pub fn unit_name(&self, unit: u32) -> Option<String> {
        self.slot(unit).ok()?.name.map(|name| name.to_string_lossy().into_owned())
    }

    /// The directory in which the compiler ran, to which the unit's name may be relative.
    pub fn unit_directory(&self, unit: u32) -> Option<String> {
        self.slot(unit).ok()?.directory.map(|name| name.to_string_lossy().into_owned())
    }

    /// The unit whose code is at `address`, by its ranges alone. After link-time optimisation it
    /// may be a partition of the program.
    pub fn unit_at(&self, address: u64) -> Option<u32> {
        self.units_at(address).next()
    }

    /// The unit in which the function with code at `address` was written.
    pub fn unit_of_function(&self, address: u64) -> Option<u32> {
        Some(self.declaration(self.function_entry_at(address)?).ok()?.unit)
    }

    /// The unit in which the variable that begins at `address` was written.
    pub fn unit_of_variable(&self, address: u64) -> Option<u32> {
        Some(self.declaration(self.definitions().ok()?.variable_at(address)?).ok()?.unit)
    }

    pub(super) fn parsed(&self, unit: u32) -> Result<&gimli::Unit<Slice<'s>>, DebugError> {
        let slot = self.slot(unit)?;
        let parse = || Ok(Box::new(self.dwarf.unit(slot.header)?));
        slot.parsed.get_or_init(parse).as_deref().map_err(Clone::clone)
    }

    pub(super) fn lines(&self, unit: u32) -> Result<&Lines<'s>, DebugError> {
        let read = || Lines::read(self, self.parsed(unit)?);
        self.slot(unit)?.lines.get_or_init(read).as_ref().map_err(Clone::clone)
    }

    pub(super) fn index(&self, unit: u32) -> Result<&Index, DebugError> {
        let read = || Index::read(self, unit);
        self.slot(unit)?.index.get_or_init(read).as_ref().map_err(Clone::clone)
    }

    fn slot(&self, unit: u32) -> Result<&Unit<'s>, DebugError> {
        let dangling = DebugError::Dangling { what: "a unit", offset: unit.into() };
        self.units.get(unit as usize).ok_or(dangling)
    }
}
