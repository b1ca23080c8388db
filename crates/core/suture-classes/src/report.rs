//! Fills the report: the methods and fields of a change, its callers, and the marked code that it touches.

use std::collections::{BTreeMap, HashMap};

use suture_change::critical::{self, Listing, Start};
use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::opcode::{INVOKEINTERFACE, INVOKEVIRTUAL};
use suture_classfile::{Class, Method, shown};
use suture_delta::Report;
use suture_delta::jvm::{Condition, Fact};
use suture_delta::report::{AlreadyRun, ChangedFunction, DataChange, FunctionRef};

use crate::findings::Findings;
use crate::lower::Lowered;
use crate::names::{self, CONSTRUCTOR};
use crate::versions::{Classes, Versions, lineage};

pub(crate) fn describe(versions: &Versions<'_>, lowered: &Lowered, findings: &mut Findings<'_>) -> Report {
    let Versions { old, new, .. } = versions;
    let mut report = Report { new: only_in(new, old), removed: only_in(old, new), ..Report::default() };
    for (class, index, why) in &lowered.changed {
        let (class, fixed) = (&old[class], &new[class]);
        let before = &class.methods[*index];
        let after = fixed.method(&before.name, &before.descriptor).unwrap_or(before);
        let FunctionRef { name, symbol, file, line, size } = function(fixed, after);
        report.changed.push(ChangedFunction {
            name,
            symbol,
            file,
            line,
            old_size: function(class, before).size,
            new_size: size,
            why: (*why).to_owned(),
        });
    }
    for class in old.values() {
        let fields = new
            .get(&class.name)
            .into_iter()
            .flat_map(|fixed| &fixed.fields)
            .filter(|own| class.field(&own.name, &own.descriptor).is_none());
        report.data.extend(fields.map(|field| DataChange {
            name: names::member(&class.name, field.name.split("$$s").next().unwrap_or_default()),
            symbol: shown(&format!("{}.{}:{}", class.name, field.name, field.descriptor)),
            change: "new".to_owned(),
            writable: field.constant.is_none(),
            action: "carried".to_owned(),
            old_size: 0,
            new_size: 0,
        }));
    }
    let changed = report.changed.iter().map(|own| &own.symbol);
    let changed: Vec<&String> = changed.chain(report.new.iter().map(|own| &own.symbol)).collect();
    let listings = [old, new].map(|side| listing(side, &changed));
    critical::follow_listings(&listings, &findings.options.marks, &mut report);
    report
}

/// Names each member once. The delta has all its conditions.
pub(crate) fn describe_conditions(
    conditions: &[Condition],
    report: &mut Report,
    findings: &mut Findings<'_>,
) {
    for group in conditions.chunk_by(|one, next| one.function == next.function) {
        let is_result = |own: &&Condition| !own.refuses && !matches!(own.facts[..], [Fact::Reflected(_)]);
        if let Some(Condition { function, why, .. }) =
            group.iter().filter(is_result).min_by_key(|own| (own.is_in_loop(), own.why.len()))
        {
            report.already_run.push(AlreadyRun::new(function, why));
        }
        // Nearly each new member has a condition on proxies, loaders or other patches, which seldom holds.
        let is_likely = |condition: &&Condition| {
            condition.refuses
                && !matches!(
                    condition.facts[..],
                    [Fact::Proxy(_)
                        | Fact::AddedMethod(..)
                        | Fact::AddedField(..)
                        | Fact::OtherLoader(_)
                        | Fact::LacksMember(..)]
                        | [Fact::Reverting, ..]
                )
        };
        if let Some(Condition { function, why, .. }) = group.iter().find(is_likely) {
            findings.notes.insert(format!("a JVM may refuse the patch: {function} {why}"));
        }
    }
}

fn only_in(side: &Classes, other: &Classes) -> Vec<FunctionRef> {
    let lacks = |(class, own): &(&Class, &Method)| {
        other.get(&class.name).is_none_or(|theirs| theirs.method(&own.name, &own.descriptor).is_none())
    };
    methods(side).filter(lacks).map(|(class, own)| function(class, own)).collect()
}

fn methods(side: &Classes) -> impl Iterator<Item = (&Class, &Method)> {
    side.values().flat_map(|class| class.methods.iter().map(move |own| (&**class, own)))
}

fn function(class: &Class, method: &Method) -> FunctionRef {
    FunctionRef {
        name: names::method(&class.name, method),
        symbol: shown(&format!("{}.{}{}", class.name, method.name, method.descriptor)),
        file: names::file(class),
        line: method.code.as_ref().map_or(0, |code| code.line().into()),
        size: method.code.as_ref().map_or(0, |code| code.stored_bytes as u64),
    }
}

/// A virtual call counts as a call of each override in the jar, unless it names a type outside.
fn listing(side: &Classes, changed: &[&String]) -> Listing {
    let mut listing = Listing::default();
    let numbers: HashMap<_, _> = methods(side)
        .zip(0..)
        .map(|((class, own), number)| ((&class.name, &own.name, &own.descriptor), number))
        .collect();
    let above: BTreeMap<_, Vec<_>> = side
        .keys()
        .map(|name| {
            (name, lineage(name, &|name| side.get(name).cloned()).into_iter().map(|(name, _)| name).collect())
        })
        .collect();
    let declarations = |class: &String, name: &String, descriptor: &String| -> Vec<u32> {
        above
            .get(class)
            .into_iter()
            .flatten()
            .filter_map(|class| numbers.get(&(class, name, descriptor)).copied())
            .collect()
    };
    let mut overrides = HashMap::<u32, Vec<u32>>::new();
    for ((class, own), number) in methods(side)
        .zip(0..)
        .filter(|((_, own), _)| own.access & (STATIC | PRIVATE) == 0 && own.name != CONSTRUCTOR)
    {
        for overridden in declarations(&class.name, &own.name, &own.descriptor).into_iter().skip(1) {
            overrides.entry(overridden).or_default().push(number);
        }
    }
    let changed: std::collections::HashSet<_> = changed.iter().copied().collect();
    for ((class, own), number) in methods(side).zip(0..) {
        let FunctionRef { name, symbol, file, .. } = function(class, own);
        listing.functions.push((name, file));
        listing
            .starts
            .extend(changed.contains(&symbol).then_some(Start { address: number.into(), reads: None }));
        for (opcode, used) in own.code.iter().flat_map(names::uses) {
            let Some(&callee) = declarations(&used.owner, &used.name, &used.descriptor).first() else {
                continue;
            };
            listing.calls.push((number, callee));
            let others =
                overrides.get(&callee).filter(|_| [INVOKEVIRTUAL, INVOKEINTERFACE].contains(&opcode));
            listing.calls.extend(others.into_iter().flatten().map(|other| (number, *other)));
        }
    }
    listing
}
