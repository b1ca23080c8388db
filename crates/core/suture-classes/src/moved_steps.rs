//! Finds methods that a fix changes together, so that a call which is under way must not run half of each version.
//!
//! A private callee gets a fresh name, which keeps old frames on its old code. Otherwise the switch waits for the callers.
//! A revert waits too, unless the new caller can call a copy of the new callee, which stays.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use suture_classfile::access::{FINAL, PRIVATE, PROTECTED, PUBLIC, STATIC, SYNCHRONIZED, SYNTHETIC};
use suture_classfile::opcode::{INVOKEVIRTUAL, MONITORENTER, PUTFIELD, PUTSTATIC};
use suture_classfile::{Class, Instruction, Method, Value, shown};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::names;
use crate::numbered::{is_numbered, is_numbered_class};
use crate::renaming::Renaming;
use crate::state::is_logging;
use crate::versions::{Classes, changed_pairs, lineage};

/// Marks a step that so much code has that it counts only between a caller and its direct callee, or if all steps move.
const COMMON: &str = "common";

type Declared<'c> = (&'c Class, &'c Method);
/// How much more often the new version of a method takes each step.
type Steps<'c> = BTreeMap<(&'c str, &'c str), i32>;

/// By caller, the methods whose copies in their companions it calls. Each is named by class, name and descriptor.
pub(crate) type Copied = BTreeMap<[String; 3], BTreeSet<[String; 3]>>;

pub(crate) fn separate(
    old: &Classes,
    new: &Classes,
    renaming: &mut Renaming<'_>,
    findings: &mut Findings<'_>,
) -> Copied {
    let mut changed = Vec::new();
    for (before, after) in changed_pairs(old, new) {
        for method in before.methods.iter().filter(|method| method.name != names::INITIALISER) {
            if let Some(fixed) =
                after.method(&method.name, &method.descriptor).filter(|fixed| *fixed != method)
            {
                let mut steps = Steps::new();
                count([old, new], method, -1, &mut steps);
                count([new, old], fixed, 1, &mut steps);
                steps.retain(|_, count| *count != 0);
                changed.push(((before, method), steps));
            }
        }
    }
    let is_half_of_pair = |steps: &Steps<'_>| {
        let has =
            |words: &[&str]| steps.keys().any(|(_, name)| words.iter().any(|word| name.starts_with(word)));
        has(&["lock", "tryLock", "acquire", "tryAcquire"]) != has(&["unlock", "release"])
            || has(&["readLock", "writeLock"])
    };
    let halves: Vec<_> =
        changed.iter().filter(|(_, steps)| is_half_of_pair(steps)).map(|(method, _)| *method).collect();
    let mut pairs = Vec::new();
    let signs: BTreeSet<_> =
        changed.iter().flat_map(|(_, steps)| steps).map(|(step, count)| (*step, count.signum())).collect();
    changed.retain(|(_, steps)| steps.iter().any(|(step, count)| signs.contains(&(*step, -count.signum()))));
    for (caller, outer) in &changed {
        let callees = changed.iter().filter(|(callee, inner)| {
            let moved = outer.iter().filter(|(step, count)| {
                inner.get(*step).is_some_and(|other| other.signum() != count.signum())
            });
            let depth = moved.map(|(step, _)| if step.0 == COMMON { 1 } else { usize::MAX }).max();
            depth.is_some_and(|depth| calls(old, caller.1, *callee, depth))
                || is_mirrored(outer, inner) && dispatches_to(old, caller.1, callee.1)
        });
        pairs.extend(callees.map(|(callee, _)| (*caller, *callee)));
    }
    for class in old.values().filter(|_| halves.len() > 1) {
        for method in &class.methods {
            let called: Vec<_> = halves.iter().filter(|half| calls(old, method, **half, 1)).collect();
            pairs.extend(called.iter().filter(|_| called.len() > 1).map(|half| ((&**class, method), **half)));
        }
    }
    keep_apart([old, new], &pairs, renaming, findings)
}

/// `pairs` has each caller with its callee.
fn keep_apart(
    [old, new]: [&Classes; 2],
    pairs: &[(Declared<'_>, Declared<'_>)],
    renaming: &mut Renaming<'_>,
    findings: &mut Findings<'_>,
) -> Copied {
    let key =
        |(class, method): Declared<'_>| [&class.name, &method.name, &method.descriptor].map(String::clone);
    let mut copied = Copied::new();
    for &(caller @ (class, outer), callee @ (owner, inner)) in pairs {
        if can_be_renamed(new, callee) && calls(old, outer, callee, 1) {
            renaming.member([&owner.name, &inner.name, &inner.descriptor], None);
            continue;
        }
        let (symbol, called) =
            (names::member(&class.name, &outer.name), names::member(&owner.name, &inner.name));
        let facts = vec![Fact::Running(shown(&class.name), shown(&outer.name))];
        findings.refuse_if(
            facts.clone(),
            &symbol,
            &format!("is running, and its old code must not call the new {called}"),
        );
        // A revert could not wait for the frames of a copy.
        let is_caller = pairs.iter().any(|(other, _)| std::ptr::eq(other.1, inner));
        if !is_caller && can_be_copied(new, caller, callee) == Some(true) {
            copied.entry(key(caller)).or_default().insert(key(callee));
        } else {
            findings.refuse_revert_if(
                facts,
                &symbol,
                &format!("is running, and its new code must not call the old {called}"),
            );
        }
    }
    copied
}

/// Whether the new caller reaches the callee only directly, and no override can take its place.
fn can_be_copied(
    new: &Classes,
    (class, outer): Declared<'_>,
    callee @ (owner, inner): Declared<'_>,
) -> Option<bool> {
    let fixed = |class: &str, name: &str, descriptor: &str| new.get(class)?.method(name, descriptor);
    let (from, to) = (
        fixed(&class.name, &outer.name, &outer.descriptor)?,
        fixed(&owner.name, &inner.name, &inner.descriptor)?,
    );
    let namesakes = new.values().filter(|other| other.method(&inner.name, &inner.descriptor).is_some());
    let is_exact = to.access & (STATIC | PRIVATE | FINAL) != 0
        || owner.file.access & FINAL != 0
        || to.access & (PUBLIC | PROTECTED) == 0 && namesakes.count() == 1;
    let mut others = names::uses(from.code.as_ref()?)
        .into_iter()
        .filter_map(|(_, used)| fixed(&used.owner, &used.name, &used.descriptor));
    Some(
        is_exact
            && from.code != outer.code
            && !inner.name.starts_with('<')
            && [(class, outer), callee]
                .iter()
                .all(|(class, own)| !is_numbered(own) && !is_numbered_class(&class.name))
            && names::uses(to.code.as_ref()?).iter().all(|(_, used)| used.name != "lookup")
            && !others.any(|other| calls(new, other, callee, usize::MAX)),
    )
}

/// The steps of a helper that only one jar has count for its caller.
fn count<'c>([side, other]: [&'c Classes; 2], method: &'c Method, sign: i32, steps: &mut Steps<'c>) {
    const LOCK: (&str, &str) = ("", "synchronized");
    let (mut pending, mut seen) = (vec![method], BTreeSet::new());
    while let Some(method) = pending.pop() {
        *steps.entry(LOCK).or_default() += sign * i32::from(method.access & SYNCHRONIZED != 0);
        for instruction in method.code.iter().flat_map(|code| &code.instructions) {
            let step = match instruction {
                Instruction::Plain(MONITORENTER) => LOCK,
                Instruction::Load(Value::Text(text)) => ("text", text.as_str()),
                Instruction::Jump(155..=164, _) => (COMMON, "compare"),
                Instruction::Member(PUTFIELD | PUTSTATIC | INVOKEVIRTUAL.., used)
                    if used.owner != "java/lang/StringBuilder" && !is_logging(used) =>
                {
                    let find =
                        |classes: &'c Classes| classes.get(&used.owner)?.method(&used.name, &used.descriptor);
                    pending.extend(find(side).filter(|_| find(other).is_none() && seen.insert(used)));
                    let is_common =
                        used.name == names::CONSTRUCTOR || names::package(&used.owner) == "java/lang/";
                    if is_common {
                        (COMMON, if used.name == names::CONSTRUCTOR { &*used.owner } else { &*used.name })
                    } else {
                        (&*used.descriptor, &*used.name)
                    }
                }
                _ => continue,
            };
            *steps.entry(step).or_default() += sign;
        }
    }
}

fn calls(classes: &Classes, from: &Method, (class, method): Declared<'_>, depth: usize) -> bool {
    let (mut level, mut seen) = (vec![from], BTreeSet::new());
    for _ in 0..depth {
        let used = level.iter().flat_map(|method| &method.code).flat_map(names::uses);
        let used: Vec<_> =
            used.map(|(_, used)| used).filter(|used| depth == 1 || seen.insert(*used)).collect();
        level = used
            .iter()
            .filter(|_| depth > 1)
            .filter_map(|used| classes.get(&used.owner)?.method(&used.name, &used.descriptor))
            .collect();
        let is_found = used.iter().any(|used| {
            used.name == method.name
                && used.descriptor == method.descriptor
                && are_related(classes, &class.name, &used.owner)
        });
        if is_found || level.is_empty() {
            return is_found;
        }
    }
    false
}

fn are_related(classes: &Classes, one: &str, other: &str) -> bool {
    let extends =
        |one, other| lineage(one, &|name| classes.get(name).cloned()).iter().any(|above| above.0 == other);
    extends(one, other) || extends(other, one)
}

/// Whether one method gains exactly the steps that another loses.
fn is_mirrored(one: &Steps<'_>, other: &Steps<'_>) -> bool {
    one.iter().map(|(step, count)| (step, -count)).eq(other.iter().map(|(step, count)| (step, *count)))
}

/// Whether calls may lead to a method, also through overrides and inherited methods.
fn dispatches_to(classes: &Classes, from: &Method, to: &Method) -> bool {
    let mut unseen = HashMap::<_, Vec<_>>::new();
    for class in classes.values() {
        for method in &class.methods {
            unseen.entry((&method.name, &method.descriptor)).or_default().push((&class.name, method));
        }
    }
    let mut pending = vec![from];
    while let Some(method) = pending.pop() {
        if std::ptr::eq(method, to) {
            return true;
        }
        let uses = method.code.iter().flat_map(names::uses).map(|(_, used)| used);
        for used in uses.filter(|used| used.name != names::CONSTRUCTOR && classes.contains_key(&used.owner)) {
            let Some(named) = unseen.get_mut(&(&used.name, &used.descriptor)) else { continue };
            let reached = named.extract_if(.., |(class, _)| are_related(classes, class, &used.owner));
            pending.extend(reached.map(|(_, method)| method));
        }
    }
    false
}

/// Live method references and reflection would keep calling the old name.
fn can_be_renamed(new: &Classes, (class, method): Declared<'_>) -> bool {
    let nest = new.values().filter(|other| names::outermost(&other.name) == names::outermost(&class.name));
    let mut instructions = nest
        .flat_map(|class| &class.methods)
        .flat_map(|method| &method.code)
        .flat_map(|code| &code.instructions);
    let fixed = new.get(&class.name).and_then(|class| class.access_of(&method.name, &method.descriptor));
    method.access & fixed.unwrap_or(0) & (PRIVATE | SYNTHETIC) == PRIVATE
        && method.annotations.is_empty()
        && !(method.name.starts_with('<') || is_numbered(method) || is_numbered_class(&class.name))
        && !instructions.any(|instruction| match instruction {
            Instruction::Dynamic(call) => call
                .bootstrap
                .iter()
                .any(|value| matches!(value, Value::Handle(_, used) if used.name == method.name)),
            Instruction::Load(Value::Text(text)) => *text == method.name,
            _ => false,
        })
}
