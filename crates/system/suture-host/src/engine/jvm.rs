//! The engine for classes. It gives its results in the form that the native engine has.

use std::time::Duration;

use suture_authorization::Patch;
use suture_fleet_api::exposure::{Finding, Protection};
pub use suture_jvm::AGENT;
use suture_jvm::{Done, Jvm, Order, Wanted};
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_livepatch::switch::Direction;

use super::native::applied::lasting_old_code;
use super::native::patch_name::Part;
use super::native::row::{Replaced, Row};
use super::{Module, OtherBuild};

/// The jars of a process. Only a JVM has any.
pub fn modules(pid: i32) -> Vec<Module> {
    let jars = Jvm::of(pid).into_iter().flat_map(|jvm| jvm.jars());
    jars.map(|jar| Module { path: jar.path, build: Some(jar.build_id), is_program: false }).collect()
}

/// The path and the content of a JVM's jar with this path or file name.
pub fn jar(pid: i32, name: &str) -> Option<(String, Vec<u8>)> {
    let (jar, content) = Jvm::of(pid)?.jar_content(name)?;
    Some((jar.path.replace(" (deleted)", ""), content))
}

/// Whether a process is a JVM, and if so why it takes no patch.
pub fn obstacle(pid: i32) -> Option<Option<Refusal>> {
    Jvm::of(pid).map(|jvm| jvm.obstacle().map(refusal))
}

fn refusal(suture_jvm::Refusal { code, why, help }: suture_jvm::Refusal) -> Refusal {
    if code == Refusal::Gone.code() { Refusal::Gone } else { Refusal::Jvm { code, why, help } }
}

fn wanted<'p>(part: &Part<'p>) -> Option<Wanted<'p>> {
    match *part {
        Part::Delta(delta, id) => delta.meta.jvm.is_some().then_some(Wanted { id, delta: Some(delta) }),
        Part::Id(id) => Some(Wanted { id, delta: None }),
        Part::Every => Some(Wanted { id: "", delta: None }),
    }
}

/// Whether a process is a JVM that has the jar of a part, or the part.
pub(super) fn concerns(part: &Part<'_>, pid: i32) -> bool {
    let Some((wanted, jvm)) = wanted(part).and_then(|wanted| Some((wanted, Jvm::of(pid)?))) else {
        return false;
    };
    wanted.delta.is_some_and(|delta| jvm.jars().iter().any(|jar| jar.build_id == delta.meta.old.build_id))
        || jvm.patches().iter().flatten().any(|(patch, _)| patch.id.starts_with(wanted.id))
}

/// Operates with the parts that concern a JVM. `None` leaves the process to the native engine.
pub(super) fn operate(
    goal: Goal,
    replace: Option<&[String]>,
    parts: &[Part<'_>],
    pid: i32,
    timeout: Duration,
) -> Option<Vec<Row>> {
    let is_for_jar = |part: &&Part<'_>| matches!(part, Part::Delta(delta, _) if delta.meta.jvm.is_some());
    let mut chosen: Vec<_> = parts.iter().filter(|part| concerns(part, pid)).filter_map(wanted).collect();
    if chosen.is_empty() && parts.iter().all(|part| is_for_jar(&part)) {
        chosen.extend(parts.first().and_then(wanted));
    }
    let first = chosen.first()?.id;
    let goal = match goal {
        Goal::Apply { dark } => suture_jvm::Goal::Apply { dark },
        Goal::Toggle(direction) => suture_jvm::Goal::Toggle(direction == Direction::On),
        Goal::Revert => suture_jvm::Goal::Revert,
    };
    let user = nix::unistd::geteuid();
    let by =
        &nix::unistd::User::from_uid(user).ok().flatten().map_or_else(|| user.to_string(), |user| user.name);
    let done = match Jvm::of(pid) {
        Some(jvm) => jvm.operate(&Order { goal, wanted: &chosen, replace, by, timeout }).map_err(refusal),
        None => Err(suture_process::TargetProcess::examine(pid).err().unwrap_or(Refusal::Jvm {
            code: "wrong-build",
            why: "the delta is for a jar, and the process is no JVM".to_owned(),
            help: "choose a process that runs that jar",
        })),
    };
    let row = |patch: &str, end, micros: Option<u64>| Row {
        pid,
        name: suture_os::process::name(pid),
        patch: patch.to_owned(),
        replaced: Vec::new(),
        old_code: if matches!(end, End::Refused(_)) { Vec::new() } else { lasting_old_code(pid, patch) },
        outcome: Outcome {
            end,
            pause_us: micros.unwrap_or(0),
            hooks_ms: None,
            attempts: micros.is_some().into(),
        },
        explanation: None,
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
pub(super) fn other_builds(bundles: &[Patch], pid: i32) -> Vec<OtherBuild> {
    let Some(jvm) = Jvm::of(pid) else { return Vec::new() };
    let (jars, mut found) = (jvm.jars(), Vec::new());
    for (bundle, patch) in bundles.iter().enumerate() {
        let of_jars = patch.payloads.iter().filter_map(|(payload, facts)| {
            Some((payload.delta().filter(|own| own.meta.jvm.is_some())?, facts))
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
