//! Keeps the engines out of the crates that decide, so that those work for every engine.

use crate::source::{Source, find};

/// The crates that know how a process is patched.
const ENGINES: [&str; 11] = [
    "suture-change",
    "suture-classes",
    "suture-classfile",
    "suture-jvm",
    "suture-delta",
    "suture-diff",
    "suture-elf",
    "suture-flow",
    "suture-go",
    "suture-livepatch",
    "suture-process",
];
/// The crates that may use them: those that read a payload, make one or carry one out, and the command line.
const AT_THE_SEAM: [&str; 6] =
    ["suture-bundle", "suture-identify", "suture-builder", "suture-backport", "suture-host", "suture"];
/// The ways to an engine through those crates.
const NAMES: [&str; 7] = [
    "engine::jvm",
    "engine::live",
    "engine::native",
    "Payload::Delta",
    ".delta()",
    "Relocation",
    "PatchImage",
];
/// The beginnings of the paths of the JVM's engine, and of the code that all engines share.
const BESIDE_NATIVE: [&str; 3] = ["engine/engines", "engine/jvm", "engine/live"];
/// The ways to the native engine.
const NATIVE: [&str; 4] = ["suture_elf", "suture_livepatch", "suture_process", "native::"];

/// Whether a path is in a crate above the seam.
fn is_above(path: &str) -> bool {
    let name = path.strip_prefix("crates/").and_then(|rest| rest.split('/').nth(1));
    name.is_some_and(|name| !ENGINES.contains(&name) && !AT_THE_SEAM.contains(&name))
}

pub(crate) fn dependencies(manifest: &Source) -> Vec<String> {
    let dependencies = manifest.text.split("[dev-dependencies]").next().unwrap_or_default();
    let names = dependencies.lines().filter_map(|line| line.split(['.', ' ', '=']).next());
    let engines = names.filter(|name| ENGINES.contains(name) && is_above(&manifest.path));
    engines
        .map(|name| format!("{}: depends on {name}; use `Engine` and `suture-patch`", manifest.path))
        .collect()
}

pub(crate) fn names(file: &Source) -> Vec<String> {
    let in_host = file.path.strip_prefix("crates/system/suture-host/src/").unwrap_or_default();
    if is_above(&file.path) && !file.is_test() {
        find(file, &NAMES, "only engines know machine code")
    } else if BESIDE_NATIVE.iter().any(|start| in_host.starts_with(start)) {
        find(file, &NATIVE, "only the native engine knows machine code")
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(path: &str, text: &str) -> Source {
        Source { path: path.to_owned(), text: text.to_owned() }
    }

    #[test]
    fn a_crate_that_decides_may_use_an_engine_only_in_its_tests() {
        let node = |text| dependencies(&source("crates/apps/suture-node/Cargo.toml", text)).len();
        assert_eq!(node("[dependencies]\nsuture-delta.workspace = true\n"), 1);
        assert_eq!(node("[dev-dependencies]\nsuture-delta.workspace = true\n"), 0);
        let host =
            source("crates/system/suture-host/Cargo.toml", "[dependencies]\nsuture-delta.workspace = true\n");
        assert_eq!(dependencies(&host).len(), 0);
    }

    #[test]
    fn it_may_not_reach_one_through_the_host() {
        let text = "use suture_host::engine::live::row;\n";
        assert_eq!(names(&source("crates/apps/suture-node/src/worker.rs", text)).len(), 1);
        assert_eq!(names(&source("crates/apps/suture/src/main.rs", text)).len(), 0);
    }

    #[test]
    fn shared_code_and_other_engines_may_not_use_the_native_one() {
        let text = "use suture_process::TargetProcess;\n";
        for (file, count) in [("live/row.rs", 1), ("jvm.rs", 1), ("native/switch.rs", 0)] {
            let path = format!("crates/system/suture-host/src/engine/{file}");
            assert_eq!(names(&source(&path, text)).len(), count, "{file}");
        }
    }
}
