//! The sections, symbols and references of a delta while it is made.

use rustc_hash::FxHashMap;
use suture_delta::Delta;
use suture_delta::format::TEMPLATE_PREFIX;
use suture_delta::model::{
    Meta, Reference, Relocation, RelocationKind, Resolution, Section, SectionKind, Symbol, SymbolKind, Target,
};

use crate::arch::PADDING;
use crate::changes::InBase;

/// The most that Go aligns code or data to.
pub(super) const ALIGN: u64 = 64;
/// Names of generic code and of unnamed types can be very long.
const NAME_LEN_MAX: usize = 4096;

/// A section. The runtime knows each as one range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Text,
    Constants,
    /// Variables in which the collector looks for pointers.
    Scanned,
    Unscanned,
    Zeros,
}

const PARTS: [(&str, SectionKind); 5] = [
    (".text", SectionKind::Text),
    (".rodata", SectionKind::ReadOnly),
    (".data", SectionKind::Data),
    (".noptrdata", SectionKind::Data),
    (".noptrbss", SectionKind::Bss),
];

pub(super) struct Object {
    sections: Vec<Section>,
    symbols: Vec<Symbol>,
    references: Vec<Reference>,
    /// The index of the reference to each address of the old build, and to the switch.
    known: FxHashMap<Option<u64>, u32>,
    in_base: FxHashMap<(String, u32), u32>,
}

fn printable(name: &str) -> String {
    let name = if name.is_empty() { "unnamed" } else { &name[..name.floor_char_boundary(NAME_LEN_MAX)] };
    name.replace(char::is_control, "?")
}

impl Object {
    /// Symbol `part as u32` is the start of each part.
    pub(super) fn new() -> Self {
        let mut object = Self {
            sections: Vec::new(),
            symbols: Vec::new(),
            references: Vec::new(),
            known: FxHashMap::default(),
            in_base: FxHashMap::default(),
        };
        for (name, kind) in PARTS {
            object.section(name, kind, Vec::new());
        }
        // Go 1.27 expects a word before the first type.
        object.add(Part::Constants, "start of types", &[], 8, 8);
        object
    }

    fn section(&mut self, name: &str, kind: SectionKind, data: Vec<u8>) -> u32 {
        let (name, section, size) = (printable(name), self.sections.len() as u32, data.len() as u64);
        self.sections.push(Section {
            name: name.clone(),
            kind,
            align: ALIGN,
            data,
            size,
            relocations: Vec::new(),
        });
        self.symbols.push(Symbol { name, section, offset: 0, size, kind: SymbolKind::Object });
        self.symbols.len() as u32 - 1
    }

    /// Appends `size` bytes, of which `bytes` are the first, and returns their symbol.
    pub(super) fn add(&mut self, part: Part, name: &str, bytes: &[u8], size: u64, align: u64) -> u32 {
        let section = &mut self.sections[part as usize];
        let offset = section.size.next_multiple_of(align);
        section.size = offset + size;
        if part != Part::Zeros {
            section.data.resize(offset as usize, if part == Part::Text { PADDING } else { 0 });
            section.data.extend(bytes);
            section.data.resize(section.size as usize, 0);
        }
        let kind = if part == Part::Text { SymbolKind::Function } else { SymbolKind::Object };
        self.symbols.push(Symbol { name: printable(name), section: part as u32, offset, size, kind });
        self.symbols.len() as u32 - 1
    }

    pub(super) fn constant(&mut self, name: &str, bytes: &[u8]) -> u32 {
        self.add(Part::Constants, name, bytes, bytes.len() as u64, 8)
    }

    /// Memory that the patcher fills.
    pub(super) fn room(&mut self, name: &str, size: u64) -> Target {
        Target::Symbol(self.add(Part::Zeros, name, &[], size, 8))
    }

    /// The new content of a variable of the old build.
    pub(super) fn template(&mut self, name: &str, bytes: &[u8], size: u64) -> u32 {
        let mut data = bytes.to_vec();
        data.resize(size as usize, 0);
        self.section(&format!("{TEMPLATE_PREFIX}{name}"), SectionKind::Template, data)
    }

    /// Names a place inside a symbol.
    pub(super) fn label(&mut self, name: &str, symbol: u32, offset: u64, size: u64) -> u32 {
        let (section, offset) = (self.symbols[symbol as usize].section, self.offset(symbol) + offset);
        self.symbols.push(Symbol { name: name.to_owned(), section, offset, size, kind: SymbolKind::Object });
        self.symbols.len() as u32 - 1
    }

    /// The offset of a symbol in its part.
    pub(super) fn offset(&self, symbol: u32) -> u64 {
        self.symbols[symbol as usize].offset
    }

    pub(super) fn size(&self, symbol: u32) -> u64 {
        self.symbols[symbol as usize].size
    }

    pub(super) fn len(&self, part: Part) -> u64 {
        self.sections[part as usize].size
    }

    pub(super) fn bytes_mut(&mut self, symbol: u32) -> &mut [u8] {
        let Symbol { section, offset, size, .. } = self.symbols[symbol as usize];
        self.sections[section as usize]
            .data
            .get_mut(offset as usize..(offset + size) as usize)
            .unwrap_or_default()
    }

    pub(super) fn outside(&mut self, name: &str, address: u64) -> Target {
        self.reference(name, Some(address))
    }

    pub(super) fn in_base(&mut self, InBase { id, symbol, name }: &InBase) -> Target {
        Target::Reference(*self.in_base.entry((id.clone(), *symbol)).or_insert_with(|| {
            let resolution = Resolution::Patch { id: id.clone(), symbol: *symbol };
            self.references.push(Reference { name: name.clone(), resolution });
            self.references.len() as u32 - 1
        }))
    }

    pub(super) fn switch(&mut self) -> Target {
        self.reference("suture.switch", None)
    }

    fn reference(&mut self, name: &str, address: Option<u64>) -> Target {
        Target::Reference(*self.known.entry(address).or_insert_with(|| {
            let resolution = address.map_or(Resolution::Switch, |address| Resolution::Image { address });
            self.references.push(Reference { name: printable(name), resolution });
            self.references.len() as u32 - 1
        }))
    }

    pub(super) fn relocate(
        &mut self,
        symbol: u32,
        offset: u64,
        kind: RelocationKind,
        target: Target,
        addend: i64,
    ) {
        let (section, offset) = (self.symbols[symbol as usize].section, self.offset(symbol) + offset);
        let section = &mut self.sections[section as usize];
        // What the new build has there means nothing, and would make equal changes differ.
        section.data.iter_mut().skip(offset as usize).take(kind.width() as usize).for_each(|byte| *byte = 0);
        section.relocations.push(Relocation { offset, kind, target, addend });
    }

    pub(super) fn into_delta(mut self, meta: Meta) -> Delta {
        for section in &mut self.sections {
            section.relocations.sort_by_key(|relocation| relocation.offset);
        }
        Delta { meta, sections: self.sections, symbols: self.symbols, references: self.references }
    }
}
