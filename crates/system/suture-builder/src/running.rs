//! Whether the build without the fix is the one that runs: a delta fits no other.

use std::collections::BTreeSet;

use suture_classes::jar::Jar;
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_elf::runtime::{GoBuildInfo, Runtime};
use suture_elf::{Build, notes, twin};

use suture_identify::is_jar;

/// A build of Go with the ids of the `running` one, if all else that is loaded is equal.
/// Its id also depends on paths and on flags that change no code. That of a jar depends on its manifest.
pub(crate) fn as_twin(made: &[u8], running: &[u8]) -> Option<Vec<u8>> {
    if let Some([own, its]) = jars(made, running) {
        return own.difference(&its).is_none().then(|| running.to_vec());
    }
    let (build, running) = (Build::parse_any_cpu(made).ok()?, Build::parse_any_cpu(running).ok()?);
    let is_twin =
        Runtime::of_build(&build) == Some(Runtime::Go) && twin::differences(&running, &build).is_empty();
    twin::with_build_id_of(&running, made).filter(|_| is_twin)
}

/// Describes how the build that was `made` differs from the `running` one. `None` if they match.
pub(crate) fn difference(made: &[u8], running: &[u8]) -> Option<String> {
    if made == running {
        return None;
    }
    if is_jar(made) {
        let jars = jars(made, running);
        let file = jars.as_ref().and_then(|[own, its]| own.difference(its));
        return Some(
            file.map_or("it is no jar".to_owned(), |file| format!("{} differs", file.escape_debug())),
        );
    }
    let [own, its] = [made, running].map(|file| notes::identity(file).and_then(|identity| identity.build_id));
    let Ok(running) = Build::parse_any_cpu(running) else {
        return Some("it is not a linked program".to_owned());
    };
    let made = Build::parse_any_cpu(made).ok()?;
    if own.is_some() && own == its {
        return None;
    }
    let named = |id: Option<String>| id.unwrap_or_else(|| "none".to_owned());
    let what = match sections(&made, &running).as_slice() {
        [] => "code and data are the same, debug information or symbols differ".to_owned(),
        [one] => format!("{one} differs"),
        [some @ .., last] => format!("{} and {last} differ", some.join(", ")),
    };
    let options = options(&made, &running).map_or_else(String::new, |options| format!("; {options}"));
    Some(format!("its build-id is {}, and that of this build is {}: {what}{options}", named(its), named(own)))
}

fn jars<'j>(made: &'j [u8], running: &'j [u8]) -> Option<[Jar<&'j [u8]>; 2]> {
    let open = |content: &'j [u8]| is_jar(content).then(|| Jar::open(content, content.len() as u64).ok())?;
    Some([open(made)?, open(running)?])
}

/// Names of the loaded sections that differ, except the build-id.
fn sections(made: &Build<'_>, running: &Build<'_>) -> Vec<String> {
    let in_memory = |build: &Build<'_>| -> BTreeSet<String> {
        let loaded = build.sections().iter().filter(|section| section.is_loaded());
        loaded.map(|section| section.name.to_owned()).collect()
    };
    let names = in_memory(made).into_iter().chain(in_memory(running)).collect::<BTreeSet<_>>();
    let content = |build: &Build<'_>, name: &str| {
        build.section(name).map(|section| (section.size, section.data.to_vec()))
    };
    let differs = |name: &String| {
        ![".note.gnu.build-id", ".note.go.buildid"].contains(&name.as_str())
            && content(made, name) != content(running, name)
    };
    names.into_iter().filter(differs).collect()
}

/// Describes a difference in the settings of two builds.
pub(crate) fn settings(made: &[u8], running: &[u8]) -> Option<String> {
    options(&Build::parse_any_cpu(made).ok()?, &Build::parse_any_cpu(running).ok()?)
}

/// Describes a difference in compiler or options, from the debug information.
fn options(made: &Build<'_>, running: &Build<'_>) -> Option<String> {
    if let Some((here, there)) = GoBuildInfo::of_build(made).zip(GoBuildInfo::of_build(running)) {
        return here
            .difference(&there)
            .map(|what| format!("the builds differ in {what}, as `go version -m` shows"));
    }
    let producers = |build: &Build<'_>| {
        let sections = DebugSections::load(build).ok()?;
        DebugInfo::new(&sections).ok()?.producers().ok()
    };
    let (here, there) = (producers(made)?, producers(running)?);
    let (here, there) = (here.difference(&there).next()?, there.difference(&here).next()?);
    Some(format!("that one was made by `{there}`, this one by `{here}`"))
}
