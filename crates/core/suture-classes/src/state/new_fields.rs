//! Finds the added fields that would lack their value, lose it, or keep their object alive.

use std::collections::BTreeSet;

use suture_change::paths::reach;
use suture_classfile::access::{STATIC, SYNTHETIC, TRANSIENT};
use suture_classfile::opcode::{GETFIELD, GETSTATIC, INVOKESTATIC, INVOKEVIRTUAL, POP, PUTFIELD, PUTSTATIC};
use suture_classfile::{Class, Field, Instruction, Member, shown};
use suture_delta::RefusalCode::{InitChanged, TypeLayoutChanged};
use suture_delta::jvm::Fact;

use super::effects::Analysis;
use super::flow::Flow;
use super::idioms;
use super::program::{Id, Program, Side};
use crate::fields::{Start, Starts, zero};
use crate::findings::Findings;
use crate::initialiser::added_statements;
use crate::names::{self, CONSTRUCTOR, INITIALISER, SUFFIX_START};

/// How many calls above the reader of a field a method still counts as one. Other writers count as startup code.
const READER_DEPTH: usize = 3;

/// How the new jar uses an added field.
#[derive(Default)]
struct Uses<'p> {
    readers: BTreeSet<Id<'p>>,
    /// The methods that give it another value than its first, or fill its collection.
    writers: BTreeSet<Id<'p>>,
    /// Whether a constructor computes its value from input that the old constructor had too.
    is_computed: bool,
    /// Whether its value gets a reference to its object.
    captures_owner: bool,
}

pub(super) fn check(analysis: &Analysis<'_, '_>, starts: &Starts, findings: &mut Findings<'_>) {
    let program = analysis.program;
    for (old, new) in program.versions.changed_pairs() {
        for field in new.fields.iter().filter(|field| old.field(&field.name, &field.descriptor).is_none()) {
            let start = starts.get(&(new.name.clone(), field.name.clone()));
            if start.is_some() || field.access & (STATIC | SYNTHETIC) == STATIC {
                added(program, new, field, start, findings);
            }
        }
        let Some(code) = added_statements(old, new, findings.options) else { continue };
        let is_variable = |field: &Id<'_>| {
            program.users(*field).iter().any(|(user, opcode)| *opcode == PUTSTATIC && user[1] != INITIALISER)
        };
        let read = names::uses(&code).into_iter().filter(|(opcode, _)| *opcode == GETSTATIC);
        if let Some([class, name, _]) =
            read.filter_map(|(_, used)| program.declaration(Side::Old, used)).find(is_variable)
        {
            let message = format!(
                "a new statement reads {}, which may have changed since startup",
                names::member(class, name)
            );
            findings.refuse_or_accept(InitChanged, new, &names::member(&new.name, INITIALISER), &message);
        }
        if !analysis.all_effects(Side::New, &Flow::of(&code, 0), 1).writes.is_empty() {
            let message =
                "a new statement changes existing state, and would only run when a new field is read";
            findings.refuse_or_leave(InitChanged, Some(new), &names::member(&new.name, INITIALISER), message);
        }
    }
}

fn added<'p>(
    program: &Program<'p>,
    class: &'p Class,
    field: &'p Field,
    start: Option<&Start>,
    findings: &mut Findings<'_>,
) {
    let name = field.name.split(SUFFIX_START).next().unwrap_or_default();
    let (symbol, owner) = (names::member(&class.name, name), shown(&class.name));
    let uses = uses(program, [&class.name, &field.name, &field.descriptor], start);
    let is_stated = start.is_some_and(|start| start.is_stated) || name != field.name;
    let readers = with_callers(program, &uses.readers, READER_DEPTH, &|_| true);
    let writers = with_callers(program, &uses.writers, usize::MAX, &|method| !program.is_kept(method));
    let has_run = |writer: &&Id<'p>| {
        program.method(Side::Old, **writer).is_some_and(|method| {
            method.name != INITIALISER
                && (method.name == CONSTRUCTOR || idioms::is_setup(method) || !readers.contains(*writer))
        })
    };
    if let Some([by, method, _]) = writers.iter().find(has_run).filter(|_| !is_stated && !readers.is_empty())
    {
        let facts =
            [Fact::Initialised(shown(by))].into_iter().chain(start.map(|_| Fact::Objects(owner.clone())));
        let why = format!(
            "is new, and gets its value in {}, which may have run already",
            names::member(by, method)
        );
        findings.refuse_if(facts.collect(), &symbol, &why);
    }
    // Other jars can't call a new setter.
    let varies = uses.writers.iter().any(|writer| {
        !program.versions.old.contains_key(writer[0])
            || program.resolve(Side::Old, *writer).is_some()
            || !program.users(*writer).is_empty()
    });
    if varies {
        let why = "has values under an earlier patch, which this patch would lose";
        findings.refuse_if(vec![Fact::AddedField(owner.clone(), shown(name))], &symbol, why);
    }
    let Some(start) = start else { return };
    let is_hook = matches!(start.instructions.last(), Some(Instruction::Member(INVOKEVIRTUAL.., _)));
    if is_stated && uses.is_computed && !is_hook {
        let why = "is computed by the constructor for each object, so the stated value may be wrong for live objects";
        findings.refuse_if(vec![Fact::Objects(owner)], &symbol, why);
    }
    let versions = program.versions;
    let heirs = versions.new.values().filter(|heir| varies && has_ancestor(program, heir, &class.name));
    let supertypes: BTreeSet<_> =
        heirs.flat_map(|heir| versions.supertypes(&versions.new, &heir.name)).collect();
    let message = if uses.captures_owner || varies && may_refer_to(program, &field.descriptor, &class.name) {
        "the field is new and its value may refer to its object, so that neither would ever be freed"
    } else if supertypes.contains("java/lang/Cloneable") {
        "the field is new, and a clone would lose its value"
    } else if supertypes.contains("java/io/Serializable") && field.access & TRANSIENT == 0 {
        "the field is new, and serialization would lose its value"
    } else {
        if varies && field.access & TRANSIENT == 0 {
            let why = "is new, and code that has listed the fields of its class by reflection would miss it";
            findings.expose_if(vec![Fact::Reflected(shown(&class.name))], &symbol, why);
        }
        return;
    };
    findings.refuse_or_accept(TypeLayoutChanged, class, &symbol, message);
}

fn has_ancestor(program: &Program<'_>, class: &Class, ancestor: &str) -> bool {
    let classes = &program.versions.new;
    let chain = std::iter::successors(Some(class), |class| Some(&**classes.get(class.parent.as_ref()?)?));
    chain.take(classes.len()).any(|class| class.name == ancestor)
}

fn with_callers<'p>(
    program: &Program<'p>,
    methods: &BTreeSet<Id<'p>>,
    depth: usize,
    is_followed: &dyn Fn(Id<'p>) -> bool,
) -> BTreeSet<Id<'p>> {
    let (mut all, mut last) = (methods.clone(), Vec::from_iter(methods.clone()));
    for _ in 0..depth {
        if last.is_empty() {
            break;
        }
        let callers =
            last.into_iter().filter(|method| is_followed(*method)).flat_map(|method| program.users(method));
        last = callers.map(|(caller, _)| caller).filter(|caller| all.insert(*caller)).collect();
    }
    all
}

fn uses<'p>(program: &Program<'p>, field: Id<'p>, start: Option<&Start>) -> Uses<'p> {
    let (mut uses, nothing) = (Uses::default(), [zero(field[2])]);
    let first = start.map_or(&nothing[..], |start| &start.instructions);
    for user in program.users(field).into_iter().map(|(user, _)| user).collect::<BTreeSet<_>>() {
        let Some(flow) = program.flow(Side::New, user).filter(|_| user[..2] != [field[0], INITIALISER])
        else {
            continue;
        };
        let is_load = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Member(GETFIELD | GETSTATIC, member)) if program.may_reach(member, field));
        for (place, instruction) in flow.instructions.iter().enumerate() {
            let operands = &flow.operands[place];
            let loaded = operands.iter().position(|sources| sources.iter().any(is_load));
            let (object, is_read) = match instruction {
                Instruction::Member(PUTFIELD | PUTSTATIC, member) if program.may_reach(member, field) => {
                    let is_single = operands.last().is_some_and(|value| value.len() == 1);
                    if is_single && flow.instructions[..place].ends_with(first) {
                        continue;
                    }
                    uses.is_computed |=
                        user[1] == CONSTRUCTOR && program.is_kept(user) && is_computed(program, &flow, place);
                    (Some(place), false)
                }
                _ if loaded.is_none() => continue,
                Instruction::Local(..) => continue,
                Instruction::Member(opcode, method)
                    if *opcode == PUTFIELD && loaded == Some(0)
                        || changes(program, *opcode, method) == loaded =>
                {
                    let is_unused = *opcode == PUTFIELD
                        || method.descriptor.ends_with('V')
                            && idioms::changed_argument(*opcode, method).is_some()
                        || matches!(flow.instructions.get(place + 1), Some(Instruction::Plain(POP..=88)));
                    let is_counter = method.name.contains("crement") || method.name == "merge";
                    (flow.operand(place, 0).into_iter().find(is_load), !is_unused || is_counter)
                }
                Instruction::Plain(79..=86) if loaded == Some(0) => {
                    (flow.operand(place, 0).into_iter().find(is_load), false)
                }
                _ => {
                    uses.readers.insert(user);
                    continue;
                }
            };
            uses.writers.insert(user);
            uses.readers.extend(is_read.then_some(user));
            uses.captures_owner |=
                start.and(object).is_some_and(|object| captures(&flow, place, &flow.operand(object, 0)));
        }
    }
    uses
}

/// The slot of the argument that a call changes. A method of the jar changes its receiver if it assigns a field.
fn changes(program: &Program<'_>, opcode: u8, method: &Member) -> Option<usize> {
    let code =
        program.declaration(Side::New, method).and_then(|id| program.method(Side::New, id)?.code.as_ref());
    let assigns = opcode == INVOKEVIRTUAL
        && code.into_iter().flat_map(names::uses).any(|(opcode, _)| opcode == PUTFIELD);
    idioms::changed_argument(opcode, method).filter(|_| opcode >= INVOKEVIRTUAL).or(assigns.then_some(0))
}

/// A value that depends on another added member is a new setting, for which live objects can only have the default.
fn is_computed(program: &Program<'_>, flow: &Flow<'_>, place: usize) -> bool {
    let slice = flow.slice(place);
    let is_new_setting = |node: &usize| {
        matches!(flow.instructions.get(*node), Some(Instruction::Member(_, member))
            if (member.descriptor.starts_with("()") || !member.descriptor.starts_with('('))
                && program.declaration(Side::New, member).is_some_and(|id| !program.is_kept(id)))
    };
    slice.len() > 1 && slice.last() >= Some(&flow.instructions.len()) && !slice.iter().any(is_new_setting)
}

/// Whether the value that an instruction stores is `object`, or a lambda or a new object that has got it.
fn captures(flow: &Flow<'_>, place: usize, object: &[usize]) -> bool {
    let nodes =
        |place: usize, skipped| flow.operands[place].iter().skip(skipped).flat_map(|all| flow.producers(all));
    let (mut pending, mut seen): (Vec<_>, _) = (nodes(place, 1).collect(), BTreeSet::new());
    while let Some(node) = pending.pop() {
        match flow.instructions.get(node) {
            _ if object.contains(&node) => return true,
            _ if !seen.insert(node) => {}
            Some(Instruction::Dynamic(call)) if !call.descriptor.ends_with("/String;") => {
                pending.extend(nodes(node, 0));
            }
            Some(Instruction::Type(_, class)) if !class.ends_with("/WeakReference") => {
                let calls = (node..place).filter(|call| flow.operand(*call, 0) == [node]);
                pending.extend(calls.flat_map(|call| nodes(call, 1)));
            }
            Some(Instruction::Member(opcode @ INVOKEVIRTUAL.., method))
                if method.descriptor.ends_with(';') && !method.descriptor.ends_with("/String;") =>
            {
                pending.extend(nodes(node, (*opcode != INVOKESTATIC).into()));
            }
            _ => {}
        }
    }
    false
}

/// Whether the declared types of instance fields lead from a type to the class `owner`.
fn may_refer_to(program: &Program<'_>, descriptor: &str, owner: &str) -> bool {
    fn name(descriptor: &str) -> Option<&str> {
        descriptor.trim_start_matches('[').strip_prefix('L')?.strip_suffix(';')
    }
    let fields = |class| program.versions.new.get(class).into_iter().flat_map(|class| &class.fields);
    let held =
        |class| fields(class).filter(|own| own.access & STATIC == 0).filter_map(|own| name(&own.descriptor));
    reach(name(descriptor), usize::MAX, held).contains(owner)
}
