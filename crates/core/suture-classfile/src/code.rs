//! The code of a method. A place in it is the index of an instruction.

mod decode;
mod encode;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use crate::descriptor;
use crate::pool::{Dynamic, Member, Value};

/// The code of a method. Two are equal if their instructions and handlers are.
#[derive(Debug, Clone, Default)]
pub struct Code {
    /// The slots that its stack needs.
    pub stack_slots: u16,
    /// The slots that its variables need.
    pub local_slots: u16,
    /// The length of its instructions in the file that it was read from.
    pub stored_bytes: usize,
    /// What it does.
    pub instructions: Vec<Instruction>,
    /// In the order in which they are tried.
    pub handlers: Vec<Handler>,
    /// The types at each place that a jump leads to, for the verifier.
    pub frames: BTreeMap<usize, Frame>,
    /// The line of the source that begins at a place.
    pub lines: BTreeMap<usize, u16>,
}

impl PartialEq for Code {
    fn eq(&self, other: &Self) -> bool {
        self.instructions == other.instructions && self.handlers == other.handlers
    }
}

impl Eq for Code {}

/// One instruction, with its opcode first. Short and wide forms count as the ordinary one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Instruction {
    /// One without an operand.
    Plain(u8),
    /// A load, a store or `ret`, with its slot.
    Local(u8, u16),
    /// `iinc`, with slot and amount.
    Increment(u16, i16),
    /// `bipush`, `sipush` or `newarray`.
    Number(u8, i16),
    /// `ldc`.
    Load(Value),
    /// A jump to a place.
    Jump(u8, usize),
    /// A switch, with its default and its cases.
    Switch(usize, Vec<(i32, usize)>),
    /// An access to a field, or a call.
    Member(u8, Member),
    /// `invokedynamic`.
    Dynamic(Dynamic),
    /// One that names a class.
    Type(u8, String),
    /// `multianewarray`, with type and dimensions.
    Arrays(String, u8),
}

/// Where exceptions from a range of places go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handler {
    /// The first place, the one after the last, and that of the handler.
    pub places: [usize; 3],
    /// The class that it catches; `None` for all.
    pub class: Option<String>,
}

/// The types of variables and stack at one place. A `long` or a `double` is one entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame {
    /// Those of the variables.
    pub locals: Vec<Type>,
    /// Those on the stack.
    pub stack: Vec<Type>,
}

/// A type for the verifier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// A number, `null` or an unfinished `this`, by its tag.
    Plain(u8),
    /// A class or an array.
    Object(String),
    /// The object that `new` has made at a place, before its constructor has run.
    Unfinished(usize),
}

impl Type {
    /// The type for a descriptor.
    pub fn of(descriptor: &str) -> Self {
        match descriptor::opcode_offset(descriptor) {
            offset @ 0..4 => Self::Plain([1, 4, 2, 3][usize::from(offset)]),
            _ => Self::Object(
                descriptor.strip_prefix('L').map_or(descriptor, |name| name.trim_end_matches(';')).into(),
            ),
        }
    }
}

impl Frame {
    /// The frame with which a method begins. `this` is its class, unless it is static.
    pub fn at_entry(this: Option<&str>, name: &str, descriptor: &str) -> Self {
        let this =
            this.map(|class| if name == "<init>" { Type::Plain(6) } else { Type::Object(class.into()) });
        let locals = this.into_iter().chain(descriptor::split(descriptor).0.into_iter().map(Type::of));
        Self { locals: locals.collect(), stack: Vec::new() }
    }
}

impl Instruction {
    /// The places that it may jump to.
    pub fn targets(&mut self) -> Vec<&mut usize> {
        match self {
            Self::Jump(_, target) => alloc::vec![target],
            Self::Switch(default, cases) => {
                cases.iter_mut().map(|(_, target)| target).chain([default]).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl Code {
    /// Code without jumps.
    pub fn straight(instructions: Vec<Instruction>, stack_slots: u16, local_slots: u16) -> Self {
        Self { stack_slots, local_slots, instructions, ..Self::default() }
    }

    /// Changes each place that it names.
    pub fn move_places(&mut self, to: impl Fn(usize) -> usize) {
        let in_handlers = self.handlers.iter_mut().flat_map(|handler| &mut handler.places);
        let types =
            self.frames.values_mut().flat_map(|frame| frame.locals.iter_mut().chain(&mut frame.stack));
        let in_frames =
            types.filter_map(|own| if let Type::Unfinished(place) = own { Some(place) } else { None });
        for place in
            self.instructions.iter_mut().flat_map(Instruction::targets).chain(in_handlers).chain(in_frames)
        {
            *place = to(*place);
        }
        self.frames =
            core::mem::take(&mut self.frames).into_iter().map(|(place, frame)| (to(place), frame)).collect();
        self.lines = self.lines.iter().map(|(place, line)| (to(*place), *line)).collect();
    }

    /// Puts a list of instructions in the place of each. Their jumps name the old places.
    pub fn replace(&mut self, lists: Vec<Vec<Instruction>>) {
        let mut starts = alloc::vec![0];
        self.instructions.clear();
        for list in lists {
            self.instructions.extend(list);
            starts.push(self.instructions.len());
        }
        self.move_places(|place| starts.get(place).copied().unwrap_or(usize::MAX));
    }

    /// Adds other code at its end.
    pub fn append(&mut self, mut other: Self) {
        let start = self.instructions.len();
        other.move_places(|place| place.saturating_add(start));
        self.instructions.extend(other.instructions);
        self.handlers.extend(other.handlers);
        self.frames.extend(other.frames);
        self.lines.extend(other.lines);
        self.stack_slots = self.stack_slots.max(other.stack_slots);
        self.local_slots = self.local_slots.max(other.local_slots);
    }

    /// The first line of its source; 0 if that is unknown.
    pub fn line(&self) -> u16 {
        self.lines.values().next().copied().unwrap_or(0)
    }
}
