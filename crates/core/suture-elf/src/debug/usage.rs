//! Where the types of Rust are used: the references between entries, read backwards.
//!
//! Each reference is attributed to the type or function around it. It takes one pass over all units of
//! Rust, and twelve bytes for each reference.

use gimli::{AttributeValue, DwAt, DwTag};

use super::entry::{EntryId, Value};
use super::error::DebugError;
use super::index::is_type_scope;
use super::{DebugInfo, Slice};

/// How a type or function is used by another entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A structure, union or enumeration has a member of the type, or an array has such elements.
    Part,
    /// A pointer leads to it.
    Target,
    /// It is an argument of a generic type.
    TypeArgument,
    /// It is an argument of a generic function.
    FunctionArgument,
    /// A table of methods is made for it.
    Vtable,
    /// A static or thread-local variable has the type.
    Static,
    /// A function returns it.
    Result,
    /// A function takes it.
    Parameter,
    /// A function has a local variable of the type.
    Local,
    /// An entry defines the function, or is its code.
    Instance,
    /// A function has an inlined copy of the function.
    Inlined,
}

/// The users of each type and function in the Rust units of a build.
#[derive(Debug, Default)]
pub struct Usage {
    /// Sorted. The offsets are those in `.debug_info`: what is used, how, and by what.
    uses: Vec<(u32, Role, u32)>,
    /// The first unit outside the standard library that has code and no types.
    pub without_types: Option<u32>,
}

/// The type or function to which the entries within it belong.
#[derive(Clone, Copy)]
struct Owner {
    depth: isize,
    offset: u32,
    is_function: bool,
}

impl DebugInfo<'_> {
    /// Whether rustc has compiled a unit.
    pub fn is_rust(&self, unit: u32) -> Result<bool, DebugError> {
        let language = self.root(unit)?.and_then(|root| root.attr_value(gimli::DW_AT_language));
        Ok(matches!(language, Some(AttributeValue::Language(gimli::DW_LANG_Rust))))
    }

    /// Reads how all types of Rust are used.
    pub fn usage(&self) -> Result<Usage, DebugError> {
        let mut usage = Usage::default();
        for number in 0..self.units() {
            // Parsed again and dropped, so that only needed units stay in memory.
            let unit = self.dwarf.unit(self.units[number as usize].header)?;
            let language = unit.entry(unit.header.root_offset())?.attr_value(gimli::DW_AT_language);
            if matches!(language, Some(AttributeValue::Language(gimli::DW_LANG_Rust)))
                && !usage.read(&unit)?
                && !self.is_of_toolchain(number)
            {
                usage.without_types.get_or_insert(number);
            }
        }
        usage.uses.sort_unstable();
        usage.uses.dedup();
        Ok(usage)
    }

    /// The standard library comes without types. It can't name those of other crates.
    fn is_of_toolchain(&self, unit: u32) -> bool {
        let paths = [self.unit_directory(unit), self.unit_name(unit)].map(Option::unwrap_or_default);
        paths.iter().any(|path| crate::rust_toolchain::has(path))
    }

    /// The entries that use a type or function.
    pub fn users(&self, usage: &Usage, id: EntryId) -> Result<Vec<(Role, EntryId)>, DebugError> {
        let offset = in_section(&self.parsed(id.unit)?.header, id.offset)?;
        let from = usage.uses.partition_point(|(own, ..)| *own < offset);
        let uses = usage.uses[from..].iter().take_while(|(own, ..)| *own == offset);
        uses.map(|(_, role, user)| Ok((*role, self.in_info(*user as usize)?))).collect()
    }

    /// Whether a static or thread-local variable is in the build. The linker gives a dropped one the address 0 or -1.
    pub fn is_linked(&self, variable: EntryId) -> Result<bool, DebugError> {
        let Some(AttributeValue::Exprloc(place)) = self.entry(variable)?.attr_value(gimli::DW_AT_location)
        else {
            return Ok(false);
        };
        let first = place.operations(self.parsed(variable.unit)?.encoding()).next()?;
        Ok(!matches!(first, Some(gimli::Operation::Address { address: 0 | u64::MAX })))
    }

    /// An address in the code of a function. `None` if the entry only declares it, or the linker has dropped it.
    pub fn code_address(&self, function: EntryId) -> Result<Option<u64>, DebugError> {
        let mut ranges = self.dwarf.die_ranges(self.parsed(function.unit)?, &self.entry(function)?)?;
        while let Some(range) = ranges.next()? {
            if self.is_code(range.begin, range.end) {
                return Ok(Some(range.begin));
            }
        }
        Ok(None)
    }
}

impl Usage {
    /// Adds the references of a unit. Returns `false` if it has functions, and describes none of their values.
    fn read(&mut self, unit: &gimli::Unit<Slice<'_>>) -> Result<bool, DebugError> {
        let mut entries = unit.entries_raw(None)?;
        let mut owners: Vec<Owner> = Vec::new();
        let (mut has_code, mut has_values) = (false, false);
        while !entries.is_empty() {
            let (offset, depth) = (in_section(&unit.header, entries.next_offset().0)?, entries.next_depth());
            let Some(abbreviation) = entries.read_abbreviation()? else { continue };
            while owners.pop_if(|owner| owner.depth >= depth).is_some() {}
            let tag = abbreviation.tag();
            for spec in abbreviation.attributes() {
                let attribute = entries.read_attribute(*spec)?;
                has_code |= tag == gimli::DW_TAG_subprogram && attribute.name() == gimli::DW_AT_low_pc;
                if let Some((role, user)) = role(tag, attribute.name(), offset, owners.last())
                    && let Some(used) = referred(&unit.header, &attribute.raw_value())?
                {
                    self.uses.push((used, role, user));
                }
            }
            let is_function = tag == gimli::DW_TAG_subprogram;
            has_values |=
                is_type_scope(tag) || matches!(tag, gimli::DW_TAG_formal_parameter | gimli::DW_TAG_variable);
            if is_function || is_type_scope(tag) {
                owners.push(Owner { depth, offset, is_function });
            }
        }
        Ok(has_values || !has_code)
    }
}

/// What an attribute of the entry at `own` says, and about which user.
fn role(tag: DwTag, attribute: DwAt, own: u32, owner: Option<&Owner>) -> Option<(Role, u32)> {
    let function = owner.filter(|owner| owner.is_function).map(|owner| owner.offset);
    Some(match (attribute, tag) {
        (gimli::DW_AT_type, gimli::DW_TAG_member) => (Role::Part, owner?.offset),
        (gimli::DW_AT_type, gimli::DW_TAG_array_type | gimli::DW_TAG_typedef) => (Role::Part, own),
        (gimli::DW_AT_type, gimli::DW_TAG_pointer_type | gimli::DW_TAG_reference_type) => (Role::Target, own),
        (gimli::DW_AT_type, gimli::DW_TAG_template_type_parameter) => {
            (if function.is_some() { Role::FunctionArgument } else { Role::TypeArgument }, owner?.offset)
        }
        (gimli::DW_AT_type, gimli::DW_TAG_variable) => {
            function.map_or((Role::Static, own), |function| (Role::Local, function))
        }
        (gimli::DW_AT_type, gimli::DW_TAG_formal_parameter) => (Role::Parameter, function?),
        (gimli::DW_AT_type, gimli::DW_TAG_subprogram) => (Role::Result, own),
        (gimli::DW_AT_containing_type, gimli::DW_TAG_structure_type) => (Role::Vtable, own),
        (gimli::DW_AT_abstract_origin | gimli::DW_AT_specification, gimli::DW_TAG_subprogram) => {
            (Role::Instance, own)
        }
        (gimli::DW_AT_abstract_origin, gimli::DW_TAG_inlined_subroutine) => (Role::Inlined, function?),
        _ => return None,
    })
}

fn referred(header: &gimli::UnitHeader<Slice<'_>>, value: &Value<'_>) -> Result<Option<u32>, DebugError> {
    match value {
        AttributeValue::UnitRef(offset) => in_section(header, offset.0).map(Some),
        AttributeValue::DebugInfoRef(offset) => narrow(offset.0).map(Some),
        _ => Ok(None),
    }
}

fn in_section(header: &gimli::UnitHeader<Slice<'_>>, offset: usize) -> Result<u32, DebugError> {
    narrow(header.debug_info_offset().map_or(usize::MAX, |unit| unit.0.saturating_add(offset)))
}

fn narrow(offset: usize) -> Result<u32, DebugError> {
    u32::try_from(offset).map_err(|_| gimli::Error::UnsupportedOffset.into())
}
