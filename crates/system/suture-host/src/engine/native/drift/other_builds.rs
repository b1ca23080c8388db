//! Looks for a fix in builds of its program that no delta of its bundle names, such as a later release.
//!
//! Equal code proves a fix. Other code proves nothing, because a release may change the same function
//! again. A delta has its old constants, but only the length and the first bytes of old functions.

use std::collections::{BTreeMap, HashMap};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use suture_authorization::Patch as Bundle;
use suture_delta::model::{BuildKind, Delta};
use suture_elf::Build;
use suture_fleet_api::exposure::{Finding, Protection};
use suture_livepatch::modules::Module;
use suture_process::TargetProcess;

use super::code;
use super::fix::{self, Proof};
use crate::engine::OtherBuild;
use crate::engine::live::findings::Findings;

/// Without a symbol, a shorter function could be found by chance, in bytes.
const SEARCHED_MIN: u64 = 24;
/// The names of hooks begin so. A release needs none.
const HOOK: &str = "suture_";

/// A delta with its id.
pub(super) type Patch<'d> = (&'d str, &'d Delta);

/// What a build has of one function or object, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Vulnerable,
    LikeVulnerable,
    Unknown,
    Fixed,
}

/// Examines each file once, however many processes have mapped it.
pub(super) struct OtherBuilds<'d> {
    bundles: Vec<Vec<Patch<'d>>>,
    /// By name, device and inode.
    seen: HashMap<(String, (u32, u32), u64), Findings>,
}

impl<'d> OtherBuilds<'d> {
    pub(super) fn new(bundles: Vec<Vec<Patch<'d>>>) -> Self {
        Self { bundles, seen: HashMap::new() }
    }

    pub(super) fn compare(&mut self, target: &TargetProcess, found: &mut Findings) {
        for module in target.modules.iter().filter(|module| !module.is_vdso()) {
            let Ok(file) = code::first_mapping(target, module) else { continue };
            let own = self.seen.entry((module.name.clone(), file.device, file.inode));
            let own = own.or_insert_with(|| examine(&self.bundles, target, module));
            found.drift.extend_from_slice(&own.drift);
            found.unchecked.extend_from_slice(&own.unchecked);
        }
    }
}

/// Looks for the fixes of `bundles` in the modules of a process. Unless it `is_thorough`, only files with
/// the name of a patched build are read.
pub(in crate::engine) fn other_builds(
    bundles: &[Bundle],
    target: &TargetProcess,
    is_thorough: bool,
) -> Vec<OtherBuild> {
    let patches = bundles.iter().map(|bundle| {
        bundle.payloads.iter().filter_map(|(payload, facts)| {
            Some((&*facts.id, payload.delta().filter(|delta| !delta.meta.kind.is_jar())?))
        })
    });
    let patches: Vec<Vec<Patch<'_>>> = patches.map(Iterator::collect).collect();
    let mut found = Vec::new();
    for module in target.modules.iter().filter(|module| !module.is_vdso()) {
        if !is_thorough && !patches.iter().flatten().any(|(_, delta)| has_name(delta, module)) {
            continue;
        }
        for Comparison { bundle, id, states } in comparisons(&patches, target, module) {
            let worst = states.map(|states| states.into_iter().min_by_key(|(_, state)| *state));
            let (state, why) = match worst {
                Ok(Some((_, State::Fixed))) => (Protection::Fixed, "has the code of the fix".to_owned()),
                Ok(Some((name, State::Vulnerable))) => {
                    (Protection::Exposed, format!("has the vulnerable {name}"))
                }
                Ok(Some((name, State::LikeVulnerable))) => (
                    Protection::Exposed,
                    format!("has {name} with the length and first bytes of the vulnerable code"),
                ),
                Ok(Some((name, State::Unknown))) => {
                    (Protection::Unknown, format!("doesn't show whether {name} is fixed"))
                }
                Ok(None) => (Protection::Unknown, "can't be compared".to_owned()),
                Err(why) => (Protection::Unknown, format!("can't be read: {why}")),
            };
            let why = Some(format!("{} is another build, which {why}", module.name));
            let finding = Finding { state, build: module.build_id.clone().unwrap_or_default(), why };
            found.push(OtherBuild {
                bundle,
                delta: id.to_owned(),
                finding,
                installed: installed(target, module),
            });
        }
    }
    found
}

fn installed(target: &TargetProcess, module: &Module) -> Option<PathBuf> {
    let mapped = target.mapped_file(code::first_mapping(target, module).ok()?).ok()?.metadata().ok()?;
    let there = std::fs::metadata(&module.path).ok()?;
    ((mapped.dev(), mapped.ino()) == (there.dev(), there.ino())).then(|| PathBuf::from(&module.path))
}

/// What a build has of the fix of one bundle.
struct Comparison<'d> {
    bundle: usize,
    id: &'d str,
    /// By function or object, or why the file can't be read.
    states: Result<Vec<(&'d str, State)>, String>,
}

fn comparisons<'d>(
    bundles: &[Vec<Patch<'d>>],
    target: &TargetProcess,
    module: &Module,
) -> Vec<Comparison<'d>> {
    let names_it = |(_, delta): &Patch<'_>| {
        [&delta.meta.old, &delta.meta.new]
            .iter()
            .any(|build| Some(&build.build_id) == module.build_id.as_ref())
    };
    let is_of_kind =
        |(_, delta): &&Patch<'_>| module.is_executable != (delta.meta.old.kind == BuildKind::SharedLibrary);
    let others = bundles.iter().enumerate().filter(|(_, bundle)| !bundle.iter().any(names_it));
    let candidates =
        others.map(|(index, bundle)| (index, bundle.iter().filter(is_of_kind).copied().collect::<Vec<_>>()));
    if candidates.clone().all(|(_, patches)| patches.is_empty()) {
        return Vec::new();
    }
    let file = code::read_file(target, module);
    let build = file.as_ref().map_err(ToString::to_string);
    let build = build.and_then(|file| Build::parse(file).map_err(|why| why.to_string()));
    let compare = |(bundle, patches): (usize, Vec<Patch<'d>>)| {
        let mut stacks = BTreeMap::<&str, Vec<Patch<'d>>>::new();
        for patch @ (_, delta) in patches {
            stacks.entry(&delta.meta.old.build_id).or_default().push(patch);
        }
        let is_related = |(_, delta): &Patch<'_>| {
            has_name(delta, module) || build.as_ref().is_ok_and(|build| has_symbols(delta, build))
        };
        let related = stacks.into_values().filter(|stack| stack.iter().any(is_related));
        let compared = related.map(|stack| {
            let all = |build| stack.iter().flat_map(|patch| states(*patch, bundles, build)).collect();
            Comparison {
                bundle,
                id: stack[stack.len() - 1].0,
                states: build.as_ref().map(all).map_err(String::clone),
            }
        });
        // A bundle has the same fix for several builds, so the deltas for one of them are enough.
        compared.max_by_key(|own| own.states.iter().flatten().all(|(_, state)| *state == State::Fixed))
    };
    candidates.filter_map(compare).collect()
}

fn examine(bundles: &[Vec<Patch<'_>>], target: &TargetProcess, module: &Module) -> Findings {
    let mut found = Findings::default();
    for Comparison { id, states, .. } in comparisons(bundles, target, module) {
        let states = states.unwrap_or_else(|why| {
            let name = &module.name;
            found
                .unchecked
                .push(format!("{name} may lack the fix in patch {id:.12}, and can't be read: {why}"));
            Vec::new()
        });
        let other = format!("{} is another build than those of patch {id:.12}", module.name);
        for (name, state) in states {
            match state {
                State::Vulnerable => {
                    found.drift.push(format!("{other}, and still has the vulnerable {name}"));
                }
                State::LikeVulnerable => found.unchecked.push(format!(
                    "{other}, and probably lacks the fix: {name} has the length and the first bytes of the \
                     vulnerable code"
                )),
                State::Unknown => {
                    found
                        .unchecked
                        .push(format!("{other}, and its code doesn't tell whether {name} is fixed"));
                }
                State::Fixed => {}
            }
        }
    }
    found
}

/// Whether the names are equal without endings such as `.so.6` and `.old`.
fn has_name(delta: &Delta, module: &Module) -> bool {
    let stem = module.name.split('.').next();
    [&delta.meta.old, &delta.meta.new].iter().any(|build| build.name.split('.').next() == stem)
}

/// Whether `build` defines at least half of what the fix replaces. Every program has a `main`.
fn has_symbols(delta: &Delta, build: &Build<'_>) -> bool {
    let functions = delta.meta.sites.iter().map(|site| &site.symbol);
    let objects = delta.meta.overwrites.iter().map(|object| &object.name);
    let names = functions.chain(objects).filter(|name| *name != "main");
    let defined = names.clone().filter(|name| !fix::addresses(build, name).is_empty()).count();
    defined > 0 && 2 * defined >= names.count()
}

fn states<'d>((id, delta): Patch<'d>, all: &[Vec<Patch<'d>>], build: &Build<'_>) -> Vec<(&'d str, State)> {
    let proven = |delta: &'d Delta| {
        let proofs = fix::proofs(delta, build).into_iter().filter(|(name, _)| !name.starts_with(HOOK));
        proofs.map(move |(name, proof)| (name, proof == Proof::Present && !may_be_chance(delta, build, name)))
    };
    // A patch on top of this one has its fix too.
    let stacked = all.iter().flatten().filter(|(_, later)| later.meta.on.iter().any(|base| base == id));
    let later: Vec<_> = stacked.flat_map(|(_, later)| proven(later)).collect();
    let state = |(name, is_proven)| match () {
        () if is_proven || later.contains(&(name, true)) => (name, State::Fixed),
        () if fix::has_old_constant(delta, build, name) => (name, State::Vulnerable),
        () if is_like_old(delta, build, name) => (name, State::LikeVulnerable),
        () => (name, State::Unknown),
    };
    proven(delta).map(state).collect()
}

fn may_be_chance(delta: &Delta, build: &Build<'_>, name: &str) -> bool {
    let report = &delta.meta.report;
    let changed = report.changed.iter().map(|function| (&function.name, &function.symbol, function.new_size));
    let mut all =
        changed.chain(report.new.iter().map(|function| (&function.name, &function.symbol, function.size)));
    all.any(|(own, symbol, size)| {
        own == name && size < SEARCHED_MIN && fix::addresses(build, symbol).is_empty()
    })
}

/// Whether a function has all that the delta knows about the old one, and not the length of the new one.
fn is_like_old(delta: &Delta, build: &Build<'_>, name: &str) -> bool {
    let is_like = || {
        let site = delta.meta.sites.iter().find(|site| site.name == name)?;
        let sizes = delta.meta.report.changed.iter().find(|function| function.symbol == site.symbol)?;
        let table = if build.symbols().is_empty() { build.dynamic_symbols() } else { build.symbols() };
        let parts = table.iter().filter(|symbol| fix::is_part(symbol.name, &site.symbol));
        let entry = *fix::addresses(build, &site.symbol).first()?;
        let first = entry.wrapping_add(site.jump_address.wrapping_sub(site.address));
        let first = build.read(first, site.expected.len() as u64 / 2)?;
        let len = parts.map(|part| part.size).fold(0, u64::saturating_add);
        Some(len == sizes.old_size && len != sizes.new_size && hex::encode(first) == site.expected)
    };
    is_like() == Some(true)
}
