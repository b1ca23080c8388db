//! The descriptor of a type (`internal/abi/type.go`). Its head is the same in all tested versions.

use crate::abi::{HEAD_LEN, INTERFACE, REQUIRED, REQUIRED_LEN, kind, name_in};
use crate::bytes::Reader;
use crate::link_map::{Id, Symbol};
use crate::program::Program;

const FLAGS: usize = 20;
pub(crate) const EQUAL: usize = 24;
pub(crate) const NAME: usize = 40;
/// The offset of the type that points to this one. The linker leaves that out if nothing else needs it.
pub(crate) const POINTER: usize = 44;
/// The part after the head that a type with a name or with methods has, and the place of its counts.
const UNCOMMON_LEN: usize = 16;
pub(crate) const COUNTS: std::ops::Range<usize> = 4..8;
const METHOD_LEN: usize = 16;
const HAS_UNCOMMON: u8 = 1;
const HAS_EXTRA_STAR: u8 = 2;
const MAP: u8 = 21;
/// Offset of the first method in an itab.
pub(crate) const ITAB_METHODS: usize = 24;

pub(crate) struct Descriptor<'p, 'd> {
    program: &'p Program<'p, 'd>,
    pub(crate) symbol: &'p Symbol<'d>,
    pub(crate) bytes: &'d [u8],
}

/// A method of a type. The linker leaves out the parts that nothing can use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Method<'d> {
    /// Offset of its record in the descriptor.
    pub(crate) offset: usize,
    pub(crate) name: &'d [u8],
    pub(crate) signature: Option<Id>,
    /// For calls through an interface, and for those through reflection.
    pub(crate) code: [Option<Id>; 2],
}

impl Method<'_> {
    /// Whether it may have the signature that an interface names. The runtime's own types have no names in objects.
    pub(crate) fn fits(&self, program: &Program<'_, '_>, signature: &str) -> bool {
        signature.is_empty() || self.signature.is_none_or(|own| program.symbol(own).name == signature)
    }
}

impl<'p, 'd> Descriptor<'p, 'd> {
    pub(crate) fn of(program: &'p Program<'p, 'd>, id: Id) -> Self {
        let symbol = program.symbol(id);
        Self { program, symbol, bytes: program.bytes(symbol) }
    }

    fn byte(&self, offset: usize) -> u8 {
        self.bytes.get(offset).copied().unwrap_or(0)
    }

    /// The size of a value.
    pub(crate) fn size(&self) -> u64 {
        Reader(self.bytes).u64().unwrap_or(0)
    }

    pub(crate) fn target(&self, offset: usize) -> Option<Id> {
        self.symbol.reference_at(offset).map(|reference| reference.target)
    }

    /// The name that a field refers to.
    pub(crate) fn name(&self, offset: usize) -> Option<&'d [u8]> {
        name_in(self.program.bytes(self.program.symbol(self.target(offset)?)))
    }

    /// What reflection calls it.
    pub(crate) fn text(&self) -> &'d [u8] {
        let star = usize::from(self.byte(FLAGS) & HAS_EXTRA_STAR != 0);
        self.name(NAME).and_then(|name| name.get(star..)).unwrap_or_default()
    }

    /// The offset of the uncommon part, and those of the methods, which end the descriptor.
    pub(crate) fn uncommon(&self) -> Option<(usize, std::ops::Range<usize>)> {
        let at = |len: usize| {
            let mut counts = Reader::at(self.bytes, HEAD_LEN + len + COUNTS.start);
            let (count, _exported, distance) = (counts.u16()?, counts.u16()?, counts.u32()?);
            let start = HEAD_LEN + len + distance as usize;
            let methods = start..start + usize::from(count) * METHOD_LEN;
            (distance as usize >= UNCOMMON_LEN && methods.end == self.bytes.len())
                .then_some((HEAD_LEN + len, methods))
        };
        match kind(self.bytes) {
            _ if self.byte(FLAGS) & HAS_UNCOMMON == 0 => None,
            // Its own part has grown with the versions.
            MAP => (40..=128).step_by(8).find_map(at),
            17 => at(24),
            18 => at(16),
            19 | 22 | 23 => at(8),
            INTERFACE | 25 => at(32),
            _ => at(0),
        }
    }

    pub(crate) fn methods(&self) -> Vec<Method<'d>> {
        let records = self.uncommon().into_iter().flat_map(|(_, methods)| methods.step_by(METHOD_LEN));
        let method = |offset| Method {
            offset,
            name: self.name(offset).unwrap_or_default(),
            signature: self.target(offset + 4),
            code: [self.target(offset + 8), self.target(offset + 12)],
        };
        records.map(method).collect()
    }

    /// The name and the signature of each method of an interface, in the order of its itabs.
    pub(crate) fn required(&self) -> Vec<(&'d [u8], Id)> {
        let first = self.symbol.reference_at(REQUIRED).filter(|_| kind(self.bytes) == INTERFACE);
        let records = first
            .into_iter()
            .flat_map(|first| (first.addend as usize..self.bytes.len()).step_by(REQUIRED_LEN));
        records.filter_map(|offset| Some((self.name(offset)?, self.target(offset + 4)?))).collect()
    }
}
