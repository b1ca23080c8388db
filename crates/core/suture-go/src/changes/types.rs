//! Checks that new code can use the values, the types and the itabs that the process has.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashSet;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::Options;
use suture_diff::classify::COMPATIBLE;

use super::pairs::Pairs;
use super::{RESTART, constants, reflection, shadows};
use crate::bytes::equal_outside;
use crate::debug::Layout;
use crate::descriptor::{COUNTS, Descriptor, EQUAL, Method, POINTER};
use crate::link_map::{Id, Kind, Reference};
use crate::names;
use crate::program::{Program, refusal};

#[derive(Default)]
pub(super) struct Types<'d> {
    pub(super) refusals: Vec<Refusal>,
    pub(super) notes: Vec<String>,
    pub(super) revived: Vec<Revived<'d>>,
    pub(super) with_other_fields: BTreeSet<String>,
}

/// A method that the linker has left out of an old type, and that new code may call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Revived<'d> {
    pub(crate) old_type: Id,
    pub(crate) old: Method<'d>,
    pub(crate) new: Method<'d>,
}

pub(super) fn compare<'d>(pairs: &Pairs<'_, 'd>, options: &Options) -> Types<'d> {
    let (old, new) = (pairs.old, pairs.new);
    let mut found = layouts(old, new);
    // Each type that holds a changed one has changed too.
    let is_explained = !found.refusals.is_empty();
    let required = [required(old), required(new)];
    for (id, symbol) in new.symbols().filter(|(_, symbol)| symbol.kind == Kind::Type) {
        let Some(namesake) = old.namesake(symbol) else { continue };
        let (before, after) = (Descriptor::of(old, namesake), Descriptor::of(new, id));
        let name = names::of_type(symbol.name);
        // The descriptor of a pointer grows with its first method.
        let is_same = name.starts_with('*') || has_same_layout(pairs, &before, &after);
        // Debug information has all of a struct but its tags.
        let has_same_fields = || {
            let [was, is] = [old, new].map(|program| program.facts.layouts.get(name));
            was == is
                && was.is_some_and(|own| own.members.iter().all(|(field, ..)| !field.is_empty()))
                && after.required().is_empty()
        };
        if !is_same && !is_explained && has_same_fields() {
            let message =
                "the tags of its fields have changed, and reflection in the process still sees the old ones";
            found.unless_compatible(name, RefusalCode::TypeLayoutChanged, message, options);
        } else if !is_same {
            let what = if after.required().is_empty() { "its fields" } else { "its methods" };
            found.refusals.extend((!is_explained).then(|| changed(name, &format!("{what} have changed"))));
            continue;
        }
        found.methods(pairs, (namesake, &before, &after), &required, options);
    }
    found.refusals.extend(renumbered(old, new));
    for (kind, name) in constants::renumbered(&old.facts, &new.facts) {
        let message = format!(
            "{name} has another value, so what the process has stored has another meaning for new code"
        );
        let mut help = format!("give new constants values that were free, or {RESTART}");
        // Without a type, only their values suggest that the constants belong together.
        if kind == name {
            if let Some(reason) = options.compatible_types.get(name) {
                found.notes.push(format!("constant {name} has another value; {COMPATIBLE}: {reason}"));
                continue;
            }
            help =
                format!("{help}; if the process stores none of them, say --type '{name}=compatible: REASON'");
        }
        found.refusals.push(refusal(kind, RefusalCode::TypeLayoutChanged, &message, &help));
    }
    for name in reflection::made_types(old, new) {
        let message =
            "new code uses this type, but reflection in the process may have made another descriptor for it";
        found.unless_compatible(name, RefusalCode::TypeIdentityChanged, message, options);
    }
    shadows::compare(pairs, options, &mut found);
    found.refusals.sort_by(|a, b| a.symbol.cmp(&b.symbol));
    found
}

fn changed(name: &str, what: &str) -> Refusal {
    let message = format!("{what}, so new code would misread live values in the process");
    let help = format!("keep the type as it is, and put new fields into a table beside it, or {RESTART}");
    refusal(name, RefusalCode::TypeLayoutChanged, &message, &help)
}

/// The innermost types whose layouts differ. Debug information also has those without a descriptor.
fn layouts<'d>(old: &Program<'_, '_>, new: &Program<'_, '_>) -> Types<'d> {
    let pair = |(name, after)| {
        Some((name, (old.facts.layouts.get(name)?, after))).filter(|(_, (before, _))| *before != after)
    };
    let all: BTreeMap<&String, (&Layout, &Layout)> = new.facts.layouts.iter().filter_map(pair).collect();
    let mut with_other_fields = BTreeSet::new();
    let describe = |(name, (before, after)): (&&String, &(&Layout, &Layout))| {
        let lacking = |own: &Layout, other: &Layout| {
            let is_there = |name: &String, kind: &String| {
                other.members.iter().any(|own| (&own.0, &own.2) == (name, kind))
            };
            own.members
                .iter()
                .find(|(name, _, kind)| !is_there(name, kind))
                .map(|(name, _, kind)| format!("`{}`", format!("{name} {kind}").trim()))
        };
        let holds_changed = || after.members.iter().any(|(_, _, kind)| all.contains_key(kind));
        let fields = (lacking(after, before), lacking(before, after));
        let has_other_fields = fields != (None, None);
        let what = match fields {
            // The linker makes these for maps and channels.
            _ if name.contains('<') || name.starts_with("noalg.") => return None,
            (Some(added), Some(removed)) => format!("it has {added} in place of {removed}"),
            (Some(added), None) => format!("it has the new field {added}"),
            (None, Some(removed)) => format!("it has lost the field {removed}"),
            (None, None) if holds_changed() => return None,
            (None, None) if after.members.len() == 1 => "it has another underlying type".to_owned(),
            (None, None) => "its fields have moved".to_owned(),
        };
        let refusal = changed(name, &what);
        with_other_fields.extend(has_other_fields.then(|| refusal.symbol.clone()));
        Some(refusal)
    };
    Types { refusals: all.iter().filter_map(describe).collect(), with_other_fields, ..Types::default() }
}

/// Whether two descriptors are equal up to their methods.
fn has_same_layout(pairs: &Pairs<'_, '_>, before: &Descriptor<'_, '_>, after: &Descriptor<'_, '_>) -> bool {
    let [(was, old_bytes), (is, new_bytes)] = [before, after].map(|own| {
        let len = own.uncommon().map_or(own.bytes.len(), |(_, methods)| methods.start);
        let counts = |reference: &&Reference| {
            ![EQUAL, POINTER].contains(&(reference.offset as usize)) && (reference.offset as usize) < len
        };
        (own.symbol.references.iter().filter(counts).collect::<Vec<_>>(), &own.bytes[..len])
    });
    let mut fields: Vec<_> = is.iter().filter_map(|reference| reference.field()).collect();
    fields.extend([(EQUAL, EQUAL + 8), (POINTER, POINTER + 4)]);
    fields.extend(after.uncommon().map(|(at, _)| (at + COUNTS.start, at + COUNTS.end)));
    fields.sort_unstable();
    (was.len(), old_bytes.len()) == (is.len(), new_bytes.len())
        && equal_outside(old_bytes, new_bytes, fields.into_iter())
        && was.iter().zip(&is).all(|(was, is)| {
            (was.offset, was.addend) == (is.offset, is.addend) && pairs.are_same(was.target, is.target, 0)
        })
}

/// The name and the signature of each method that an interface asks for.
type Required<'d> = FxHashSet<(&'d [u8], &'d str)>;

fn required<'d>(program: &Program<'_, 'd>) -> Required<'d> {
    let types = program.symbols().filter(|(_, symbol)| symbol.kind == Kind::Type);
    let methods = types.flat_map(|(id, _)| Descriptor::of(program, id).required());
    methods.map(|(name, signature)| (name, program.symbol(signature).name)).collect()
}

impl<'d> Types<'d> {
    /// For a change that only reflection and type assertions can see. Memory stays safe, so the author may accept it.
    pub(super) fn unless_compatible(
        &mut self,
        name: &str,
        code: RefusalCode,
        message: &str,
        options: &Options,
    ) {
        let plain = name.trim_start_matches('*');
        if let Some(reason) = options.compatible_types.get(plain) {
            self.notes.push(format!("type {name}: {message}; {COMPATIBLE}: {reason}"));
        } else {
            let help = format!(
                "if the fix doesn't depend on that, say --type '{plain}=compatible: REASON'; or else leave the type as it is, or {RESTART}"
            );
            self.refusals.push(refusal(name, code, message, &help));
        }
    }

    /// The process keeps its descriptor. So the type must implement the same interfaces as in the new build.
    fn methods(
        &mut self,
        pairs: &Pairs<'_, 'd>,
        (old_type, before, after): (Id, &Descriptor<'_, 'd>, &Descriptor<'_, 'd>),
        required: &[Required<'d>; 2],
        options: &Options,
    ) {
        let mut methods = BTreeMap::<(&[u8], usize), [Option<Method<'d>>; 2]>::new();
        for (side, descriptor) in [before, after].into_iter().enumerate() {
            // Unexported methods of several packages may share a name.
            for namesakes in descriptor.methods().chunk_by(|a, b| a.name == b.name) {
                for (number, method) in namesakes.iter().enumerate() {
                    methods.entry((method.name, number)).or_default()[side] = Some(*method);
                }
            }
        }
        for ((name, _), [was, is]) in methods {
            let signatures = [(pairs.old, was), (pairs.new, is)].map(|(program, method)| {
                method.and_then(|method| Some(program.symbol(method.signature?).name))
            });
            let is_required = signatures
                .iter()
                .zip(required)
                .any(|(own, all)| own.is_some_and(|own| all.contains(&(name, own))));
            let unseen = |found: &mut Self, what: &str| {
                let message = format!("its method {} {what}", String::from_utf8_lossy(name));
                found.unless_compatible(
                    names::of_type(after.symbol.name),
                    RefusalCode::VtableChanged,
                    &message,
                    options,
                );
            };
            let what = match (was, is, signatures) {
                (Some(_), Some(_), [Some(before), Some(after)]) if before != after => "has another signature",
                (Some(old), Some(_), _)
                    if let Some(why) = old.code[0].and_then(|code| pairs.left_behind(code)?) =>
                {
                    why.cause()
                }
                (Some(old), Some(new), _) => {
                    let parts = |method: Method<'_>| [method.signature, method.code[0], method.code[1]];
                    if parts(old).iter().zip(parts(new)).any(|(was, is)| was.is_none() && is.is_some()) {
                        self.revived.push(Revived { old_type, old, new });
                    }
                    continue;
                }
                (None, ..) => {
                    let is_reflected = |new| {
                        reflection::can_call(pairs.new, &new)
                            && (reflection::is_meant_for_it(pairs, &new)
                                || reflection::is_searched(pairs.old, old_type))
                    };
                    if is_required {
                        unseen(
                            self,
                            "is new, and an interface asks for it, but type assertions in the process won't find it",
                        );
                    } else if is.is_some_and(is_reflected) {
                        unseen(self, "is new, but reflection in the process won't find it");
                    }
                    continue;
                }
                (_, None, _) if is_required && pointer_has(pairs.new, after, name) => {
                    unseen(
                        self,
                        "now belongs only to its pointer, but a value in an interface keeps the old one",
                    );
                    continue;
                }
                (_, None, _) => "is gone",
            };
            if is_required {
                let name = String::from_utf8_lossy(name);
                let message = format!(
                    "its method {name} {what}, and an interface asks for it, but live values keep their methods"
                );
                let help = format!(
                    "keep the methods that interfaces ask for, and give the fix a new type or a function, or {RESTART}"
                );
                self.refusals.push(refusal(
                    names::of_type(after.symbol.name),
                    RefusalCode::VtableChanged,
                    &message,
                    &help,
                ));
            } else if was.is_some_and(|old| reflection::can_call(pairs.old, &old)) {
                unseen(self, &format!("{what}, but reflection in the process can still call the old one"));
            }
        }
    }
}

fn pointer_has(program: &Program<'_, '_>, value: &Descriptor<'_, '_>, method: &[u8]) -> bool {
    let mut pointers =
        value.symbol.references.iter().filter(|reference| reference.offset as usize == POINTER);
    pointers
        .any(|pointer| Descriptor::of(program, pointer.target).methods().iter().any(|own| own.name == method))
}

/// A type that is declared in a function is known by a number, which the compiler counts in its package.
fn renumbered(old: &Program<'_, '_>, new: &Program<'_, '_>) -> Vec<Refusal> {
    let lost = |own: &Program<'_, '_>, other: &Program<'_, '_>| -> FxHashSet<String> {
        let types = own.symbols().map(|(_, symbol)| symbol).filter(|symbol| symbol.kind == Kind::Type);
        let numbered = types
            .filter(|symbol| other.namesake(symbol).is_none())
            .filter_map(|symbol| symbol.name.rsplit_once('·'));
        numbered
            .filter(|(_, number)| number.parse::<u32>().is_ok())
            .map(|(name, _)| names::of_type(name).to_owned())
            .collect()
    };
    let message =
        "it is declared in a function, and has got another number, so live values would have another type";
    let help = "declare new types outside of functions, and remove none from a function";
    let (before, after) = (lost(old, new), lost(new, old));
    let both = before.intersection(&after).filter(|name| !name.starts_with(['*', '[']));
    both.map(|name| refusal(name, RefusalCode::TypeIdentityChanged, message, help)).collect()
}
