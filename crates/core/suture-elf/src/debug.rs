//! Debug information (DWARF 3 to 5): source lines, functions, variables and type layouts of a
//! build.
//!
//! ```text
//!  Build ─► DebugSections ─► DebugInfo ─► units by address ─► line_numbers_in, function_at, variable_at
//!           (decompressed)                                └─► shapes: layouts of types, one level at a time
//! ```
//!
//! Units are listed once and parsed on demand, so the cost depends on the changed functions and not
//! on the size of the build. gimli decodes the DWARF, and this module looks up and interprets it.
//!
//! Unreadable lines, functions and variables yield `None`. They affect only the display, and which
//! differences a line number explains. Unreadable types yield an error, because a layout that is
//! not compared might have changed.

mod closures;
mod definitions;
mod entry;
mod error;
mod functions;
mod index;
mod inlined;
mod lines;
mod names;
mod sections;
mod shape;
mod types;
mod unit;
mod usage;
mod used_types;
mod variables;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use definitions::Definitions;
use names::TypeName;
use rustc_hash::FxHashMap;
use unit::Unit;

pub use entry::EntryId;
pub use error::DebugError;
pub use functions::FunctionInfo;
pub use inlined::{Inlined, InlinedCode};
pub use sections::DebugSections;
pub use shape::{
    Aggregate, AggregateKind, Enumeration, Member, MemberPosition, PointerKind, Shape, Variant, Variants,
};
pub use usage::{Role, Usage};
pub use used_types::{Signature, Uses};
pub use variables::{Declared, VariableInfo};

type Slice<'s> = gimli::EndianSlice<'s, gimli::LittleEndian>;

/// Maximum number of units that are read.
pub const UNITS_MAX: usize = 1 << 20;

/// The debug information of one build.
#[derive(Debug)]
pub struct DebugInfo<'s> {
    dwarf: gimli::Dwarf<Slice<'s>>,
    code: &'s [(u64, u64)],
    /// Name of the supplementary file with entries that several builds share.
    shared: String,
    /// Those of `.debug_info` sorted by offset, then those of `.debug_types`.
    units: Vec<Unit<'s>>,
    /// Number of units in `.debug_info`.
    info_units: usize,
    /// Sorted by first address.
    ranges: Vec<UnitRange>,
    signatures: FxHashMap<u64, EntryId>,
    shapes: RefCell<FxHashMap<EntryId, Rc<Shape>>>,
    names: RefCell<FxHashMap<EntryId, TypeName>>,
    named: RefCell<FxHashMap<String, Rc<[EntryId]>>>,
    definitions: OnceCell<Result<Definitions, DebugError>>,
}

/// Code that a unit covers.
#[derive(Debug, Clone, Copy)]
struct UnitRange {
    start: u64,
    end: u64,
    /// The highest end of this and all ranges before: where a search backwards may stop.
    reach: u64,
    unit: u32,
}

impl<'s> DebugInfo<'s> {
    /// Lists the units of `sections`. Without debug information the list is empty. Fails for
    /// sections that can't be read, and for information that is split off into other files
    /// (`-gsplit-dwarf`).
    pub fn new(sections: &'s DebugSections<'_>) -> Result<Self, DebugError> {
        let mut info = Self {
            dwarf: sections.dwarf(),
            code: sections.code(),
            shared: sections.shared().unwrap_or("another file").to_owned(),
            units: Vec::new(),
            info_units: 0,
            ranges: Vec::new(),
            signatures: FxHashMap::default(),
            shapes: RefCell::default(),
            names: RefCell::default(),
            named: RefCell::default(),
            definitions: OnceCell::new(),
        };
        if let Some(file) = sections.shared() {
            return Err(DebugError::Shared { file: file.to_owned() });
        }
        info.list_units()?;
        info.list_ranges()?;
        Ok(info)
    }

    /// Whether there is no debug information at all.
    pub fn is_empty(&self) -> bool {
        self.units.is_empty()
    }

    /// The distinct compilers and options that the units name. Builds made alike have the same set.
    pub fn producers(&self) -> Result<BTreeSet<String>, DebugError> {
        let mut producers = BTreeSet::new();
        for unit in 0..self.info_units as u32 {
            producers.extend(self.producer(unit)?);
        }
        Ok(producers)
    }

    fn producer(&self, unit: u32) -> Result<Option<String>, DebugError> {
        Ok(self.root(unit)?.and_then(|root| self.string(unit, &root, gimli::DW_AT_producer)))
    }

    fn list_units(&mut self) -> Result<(), DebugError> {
        let mut headers = self.dwarf.units();
        while let Some(header) = headers.next()? {
            self.add_unit(header)?;
        }
        self.info_units = self.units.len();
        let mut headers = self.dwarf.type_units();
        while let Some(header) = headers.next()? {
            self.add_unit(header)?;
        }
        Ok(())
    }

    /// The error for a split unit. From DWARF 5 on, the skeleton has only the name of the `.dwo`
    /// file.
    fn split(&self, unit: &gimli::Unit<Slice<'s>>) -> DebugError {
        let file = unit.dwo_name().ok().flatten();
        let file = file.and_then(|file| self.dwarf.attr_string(unit, file).ok());
        let text = |name: Option<Slice<'_>>| {
            name.map(|name| name.to_string_lossy().into_owned()).filter(|name| !name.is_empty())
        };
        let offset = unit.header.debug_info_offset().map_or(0, |offset| offset.0);
        let file = text(file);
        let name = text(unit.name).or_else(|| file.clone());
        DebugError::Split {
            unit: name.unwrap_or_else(|| format!("the unit at offset {offset:#x}")),
            file: file.unwrap_or_else(|| "a .dwo file".to_owned()),
        }
    }

    fn add_unit(&mut self, header: gimli::UnitHeader<Slice<'s>>) -> Result<(), DebugError> {
        if self.units.len() >= UNITS_MAX {
            return Err(DebugError::TooManyUnits { limit: UNITS_MAX });
        }
        let number = self.units.len() as u32;
        if let gimli::UnitType::Type { type_signature, type_offset }
        | gimli::UnitType::SplitType { type_signature, type_offset } = header.type_()
        {
            self.signatures.insert(type_signature.0, EntryId { unit: number, offset: type_offset.0 });
        }
        self.units.push(Unit::new(header));
        Ok(())
    }

    fn list_ranges(&mut self) -> Result<(), DebugError> {
        for number in 0..self.info_units {
            let header = self.units[number].header;
            // Parsed for its ranges and dropped, so that only units that matter stay in memory.
            let unit = self.dwarf.unit(header)?;
            if unit.dwo_id.is_some() {
                return Err(self.split(&unit));
            }
            (self.units[number].name, self.units[number].directory) = (unit.name, unit.comp_dir);
            let mut ranges = self.dwarf.unit_ranges(&unit)?;
            while let Some(range) = ranges.next()? {
                if self.is_code(range.begin, range.end) {
                    let (start, end) = (range.begin, range.end);
                    self.ranges.push(UnitRange { start, end, reach: end, unit: number as u32 });
                }
            }
        }
        self.ranges.sort_unstable_by_key(|range| (range.start, range.end, range.unit));
        let mut reach = 0;
        for range in &mut self.ranges {
            reach = range.end.max(reach);
            range.reach = reach;
        }
        Ok(())
    }

    /// Units whose code covers `address`, the narrowest range first. A linker that folds equal
    /// functions leaves the debug information of each.
    fn units_at(&self, address: u64) -> impl Iterator<Item = u32> + '_ {
        let next = self.ranges.partition_point(|range| range.start <= address);
        self.ranges[..next]
            .iter()
            .rev()
            .take_while(move |range| range.reach > address)
            .filter(move |range| range.end > address)
            .map(|range| range.unit)
    }

    /// Whether these addresses are code: linkers leave those of discarded functions at 0 or
    /// somewhere else where no code is.
    fn is_code(&self, start: u64, end: u64) -> bool {
        start < end && self.code.iter().any(|(from, to)| (*from..*to).contains(&start) && end <= *to)
    }
}
