//! The engine for classes.

mod drift;
mod record;

use std::time::Duration;

use suture_authorization::Patch;
use suture_delta::Delta;
use suture_fleet_api::exposure::{Finding, Protection};
pub use suture_jvm::AGENT;
use suture_jvm::{Done, Jvm, Order, Wanted};

use super::live::applied::{Applied, lasting_old_code};
use super::live::audit::{Auditor, Known};
use super::live::operate::{Goal, OperationRequest, StopOptions};
use super::live::outcome::{End, Outcome, Refusal};
use super::live::patch_name::Part;
use super::live::process::Process;
use super::live::row::{Replaced, Row};
use super::live::{Engine, View};
use super::{Module, OtherBuild};

pub(super) struct Classes;

impl Engine for Classes {
    fn takes(&self, delta: &Delta) -> bool {
        delta.meta.kind.is_jar()
    }

    fn examine(&self, process: &Process) -> Result<Option<Box<dyn View>>, Refusal> {
        Ok(jvm_of(process).map(|jvm| Box::new(jvm) as _))
    }

    fn operate(
        &self,
        request: OperationRequest<'_>,
        parts: &[Part<'_>],
        pid: i32,
        stop: StopOptions,
    ) -> Option<Vec<Row>> {
        operate(request.goal, request.replace.then_some(request.beside), parts, pid, stop.deadline)
    }

    fn auditor<'k>(&self, known: &'k Known) -> Auditor<'k> {
        Box::new(|pid, found| {
            drift::compare(pid, &known.deltas, found);
            Ok(())
        })
    }
}

impl View for Jvm {
    fn modules(&self) -> Vec<Module> {
        jars(self)
    }

    fn patches(&self) -> Result<Vec<Applied>, Refusal> {
        record::applied(self).map_err(refusal)
    }

    fn unreadable(&self) -> Option<Refusal> {
        self.patch_ids().err().map(refusal)
    }

    fn concerns(&self, part: &Part<'_>) -> bool {
        concerns(part, self)
    }

    fn has_left(&self, _: Goal, _: &Part<'_>) -> bool {
        // A JVM patches the classes that it loads later by itself.
        false
    }

    fn other_builds(&self, bundles: &[Patch], _: bool) -> Vec<OtherBuild> {
        other_builds(bundles, self)
    }
}

fn jvm_of(process: &Process) -> Option<Jvm> {
    process.modules().any(|module| module.path.contains("/libjvm.so")).then(|| Jvm::of(process.pid))?
}

/// The patches of a process's jars, as far as they can be read.
pub(crate) fn applied(pid: i32) -> Vec<Applied> {
    Jvm::of(pid).and_then(|jvm| record::applied(&jvm).ok()).unwrap_or_default()
}

/// The jars of a process. Only a JVM has any.
pub fn modules(pid: i32) -> Vec<Module> {
    Jvm::of(pid).map_or_default(|jvm| jars(&jvm))
}

fn jars(jvm: &Jvm) -> Vec<Module> {
    let jars = jvm.jars().into_iter();
    jars.map(|jar| Module { path: jar.path, build: Some(jar.build_id), is_program: false }).collect()
}

/// The path and the content of a JVM's jar with this path or file name.
pub fn jar(pid: i32, name: &str) -> Option<(String, Vec<u8>)> {
    let (jar, content) = Jvm::of(pid)?.jar_content(name)?;
    Some((jar.path.replace(" (deleted)", ""), content))
}

/// The content of all jars of a JVM.
pub(crate) fn jar_contents(pid: i32) -> Vec<Vec<u8>> {
    let Some(jvm) = Jvm::of(pid) else { return Vec::new() };
    jvm.jars()
        .iter()
        .filter_map(|jar| Some(jvm.jar_content(jar.path.trim_end_matches(" (deleted)"))?.1))
        .collect()
}

/// Whether a process is a JVM, and if so why it takes no patch.
pub fn obstacle(pid: i32) -> Option<Option<Refusal>> {
    Jvm::of(pid).map(|jvm| jvm.obstacle().map(refusal))
}

fn refusal(suture_jvm::Refusal { code, why, help }: suture_jvm::Refusal) -> Refusal {
    Refusal::new(code, why, help)
}

fn wanted<'p>(part: &Part<'p>) -> Option<Wanted<'p>> {
    match *part {
        Part::Delta(delta, id) => delta.meta.kind.is_jar().then_some(Wanted { id, delta: Some(delta) }),
        Part::Id(id) => Some(Wanted { id, delta: None }),
        Part::Every => Some(Wanted { id: "", delta: None }),
    }
}

/// Whether a JVM has the jar of a part, or the part.
fn concerns(part: &Part<'_>, jvm: &Jvm) -> bool {
    let Some(wanted) = wanted(part) else { return false };
    wanted.delta.is_some_and(|delta| jvm.has_jar_of(delta))
        || jvm.patch_ids().iter().flatten().any(|id| id.starts_with(wanted.id))
}

/// Operates with the parts that concern a JVM. `None` leaves the process to the native engine.
fn operate(
    goal: Goal,
    replace: Option<&[String]>,
    parts: &[Part<'_>],
    pid: i32,
    timeout: Duration,
) -> Option<Vec<Row>> {
    let is_for_jar = |part: &&Part<'_>| matches!(part, Part::Delta(delta, _) if delta.meta.kind.is_jar());
    let jvm = Jvm::of(pid);
    // A record that can't be read may have any patch. The operation then says so.
    let may_concern =
        |part: &&Part<'_>| jvm.as_ref().is_some_and(|jvm| concerns(part, jvm) || jvm.patch_ids().is_err());
    let mut chosen: Vec<_> = parts.iter().filter(may_concern).filter_map(wanted).collect();
    if chosen.is_empty() && parts.iter().all(|part| is_for_jar(&part)) {
        chosen.extend(parts.first().and_then(wanted));
    }
    let first = chosen.first()?.id;
    let goal = match goal {
        Goal::Apply { dark } => suture_jvm::Goal::Apply { dark },
        Goal::Toggle { on } => suture_jvm::Goal::Toggle(on),
        Goal::Revert => suture_jvm::Goal::Revert,
    };
    let user = nix::unistd::geteuid();
    let by =
        &nix::unistd::User::from_uid(user).ok().flatten().map_or_else(|| user.to_string(), |user| user.name);
    let done = match jvm {
        Some(jvm) => jvm.operate(&Order { goal, wanted: &chosen, replace, by, timeout }).map_err(refusal),
        None => Err(Process::examine(pid).err().unwrap_or_else(|| {
            let why = "the delta is for a jar, and the process is no JVM";
            Refusal::new("wrong-build", why, "choose a process that runs that jar")
        })),
    };
    let patches = || jvm_of(&Process::examine(pid)?).as_ref().map_or(Ok(Vec::new()), View::patches);
    let row = |patch: &str, end, micros: Option<u64>| Row {
        pid,
        name: suture_os::process::name(pid),
        patch: patch.to_owned(),
        replaced: Vec::new(),
        old_code: if matches!(end, End::Refused(_)) { Vec::new() } else { lasting_old_code(&patches, patch) },
        outcome: Outcome {
            end,
            pause_us: micros.unwrap_or(0),
            hooks_ms: None,
            attempts: micros.is_some().into(),
        },
    };
    let Done { ids, micros, replaced } = match done {
        Ok(done) => done,
        Err(why) => return Some(vec![row(first, End::Refused(why), None)]),
    };
    let mut rows: Vec<Row> = ids
        .iter()
        .map(|id| row(id, if micros.is_some() { End::Done } else { End::Already }, micros))
        .collect();
    let methods = || chosen.iter().filter_map(|own| own.delta).flat_map(|delta| &delta.meta.report.changed);
    let gone = replaced.into_iter().map(|patch| {
        let reopened =
            patch.functions.iter().filter(|name| methods().all(|own| own.name != **name)).cloned().collect();
        Replaced { id: patch.id, functions: patch.functions, reopened }
    });
    rows.first_mut()?.replaced = gone.collect();
    Some(rows)
}

/// The jars of a process that have a copy of the old code of `bundles`, or are other versions of their jars.
fn other_builds(bundles: &[Patch], jvm: &Jvm) -> Vec<OtherBuild> {
    let (jars, mut found) = (jvm.jars(), Vec::new());
    for (bundle, patch) in bundles.iter().enumerate() {
        let of_jars = patch.payloads.iter().filter_map(|(payload, facts)| {
            Some((payload.delta().filter(|own| own.meta.kind.is_jar())?, facts))
        });
        let of_jars: Vec<_> = of_jars
            .map(|(delta, facts)| (facts, jvm.copies(&facts.id, &suture_classes::copies::prints(delta))))
            .collect();
        let is_named = |id: &String| {
            of_jars.iter().any(|(facts, _)| facts.old_build_id == *id || facts.new_build_id == *id)
        };
        for jar in jars.iter().filter(|jar| !is_named(&jar.build_id)) {
            let copied = of_jars.iter().find_map(|(facts, copies)| {
                let (_, class) = copies.iter().find(|(own, _)| own == jar)?;
                Some((
                    facts,
                    Protection::Exposed,
                    format!("{} has the old code as {}", jar.name(), class.replace('/', ".")),
                ))
            });
            let namesake = || {
                let (facts, _) = of_jars.iter().find(|(facts, _)| jar.is_version_of(&facts.program))?;
                Some((
                    facts,
                    Protection::Unknown,
                    format!("{} is neither of the two versions of the patch", jar.name()),
                ))
            };
            found.extend(copied.or_else(namesake).map(|(facts, state, why)| {
                let finding = Finding { state, build: jar.build_id.clone(), why: Some(why) };
                OtherBuild { bundle, delta: facts.id.clone(), finding, installed: None }
            }));
        }
    }
    found
}
