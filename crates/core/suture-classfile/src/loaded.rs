//! The code that a JVM runs for a class, and whether that has a fix.
//!
//! A JVM gives out instructions and constants, but no handlers and no bootstrap methods.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use crate::access::SYNTHETIC;
use crate::bytes::{Error, Reader, TOO_LARGE, Writer as _};
use crate::class::Class;
use crate::code::{Code, Frame, Instruction};
use crate::opcode::{ATHROW, GOTO, IRETURN, RETURN};
use crate::pool::{Pool, Value};

/// The name of a method, its type, and the bytes of its instructions.
pub type LoadedMethod = (String, String, Vec<u8>);

/// The methods of a loaded class.
#[derive(Debug)]
pub struct Loaded(Vec<(String, String, Vec<Instruction>)>);

/// How a loaded class relates to the new side of a fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness {
    /// It has exactly the new code.
    Same,
    /// It has the fix, and other code besides, as a profiler adds.
    Extended,
    /// The fix is not found in it, or a call can return without running the fix.
    Unfixed,
}

impl Loaded {
    /// Reads the methods that have code. `constants` is a pool as in a file, with its count first.
    pub fn read(constants: &[u8], methods: Vec<LoadedMethod>) -> Result<Self, Error> {
        let pool = Pool::read(&mut Reader(constants))?.without_bootstraps();
        let method = |(name, descriptor, bytes): LoadedMethod| {
            // The attribute `Code` has two sizes before its instructions, and two lists after them.
            let mut attribute = alloc::vec![0; 4];
            attribute.u32(u32::try_from(bytes.len()).map_err(|_| TOO_LARGE)?);
            attribute.extend(bytes.into_iter().chain([0; 4]));
            Ok((name, descriptor, Code::decode(Reader(&attribute), &pool, Frame::default())?.instructions))
        };
        methods.into_iter().map(method).collect::<Result<_, _>>().map(Self)
    }

    /// Compares it with both sides of a fix. The worst method counts.
    pub fn likeness(&self, old: &Class, new: &Class) -> Likeness {
        let of_method = |name: &str, descriptor: &str| {
            let [old, new] = [old, new].map(|class| visible(class, name, descriptor));
            let own = self.0.iter().find(|own| own.0 == name && own.1 == descriptor);
            let own = own.map_or(&[][..], |own| &own.2);
            if own == new {
                Likeness::Same
            } else if old == new || own != old && has_fix(own, &old, &new) && !can_skip(own, &new) {
                Likeness::Extended
            } else {
                Likeness::Unfixed
            }
        };
        new.methods.iter().map(|own| of_method(&own.name, &own.descriptor)).max().unwrap_or(Likeness::Same)
    }
}

impl Class {
    /// Puts a fix into this class, which another agent has made of `old`.
    ///
    /// `None` if the agent has touched a method of the fix, or if the class may be another version instead.
    pub fn with_fix(mut self, old: &Self, new: &Self) -> Option<Vec<u8>> {
        let fields = self.fields.iter().map(|own| (own.access, &own.name, &own.descriptor));
        let members = fields.chain(self.methods.iter().map(|own| (own.access, &own.name, &own.descriptor)));
        let (kept, added): (Vec<_>, Vec<_>) =
            members.partition(|(_, name, descriptor)| old.access_of(name, descriptor).is_some());
        let is_extension = self.parent == old.parent
            && self.interfaces.starts_with(&old.interfaces)
            && kept.len() == old.fields.len() + old.methods.len()
            && added.iter().all(|(access, name, _)| access & SYNTHETIC != 0 && !name.starts_with("lambda$"));
        for (own, entry) in self.methods.iter().zip(&mut self.file.methods) {
            let [before, after] =
                [old, new].map(|class| class.method(&own.name, &own.descriptor)?.code.as_ref());
            let Some(before) = before else { continue };
            let code = own.code.as_ref()?;
            if after != Some(before) {
                entry.set_code(&mut self.file.pool, after.filter(|_| code == before)?).ok()?;
            } else if code != before && !is_wrapped(code, before) {
                return None;
            }
        }
        self.file.version = self.file.version.max(new.file.version);
        is_extension.then(|| self.file.write().ok())?
    }
}

/// An agent keeps all steps and all line numbers. Added source has lines of its own.
fn is_wrapped(own: &Code, old: &Code) -> bool {
    !old.lines.is_empty()
        && own.lines.values().all(|line| old.lines.values().any(|known| known == line))
        && contains(&steps(&own.instructions), &steps(&old.instructions))
}

/// The instructions of a method as a JVM would give them out.
fn visible(class: &Class, name: &str, descriptor: &str) -> Vec<Instruction> {
    let code = class.method(name, descriptor).and_then(|own| own.code.as_ref());
    let mut instructions = code.map_or_default(|code| code.instructions.clone());
    for instruction in &mut instructions {
        match instruction {
            Instruction::Dynamic(dynamic) => dynamic.bootstrap.clear(),
            Instruction::Load(Value::Dynamic(dynamic)) => dynamic.bootstrap.clear(),
            _ => {}
        }
    }
    instructions
}

/// A fix may only take steps away, so those of the old code must be missing too.
fn has_fix(own: &[Instruction], old: &[Instruction], new: &[Instruction]) -> bool {
    let [own, old, new] = [own, old, new].map(steps);
    old != new && contains(&own, &new) && (contains(&new, &old) || !contains(&own, &old))
}

/// Whether `wrapper` can return without having taken the steps of a whole path through `inner`.
fn can_skip(wrapper: &[Instruction], inner: &[Instruction]) -> bool {
    let inner_steps: Vec<_> = inner.iter().map(step).collect();
    // The place after the last instruction stands for all returns.
    let enter = |reached: &mut [bool], mut open: Vec<usize>| {
        while let Some(place) = open.pop() {
            let is_new = reached.get_mut(place).is_some_and(|known| !core::mem::replace(known, true));
            if is_new && inner_steps.get(place) == Some(&None) {
                open.extend(successors(inner, place));
            }
        }
    };
    let mut start = alloc::vec![false; inner.len() + 1];
    enter(&mut start, alloc::vec![0]);
    // For the start of each straight run of the wrapper, the places of `inner` that all paths have reached.
    let (mut known, mut open) = (BTreeMap::from([(0, start)]), BTreeSet::from([0]));
    while let Some(mut place) = open.pop_first().filter(|place| *place < wrapper.len()) {
        let mut reached = known.get(&place).cloned().unwrap_or_default();
        let next = loop {
            let (taken, next) = (wrapper.get(place).and_then(step), successors(wrapper, place));
            let alike = (0..).zip(inner_steps.iter().zip(&reached));
            let alike = alike.filter(|(_, (step, is_reached))| **is_reached && **step == taken);
            let further = alike.flat_map(|(at, _)| successors(inner, at)).collect();
            enter(&mut reached, further);
            place += 1;
            if next != [place] || place == wrapper.len() {
                break next;
            }
        };
        for place in next {
            let before = known.get(&place);
            let common = before.unwrap_or(&reached).iter().zip(&reached).map(|(one, other)| *one && *other);
            let common: Vec<_> = common.collect();
            if before != Some(&common) {
                known.insert(place, common);
                open.insert(place);
            }
        }
    }
    known.get(&wrapper.len()).is_some_and(|reached| reached.last() != Some(&true))
}

/// The places that can follow an instruction without an exception. A return leads to the end of the code.
fn successors(code: &[Instruction], place: usize) -> Vec<usize> {
    match code.get(place) {
        None | Some(Instruction::Plain(ATHROW)) => Vec::new(),
        Some(Instruction::Plain(IRETURN..=RETURN)) => alloc::vec![code.len()],
        Some(Instruction::Jump(GOTO, to)) => alloc::vec![*to],
        Some(Instruction::Jump(_, to)) => alloc::vec![place + 1, *to],
        Some(Instruction::Switch(default, cases)) => {
            cases.iter().map(|(_, to)| *to).chain([*default]).collect()
        }
        Some(_) => alloc::vec![place + 1],
    }
}

fn steps(instructions: &[Instruction]) -> Vec<Instruction> {
    instructions.iter().filter_map(step).collect()
}

/// What stays when an agent wraps a method. It renumbers variables and places, and turns returns into jumps.
fn step(instruction: &Instruction) -> Option<Instruction> {
    match *instruction {
        Instruction::Plain(IRETURN..=RETURN) | Instruction::Jump(GOTO, _) => None,
        Instruction::Local(opcode, _) | Instruction::Jump(opcode, _) => Some(Instruction::Plain(opcode)),
        Instruction::Increment(_, amount) => Some(Instruction::Increment(0, amount)),
        Instruction::Switch(_, ref cases) => {
            Some(Instruction::Switch(0, cases.iter().map(|(key, _)| (*key, 0)).collect()))
        }
        _ => Some(instruction.clone()),
    }
}

/// Whether `whole` has all of `part` in its order.
fn contains(whole: &[Instruction], part: &[Instruction]) -> bool {
    let mut rest = whole.iter();
    part.iter().all(|step| rest.any(|own| own == step))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::opcode::{BIPUSH, ILOAD, POP};

    /// Each digit is a constant, each letter a variable, and each other character a step of an agent.
    fn code(text: &str) -> Vec<Instruction> {
        let instruction = |byte: u8| match byte {
            b'0'..=b'9' => Instruction::Number(BIPUSH, byte.into()),
            b'a'..=b'z' => Instruction::Local(ILOAD, byte.into()),
            b'>' => Instruction::Jump(GOTO, 0),
            b'.' => Instruction::Plain(RETURN),
            _ => Instruction::Plain(POP),
        };
        text.bytes().map(instruction).collect()
    }

    #[test]
    fn a_fix_is_found_under_the_code_of_an_agent_and_old_code_is_not_taken_for_it() {
        for (old, new, loaded, expected) in [
            ("a1.", "a12.", "+b1+2>+.", true),
            ("a1.", "a12.", "+b1>+.", false),
            ("a1.", "a2.", "+a2+.", true),
            ("a1.", "a2.", "+a1+.", false),
            ("a12.", "a1.", "+a1+.", true),
            ("a12.", "a1.", "+a12+.", false),
            // With other numbers for the variables, nothing tells these two apart.
            ("a1.", "b1.", "+c1+.", false),
        ] {
            assert_eq!(has_fix(&code(loaded), &code(old), &code(new)), expected, "{old} {new} {loaded}");
        }
    }
}
