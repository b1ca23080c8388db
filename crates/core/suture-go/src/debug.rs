//! What a build's debug information says: layouts, signatures and constants.

use std::collections::BTreeMap;
use std::ops::Range;

use gimli::{AttributeValue, DwTag, EndianSlice, LittleEndian, SectionId};
use rustc_hash::{FxHashMap, FxHashSet};
use suture_elf::Build;

use crate::error::GoError;

type Slice<'s> = EndianSlice<'s, LittleEndian>;
/// The offset of an entry in `.debug_info`.
type Entry = usize;
/// A part of `Facts::names`.
type Name = Range<usize>;

/// A struct, or another name for a type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) size: u64,
    /// Name, offset and type of each member. A type that is no struct has one member, with its kind as the offset.
    pub(crate) members: Vec<(String, u64, String)>,
}

/// A parameter or a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Parameter<'f> {
    pub(crate) name: &'f str,
    pub(crate) kind: &'f str,
    pub(crate) is_result: bool,
}

/// The facts of one build.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) layouts: FxHashMap<String, Layout>,
    /// The type and the value of each integer constant.
    pub(crate) constants: FxHashMap<String, (String, i64)>,
    /// Their names, in the order of their declarations.
    pub(crate) constant_order: Vec<String>,
    /// The type of each variable.
    pub(crate) variables: FxHashMap<String, String>,
    /// The names of all entries.
    names: String,
    /// Both ascend by their entries.
    type_names: Vec<(Entry, Name)>,
    parameters: Vec<(Entry, Attributes)>,
    /// The parameters of the function at each address.
    functions: FxHashMap<u64, Range<usize>>,
    /// The addresses of the functions that are also inlined somewhere.
    inlined: FxHashSet<u64>,
}

#[derive(Debug, Clone, Default)]
struct Attributes {
    name: Name,
    kind: Option<Entry>,
    origin: Option<Entry>,

    /// A size, an offset or a value.
    number: i64,

    is_result: bool,
}

/// Entries whose types have no names yet.
#[derive(Default)]
struct Pending {
    layouts: Vec<(Attributes, Vec<Attributes>)>,
    constants: Vec<Attributes>,
    variables: Vec<Attributes>,
    /// The types that a generic function names `.param0` and so on: the index of the name, and the real type.
    aliases: Vec<(usize, Option<Entry>)>,
}

impl Facts {
    /// Describes the types and variables that `old` lacks, and the constants of those types.
    pub(crate) fn added_to(&self, old: &Self) -> BTreeMap<String, String> {
        let is_new = |kind: &String| self.layouts.contains_key(kind) && !old.layouts.contains_key(kind);
        let types = self.layouts.iter().filter(|(name, _)| is_new(name)).map(|(name, layout)| {
            let members =
                layout.members.iter().map(|(name, offset, kind)| format!("; {offset} {name} {kind}"));
            (name.clone(), members.fold(layout.size.to_string(), |all, member| all + &member))
        });
        let variables = self.variables.iter().filter(|(name, _)| !old.variables.contains_key(*name));
        let constants = self.constants.iter().filter(|(_, (kind, _))| is_new(kind));
        let constants = constants.map(|(name, (kind, value))| (name.clone(), format!("{kind} {value}")));
        types.chain(variables.map(|(name, kind)| (name.clone(), kind.clone()))).chain(constants).collect()
    }

    pub(crate) fn read(build: &Build<'_>) -> Result<Self, GoError> {
        let load = |id: SectionId| match id {
            SectionId::DebugAbbrev | SectionId::DebugAddr | SectionId::DebugInfo | SectionId::DebugStr => {
                build.section_data(id.name())
            }
            _ => Ok((&[][..]).into()),
        };
        let damaged =
            |why: &dyn std::fmt::Display| GoError::Damaged(format!("its debug information ({why})"));
        let sections = gimli::DwarfSections::load(load).map_err(|error| damaged(&error))?;
        let dwarf = sections.borrow(|section| Slice::new(section, LittleEndian));
        let (mut facts, mut pending) = (Self::default(), Pending::default());
        let mut units = dwarf.units();
        while let Some(header) = units.next().map_err(|error| damaged(&error))? {
            facts.read_unit(&dwarf, &header, &mut pending).map_err(|error| damaged(&error))?;
        }
        for (index, kind) in pending.aliases {
            facts.type_names[index].1 =
                kind.and_then(|kind| find(&facts.type_names, kind)).cloned().unwrap_or_default();
        }
        facts.layouts.reserve(pending.layouts.len());
        for (own, members) in pending.layouts {
            // Each struct has a second entry, which only gives it its name.
            if matches!(&members[..], [only] if only.name.is_empty() && facts.type_name(only.kind) == facts.name(&own))
            {
                continue;
            }
            let member =
                |one| (facts.name(one).to_owned(), one.number as u64, facts.type_name(one.kind).to_owned());
            let layout = Layout { size: own.number as u64, members: members.iter().map(member).collect() };
            facts.layouts.insert(facts.name(&own).to_owned(), layout);
        }
        facts.constants.reserve(pending.constants.len());
        for constant in pending.constants {
            let [name, kind] = [facts.name(&constant), facts.type_name(constant.kind)].map(str::to_owned);
            facts.constant_order.push(name.clone());
            facts.constants.insert(name, (kind, constant.number));
        }
        for variable in pending.variables {
            facts
                .variables
                .insert(facts.name(&variable).to_owned(), facts.type_name(variable.kind).to_owned());
        }
        Ok(facts)
    }

    fn read_unit(
        &mut self,
        dwarf: &gimli::Dwarf<Slice<'_>>,
        header: &gimli::UnitHeader<Slice<'_>>,
        pending: &mut Pending,
    ) -> gimli::Result<()> {
        let abbreviations = dwarf.abbreviations(header)?;
        let mut entries = header.entries_raw(&abbreviations, None)?;
        let base = header.debug_info_offset().map_or(0, |offset| offset.0);
        let (mut outer, mut function) = (gimli::DW_TAG_null, None);
        let mut addresses = gimli::DebugAddrBase(0);
        while !entries.is_empty() {
            let (depth, entry) = (entries.next_depth(), base + entries.next_offset().0);
            let Some(abbreviation) = entries.read_abbreviation()? else { continue };
            let tag = abbreviation.tag();
            outer = if depth == 1 { tag } else { outer };
            if !is_wanted(depth, tag, outer) {
                entries.skip_attributes(abbreviation.attributes())?;
                continue;
            }
            let (mut own, mut start, mut go_kind) = (Attributes::default(), None, 0);
            for specification in abbreviation.attributes() {
                let attribute = entries.read_attribute(*specification)?;
                match (attribute.name(), attribute.value()) {
                    // C has names and types of its own.
                    (gimli::DW_AT_language, AttributeValue::Language(language))
                        if language != gimli::DW_LANG_Go =>
                    {
                        return Ok(());
                    }
                    (_, AttributeValue::DebugAddrBase(base)) => addresses = base,
                    (gimli::DW_AT_name, AttributeValue::String(name)) => {
                        own.name = self.add_name(name.slice());
                    }
                    (gimli::DW_AT_type, AttributeValue::DebugInfoRef(to)) => own.kind = Some(to.0),
                    (gimli::DW_AT_abstract_origin, AttributeValue::DebugInfoRef(to)) => {
                        own.origin = Some(to.0);
                    }
                    (gimli::DW_AT_low_pc, AttributeValue::Addr(address)) => start = Some(address),
                    (gimli::DW_AT_low_pc, AttributeValue::DebugAddrIndex(index)) => {
                        start = Some(dwarf.debug_addr.get_address(8, addresses, index)?);
                    }
                    (GO_KIND, value) if tag == gimli::DW_TAG_base_type => {
                        go_kind = value.udata_value().unwrap_or(0);
                    }
                    (gimli::DW_AT_variable_parameter, AttributeValue::Flag(flag)) => own.is_result = flag,
                    (
                        gimli::DW_AT_byte_size | gimli::DW_AT_data_member_location | gimli::DW_AT_const_value,
                        value,
                    ) => {
                        let unsigned = value.udata_value().map(u64::cast_signed);
                        own.number = unsigned.or_else(|| value.sdata_value()).unwrap_or(0);
                    }
                    _ => {}
                }
            }
            match tag {
                gimli::DW_TAG_compile_unit => {}
                gimli::DW_TAG_variable => pending.variables.push(own),
                gimli::DW_TAG_subprogram => {
                    function = start.filter(|start| !self.functions.contains_key(start));
                    self.inlined.extend(own.origin.and(start));
                }
                gimli::DW_TAG_formal_parameter => {
                    if let Some(address) = function {
                        let count = self.parameters.len();
                        self.functions.entry(address).or_insert(count..count).end += 1;
                    }
                    self.parameters.push((entry, own));
                }
                gimli::DW_TAG_member => {
                    if let Some((_, members)) = pending.layouts.last_mut() {
                        members.push(own);
                    }
                }
                gimli::DW_TAG_constant => pending.constants.push(own),
                _ => {
                    self.type_names.push((entry, own.name.clone()));
                    let underlying =
                        Attributes { kind: own.kind, number: go_kind.cast_signed(), ..Attributes::default() };
                    match (depth, tag) {
                        (1, gimli::DW_TAG_structure_type) => pending.layouts.push((own, Vec::new())),
                        (2, _) => pending.aliases.push((self.type_names.len() - 1, own.kind)),
                        (1, _) if tag != gimli::DW_TAG_subroutine_type => {
                            pending.layouts.push((own, vec![underlying]));
                        }
                        _ => {}
                    }
                }
            }
        }
        Ok(())
    }

    fn add_name(&mut self, bytes: &[u8]) -> Name {
        let start = self.names.len();
        match str::from_utf8(bytes) {
            Ok(name) => self.names.push_str(name),
            Err(_) => self.names.push_str(&String::from_utf8_lossy(bytes)),
        }
        start..self.names.len()
    }

    fn name(&self, entry: &Attributes) -> &str {
        &self.names[entry.name.clone()]
    }

    fn type_name(&self, entry: Option<Entry>) -> &str {
        entry.and_then(|entry| find(&self.type_names, entry)).map_or("", |name| &self.names[name.clone()])
    }

    /// The parameters and results of the function at an address. Assembly has none.
    pub(crate) fn signature(&self, address: u64) -> Vec<Parameter<'_>> {
        let parameter = |index: usize| {
            let (_, own) = self.parameters.get(index)?;
            let own = own.origin.map_or(Some(own), |origin| find(&self.parameters, origin))?;
            Some(Parameter { name: self.name(own), kind: self.type_name(own.kind), is_result: own.is_result })
        };
        let mut all = Vec::new();
        // In a function with `defer`, the compiler lists unnamed results twice.
        for parameter in self.functions.get(&address).cloned().into_iter().flatten().filter_map(parameter) {
            all.extend((parameter.name == "_" || !all.contains(&parameter)).then_some(parameter));
        }
        all
    }

    pub(crate) fn is_inlined(&self, address: u64) -> bool {
        self.inlined.contains(&address)
    }

    /// How many integer and floating-point registers pass a value of a type. `None` if the stack does.
    pub(crate) fn registers(&self, kind: &str) -> Option<[usize; 2]> {
        const PARTS_MAX: usize = 64;
        let (mut open, mut counts) = (vec![kind], [0; 2]);
        for _ in 0..PARTS_MAX {
            let Some(kind) = open.pop() else { return Some(counts) };
            match self.layouts.get(kind).map(|layout| &layout.members) {
                _ if kind.starts_with("[0]") => {}
                _ if ["float32", "float64"].contains(&kind) => counts[1] += 1,
                _ if kind.starts_with('[') && !kind.starts_with("[]") && !kind.starts_with("[1]") => {
                    return None;
                }
                Some(members) if !kind.is_empty() && !kind.starts_with('*') => {
                    open.extend(members.iter().map(|(.., part)| part.as_str()));
                }
                _ => counts[0] += 1,
            }
        }
        None
    }

    /// The bytes of a value of a type. Pointers, maps, channels and functions have no recorded size.
    pub(crate) fn size(&self, kind: &str) -> u64 {
        let recorded = self.layouts.get(kind).map(|layout| layout.size).filter(|size| *size > 0);
        recorded.unwrap_or_else(|| 8 * self.registers(kind).map_or(0, |[integers, _]| integers as u64))
    }

    /// A struct of the runtime.
    pub(crate) fn layout(&self, name: &str) -> Result<&Layout, GoError> {
        let name = format!("runtime.{name}");
        self.layouts.get(&name).filter(|layout| layout.size <= LAYOUT_LEN_MAX).ok_or(GoError::NoLayout(name))
    }

    /// The offset of a member of a struct of the runtime. Versions of Go spell some of them in other cases.
    pub(crate) fn offset(&self, name: &str, member: &str) -> Result<u64, GoError> {
        let layout = self.layout(name)?;
        let found = layout.members.iter().find(|(own, ..)| own.eq_ignore_ascii_case(member));
        let offset = found.map(|(_, offset, _)| *offset).filter(|offset| *offset < layout.size);
        offset.ok_or_else(|| GoError::NoLayout(format!("runtime.{name}.{member}")))
    }
}

/// Such as an integer or a float of some size.
const GO_KIND: gimli::DwAt = gimli::DwAt(0x2900);
/// The largest struct of the runtime, `mheap`, is much smaller.
const LAYOUT_LEN_MAX: u64 = 1 << 24;

fn find<T>(all: &[(Entry, T)], entry: Entry) -> Option<&T> {
    all.binary_search_by_key(&entry, |(own, _)| *own).ok().map(|at| &all[at].1)
}

fn is_wanted(depth: isize, tag: DwTag, outer: DwTag) -> bool {
    match (depth, tag) {
        (0 | 1, _) | (2, gimli::DW_TAG_typedef) => true,
        (2, gimli::DW_TAG_member) => outer == gimli::DW_TAG_structure_type,
        (2, gimli::DW_TAG_formal_parameter) => outer == gimli::DW_TAG_subprogram,
        _ => false,
    }
}
