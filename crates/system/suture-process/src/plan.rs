//! Plans an operation from a request and the state of the target process.

use std::io::ErrorKind;
use std::time::Instant;

use suture_delta::model::{BuildKind, Delta, JUMP_LEN, Range, SectionKind};
use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::install::{self, Installation, Order};
use suture_livepatch::modules::Module;
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_livepatch::placement::{self, LOW_SPACE_END, Limits, USER_SPACE_END};
use suture_livepatch::switch::{self, Direction};

use crate::arch::stubs;
use crate::request::{Patch, Request, Task};
use crate::symbol_scope::Scope;
use crate::target::TargetProcess;
use crate::unwinders::unwinders;
use crate::{freezer, go, overwrites, pending_call, replacement, static_symbols, sys};

/// An operation can begin, or it is over already.
pub(crate) enum Plan {
    Over(Outcome),
    Operate(Box<Ready>),
    /// The module is loaded more than once: an operation for each copy, by its load bias.
    Each(Vec<u64>),
}

/// The initial state of an operation.
pub(crate) struct Ready {
    pub(crate) image: PatchImage,
    pub(crate) installation: Option<Box<Installation>>,
    pub(crate) register_frames: Vec<u64>,
    /// Whether its patch sites belong to dependent patches, and must stay as they are.
    pub(crate) is_base: bool,
}

/// Plans a task for `target`, after any pending call into the same patch has returned.
///
/// # Errors
/// The reason why the operation cannot begin. [`Refusal::Busy`] if a call is still pending at
/// `deadline`.
pub(crate) fn plan(
    target: &TargetProcess,
    task: &Task<'_>,
    deadline: Instant,
    unix_s: u64,
) -> Result<Plan, Refusal> {
    let Task { request, copy, leaving } = task;
    if target.status.shadow_stack {
        return Err(Refusal::Unsupported("the kernel keeps a shadow stack for it".to_owned()));
    }
    if freezer::is_frozen(target.pid) {
        return Err(Refusal::Frozen);
    }
    one_patch(target, request.patch.id())?;
    let bias = match (copy, target.concerned(request)?) {
        (Some(copy), _) => Some(*copy),
        (None, copies) if copies.len() > 1 => return Ok(Plan::Each(copies)),
        (None, copies) => copies.first().copied(),
    };
    let found = subject(target, &request.patch, bias);
    let image = found.and_then(|(_, image)| image);
    let is_for_go = match request.patch {
        Patch::Delta { delta, .. } => delta.meta.kind.is_go(),
        Patch::Id(_) => image.is_some_and(|image| image.record.go.is_some()),
    };
    if adds_code(request.goal, image)
        && let Some(runtime) = target.foreign_runtime().filter(|runtime| !(is_for_go && runtime.is_patchable))
    {
        return Err(Refusal::UnsupportedRuntime(runtime.reason));
    }
    let Some((module, image)) = found else {
        return without_module(target, request);
    };
    if let Some(image) = image {
        in_order(target, image, request.goal, leaving)?;
        pending_call::wait_for_return(target, &image.record, deadline)?;
        go::await_hook(target, &image.record, deadline)?;
        overwrites::unchanged(target, image)?;
    }
    let has_frames = match request.patch {
        Patch::Delta { delta, .. } => {
            delta.sections.iter().any(|section| section.kind == SectionKind::Frames)
        }
        Patch::Id(_) => image.is_some_and(|image| image.record.frames.is_some()),
    };
    if has_frames
        && matches!(request.goal, Goal::Apply { .. } | Goal::Toggle(Direction::On))
        && let Some(library) = bias.and_then(|bias| target.private_unwinder(bias))
    {
        return Err(Refusal::Unsupported(format!(
            "{} was linked with -static-libgcc, so its exceptions would end the process at the new code: revert the patch if it is applied",
            library.name
        )));
    }
    let scope = Scope::new(target, module, leaving);
    let register_frames = unwinders(&request.patch, module, &scope);
    match (request.goal, request.patch, image) {
        (Goal::Apply { .. }, Patch::Delta { id, delta }, image) => {
            let applied = image.filter(|image| image.head.state == ImageState::Applied);
            if let Some(image) = applied {
                // The sites jump to dependent patches, and a base patch cannot be off.
                let is_base = !dependents(target, image).is_empty();
                if is_base && !target.is_unknown_to_unwinder(image) {
                    return Ok(ALREADY);
                }
                let ready = Ready { image: image.clone(), installation: None, register_frames, is_base };
                return Ok(Plan::Operate(Box::new(ready)));
            }
            let module = module.ok_or(Refusal::NotApplied)?;
            check_address_range(delta, module)?;
            if let Some(own) = delta.meta.kind.go() {
                go::await_start(target, &own.runtime, module.bias, deadline)?;
            }
            check_base_patches(target, delta, module, leaving, request.beside)?;
            let installation = prepare(target, (id, delta), (module, leaving), image, &scope, unix_s)?;
            Ok(operate(installation.image.clone(), Some(Box::new(installation)), register_frames))
        }
        (_, _, Some(image)) => Ok(operate(image.clone(), None, register_frames)),
        // An absent patch is a success for revert, but an error for toggle.
        (Goal::Revert, _, None) => Ok(ALREADY),
        (_, _, None) => Err(Refusal::NotApplied),
    }
}

/// Whether a goal installs a patch or switches one on. All other goals lead back, or change nothing.
fn adds_code(goal: Goal, image: Option<&PatchImage>) -> bool {
    let applied = image.filter(|image| image.head.state == ImageState::Applied);
    match goal {
        Goal::Apply { dark: true } => applied.is_none(),
        Goal::Apply { dark: false } | Goal::Toggle(Direction::On) => {
            !applied.is_some_and(|image| image.head.switch)
        }
        Goal::Toggle(Direction::Off) | Goal::Revert => false,
    }
}

const ALREADY: Plan = Plan::Over(Outcome { end: End::Already, pause_us: 0, hooks_ms: None, attempts: 0 });

/// The module that a request is about, and the patch in it. `None` if that module is not loaded.
fn subject<'p>(
    target: &'p TargetProcess,
    patch: &Patch<'_>,
    bias: Option<u64>,
) -> Option<(Option<&'p Module>, Option<&'p PatchImage>)> {
    let of_delta = || match patch {
        Patch::Delta { delta, .. } => target.copies(&delta.meta.old.build_id).next(),
        Patch::Id(_) => None,
    };
    let named = || target.images.iter().filter(|image| image.record.id.starts_with(patch.id()));
    let of_image = || named().filter_map(|image| target.module_of(image)).next_back();
    let bias = bias.or_else(|| of_delta().or_else(of_image).map(|module| module.bias))?;
    let is_applied = |image: &&PatchImage| image.head.state == ImageState::Applied;
    let mut here = named().filter(|image| image.record.bias == bias);
    // If the patch was reverted and reapplied at another address, use the applied image.
    let image = here.clone().find(is_applied);
    let image = image.or_else(|| here.rfind(|image| target.module_of(image).is_some()));
    let build = match (patch, image) {
        (Patch::Delta { delta, .. }, _) => &delta.meta.old.build_id,
        (Patch::Id(_), Some(image)) => &image.record.build_id,
        (Patch::Id(_), None) => return None,
    };
    let module = target.copies(build).find(|module| module.bias == bias);
    (module.is_some() || image.is_some()).then_some((module, image))
}

/// Plans a request whose module is not loaded. Any earlier patch went away with the module.
fn without_module(target: &TargetProcess, request: &Request<'_>) -> Result<Plan, Refusal> {
    let was_there = target.images.iter().any(|image| image.record.id.starts_with(request.patch.id()));
    match (request.goal, request.patch) {
        (Goal::Revert, _) if was_there => Ok(ALREADY),
        // A patch's record would have identified the module.
        (Goal::Revert, Patch::Delta { delta, .. }) if target.unidentified(delta).is_some() => Ok(ALREADY),
        (Goal::Apply { .. } | Goal::Revert, Patch::Delta { delta, .. }) => Err(wrong_build(target, delta)),
        _ => Err(Refusal::NotApplied),
    }
}

fn operate(image: PatchImage, installation: Option<Box<Installation>>, register_frames: Vec<u64>) -> Plan {
    Plan::Operate(Box::new(Ready { image, installation, register_frames, is_base: false }))
}

/// The function that returns the address of `errno`, from the C library or a static executable.
fn errno(target: &TargetProcess, scope: &Scope<'_>) -> Option<u64> {
    const LOCATION: &str = "__errno_location";
    let exported = scope.function(LOCATION);
    exported.or_else(|| Some(static_symbols::functions(target, &|name| name == LOCATION).first()?.0.start))
}

/// Refuses an id prefix that matches several patches in the process.
fn one_patch(target: &TargetProcess, id: &str) -> Result<(), Refusal> {
    if let Some(error) = target.unreadable.first() {
        return Err(error.clone().into());
    }
    let found = target.images.iter().filter(|image| image.record.id.starts_with(id));
    let mut ids: Vec<String> = found.map(|image| image.record.id.clone()).collect();
    ids.sort();
    ids.dedup();
    if ids.len() > 1 {
        let why = format!("{id} may mean more than one patch of the process");
        return Err(Refusal::Order { why, order: ids });
    }
    Ok(())
}

/// The patches that depend on this one, newest first.
pub(crate) fn dependents<'p>(target: &'p TargetProcess, image: &PatchImage) -> Vec<&'p PatchImage> {
    let here = target.applied().filter(|other| other.record.bias == image.record.bias);
    let mut dependents: Vec<&PatchImage> =
        here.filter(|other| other.record.on.contains(&image.record.id)).collect();
    dependents.sort_by_key(|other| std::cmp::Reverse(other.record.on.len()));
    dependents
}

/// Refuses to revert or switch a base patch, and names its dependents, newest first.
fn in_order(
    target: &TargetProcess,
    image: &PatchImage,
    goal: Goal,
    leaving: &[String],
) -> Result<(), Refusal> {
    let mut dependents = dependents(target, image);
    if goal == Goal::Revert {
        // Patches of other modules may call functions that it added.
        dependents.extend(target.applied().filter(|other| other.record.uses.contains(&image.record.id)));
    }
    dependents.retain(|other| !leaving.contains(&other.record.id));
    if dependents.is_empty() || matches!(goal, Goal::Apply { .. }) {
        return Ok(());
    }
    Err(Refusal::Order {
        why: "other patches are based on it; revert these first".to_owned(),
        order: dependents.into_iter().map(|other| other.record.id.clone()).collect(),
    })
}

fn wrong_build(target: &TargetProcess, delta: &Delta) -> Refusal {
    if let Some(module) = target.unidentified(delta) {
        let name = &module.name;
        return match target.first_mapping(module).and_then(|mapping| target.mapped_file(mapping)) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Refusal::NoPermission {
                what: format!("read {name}, which has no build-id and may be this build"),
                missing: "a deleted or replaced file needs CAP_CHECKPOINT_RESTORE".to_owned(),
            },
            _ => Refusal::Unsupported(format!(
                "{name} may be this build, but has neither a build-id nor sections that can be read"
            )),
        };
    }
    let wanted = &delta.meta.old;
    let like = |m: &&Module| m.name == wanted.name || m.is_executable;
    let found = target.modules.iter().filter(like);
    let found = found.filter_map(|m| Some((m.name.clone(), m.build_id.clone()?))).collect();
    Refusal::WrongBuild { wanted: wanted.build_id.clone(), found }
}

fn prepare(
    target: &TargetProcess,
    (id, delta): (&str, &Delta),
    (module, leaving): (&Module, &[String]),
    parked: Option<&PatchImage>,
    scope: &Scope<'_>,
    unix_s: u64,
) -> Result<Installation, Refusal> {
    check_export_users(target, delta, module, leaving)?;
    let before = before(target, delta, module.bias, leaving)?;
    let prelude = stubs::prelude();
    let uid = sys::effective_uid();
    let user = sys::user_name(uid).unwrap_or_default();
    let is_go = delta.meta.kind.is_go();
    let errno = if is_go { None } else { errno(target, scope) };
    let with_copies = overwrites::with_copies(delta, module.bias, scope)?;
    let delta = with_copies.as_ref().unwrap_or(delta);
    let constants = overwrites::constants(target, delta, module.bias)?;
    let (bias, copy) = (module.bias, target.copy(module));
    let used_patches = scope.used_patches(delta);
    let order = Order {
        delta,
        id,
        bias,
        uses: &used_patches,
        copy,
        prelude: &prelude,
        unix_s,
        uid,
        user: &user,
        errno,
    };
    let layout = install::layout(&order)?;
    if let Some(parked) = parked.filter(|parked| crate::install::is_whole(&target.maps, parked)) {
        let mut again = install::prepare(&order, &layout, parked.record.image.start, &before, scope)?;
        // An image whose patcher was killed midway has never run.
        let is_new = parked.head.state == ImageState::Installed;
        if again.image.record == parked.record
            && (is_new || is_go || overwrites::may_reinitialize(target, delta, &again)?)
        {
            overwrites::keep(&mut again, &constants);
            again.refill(&parked.head);
            return Ok(again);
        }
    }
    let lowest = sys::read_file("/proc/sys/vm/mmap_min_addr").ok();
    let lowest =
        lowest.and_then(|text| String::from_utf8_lossy(&text).trim().parse().ok()).unwrap_or(1 << 16);
    // Go counts offsets of code and types upwards from those of the program.
    let lowest = if is_go { module.range.end } else { lowest };
    let highest = if delta.meta.old.kind == BuildKind::Executable { LOW_SPACE_END } else { USER_SPACE_END };
    let image = Range { start: module.range.start, end: module.range.end };
    let near = placement::near(delta, image, module.bias);
    let base = placement::place(&target.maps, near, layout.len(), Limits { lowest, highest })
        .ok_or(Refusal::NoRoom { len: layout.len() })?;
    let mut installation = install::prepare(&order, &layout, base, &before, scope)?;
    overwrites::keep(&mut installation, &constants);
    Ok(installation)
}

/// Verifies the build's address range, which bounds all changes. Like the build-id, it is only a
/// claim of the delta.
fn check_address_range(delta: &Delta, module: &Module) -> Result<(), Refusal> {
    let Range { start, end } = delta.meta.old.image;
    let place = Range { start: start.wrapping_add(module.bias), end: end.wrapping_add(module.bias) };
    if module.range.start <= place.start && place.start < place.end && place.end <= module.range.end {
        return Ok(());
    }
    let why = format!(
        "the delta is for a build at {start:#x} to {end:#x}, which the process has at {:#x} to {:#x}: it was not made from that build",
        module.range.start.wrapping_sub(module.bias),
        module.range.end.wrapping_sub(module.bias)
    );
    Err(Refusal::Unsupported(why))
}

/// A patch for a module that has patches already must have been made on top of them, or be independent.
fn check_base_patches(
    target: &TargetProcess,
    delta: &Delta,
    module: &Module,
    leaving: &[String],
    beside: &[String],
) -> Result<(), Refusal> {
    let on = &delta.meta.on;
    // Whatever the caller says, no two patches own one jump.
    let is_beside = |image: &&PatchImage| {
        let jumps = || delta.meta.sites.iter().map(|site| site.jump_address.wrapping_add(module.bias));
        let is_apart = |address: u64| jumps().all(|own| own.abs_diff(address) >= JUMP_LEN as u64);
        beside.contains(&image.record.id) && image.record.sites.iter().all(|site| is_apart(site.jump_address))
    };
    let stays = |image: &&PatchImage| image.record.is_for(module) && !leaving.contains(&image.record.id);
    let applied: Vec<&PatchImage> =
        target.applied().filter(stays).filter(|image| !is_beside(image)).collect();
    let refused = |why: &str, order: Vec<String>| Err(Refusal::Order { why: why.to_owned(), order });
    let missing = |id: &&String| !applied.iter().any(|image| &image.record.id == *id);
    let missing: Vec<String> = on.iter().filter(missing).cloned().collect();
    if !missing.is_empty() {
        return refused("its base patches are not applied; apply these first", missing);
    }
    let ids = |images: &mut dyn Iterator<Item = &&PatchImage>| {
        images.map(|image| image.record.id.clone()).collect()
    };
    let unrelated: Vec<String> =
        ids(&mut applied.iter().rev().filter(|image| !on.contains(&image.record.id)));
    if !unrelated.is_empty() {
        return refused(
            "the module has patches that it was not made on top of; revert these before, or apply it with --replace",
            unrelated,
        );
    }
    let off: Vec<String> = ids(&mut applied.iter().filter(|image| !image.head.switch));
    if !off.is_empty() {
        return refused("its base patches are switched off; switch these on first", off);
    }
    Ok(())
}

/// Refuses a new version of a base patch's symbol that patches of other modules use. They would
/// keep the old version.
fn check_export_users(
    target: &TargetProcess,
    delta: &Delta,
    module: &Module,
    leaving: &[String],
) -> Result<(), Refusal> {
    let stays = |image: &&PatchImage| !leaving.contains(&image.record.id);
    let is_redefined = |image: &&PatchImage| {
        let mut exports = delta.meta.exports.iter();
        let known = |name: &str| image.record.exports.iter().any(|known| known.name == name);
        image.record.is_for(module) && exports.any(|export| known(&export.name))
    };
    for below in target.applied().filter(stays).filter(is_redefined) {
        let users = target.applied().filter(stays).filter(|user| user.record.uses.contains(&below.record.id));
        let order: Vec<String> = users.map(|user| user.record.id.clone()).collect();
        if !order.is_empty() {
            let why =
                "patches of other modules use functions that it provides; revert these first".to_owned();
            return Err(Refusal::Order { why, order });
        }
    }
    Ok(())
}

/// The bytes at each patch site: the build's code or the jump of a base patch.
fn before(
    target: &TargetProcess,
    delta: &Delta,
    bias: u64,
    leaving: &[String],
) -> Result<Vec<[u8; JUMP_LEN]>, Refusal> {
    let addresses: Vec<u64> =
        delta.meta.sites.iter().map(|site| site.jump_address.wrapping_add(bias)).collect();
    let mut found = target
        .memory
        .through(|thread| sys::read_pieces::<JUMP_LEN>(thread, &addresses))
        .map_err(|error| crate::access::refused(target.pid, &error))?;
    for (address, found) in addresses.iter().zip(&mut found) {
        *found = replacement::beneath(target, leaving, *address, *found);
    }
    for (site, found) in delta.meta.sites.iter().zip(&found) {
        let address = site.jump_address.wrapping_add(bias);
        let hex = hex::encode(found);
        let is_own = site.expected.starts_with(&hex);
        let is_below = target
            .applied()
            .flat_map(|image| &image.record.sites)
            .any(|below| below.jump_address == address && *found == switch::jump_bytes(address, below.code));
        if !is_own && !is_below {
            let expected = site.expected.chars().take(2 * JUMP_LEN).collect();
            return Err(Refusal::ForeignCode { function: site.name.clone(), address, expected, found: hex });
        }
    }
    Ok(found)
}
