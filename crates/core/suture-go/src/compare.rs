//! The comparison of two builds: what changed, whether it can go live, and the delta if it can.

use suture_delta::Delta;
use suture_delta::model::{BuildKind, BuildRef, Range};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{Parked, Report};
use suture_diff::classify::classify;
use suture_diff::impact::CallGraph;
use suture_diff::{Comparison, Options};
use suture_elf::Build;
use suture_elf::runtime::{GoBuildInfo, Runtime};

use crate::changes::Changes;
use crate::describe::describe;
use crate::error::GoError;
use crate::link_map::SECTION;
use crate::program::{Program, refusal};
use crate::shipped::{Shipped, twin_in};
use crate::{base_patches, emit};

const WITH_BUILD: &str =
    "make the delta with `suture build`; with --keep it also writes two builds for `suture diff`";

/// A build, and the file that it was read from.
#[derive(Debug, Clone, Copy)]
pub struct GoBuild<'b, 'd> {
    /// The parsed file.
    pub build: &'b Build<'d>,
    /// The content of the file.
    pub file: &'d [u8],
}

/// Why no delta can be made for a build that has Go code, even from a complete copy. `subject` names it.
pub fn obstacle(GoBuild { build, file }: GoBuild<'_, '_>, subject: &str) -> Option<Refusal> {
    let unsupported =
        |message: &str| Some(refusal("", RefusalCode::UnsupportedRuntime, message, Runtime::HELP));
    let info = GoBuildInfo::of_build(build).filter(|_| build.kind() != suture_elf::BuildKind::SharedLibrary);
    let Some(info) = info else { return unsupported(&Runtime::Go.reason(subject)) };
    if let Some(why) = info.untested(subject) {
        return unsupported(&why);
    }
    if let Some(flag) =
        ["-race", "-msan", "-asan", "-cover"].into_iter().find(|flag| info.setting(flag) == Some("true"))
    {
        let message = format!("{subject} was built with {flag}, whose data knows nothing of a patch");
        return Some(refusal("", RefusalCode::InstrumentedBuild, &message, "build it without that flag"));
    }
    if info.setting("-buildmode").is_some_and(|mode| !["exe", "pie"].contains(&mode))
        || info.setting("-linkshared").is_some()
    {
        return unsupported(&Runtime::Go.reason(subject));
    }
    build_id(file).is_none().then(|| {
        let message = format!("{subject} has no build-id, so no process can be recognized as running it");
        refusal("", RefusalCode::NoBuildId, &message, "link it without `-buildid=`")
    })
}

fn build_id(file: &[u8]) -> Option<String> {
    suture_elf::notes::identity(file)?.build_id
}

/// May run its first task on another thread while it runs the second. A task that it leaves out runs afterwards.
pub type Join = fn(&mut (dyn FnMut() + Send), &mut dyn FnMut());

fn both<A: Send, B>(join: Join, one: impl Fn() -> A + Sync, other: impl Fn() -> B) -> (A, B) {
    let (mut first, mut second) = (None, None);
    join(&mut || first = Some(one()), &mut || second = Some(other()));
    (first.unwrap_or_else(one), second.unwrap_or_else(other))
}

/// Compares two builds of one program.
pub fn compare(old: GoBuild<'_, '_>, new: GoBuild<'_, '_>, options: &Options, join: Join) -> Comparison {
    let (mut report, mut parked) = (Report::default(), Parked::default());
    let options = &suture_diff::base_patches::inherit(options);
    let builds = [build_ref(old, &options.names.0), build_ref(new, &options.names.1)];
    let twin = twin_in(old.build).map(|file| (Build::parse(file), file));
    let compared = match &twin {
        Some((Ok(build), file)) => GoBuild { build, file },
        _ => old,
    };
    let made = programs([old, compared, new], options, join).map_err(|refusal| vec![*refusal]).and_then(
        |[before, after]| {
            let shipped = twin.as_ref().map(|_| Shipped::read(&before, old.build)).transpose();
            let shipped = shipped.map_err(|error| vec![unreadable("the old build", &error)])?;
            let (graph, mut changes) = both(
                join,
                || CallGraph::new(compared.build, suture_diff::calls::scan),
                || Changes::find(&before, &after, options),
            );
            parked.clone_from(&changes.parked);
            report.with_other_fields.clone_from(&changes.with_other_fields);
            if let Some(shipped) = &shipped {
                shipped.adopt(&mut changes);
            }
            delta(changes, shipped.as_ref(), &graph, &builds, options, &mut report)
        },
    );
    let mut delta = made.map_err(|refusals| report.refusals = refusals).ok();
    (report.verdict, report.reasons) = classify(&report);
    if let Some(delta) = &mut delta {
        delta.meta.report = report.clone();
        delta.meta.schema = delta.lowest_schema();
    }
    Comparison { report: Report { parked, ..report }, delta }
}

fn unreadable(subject: &str, error: &GoError) -> Refusal {
    refusal("", RefusalCode::InconsistentBuild, &format!("{subject} can't be read: {error}"), WITH_BUILD)
}

/// `old` is the build that `runs`, or its twin.
fn programs<'b, 'd>(
    [runs, old, new]: [GoBuild<'b, 'd>; 3],
    options: &Options,
    join: Join,
) -> Result<[Program<'b, 'd>; 2], Box<Refusal>> {
    let whole = |code, message: &str, help| Box::new(refusal("", code, message, help));
    let sides = [(old, "the old build"), (new, "the new build")];
    if let Some(found) = sides.iter().find_map(|(build, subject)| obstacle(*build, subject)) {
        return Err(Box::new(found));
    }
    if let Some((_, subject)) = sides.iter().find(|(own, _)| own.build.section(SECTION).is_none()) {
        let message =
            format!("{subject} is a Go program without a link map, which Go's linker doesn't write");
        return Err(whole(RefusalCode::NoRelocations, &message, WITH_BUILD));
    }
    let infos = [old, new].map(|own| GoBuildInfo::of_build(own.build).unwrap_or_default());
    if let Some(what) = infos[0].difference(&infos[1]) {
        let help = "build both with the toolchain and the settings of the running program";
        return Err(whole(RefusalCode::UnlikeBuilds, &format!("the builds differ in {what}"), help));
    }
    let id = build_id(runs.file).unwrap_or_default();
    if let Some(found) = suture_diff::base_patches::preconditions(&id, &options.below).into_iter().next() {
        return Err(Box::new(found));
    }
    let read = |side: usize| {
        let (own, subject) = sides[side];
        Program::read(own.build).map_err(|error| Box::new(unreadable(subject, &error)))
    };
    let (before, after) = both(join, || read(0), || read(1));
    Ok([before?, after?])
}

fn delta(
    mut changes: Changes<'_, '_>,
    shipped: Option<&Shipped<'_, '_>>,
    graph: &CallGraph<'_>,
    builds: &[BuildRef; 2],
    options: &Options,
    report: &mut Report,
) -> Result<Delta, Vec<Refusal>> {
    let emit = |changes: &Changes<'_, '_>| {
        if !changes.refusals.is_empty() {
            return Err(changes.refusals.clone());
        }
        let emitted = emit::emit(changes, builds.clone())?;
        let refusals = shipped.map_or_default(|shipped| shipped.check_carried(changes, &emitted.carried));
        if refusals.is_empty() { Ok(emitted) } else { Err(refusals) }
    };
    let mut emitted = emit(&changes);
    if let Some(full) = emitted.as_ref().ok().filter(|_| !options.below.is_empty()) {
        base_patches::subtract(&mut changes, &full.delta, &full.placed, options);
        emitted = emit(&changes);
    }
    describe(&changes, graph, emitted.as_ref().ok().map(|own| &own.carried[..]), options, report);
    report.notes.extend_from_slice(&options.notes);
    emitted.map(|own| own.delta)
}

fn build_ref(GoBuild { build, file }: GoBuild<'_, '_>, name: &str) -> BuildRef {
    let loaded = || build.segments().iter().filter(|segment| segment.kind == object::elf::PT_LOAD.0);
    let start = loaded().map(|segment| segment.address).min().unwrap_or(0);
    let build_id = build_id(file).unwrap_or_default();
    let is_gnu = build.build_id().is_some_and(|id| hex::encode(id) == build_id);
    let of_go = || build.section(".note.go.buildid").map(|note| note.address);
    BuildRef {
        build_id_address: build.build_id_address().filter(|_| is_gnu).or_else(of_go).unwrap_or(start),
        build_id,
        name: name.to_owned(),
        kind: if build.kind() == suture_elf::BuildKind::Pie { BuildKind::Pie } else { BuildKind::Executable },
        image: Range {
            start,
            end: loaded().map(|segment| segment.address + segment.size).max().unwrap_or(0),
        },
    }
}
