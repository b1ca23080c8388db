//! The comparison of two builds: what changed, whether it can be hot, and the delta if it can.

mod affected;
mod ambiguities;
mod build_id;
mod causes;
mod describe;
mod emission;
mod exports;
mod instrumented;
mod layouts;
pub(crate) mod never_returns;
mod old_state;
pub(crate) mod preconditions;
mod stale_pointers;
mod transient;
mod type_identity;
mod vtables;

use suture_elf::Build;

use crate::base_patches::{self, BasePatches, Full};
use crate::byte_ownership;
use crate::classify::classify;
use crate::data;
use crate::equivalence::{self, Changed, Same};
use crate::matching;
use crate::names;
use crate::options::Options;
use crate::side::{EntityKind, Side};
use suture_delta::probes;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::Report;

use emission::Order;
use transient::Transient;

pub use crate::debug_pair::Debug;
pub use suture_change::Comparison;

/// Sets the text of the refusal for unreadable debug information, if there is one. `cause` names the build and the error.
pub fn explain_unreadable(report: &mut Report, cause: &str, help: &str) {
    let is_meant =
        |refusal: &&mut Refusal| refusal.code == RefusalCode::NoDebugInfo && refusal.symbol.is_empty();
    if let Some(refusal) = report.refusals.iter_mut().find(is_meant) {
        (refusal.message, refusal.help) = (cause.to_owned(), help.to_owned());
        (report.verdict, report.reasons) = classify(report);
    }
}

/// Compares two builds of one program.
pub fn compare<'d>(old: &Build<'d>, new: &Build<'d>, debug: Debug<'_, 'd>, options: &Options) -> Comparison {
    let foreign =
        preconditions::foreign("old build", old).or_else(|| preconditions::foreign("new build", new));
    if let Some(refusal) = foreign {
        return refused(Report::default(), vec![refusal]);
    }
    let mut obstacles = preconditions::preconditions(old, new);
    obstacles.extend(build_id::check(old, new));
    obstacles.extend(preconditions::unlike(debug));
    obstacles.extend(base_patches::preconditions(&old.id().unwrap_or_default(), &options.below));
    if !obstacles.is_empty() {
        return refused(Report::default(), obstacles);
    }
    let options = &base_patches::inherit(options);
    let (old_side, new_side) = (Side::new(old), Side::new(new));
    let mut pairs = matching::pair(&old_side, &new_side, debug, options);
    if let Some(refusal) = preconditions::unrelated(&old_side, &pairs) {
        return refused(Report::default(), vec![refusal]);
    }
    let ignored = |name: &str| options.ignored_symbols.contains(name);
    let objects = data::compare(&old_side, &new_side, &mut pairs, debug, options);
    let same = Same::new((&old_side, &new_side), &pairs, debug, &ignored);
    if let Some(refusal) = instrumented::control_flow(&same) {
        return refused(Report::default(), vec![refusal]);
    }
    let changed = changed_functions(&same);
    let pointed_to = stale_pointers::compare(&same, &changed, &objects);
    let mut work = Work { changed, overwrites: objects.overwrites };
    let mut report = Report { data: objects.changes, ..Report::default() };
    let mut refusals = objects.refusals;
    refusals.extend(ambiguities::refusals((&old_side, &new_side), &pairs, options));
    refusals.extend(start_code(&same, &work.changed));
    refusals.extend(instrumented::counters(&same, &work.changed));
    let overwritten: Vec<_> = work.overwrites.iter().map(data::Overwritten::pair).collect();
    let layouts = layouts::compare(&same, &work.changed, &overwritten, options);
    layouts.transient.add_owners(&mut work.changed);
    if !work.changed.is_empty() {
        refusals.extend(vtables::compare(&same, &layouts.settled));
    }
    // The id of a Rust type also changes with its fields.
    if layouts.refusals.is_empty() {
        refusals.extend(type_identity::compare(&same, &work.changed, &overwritten));
    }
    refusals.extend(layouts.refusals);
    refusals.extend(pointed_to);
    refusals.extend(byte_ownership::compare(&same, &work.changed));
    report.notes.extend(layouts.notes);
    report.converted = layouts.converted;
    let never_returns = never_returns::compare(&same, &work.changed);
    refusals.extend(never_returns.refusals);
    report.notes.extend(never_returns.notes);
    if refusals.is_empty() {
        let found =
            old_state::compare(&same, &mut work.changed, &overwritten, &layouts.transient.users, options);
        report.notes.extend(found.notes);
        (report.already_run, report.in_loops, refusals) = (found.already_run, found.in_loops, found.refusals);
    }
    let base = if options.below.is_empty() || !refusals.is_empty() {
        BasePatches::default()
    } else {
        subtract_base_patches(&same, &mut work, &layouts.transient, options).unwrap_or_else(|found| {
            refusals.extend(found);
            BasePatches::default()
        })
    };
    describe::functions(&same, &work.changed, &mut report);
    describe::without_provided(&same, &base, &mut report);
    let is_idle = work.changed.is_empty() && work.overwrites.is_empty();
    if is_idle && refusals.is_empty() && exports::find(&same).is_empty() {
        refusals.push(no_difference(&report, options));
    }
    let mut emitted = None;
    if refusals.is_empty() {
        let Work { changed, overwrites } = &work;
        match emission::emit(&same, Order { changed, overwrites, base: &base, options }) {
            Ok(found) => emitted = Some(found),
            Err(found) => refusals = found,
        }
    }
    affected::touched(&same, &work, emitted.as_ref(), options, &mut report);
    let Some(emission::Emitted { mut delta, note, .. }) = emitted else {
        instrumented::name(&same, &mut refusals);
        type_identity::advise(&same, &mut refusals);
        describe::locate(&same, &work.changed, &mut refusals);
        return refused(report, refusals);
    };
    report.notes.extend(note);
    report.notes.extend(probes::closed_to_probes(&delta.meta));
    (report.verdict, report.reasons) = classify(&report);
    delta.meta.report = report.clone();
    delta.meta.schema = delta.lowest_schema();
    Comparison { report, delta: Some(delta) }
}

/// The changes that a delta must include.
struct Work {
    changed: Vec<Changed>,
    overwrites: Vec<data::Overwritten>,
}

/// Removes from `work` everything that the base patches already provide.
fn subtract_base_patches(
    same: &Same<'_, '_, '_>,
    work: &mut Work,
    transient: &Transient,
    options: &Options,
) -> Result<BasePatches, Vec<Refusal>> {
    let Work { changed, overwrites } = work;
    let order = Order { changed, overwrites, base: &BasePatches::default(), options };
    let emission::Emitted { delta, carried, .. } = emission::emit(same, order)?;
    let whole = |id| same.new.with_fragments(same.new.whole(id)).collect();
    let full = Full { delta: &delta, carried: &carried, whole: &whole };
    let base = BasePatches::find(&full, &options.below, options)?;
    changed.retain(|(_, new, _)| base.provided(*new).is_none());
    // A base patch may have given the type a third layout, and nothing would wait for its functions.
    if changed.iter().any(|(_, new, _)| transient.users.contains(new))
        && transient.owners.iter().any(|(_, new)| base.provided(*new).is_some())
    {
        let message = "it changes the users of a type whose layout has changed, and code of a base patch holds such values";
        let help = "make the delta without --base, so that it contains the base patches and replaces them";
        return Err(vec![self::whole(RefusalCode::TypeLayoutChanged, message, help)]);
    }
    overwrites.retain(|object| !base.has_content(same.old.entity(object.pair().0).address));
    Ok(base)
}

fn refused(mut report: Report, refusals: Vec<Refusal>) -> Comparison {
    report.refusals = refusals;
    (report.verdict, report.reasons) = classify(&report);
    Comparison { report, delta: None }
}

pub(crate) fn whole(code: RefusalCode, message: &str, help: &str) -> Refusal {
    Refusal {
        code,
        symbol: String::new(),
        file: String::new(),
        line: 0,
        message: message.to_owned(),
        help: help.to_owned(),
    }
}

fn no_difference(report: &Report, options: &Options) -> Refusal {
    let message = if !options.below.is_empty() {
        "the base patches already contain all changes"
    } else if report.removed.is_empty() && report.new.is_empty() {
        "the two builds do the same"
    } else {
        "no function that both builds have has changed, so nothing would use what is new"
    };
    whole(
        RefusalCode::NoDifference,
        message,
        "check that the new build has the fixed source, and that the program links the fixed code",
    )
}

fn changed_functions(same: &Same<'_, '_, '_>) -> Vec<Changed> {
    let mut changed: Vec<Changed> = Vec::new();
    for (new, entity) in (0..).zip(&same.new.entities) {
        if entity.kind != EntityKind::Function || entity.names.iter().any(|name| (same.ignored)(name)) {
            continue;
        }
        let whole = same.new.whole(new);
        let why = match same.pairs.old_of(new) {
            Some(old) => same.change(old, new),
            // A fragment that the old function does not have.
            None if whole != new => Some("a part of its code split off"),
            None => None,
        };
        if let (Some(why), Some(old)) = (why, same.pairs.old_of(whole))
            && !changed.iter().rev().take(8).any(|(_, known, _)| *known == whole)
        {
            changed.push((old, whole, why));
        }
    }
    for (old, entity) in (0..).zip(&same.old.entities) {
        // A fragment that the new function does not have.
        if entity.parent.is_some() && same.pairs.new_of(old).is_none() {
            let whole = same.old.whole(old);
            if let Some(new) = same.pairs.new_of(whole) {
                changed.push((whole, new, "a part of its code joined"));
            }
        }
    }
    changed.sort_by_key(|(_, new, _)| *new);
    changed.dedup_by_key(|(_, new, _)| *new);
    changed
}

fn start_code(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let refusal = |name: &str, message: &str| Refusal {
        code: RefusalCode::InitChanged,
        symbol: names::demangle(name),
        file: String::new(),
        line: 0,
        message: message.to_owned(),
        help: "move what it does into a suture_post_apply hook, or restart with the new build".to_owned(),
    };
    let changed = changed.iter().filter(|(old, new, _)| {
        equivalence::is_start_code(same.old, *old) || equivalence::is_start_code(same.new, *new)
    });
    let changed = changed.map(|(_, new, _)| {
        refusal(same.new.entity(*new).name, "it runs only when the program starts, and it changed")
    });
    let resolvers = (0..).zip(&same.new.entities).filter(|(id, entity)| {
        let old = same.pairs.old_of(*id).filter(|_| entity.kind == EntityKind::Resolver);
        old.is_some_and(|old| same.code_difference(old, *id).is_some())
    });
    let resolvers = resolvers.map(|(_, entity)| {
        refusal(entity.name, "it chooses a function when the program starts, and it changed")
    });
    let new = (0..)
        .zip(&same.new.entities)
        .filter(|(id, _)| same.pairs.old_of(*id).is_none() && equivalence::is_start_code(same.new, *id))
        .map(|(_, entity)| refusal(entity.name, "it is new and runs only when the program starts"));
    changed.chain(resolvers).chain(new).collect()
}
