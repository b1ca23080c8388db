//! Keeps calls of some methods from starting during a switch, so that none runs half of each version.
//!
//! A look at the stacks can't show that, because a call may start right after it. So each method first gets a prologue that waits
//! for the switch, and then calls the method again. Calls from before the prologue have obsolete frames, which the switch waits for.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicI32, Ordering};

use suture_classfile::access::{FINAL, NATIVE, STATIC, SYNTHETIC};
use suture_classfile::descriptor::{opcode_offset, parameter_slots, slots, split};
use suture_classfile::opcode::{ALOAD, ILOAD, INVOKESPECIAL, INVOKESTATIC, IRETURN};
use suture_classfile::{Class, ClassFile, Code, Entry, Frame, Instruction, Member, Method, Value};

use crate::jvm::{GATES, Jvm, OPERATES, SWITCHES};
use crate::request::Condition;
use crate::state::STATE;
use crate::system::{self, Lock};

const IFEQ: u8 = 153;
const JAVA_8: u16 = 52;
/// How often the switch looks for the calls from before the prologue.
const LOOKS: u32 = 20;
const LOOK_INTERVAL_MICROS: u64 = 10_000;
/// A waiting thread may hold a lock that the switch needs, so it continues in the old code after this time. The switch then fails.
const WAIT_MAX_MICROS: u64 = 5_000_000;
const WAIT_INTERVAL_MICROS: u64 = 200;

/// The number of the closed gate, or 0.
static CLOSED: AtomicI32 = AtomicI32::new(0);
static GATE: Lock<Gate> = Lock::new(Gate {
    number: 0,
    methods: Vec::new(),
    classes: Vec::new(),
    is_passed: false,
    switched: BTreeSet::new(),
});

struct Gate {
    number: i32,
    /// Each with its class.
    methods: Vec<(String, String)>,
    /// The classes that have the prologues, each after the hash code of its loader.
    classes: Vec<(i32, String)>,
    /// Whether a call has stopped waiting.
    is_passed: bool,
    /// The numbers of the gates whose switch has succeeded.
    switched: BTreeSet<i32>,
}

/// Returns when no call of the methods in these conditions is in progress, and none can start before [`open`].
pub fn close(jvm: &Jvm, conditions: &[&Condition]) -> Result<(), String> {
    let methods: Vec<_> = conditions.iter().filter_map(|condition| condition.running()).collect();
    if methods.is_empty() {
        return Ok(());
    }
    let is_wanted = |name: &str| methods.iter().any(|(class, _)| *class == name);
    let mut classes = jvm.loaded(&is_wanted)?;
    classes.retain(|(class, _)| jvm.is_linked(*class) && !jvm.loader(*class).is_null());
    for (class, name) in &classes {
        let (name, loader) = (class_beside(name), jvm.loader(*class));
        let mut file = ClassFile::new(JAVA_8, FINAL | SYNTHETIC, &name, None);
        file.methods.push(Entry::new(&mut file.pool, STATIC | NATIVE, "pass", "(I)Z"));
        jvm.bind_gate(jvm.define(loader, &name, &file.write().map_err(|error| error.0)?)?)?;
    }
    let gated = classes.iter().map(|(class, name)| (jvm.hash(jvm.loader(*class)), name.clone())).collect();
    let number = GATE.with(|gate| {
        (gate.classes, gate.is_passed) = (gated, false);
        gate.methods = methods.iter().map(|(class, name)| ((*class).into(), (*name).into())).collect();
        gate.number = gate.number.wrapping_add(1).max(1);
        gate.number
    });
    CLOSED.store(number, Ordering::Release);
    jvm.listen(true)?;
    jvm.with_flag(SWITCHES | GATES, || jvm.retransform(classes.iter().map(|(class, _)| *class).collect()))?;
    STATE.with(|state| state.switching.iter_mut().for_each(|own| own.has_effect = true));
    let mut refusal = None;
    for _ in 0..LOOKS {
        let Some(condition) = earlier_call(jvm, conditions)? else { return Ok(()) };
        refusal = Some(format!("busy {}", condition.text));
        system::sleep(LOOK_INTERVAL_MICROS);
    }
    STATE.with(|state| state.switching.iter_mut().for_each(|own| own.refusal.clone_from(&refusal)));
    Err(refusal.unwrap_or_default())
}

fn earlier_call<'c>(jvm: &Jvm, conditions: &[&'c Condition]) -> Result<Option<&'c Condition>, String> {
    for method in jvm.scope().frames()?.into_keys() {
        let (class, name, is_obsolete) = jvm.method(method)?;
        let found = conditions.iter().find(|condition| condition.running() == Some((&class, &name)));
        if is_obsolete && found.is_some() {
            return Ok(found.copied());
        }
    }
    Ok(None)
}

/// Refuses the switch if a call may have started since [`close`]: one that has stopped waiting, or one of a `class` that was loaded later.
pub fn check(class: Option<(i32, &str)>) -> Result<(), String> {
    const REFUSAL: &str =
        "busy a call that must not run half of each version may have started during the switch";
    let is_breached = CLOSED.load(Ordering::Acquire) != 0
        && GATE.with(|gate| {
            gate.is_passed
                || class.is_some_and(|(loader, name)| {
                    gate.methods.iter().any(|(owner, _)| owner == name)
                        && !gate.classes.contains(&(loader, name.into()))
                })
        });
    STATE.with(|state| match &mut state.switching {
        Some(switching) if is_breached => Err(switching.refusal.insert(REFUSAL.into()).clone()),
        _ => Ok(()),
    })
}

/// Lets the waiting calls continue: in the other version of their method, or else in the one that they have entered.
pub fn open(has_switched: bool) {
    let number = CLOSED.load(Ordering::Acquire);
    GATE.with(|gate| gate.switched.extend((has_switched && number != 0).then_some(number)));
    CLOSED.store(0, Ordering::Release);
}

/// The call in a prologue. Returns whether the method has been replaced.
pub fn pass(jvm: &Jvm, number: i32) -> bool {
    // The switch itself runs class loaders.
    let (start, may_wait) = (system::micros(), jvm.flags() & OPERATES == 0);
    while may_wait && CLOSED.load(Ordering::Acquire) == number && system::micros() - start < WAIT_MAX_MICROS {
        system::sleep(WAIT_INTERVAL_MICROS);
    }
    GATE.with(|gate| {
        gate.is_passed |= may_wait && CLOSED.load(Ordering::Acquire) == number;
        gate.switched.contains(&number)
    })
}

/// A class file with the prologues. `None` if a method has no room for one.
pub fn with_prologues(bytes: &[u8]) -> Option<Vec<u8>> {
    let (class, (number, methods)) =
        (Class::read(bytes).ok()?, GATE.with(|gate| (gate.number, gate.methods.clone())));
    let mut file = class.file.clone();
    for (method, entry) in class.methods.iter().zip(&mut file.methods) {
        if let Some(body) = &method.code
            && methods.iter().any(|(owner, name)| *owner == class.name && *name == method.name)
        {
            let mut code = prologue(&class, method, number);
            code.append(body.clone());
            entry.set_code(&mut file.pool, &code).ok()?;
        }
    }
    file.write().ok()
}

/// `if (pass(number)) return method(arguments);`
fn prologue(class: &Class, method: &Method, number: i32) -> Code {
    let this = (method.access & STATIC == 0).then_some(class.name.as_str());
    let (parameters, result) = split(&method.descriptor);
    let mut again = Vec::from_iter(this.map(|_| Instruction::Local(ALOAD, 0)));
    let mut slot = u16::from(this.is_some());
    for parameter in parameters {
        again.push(Instruction::Local(ILOAD + opcode_offset(parameter), slot));
        slot = slot.saturating_add(slots(parameter));
    }
    let member = |owner, name: &str, descriptor: &str, is_of_interface| Member {
        owner,
        name: name.into(),
        descriptor: descriptor.into(),
        is_of_interface,
    };
    again.extend([
        Instruction::Member(
            this.map_or(INVOKESTATIC, |_| INVOKESPECIAL),
            member(class.name.clone(), &method.name, &method.descriptor, class.is_interface()),
        ),
        Instruction::Plain(IRETURN + opcode_offset(result)),
    ]);
    let body = 3 + again.len();
    let test = [
        Instruction::Load(Value::Int(number)),
        Instruction::Member(INVOKESTATIC, member(class_beside(&class.name), "pass", "(I)Z", false)),
        Instruction::Jump(IFEQ, body),
    ];
    let stack_slots = parameter_slots(&method.descriptor).saturating_add(2);
    let mut code = Code::straight(test.into_iter().chain(again).collect(), stack_slots, slot);
    code.frames.insert(body, Frame::at_entry(this, &method.name, &method.descriptor));
    code
}

/// The class with the native method. It is in the package of its user, which may be in a named module.
fn class_beside(user: &str) -> String {
    format!("{user}$$sGate")
}
