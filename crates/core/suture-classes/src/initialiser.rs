//! Splits a static initialiser into statements, and finds those that only set up added fields.

use suture_change::{DataAction, Options};
use suture_classfile::access::{ENUM, STATIC};
use suture_classfile::descriptor::{parameter_slots, slots, split};
use suture_classfile::opcode::{
    AASTORE, ANEWARRAY, CHECKCAST, GETFIELD, GETSTATIC, INVOKESTATIC, NEW, NEWARRAY, PUTFIELD, PUTSTATIC,
    RETURN,
};
use suture_classfile::{Class, Code, Instruction, Member, Type, shown};

use crate::names::{self, INITIALISER};
use crate::versions::Versions;

/// The statements that the fix adds. `None` if it changes what the old initialiser has done.
pub(crate) fn added_statements(old: &Class, new: &Class, options: &Options) -> Option<Code> {
    // Compilers differ in how they list the constants of an enum.
    let constants = |class: &Class| class.fields.iter().filter(|own| own.access & ENUM != 0).count();
    let is_kept = |statement: &Code| {
        set_field(statement).is_some_and(|field| {
            field.name == "$VALUES" && constants(old) == constants(new)
                || decision(options, &field.owner, &field.name) == Some(DataAction::Keep)
        })
    };
    let [before, after] =
        [old, new].map(|class| of(class).into_iter().filter(|own| !is_kept(own)).collect::<Vec<_>>());
    // Such a statement sets a field, or calls a method of its value.
    let is_for_field = |statement: &Code, lacking: &Class| {
        let is_lacking = |field: &Member| {
            field.owner == lacking.name && lacking.field(&field.name, &field.descriptor).is_none()
        };
        let writes_others = |own: &Instruction| {
            matches!(own, Instruction::Member(PUTSTATIC, field) if !is_lacking(field))
                || matches!(own, Instruction::Local(..))
        };
        let all = &statement.instructions;
        let is_about = matches!(all.last(), Some(Instruction::Member(PUTSTATIC, _)))
            || matches!(all.first(), Some(Instruction::Member(GETSTATIC, field)) if is_lacking(field));
        is_about && !all.iter().any(writes_others)
    };
    let (added, kept): (Vec<_>, Vec<_>) = after.into_iter().partition(|own| is_for_field(own, old));
    before
        .iter()
        .filter(|own| !is_for_field(own, new))
        .eq(&kept)
        .then(|| {
            let mut code = Code::default();
            for statement in added {
                code.append(statement);
            }
            code
        })
        .or_else(|| whole(old, new, options))
}

/// All of it runs again if it sets only fields that are new or begin anew, and the author has asked for one of them.
fn whole(old: &Class, new: &Class, options: &Options) -> Option<Code> {
    let mut code = new.method(INITIALISER, "()V")?.code.clone()?;
    let is_asked_for =
        old.fields.iter().any(|own| decision(options, &old.name, &own.name) == Some(DataAction::Overwrite));
    let sets_others = names::uses(&code).iter().any(|(opcode, field)| {
        *opcode == PUTSTATIC
            && (field.owner != old.name || old.field(&field.name, &field.descriptor).is_some())
    });
    (is_asked_for && !sets_others && code.instructions.pop() == Some(Instruction::Plain(RETURN)))
        .then_some(code)
}

/// Whether a class that is not yet initialised can get the new initialiser as a whole.
///
/// Its values outlast a revert, so the code that reads them must be the same in both jars.
pub(crate) fn is_replaceable(versions: &Versions<'_>, [old, new]: [&Class; 2], options: &Options) -> bool {
    let [before, after] = [old, new].map(|class| {
        let statics = class.fields.iter().filter(|own| own.access & STATIC != 0 && own.constant.is_none());
        statics.map(|own| (&own.name, &own.descriptor)).collect::<Vec<_>>()
    });
    let has_changed_reader = |one: &Class, other: &Class| {
        let changed = one
            .methods
            .iter()
            .filter(|own| own.name != INITIALISER && other.method(&own.name, &own.descriptor) != Some(own));
        // A subclass names an inherited field as its own.
        let mut uses = changed.flat_map(|own| &own.code).flat_map(names::uses);
        uses.any(|(_, used)| before.contains(&(&used.name, &used.descriptor)))
    };
    before == after
        && old.file.access & ENUM == 0
        && [old, new].iter().all(|class| class.method(INITIALISER, "()V").is_some())
        && before.iter().all(|(name, _)| decision(options, &old.name, name).is_none())
        && !versions
            .changed_pairs()
            .any(|(old, new)| has_changed_reader(old, new) || has_changed_reader(new, old))
}

/// What the author has said about a static field with `--data`.
pub(crate) fn decision(options: &Options, class: &str, field: &str) -> Option<DataAction> {
    options.data.iter().find(|(name, _)| names::is_member(name, class, field)).map(|(_, action)| *action)
}

/// The old fields that the fix sets in another way, or else the only one that it sets.
pub(crate) fn changed_fields(old: &Class, new: &Class) -> Vec<String> {
    let (before, after) = (of(old), of(new));
    let set = || after.iter().filter_map(|own| Some((own, set_field(own)?)));
    let changed = set().filter(|(own, field)| {
        (!before.contains(own) || set().count() == 1) && old.field(&field.name, &field.descriptor).is_some()
    });
    changed.map(|(_, field)| shown(&field.name)).collect()
}

fn set_field(statement: &Code) -> Option<&Member> {
    if let Instruction::Member(PUTSTATIC, field) = statement.instructions.last()? {
        Some(field)
    } else {
        None
    }
}

fn of(class: &Class) -> Vec<Code> {
    let mut all =
        class.method(INITIALISER, "()V").and_then(|own| own.code.as_ref()).map_or_default(statements);
    // Compilers differ in whether they cast an array literal to its own type.
    for statement in all.iter_mut().filter(|statement| statement.frames.is_empty()) {
        if let [
            _,
            Instruction::Type(ANEWARRAY, element),
            ..,
            Instruction::Plain(AASTORE),
            Instruction::Type(CHECKCAST, array),
            _,
        ] = &statement.instructions[..]
            && *array == format!("[L{element};")
            && statement.instructions.iter().all(|step| step.clone().targets().is_empty())
        {
            let cast = statement.instructions.len() - 2;
            statement.instructions.remove(cast);
            statement.move_places(|place| place - usize::from(place > cast));
        }
    }
    all
}

fn statements(code: &Code) -> Vec<Code> {
    let len =
        code.instructions.len() - usize::from(code.instructions.last() == Some(&Instruction::Plain(RETURN)));
    // The difference of each place to its predecessor, in the number of jumps and handlers that span it.
    let mut spans = vec![0_i32; code.instructions.len() + 2];
    let mut span = |first: usize, after: usize| {
        if first < after {
            spans[first] += 1;
            spans[after] -= 1;
        }
    };
    for (place, instruction) in code.instructions.iter().enumerate() {
        for target in instruction.clone().targets() {
            if *target > place { span(place + 1, *target) } else { span(*target + 1, place + 1) }
        }
    }
    for handler in &code.handlers {
        let [start, end, target] = handler.places;
        span(start.min(target) + 1, end.max(target + 1));
    }
    let (mut all, mut start, mut depth, mut spanned) = (Vec::new(), 0, 0, 0);
    for (place, instruction) in code.instructions[..len].iter().enumerate() {
        let end = place + 1;
        let on_stack = code.frames.get(&end).map(|frame| {
            frame.stack.iter().map(|own| 1 + i32::from(matches!(own, Type::Plain(3 | 4)))).sum()
        });
        depth = on_stack.unwrap_or(depth + effect(instruction));
        spanned += spans[end];
        if depth == 0 && spanned == 0 || end == len {
            let mut part = Code::straight(code.instructions[start..end].to_vec(), code.stack_slots, 0);
            part.handlers =
                code.handlers.iter().filter(|own| (start..end).contains(&own.places[0])).cloned().collect();
            part.frames =
                code.frames.range(start..=end).map(|(place, frame)| (*place, frame.clone())).collect();
            part.lines = code.lines.range(start..end).map(|(place, line)| (*place, *line)).collect();
            part.move_places(|place| place.saturating_sub(start));
            all.push(part);
            start = end;
        }
    }
    all
}

/// By how many slots an instruction makes the stack grow.
pub(crate) fn effect(instruction: &Instruction) -> i32 {
    let call =
        |descriptor: &str| i32::from(slots(split(descriptor).1)) - i32::from(parameter_slots(descriptor));
    match instruction {
        Instruction::Plain(opcode) | Instruction::Local(opcode, _) | Instruction::Jump(opcode, _) => {
            match opcode {
                9 | 10 | 14 | 15 | 22 | 24 | 92..=94 => 2,
                1..=25 | 89..=91 | 133 | 135 | 140 | 141 => 1,
                80 | 82 => -4,
                79..=86 | 148 | 151 | 152 => -3,
                55 | 57 | 88 | 159..=166 => -2,
                96..=115 | 126..=131 => -1 - i32::from(opcode % 2),
                46
                | 48
                | 50..=58
                | 87
                | 120..=125
                | 136
                | 137
                | 142
                | 144
                | 149
                | 150
                | 153..=158
                | 191
                | 194..=199 => -1,
                _ => 0,
            }
        }
        Instruction::Number(opcode, _) => i32::from(*opcode != NEWARRAY),
        Instruction::Type(opcode, _) => i32::from(*opcode == NEW),
        Instruction::Increment(..) => 0,
        Instruction::Load(value) => value.slots().into(),
        Instruction::Switch(..) => -1,
        Instruction::Arrays(_, dimensions) => 1 - i32::from(*dimensions),
        Instruction::Dynamic(dynamic) => call(&dynamic.descriptor),
        Instruction::Member(opcode, Member { descriptor, .. }) => {
            match (*opcode, i32::from(slots(descriptor))) {
                (GETSTATIC, size) => size,
                (PUTSTATIC, size) => -size,
                (GETFIELD, size) => size - 1,
                (PUTFIELD, size) => -size - 1,
                (opcode, _) => call(descriptor) - i32::from(opcode != INVOKESTATIC),
            }
        }
    }
}
