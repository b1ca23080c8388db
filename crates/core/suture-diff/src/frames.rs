//! Emission of unwind rules and exception tables for the code that a delta carries.
//!
//! The new build's rules are re-encoded. Instructions, call sites, actions and exception
//! specifications hold only function offsets and are copied. Every address becomes a PC-relative
//! relocation, so the patch image may be anywhere near the old build. Without these rules, an
//! exception through new code would end the process.
//!
//! Code is added incrementally, because an exception table may name new type information that pulls
//! in more code.

mod number;
mod table;

use std::collections::HashMap;

use suture_elf::Build;
use suture_elf::frames::{Cie, Fde, FrameError, Frames, Pointer};
use thiserror::Error;

use number::{signed, unsigned};

use suture_delta::format::FRAMES_SECTION;
use suture_delta::model::{Range, Relocation, RelocationKind, Section, SectionKind, Target};

/// `DW_EH_PE_pcrel | DW_EH_PE_sdata4`
const RELATIVE: u8 = 0x1b;
/// The same through a slot: `DW_EH_PE_indirect`
const RELATIVE_SLOT: u8 = 0x9b;
/// `DW_EH_PE_omit`
const OMIT: u8 = 0xff;
/// Entries of `.eh_frame` begin at multiples of this.
const ENTRY_ALIGN: usize = 8;
/// Unwind instruction that does nothing.
const NOP: u8 = 0;

/// A piece of code that the delta carries: a function, or a part that was split off from one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Piece<'n> {
    /// Linkage name.
    pub name: &'n str,
    /// Its address range in the build that it comes from.
    pub range: Range,
    /// Its symbol in the delta, at its first byte.
    pub code: u32,
}

/// Out-of-line code, such as a thunk, that an instruction of a piece branches to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutOfLine {
    /// The address of that instruction in the piece's build.
    pub from: u64,
    /// Offsets from the first byte of the piece.
    pub range: Range,
    /// Ascending pairs of code offset and extra stack depth in bytes, relative to that instruction.
    pub depths: Vec<(u32, u64)>,
    /// Whether it is entered by a call, with a return address on the stack.
    pub is_called: bool,
}

/// Where code comes from.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a, 'd> {
    /// The build.
    pub build: &'a Build<'d>,
    /// Its unwind rules.
    pub frames: &'a Frames<'d>,
}

/// Resolves the references of unwind rules and receives the emitted exception tables.
pub trait Outside {
    /// Resolves `pointer` of the origin to a target and offset, or returns the reason why it can't.
    /// It names a personality routine or type information or, for [`Pointer::Slot`], a word with
    /// that address.
    fn resolve(&mut self, pointer: Pointer) -> Result<(Target, i64), String>;

    /// Where the code at `address` of the origin is in the delta, with the distance from there.
    fn code(&mut self, address: u64) -> Result<(Target, i64), String>;

    /// Adds the exception table of the code named `name`, and returns its symbol.
    fn place_table(&mut self, name: &str, table: Section) -> Target;

    /// Whether that may be further away than 32 bits reach.
    fn is_far(&self, target: Target) -> bool;

    /// A word that holds the address of a place.
    fn word(&mut self, place: (Target, i64)) -> Target;
}

/// Why code can't be carried with its unwind rules.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum UnwindError {
    /// The rules of the origin can't be read.
    #[error(transparent)]
    Unreadable(#[from] FrameError),
    /// A reference in the rules can't be resolved.
    #[error("the unwind rules of {name} refer to {address:#x}, which is ambiguous: {why}")]
    Unresolved {
        /// The code.
        name: String,
        /// Address in the origin.
        address: u64,
        /// Why.
        why: String,
    },
    /// The rules cover more than the included code, and can't be split.
    #[error("the unwind rules of {name} begin before it, at {start:#x}")]
    BeginBefore {
        /// The code.
        name: String,
        /// Where the rules begin.
        start: u64,
    },
}

/// The `.eh_frame` section of a delta under construction.
#[derive(Debug, Default)]
pub struct Rules<'d> {
    data: Vec<u8>,
    relocations: Vec<Relocation>,
    common: HashMap<Common<'d>, usize>,
}

/// The properties that two FDEs must have in common to share a CIE.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Common<'d> {
    code_align: u64,
    data_align: i64,
    return_register: u64,
    signal: bool,
    /// Encoding, place and distance.
    personality: Option<(u8, Target, i64)>,
    has_table: bool,
    instructions: &'d [u8],
}

impl<'d> Rules<'d> {
    /// Adds the rules of one piece of code, if it has any. A piece may be added only once.
    pub fn add(
        &mut self,
        origin: Origin<'_, 'd>,
        piece: &Piece<'_>,
        outside: &mut dyn Outside,
    ) -> Result<(), UnwindError> {
        let Range { start, end } = piece.range;
        if let Some(fde) = origin.frames.fde_for(start).filter(|fde| fde.start < start) {
            return Err(UnwindError::BeginBefore { name: piece.name.to_owned(), start: fde.start });
        }
        for fde in origin.frames.in_range(start, end) {
            self.add_entry(origin, piece, fde, outside)?;
        }
        Ok(())
    }

    /// Adds the rules for a piece's out-of-line code, which never catches exceptions.
    pub fn add_out_of_line(
        &mut self,
        Origin { frames, .. }: Origin<'_, 'd>,
        piece: &Piece<'_>,
        aside: &OutOfLine,
    ) -> Result<(), UnwindError> {
        /// `DW_CFA_advance_loc4` and `DW_CFA_def_cfa_offset`
        const ADVANCE: u8 = 0x04;
        const ABOVE_STACK: u8 = 0x0e;
        let Some(fde) = frames.fde_for(aside.from) else { return Ok(()) };
        let Some(cie) = frames.cie(fde) else { return Ok(()) };
        let common = self.common(cie, None, false);
        let at = self.begin();
        let distance = (self.data.len() - common) as u32;
        self.data.extend(distance.to_le_bytes());
        self.point(Target::Symbol(piece.code), aside.range.start as i64);
        self.data.extend((aside.range.len() as u32).to_le_bytes());
        self.data.push(0);
        if !aside.is_called {
            let row = frames.row(fde, aside.from)?;
            self.data.extend(row.instructions);
            let mut before = 0;
            for (offset, depth) in aside.depths.iter().filter(|_| row.above_stack.is_some()) {
                let distance = (offset - before) / cie.code_align.max(1) as u32;
                before = *offset;
                self.data.push(ADVANCE);
                self.data.extend(distance.to_le_bytes());
                self.data.push(ABOVE_STACK);
                unsigned(&mut self.data, row.above_stack.unwrap_or(0).wrapping_add(*depth));
            }
        }
        self.end(at);
        Ok(())
    }

    /// The finished section; `None` if no code with rules was added.
    pub fn finish(mut self) -> Option<Section> {
        if self.data.is_empty() {
            return None;
        }
        self.data.extend([0; 4]);
        self.relocations.sort_by_key(|relocation| relocation.offset);
        Some(Section {
            name: FRAMES_SECTION.to_owned(),
            kind: SectionKind::Frames,
            align: ENTRY_ALIGN as u64,
            size: self.data.len() as u64,
            data: self.data,
            relocations: self.relocations,
        })
    }

    fn add_entry(
        &mut self,
        Origin { build, frames }: Origin<'_, 'd>,
        piece: &Piece<'_>,
        fde: &Fde<'d>,
        outside: &mut dyn Outside,
    ) -> Result<(), UnwindError> {
        let Some(cie) = frames.cie(fde) else { return Ok(()) };
        let instructions = frames.instructions(fde)?;
        let table = match frames.table(build, fde)? {
            Some(table) => Some(table::carry(piece, fde.start, &table, outside)?),
            None => None,
        };
        let personality = match cie.personality {
            Some(pointer) => Some(personality(piece, pointer, outside)?),
            None => None,
        };
        let common = self.common(cie, personality, table.is_some());
        let at = self.begin();
        let distance = (self.data.len() - common) as u32;
        self.data.extend(distance.to_le_bytes());
        self.point(Target::Symbol(piece.code), (fde.start - piece.range.start) as i64);
        // The code ends with the piece, whatever the rules claim.
        let len = fde.len.min(piece.range.end - fde.start) as u32;
        self.data.extend(len.to_le_bytes());
        match table {
            Some(table) => {
                self.data.push(4);
                self.point(table, 0);
            }
            None => self.data.push(0),
        }
        self.data.extend(instructions);
        self.end(at);
        Ok(())
    }

    /// The offset of a matching CIE, which is added if needed.
    fn common(&mut self, cie: &Cie<'d>, personality: Option<(u8, Target, i64)>, has_table: bool) -> usize {
        let key = Common {
            code_align: cie.code_align,
            data_align: cie.data_align,
            return_register: cie.return_register,
            signal: cie.signal,
            personality,
            has_table,
            instructions: cie.instructions,
        };
        if let Some(at) = self.common.get(&key) {
            return *at;
        }
        let at = self.begin();
        self.data.extend([0; 4]);
        self.data.push(1);
        self.data.push(b'z');
        self.data.extend(personality.map(|_| b'P'));
        self.data.extend(has_table.then_some(b'L'));
        self.data.push(b'R');
        self.data.extend(cie.signal.then_some(b'S'));
        self.data.push(0);
        unsigned(&mut self.data, cie.code_align);
        signed(&mut self.data, cie.data_align);
        unsigned(&mut self.data, cie.return_register);
        let augmentation_len = 5 * u8::from(personality.is_some()) + u8::from(has_table) + 1;
        self.data.push(augmentation_len);
        if let Some((encoding, target, distance)) = personality {
            self.data.push(encoding);
            self.point(target, distance);
        }
        self.data.extend(has_table.then_some(RELATIVE));
        self.data.push(RELATIVE);
        self.data.extend(cie.instructions);
        self.end(at);
        self.common.insert(key, at);
        at
    }

    /// Begins an entry, whose length is written at its end.
    fn begin(&mut self) -> usize {
        let at = self.data.len();
        self.data.extend([0; 4]);
        at
    }

    fn end(&mut self, at: usize) {
        self.data.resize(self.data.len().next_multiple_of(ENTRY_ALIGN), NOP);
        let len = (self.data.len() - at - 4) as u32;
        if let Some(field) = self.data.get_mut(at..at + 4) {
            field.copy_from_slice(&len.to_le_bytes());
        }
    }

    fn point(&mut self, target: Target, distance: i64) {
        let offset = self.data.len() as u64;
        self.relocations.push(Relocation { offset, kind: RelocationKind::Pc32, target, addend: distance });
        self.data.extend([0; 4]);
    }
}

fn resolve(
    piece: &Piece<'_>,
    pointer: Pointer,
    outside: &mut dyn Outside,
) -> Result<(Target, i64), UnwindError> {
    let unresolved =
        |why| UnwindError::Unresolved { name: piece.name.to_owned(), address: pointer.address(), why };
    outside.resolve(pointer).map_err(unresolved)
}

/// Encoding, target and offset of the personality routine.
fn personality(
    piece: &Piece<'_>,
    pointer: Pointer,
    outside: &mut dyn Outside,
) -> Result<(u8, Target, i64), UnwindError> {
    let (target, distance) = resolve(piece, pointer, outside)?;
    Ok(match pointer {
        Pointer::Direct(_) if outside.is_far(target) => (RELATIVE_SLOT, outside.word((target, distance)), 0),
        Pointer::Direct(_) => (RELATIVE, target, distance),
        Pointer::Slot(_) => (RELATIVE_SLOT, target, distance),
    })
}
