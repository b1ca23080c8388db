//! Fills the report: the functions and data of a change, its callers, and the marked code that it touches.

mod holders;

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use suture_delta::model::Range;
use suture_delta::report::{AlreadyRun, ChangedFunction, DataChange, FunctionRef, Readers, Report};
use suture_diff::Options;
use suture_diff::critical::{self, Reach, Start};
use suture_diff::impact::CallGraph;

use crate::arch;
use crate::changes::Changes;
use crate::link_map::{Id, Kind};
use crate::program::Program;

/// `graph` is that of the old build. `carried` are the symbols of the new build in the delta, if there is one.
pub(crate) fn describe(
    changes: &Changes<'_, '_>,
    graph: &CallGraph<'_>,
    carried: Option<&[Id]>,
    options: &Options,
    report: &mut Report,
) {
    let (old, new) = (changes.pairs.old, changes.pairs.new);
    (report.notes, report.data) = (changes.notes.clone(), changes.data.clone());
    report
        .notes
        .extend(old.find("testing.MainStart", false).map(|_| suture_delta::go::TEST_PROGRAM.to_owned()));
    report.already_run.clone_from(&changes.already_run);
    for found in &changes.in_loops {
        let symbols =
            found.functions.iter().map(|id| changes.process.symbol(*id)).filter(|own| own.address != 0);
        let loops: Vec<_> =
            symbols.map(|own| Range { start: own.address, end: own.address + u64::from(own.size) }).collect();
        let holders = holders::of(changes, found);
        let (loops, holders) = holders.filter(|_| !loops.is_empty()).map_or_default(|own| (loops, own));
        let serves = !found.shown.is_empty();
        if serves || !loops.is_empty() {
            let listed = if serves { &mut report.already_run } else { &mut report.in_loops };
            options.list_old_results(
                AlreadyRun { loops, holders, ..found.run.clone() },
                listed,
                &mut report.notes,
            );
        }
    }
    for (before, after, is_alike) in &changes.replaced {
        let FunctionRef { name, symbol, file, line, size } = function(new, *after);
        let why = if *is_alike { "what it refers to" } else { "code" }.to_owned();
        let old_size = old.symbol(*before).size.into();
        report.changed.push(ChangedFunction { name, symbol, file, line, old_size, new_size: size, why });
    }
    let unpaired: Vec<Id> = match carried {
        Some(carried) => carried.to_vec(),
        None => new.symbols().map(|(id, _)| id).collect(),
    };
    let unpaired = || {
        unpaired
            .iter()
            .copied()
            .filter(|id| !changes.is_there(*id) && new.symbol(*id).name != crate::hooks::DECLARATION)
    };
    let added: Vec<Id> = unpaired().filter(|id| new.symbol(*id).kind == Kind::Function).collect();
    report.new = added.iter().map(|id| function(new, *id)).collect();
    let replaced: FxHashSet<Id> = changes.replaced.iter().map(|(before, ..)| *before).collect();
    let left = || changes.old_code.iter().map(|(id, _)| *id);
    report.removed = left().filter(|id| !replaced.contains(id)).map(|id| function(old, id)).collect();
    for functions in [&mut report.new, &mut report.removed] {
        functions.sort_by(|a, b| a.name.cmp(&b.name));
    }
    let variables =
        unpaired().map(|id| new.symbol(id)).filter(|symbol| symbol.kind == Kind::Variable && symbol.is_named);
    report.data.extend(variables.filter(|_| carried.is_some()).map(|symbol| DataChange {
        name: symbol.name.to_owned(),
        symbol: symbol.name.to_owned(),
        change: "new".to_owned(),
        writable: true,
        action: "carried".to_owned(),
        old_size: 0,
        new_size: symbol.size.into(),
    }));
    report.data.sort_by(|a, b| a.name.cmp(&b.name));

    let start =
        |program: &Program<'_, '_>, id: Id| Start { address: program.symbol(id).address, reads: None };
    let in_old = left().filter(|id| replaced.contains(id) || new.namesake(old.symbol(*id)).is_some());
    let in_new = changes.replaced.iter().map(|(_, after, _)| *after).chain(added);
    let mut starts: [Vec<_>; 2] =
        [in_old.map(|id| start(old, id)).collect(), in_new.map(|id| start(new, id)).collect()];
    for (before, after) in &changes.overwritten {
        let object = new.symbol(*after).name;
        let mut functions = BTreeSet::new();
        for ((program, id), starts) in [(old, before), (new, after)].into_iter().zip(&mut starts) {
            for user in program.users(*id).iter().filter(|user| program.symbol(**user).kind == Kind::Function)
            {
                functions.insert(program.symbol(*user).name.to_owned());
                starts.push(Start { reads: Some(object.to_owned()), ..start(program, *user) });
            }
        }
        // Nothing here shows that no function passes its address on.
        report.readers.push(Readers {
            object: object.to_owned(),
            functions: functions.into_iter().collect(),
            complete: false,
        });
    }
    follow(graph, [old, new], &starts, options, report);
}

fn follow(
    graph: &CallGraph<'_>,
    programs: [&Program<'_, '_>; 2],
    starts: &[Vec<Start>; 2],
    options: &Options,
    report: &mut Report,
) {
    let reach =
        |side: usize| Reach { build: programs[side].build, sources: programs[side], starts: &starts[side] };
    critical::follow(graph, [reach(0), reach(1)], suture_diff::calls::scan, &options.marks, report);
    let old = programs[0];
    let addresses = starts[0].iter().map(|start| start.address).collect::<FxHashSet<_>>();
    let taken = old
        .symbols()
        .filter(|(id, symbol)| addresses.contains(&symbol.address) && is_address_taken(old, *id));
    // The symbol table has a full stop for each middle dot.
    let taken: FxHashSet<_> = taken.map(|(_, symbol)| symbol.name.replace('·', ".")).collect();
    for impact in &mut report.impact {
        // A function whose stack has grown jumps to its own entry.
        impact.callers.retain(|caller| *caller != impact.function);
        impact.address_taken |= taken.contains(impact.function.trim_end_matches(".abi0"));
        impact.only_by_pointer = impact.address_taken && impact.callers.is_empty();
    }
}

fn is_address_taken(program: &Program<'_, '_>, id: Id) -> bool {
    program.users(id).iter().map(|user| program.symbol(*user)).any(|user| {
        let mut references = user.references.iter().filter(|reference| reference.target == id);
        user.kind != Kind::Function
            || references.any(|own| !arch::is_call(program.bytes(user), own.offset as usize))
    })
}

fn function(program: &Program<'_, '_>, id: Id) -> FunctionRef {
    let symbol = program.symbol(id);
    let (file, line) = program.function(id).map_or_default(|function| function.place());
    FunctionRef {
        name: symbol.name.to_owned(),
        symbol: symbol.name.to_owned(),
        file: file.to_owned(),
        line,
        size: symbol.size.into(),
    }
}
