//! Assembles the delta: functions, objects, hooks and the identity of both builds.

use std::collections::{BTreeMap, BTreeSet};

use suture_elf::{Build, BuildKind as ElfKind};

use super::{exports, whole};
use crate::base_patches::BasePatches;
use crate::data::Overwritten;
use crate::emit::Emitter;
use crate::equivalence::{Changed, Same};
use crate::names;
use crate::options::Options;
use crate::side::EntityId;
use crate::trampoline;
use suture_delta::format::Invalid;
use suture_delta::model::{self, BuildRef, Delta, Hooks, Meta, Range, SCHEMA, SectionKind};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{Report, Verdict};

/// The input for emitting a delta.
#[derive(Clone, Copy)]
pub(super) struct Order<'o> {
    pub(super) changed: &'o [Changed],
    pub(super) overwrites: &'o [Overwritten],
    /// The code and data that base patches provide.
    pub(super) base: &'o BasePatches,
    pub(super) options: &'o Options,
}

/// A delta, and where the functions and objects of the new build are in it.
pub(super) struct Emitted {
    pub(super) delta: Delta,
    pub(super) carried: BTreeMap<EntityId, u32>,
    /// The reason why the library's new exports were left out, if they were.
    pub(super) note: Option<String>,
}

/// Emits the delta. Its report holds only the verdict `Hot`.
pub(super) fn emit(same: &Same<'_, '_, '_>, order: Order<'_>) -> Result<Emitted, Vec<Refusal>> {
    let exported = exports::find(same);
    let all = emit_with(same, order, &exported);
    let Err(refusals) = &all else { return all };
    // Retry without the new exports, unless they are the delta's only content.
    let is_for_more = !order.changed.is_empty() || !order.overwrites.is_empty();
    let Some(why) = refusals.first().filter(|_| is_for_more && !exported.is_empty()) else { return all };
    let note = format!(
        "symbols that the new library adds can't be used by other deltas: {}: {}",
        why.symbol, why.message
    );
    match emit_with(same, order, &[]) {
        Ok(emitted) => Ok(Emitted { note: Some(note), ..emitted }),
        Err(_) => all,
    }
}

fn emit_with(
    same: &Same<'_, '_, '_>,
    order: Order<'_>,
    exported: &[exports::Added<'_>],
) -> Result<Emitted, Vec<Refusal>> {
    let Order { changed, overwrites, base, options } = order;
    let replaced: BTreeSet<EntityId> =
        changed.iter().flat_map(|(_, new, _)| same.new.with_fragments(*new)).collect();
    let mut emitter = Emitter::new(same, replaced, base);
    let mut sites = Vec::new();
    for (old, new, _) in changed {
        let code = emitter.carry(*new);
        match trampoline::site(&mut emitter, *old, code) {
            Ok(site) => sites.push(site),
            Err(refusal) => emitter.refusals.push(refusal),
        }
    }
    let hooks = hooks(&mut emitter);
    let exports = exports::emit(&mut emitter, exported);
    let overwrites = overwrites.iter().map(|object| object.emit(&mut emitter)).collect();
    emitter.finish_queue();
    emitter.add_frames();
    emitter.join_neighbours();
    let register_frames = own_unwinder(&mut emitter);
    if !emitter.refusals.is_empty() {
        return Err(emitter.refusals);
    }
    let report = Report { verdict: Verdict::Hot, ..Report::default() };
    let meta = Meta {
        schema: SCHEMA,
        tool: format!("suture {}", env!("CARGO_PKG_VERSION")),
        old: build_ref(same.old.build, &options.names.0),
        new: build_ref(same.new.build, &options.names.1),
        on: options.below.iter().map(|earlier| earlier.id.to_string()).collect(),
        sites,
        overwrites,
        hooks,
        register_frames,
        exports,
        kind: suture_delta::Kind::Native,
        report,
    };
    let carried = emitter.carried();
    let Emitter { sections, symbols, references, .. } = emitter;
    let mut delta = Delta { meta, sections, symbols, references };
    delta.meta.schema = delta.lowest_schema();
    match delta.validate() {
        Ok(()) => Ok(Emitted { delta, carried, note: None }),
        Err(invalid) => Err(vec![inconsistent(&invalid)]),
    }
}

/// The address of `__register_frame_info`, if the old build links its own unwinder. Unless the
/// delta's frames are registered there, an exception through new code would end the process.
fn own_unwinder(emitter: &mut Emitter<'_, '_, '_, '_>) -> Option<u64> {
    const REGISTER: &str = "__register_frame_info";
    emitter.sections.iter().find(|section| section.kind == SectionKind::Frames)?;
    let symbols = emitter.same.old.build.symbols();
    let defined = |name| {
        symbols
            .iter()
            .find(|symbol| symbol.name == name && symbol.section.is_some())
            .map(|found| found.address)
    };
    let register = defined(REGISTER);
    if register.is_none() && defined("_Unwind_RaiseException").is_some() {
        let message = format!(
            "the unwinder that is linked into the old build can't be told of new code ({REGISTER} is not there)"
        );
        let help = format!(
            "link with -Wl,--undefined={REGISTER} for the next time, or with the shared libgcc_s; restart with the new build"
        );
        emitter.refusals.push(whole(RefusalCode::UnwinderClosed, &message, &help));
    }
    register
}

/// The refusal for an invalid delta. Tables of a damaged or hostile build may point outside it.
fn inconsistent(invalid: &Invalid) -> Refusal {
    let refusal = whole(
        RefusalCode::InconsistentBuild,
        &format!("the tables of the builds contradict each other: {invalid}"),
        "make both builds again; if it stays so, suture has a defect that should be reported",
    );
    Refusal { symbol: invalid.place.name().map_or_default(names::demangle), ..refusal }
}

/// Functions of the new build that are to run in the process around an operation.
fn hooks(emitter: &mut Emitter<'_, '_, '_, '_>) -> Hooks {
    // A hook that a base patch added has already run.
    let base = emitter.base;
    let mut find = |name: &str| {
        let id = hook(emitter.same, name).filter(|id| base.provided(*id).is_none())?;
        Some(emitter.carry(id))
    };
    Hooks {
        pre_apply: find("suture_pre_apply"),
        post_apply: find("suture_post_apply"),
        pre_revert: find("suture_pre_revert"),
        post_revert: find("suture_post_revert"),
    }
}

/// The new function with this name.
pub(super) fn hook(same: &Same<'_, '_, '_>, name: &str) -> Option<EntityId> {
    let found = (0..).zip(&same.new.entities).find(|(_, entity)| entity.names.contains(&name));
    found.map(|(id, _)| id).filter(|id| same.pairs.old_of(*id).is_none())
}

/// Whether the fix adds a hook that can convert live data before new code sees it.
pub(super) fn has_apply_hook(same: &Same<'_, '_, '_>) -> bool {
    hook(same, "suture_pre_apply").is_some()
}

fn build_ref(build: &Build<'_>, name: &str) -> BuildRef {
    const PT_LOAD: u32 = 1;
    let loaded = || build.segments().iter().filter(|segment| segment.kind == PT_LOAD);
    let start = loaded().map(|segment| segment.address).min().unwrap_or(0);
    BuildRef {
        build_id: build.id().unwrap_or_default(),
        name: name.to_owned(),
        kind: match build.kind() {
            ElfKind::Executable => model::BuildKind::Executable,
            ElfKind::Pie => model::BuildKind::Pie,
            ElfKind::SharedLibrary => model::BuildKind::SharedLibrary,
        },
        image: Range {
            start,
            end: loaded().map(|segment| segment.address + segment.size).max().unwrap_or(0),
        },
        build_id_address: build.build_id_address().unwrap_or(start),
    }
}
