//! Links a delta at a base address: section layout, and relocations against the live process.
//!
//! Linking takes two steps, because the address of a patch image depends on its length.
//! [`ImageLayout::new`] computes offsets from sizes alone, [`link`] the bytes for one base address.
//! Relocations are those of the System V psABI for x86-64, §4.4.

use std::collections::HashSet;

use suture_delta::model::{
    Delta, Range, Reference, RelocationKind, Resolution, Section, SectionKind, Target,
};
use thiserror::Error;

pub use crate::image::IMAGE_LEN_MAX;
use crate::image::{BODY_LEN_MAX, SWITCH_OFFSET};
pub use crate::memory::PAGE;

/// Length of the stack on which injected functions run, in bytes.
pub const CALL_STACK_LEN: u64 = 256 << 10;

/// Where everything of a patch image is, as offsets from its base.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageLayout {
    /// Head and record; read-write.
    pub header: Range,
    /// Prelude, trampolines and new code; read-execute.
    pub text: Range,
    /// Constants and unwind tables; read-only.
    pub read_only: Range,
    /// New data, the room for overwritten objects, and new data that begins as zeros; read-write.
    pub writable: Range,
    /// Stack of injected functions, above a page that nothing may write.
    pub call_stack: Range,
    /// Offset of each section of the delta.
    pub sections: Vec<u64>,
    /// For each overwrite the offsets of its saved and its new content.
    pub overwrites: Vec<(u64, u64)>,
    /// Offset of the table of old frames, if the delta needs one.
    pub frame_table: Option<u64>,
}

/// Protection of a part of a patch image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// Constants.
    ReadOnly,
    /// Code.
    ReadExecute,
    /// Data.
    ReadWrite,
}

/// A part of a patch image with its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Addresses in the process.
    pub range: Range,
    /// Its protection.
    pub protection: Protection,
    /// Its first bytes; the rest is zero.
    pub bytes: Vec<u8>,
    /// Number of zero bytes after `bytes` that are variables of the patch and may change later.
    pub zeros: u64,
}

/// A word of a patch image that gets its value in the process, before anything of the patch image
/// runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Choice {
    /// Address of the word.
    pub word: u64,
    /// Address of the function of the process that returns the value: the resolver of an indirect
    /// function (`STT_GNU_IFUNC`), which chooses the one that suits the CPU.
    pub chooser: u64,
}

/// A delta linked at one base address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Linked {
    /// The parts of the patch image, ascending.
    pub parts: Vec<Part>,
    /// The words that still need an IFUNC resolver call, sorted by address.
    pub choices: Vec<Choice>,
}

/// The value of a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value {
    /// An address, a thread-pointer offset or a TLS index.
    Known(u64),
    /// The result of calling the IFUNC resolver at this address in the process.
    ChosenBy(u64),
}

/// Supplies the values of [`Resolution`]s that depend on the process.
pub trait Resolver {
    /// The value of a reference that is not at a fixed place of the module. The error says why
    /// there is none.
    fn resolve(&self, reference: &Reference) -> Result<Value, String>;
}

/// Why a delta can't be linked.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LinkError {
    /// A reference has no value in the process.
    #[error("{symbol} could not be resolved: {why}")]
    Unresolved {
        /// Its name.
        symbol: String,
        /// The reason.
        why: String,
    },
    /// A value does not fit its relocation field.
    #[error("{symbol} at {value:#x} is out of reach of {section}+{offset:#x}")]
    Overflow {
        /// The referenced symbol.
        symbol: String,
        /// Where it is.
        value: u64,
        /// The section that refers to it.
        section: String,
        /// Where in the section.
        offset: u64,
    },
    /// The delta contradicts itself.
    #[error("the delta is malformed: {0}")]
    Malformed(String),
    /// Its record would be longer than any that is read back.
    #[error("the record of the patch needs {0} bytes, more than the {BODY_LEN_MAX} that are read back")]
    RecordTooLong(u64),
    /// The patch image would be longer than any patch needs.
    #[error("the patch needs {0} bytes, more than the {IMAGE_LEN_MAX} that are accepted")]
    TooLong(u64),
}

impl ImageLayout {
    /// The layout of `delta`'s patch image with a record of up to `record_len` bytes and
    /// `prelude_len` bytes of the patcher's own code at the beginning of the text.
    pub fn new(delta: &Delta, record_len: u64, prelude_len: u64) -> Result<Self, LinkError> {
        let mut sections = vec![0; delta.sections.len()];
        let mut next = Cursor { offset: 0 };
        let header = next.part(|at| at.take(record_len, 1))?;
        let text = next.part(|at| {
            at.take(prelude_len, 16)?;
            at.sections(delta, &mut sections, &[SectionKind::Text])
        })?;
        let kinds = [SectionKind::ReadOnly, SectionKind::Frames];
        let read_only = next.part(|at| at.sections(delta, &mut sections, &kinds))?;
        let (mut overwrites, mut frame_table) = (Vec::new(), None);
        let writable = next.part(|at| {
            at.sections(delta, &mut sections, &[SectionKind::Data])?;
            for object in &delta.meta.overwrites {
                overwrites.push((at.take(object.size, 16)?, at.take(object.size, 16)?));
            }
            if delta.meta.report.kept_by_frames().next().is_some() {
                frame_table = Some(at.take(crate::image::FRAME_TABLE_LEN, 8)?);
            }
            // `.bss` comes last, so that the patcher need not hold its zeros in a buffer.
            at.sections(delta, &mut sections, &[SectionKind::Bss])
        })?;
        next.take(PAGE, PAGE)?;
        let call_stack = next.part(|at| at.take(CALL_STACK_LEN, PAGE))?;
        Ok(Self { header, text, read_only, writable, call_stack, sections, overwrites, frame_table })
    }

    /// Length of the patch image, in bytes.
    pub fn len(&self) -> u64 {
        self.call_stack.end
    }

    /// Whether the patch image holds nothing; it never does.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The end offset of the zero-initialised variables.
    fn zeros_end(&self, delta: &Delta) -> u64 {
        let zeros =
            delta.sections.iter().zip(&self.sections).filter(|(section, _)| section.kind == SectionKind::Bss);
        zeros.map(|(section, offset)| offset + section.size).max().unwrap_or(0)
    }

    /// Address of a symbol of the delta in a patch image at `base`.
    pub fn symbol_address(&self, delta: &Delta, symbol: u32, base: u64) -> Result<u64, LinkError> {
        let symbol = delta
            .symbols
            .get(symbol as usize)
            .ok_or_else(|| LinkError::Malformed(format!("there is no symbol {symbol}")))?;
        let section = self
            .sections
            .get(symbol.section as usize)
            .ok_or_else(|| LinkError::Malformed(format!("{} is in no section", symbol.name)))?;
        Ok(base.wrapping_add(*section).wrapping_add(symbol.offset))
    }
}

/// A bump allocator for offsets.
struct Cursor {
    offset: u64,
}

impl Cursor {
    fn take(&mut self, len: u64, align: u64) -> Result<u64, LinkError> {
        if !align.is_power_of_two() || align > PAGE {
            return Err(LinkError::Malformed(format!("alignment {align}")));
        }
        let at = self.offset.next_multiple_of(align);
        let end = at.checked_add(len).filter(|end| *end <= IMAGE_LEN_MAX);
        self.offset = end.ok_or(LinkError::TooLong(len))?;
        Ok(at)
    }

    /// A part of whole pages; empty if `fill` takes nothing.
    fn part(&mut self, fill: impl FnOnce(&mut Self) -> Result<u64, LinkError>) -> Result<Range, LinkError> {
        let start = self.take(0, PAGE)?;
        fill(self)?;
        let end = self.take(0, PAGE)?;
        Ok(Range { start, end })
    }

    fn sections(
        &mut self,
        delta: &Delta,
        offsets: &mut [u64],
        kinds: &[SectionKind],
    ) -> Result<u64, LinkError> {
        for kind in kinds {
            for (section, offset) in delta.sections.iter().zip(offsets.iter_mut()) {
                if section.kind == *kind {
                    *offset = self.take(section.size, section.align)?;
                }
            }
        }
        Ok(self.offset)
    }
}

/// The parts of the patch image at `base` for a module loaded at `bias`, without the record: the
/// header's bytes are left empty for the caller. `prelude` is the patcher's own code.
pub fn link(
    delta: &Delta,
    layout: &ImageLayout,
    prelude: &[u8],
    base: u64,
    bias: u64,
    resolver: &dyn Resolver,
) -> Result<Linked, LinkError> {
    let values = values(delta, layout, base, bias, resolver)?;
    let offset_table = delta.offset_table().map(|address| address.wrapping_add(bias));
    let linker = Linker { delta, layout, base, bias, values, offset_table };
    let text = (layout.text, Protection::ReadExecute, [SectionKind::Text].as_slice());
    let constants =
        (layout.read_only, Protection::ReadOnly, [SectionKind::ReadOnly, SectionKind::Frames].as_slice());
    let data = (layout.writable, Protection::ReadWrite, [SectionKind::Data].as_slice());
    let mut parts = vec![linker.empty(layout.header, Protection::ReadWrite)];
    for (range, protection, kinds) in [text, constants, data] {
        let mut part = linker.empty(range, protection);
        for (index, section) in delta.sections.iter().enumerate() {
            if kinds.contains(&section.kind) {
                let at = layout.sections[index] - range.start;
                put(&mut part.bytes, at, &linker.section(section, base + layout.sections[index])?);
            }
        }
        parts.push(part);
    }
    put(&mut parts[1].bytes, 0, prelude);
    for (object, (_, content)) in delta.meta.overwrites.iter().zip(&layout.overwrites) {
        let bytes = linker.template(object.content, object.size, object.address.wrapping_add(bias))?;
        put(&mut parts[3].bytes, content - layout.writable.start, &bytes);
    }
    let data_len = parts[3].bytes.len() as u64;
    parts[3].zeros = layout.zeros_end(delta).saturating_sub(layout.writable.start + data_len);
    parts.push(linker.empty(layout.call_stack, Protection::ReadWrite));
    parts.retain(|part| !part.range.is_empty());
    Ok(Linked { parts, choices: linker.choices()? })
}

fn values(
    delta: &Delta,
    layout: &ImageLayout,
    base: u64,
    bias: u64,
    resolver: &dyn Resolver,
) -> Result<Vec<Value>, LinkError> {
    let relocations = delta.sections.iter().flat_map(|section| &section.relocations);
    let used: HashSet<Target> = relocations.map(|relocation| relocation.target).collect();
    let at = |(index, reference): (usize, &Reference)| match &reference.resolution {
        Resolution::Image { address } => Ok(Value::Known(address.wrapping_add(bias))),
        Resolution::Switch => Ok(Value::Known(base + SWITCH_OFFSET)),
        _ => resolve(resolver, reference, used.contains(&Target::Reference(index as u32)))
            .map_err(|why| LinkError::Unresolved { symbol: reference.name.clone(), why }),
    };
    let chooser = |by: Target| match by {
        Target::Symbol(symbol) => layout.symbol_address(delta, symbol, base),
        Target::Reference(index) => match delta
            .references
            .get(index as usize)
            .map(|reference| at((index as usize, reference)))
            .transpose()?
        {
            Some(Value::Known(address)) => Ok(address),
            _ => Err(LinkError::Malformed(format!("reference {index} is not a place of a resolver"))),
        },
    };
    let value = |(index, reference): (usize, &Reference)| match reference.resolution {
        Resolution::Chosen { by } => chooser(by).map(Value::ChosenBy),
        _ => at((index, reference)),
    };
    delta.references.iter().enumerate().map(value).collect()
}

/// Resolves a reference in the process. An `Absent` reference that is used is a weak symbol: its
/// value is the process's definition, or 0.
fn resolve(resolver: &dyn Resolver, reference: &Reference, is_used: bool) -> Result<Value, String> {
    match (resolver.resolve(reference), &reference.resolution) {
        (Err(_), Resolution::Absent { symbol, version }) if is_used => {
            let resolution = Resolution::Import { symbol: symbol.clone(), version: version.clone() };
            resolver.resolve(&Reference { name: reference.name.clone(), resolution })
        }
        (found, _) => found,
    }
}

fn put(bytes: &mut Vec<u8>, at: u64, content: &[u8]) {
    let at = at as usize;
    if bytes.len() < at + content.len() {
        bytes.resize(at + content.len(), 0);
    }
    bytes[at..at + content.len()].copy_from_slice(content);
}

struct Linker<'a> {
    delta: &'a Delta,
    layout: &'a ImageLayout,
    base: u64,
    bias: u64,
    values: Vec<Value>,
    /// Address of the module's global offset table, if the delta is relative to it.
    offset_table: Option<u64>,
}

impl Linker<'_> {
    fn empty(&self, offsets: Range, protection: Protection) -> Part {
        let range = Range { start: self.base + offsets.start, end: self.base + offsets.end };
        Part { range, protection, bytes: Vec::new(), zeros: 0 }
    }

    /// The content of a section that is at `address`.
    fn section(&self, section: &Section, address: u64) -> Result<Vec<u8>, LinkError> {
        let mut bytes = section.data.clone();
        for relocation in &section.relocations {
            let (name, value) = self.target(relocation.target)?;
            let Value::Known(value) = value else {
                // The word stays zero until the IFUNC resolver is called.
                continue;
            };
            let sum = value.wrapping_add_signed(relocation.addend);
            let place = address.wrapping_add(relocation.offset);
            let relative = sum.wrapping_sub(place);
            let (len, stored, fits) = match relocation.kind {
                RelocationKind::Abs64 => (8, sum, true),
                RelocationKind::Pc64 => (8, relative, true),
                RelocationKind::OffsetTable64 => {
                    let table = self.offset_table.ok_or_else(|| {
                        LinkError::Malformed("it does not say where the global offset table is".to_owned())
                    })?;
                    (8, sum.wrapping_sub(table), true)
                }
                RelocationKind::Abs32 => (4, sum, u32::try_from(sum).is_ok()),
                RelocationKind::Abs32Signed => (4, sum, i32::try_from(sum as i64).is_ok()),
                RelocationKind::Module32 => {
                    let offset = sum.wrapping_sub(self.bias);
                    (4, offset, offset < 1 << 31)
                }
                RelocationKind::Pc32 => (4, relative, i32::try_from(relative as i64).is_ok()),
            };
            if !fits {
                return Err(LinkError::Overflow {
                    symbol: name.to_owned(),
                    value: sum,
                    section: section.name.clone(),
                    offset: relocation.offset,
                });
            }
            let at = relocation.offset as usize;
            let field = at.checked_add(len).and_then(|end| bytes.get_mut(at..end)).ok_or_else(|| {
                LinkError::Malformed(format!("a relocation of {} lies outside it", section.name))
            })?;
            field.copy_from_slice(&stored.to_le_bytes()[..len]);
        }
        Ok(bytes)
    }

    /// The words that IFUNC resolvers fill. Only whole words in the patch image qualify: the
    /// delta's own GOT slots.
    fn choices(&self) -> Result<Vec<Choice>, LinkError> {
        let mut choices = Vec::new();
        for (section, offset) in self.delta.sections.iter().zip(&self.layout.sections) {
            for relocation in &section.relocations {
                let (name, Value::ChosenBy(chooser)) = self.target(relocation.target)? else { continue };
                let is_slot = relocation.kind == RelocationKind::Abs64
                    && relocation.addend == 0
                    && section.kind != SectionKind::Template;
                if !is_slot {
                    let why = format!("it is chosen at run time, and {} needs it at once", section.name);
                    return Err(LinkError::Unresolved { symbol: name.to_owned(), why });
                }
                choices.push(Choice { word: self.base + offset + relocation.offset, chooser });
            }
        }
        choices.sort_unstable_by_key(|choice| choice.word);
        Ok(choices)
    }

    fn target(&self, target: Target) -> Result<(&str, Value), LinkError> {
        match target {
            Target::Symbol(index) => {
                let address = self.layout.symbol_address(self.delta, index, self.base)?;
                Ok((&self.delta.symbols[index as usize].name, Value::Known(address)))
            }
            Target::Reference(index) => {
                let reference = self.delta.references.get(index as usize);
                let value = self.values.get(index as usize);
                reference
                    .zip(value)
                    .map(|(reference, value)| (reference.name.as_str(), *value))
                    .ok_or_else(|| LinkError::Malformed(format!("there is no reference {index}")))
            }
        }
    }

    /// New content of an object of the old build, relocated for the object's address.
    fn template(&self, symbol: u32, size: u64, address: u64) -> Result<Vec<u8>, LinkError> {
        let malformed = |what: &str| LinkError::Malformed(format!("new content of an object: {what}"));
        let symbol = self.delta.symbols.get(symbol as usize).ok_or_else(|| malformed("no such symbol"))?;
        let section =
            self.delta.sections.get(symbol.section as usize).ok_or_else(|| malformed("no such section"))?;
        let bytes = self.section(section, address.wrapping_sub(symbol.offset))?;
        let end = symbol.offset.checked_add(size).ok_or_else(|| malformed("too long"))?;
        let content =
            bytes.get(symbol.offset as usize..end as usize).ok_or_else(|| malformed("too short"))?;
        Ok(content.to_vec())
    }
}
