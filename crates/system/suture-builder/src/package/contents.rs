//! The modules, crates and jars in a file that belongs to no package.

use std::collections::BTreeSet;

use suture_elf::Build;
use suture_elf::runtime::GoBuildInfo;
use suture_fleet_api::software::{Component, Ecosystem};

use super::maven::Coordinates;

/// What a program, a library or a jar records of its own ingredients.
pub fn contained(content: &[u8]) -> Vec<Component> {
    let component = |ecosystem, name: &str, version: &str| Component {
        ecosystem,
        name: name.to_owned(),
        version: version.to_owned(),
        source: String::new(),
    };
    let Ok(build) = Build::parse(content) else {
        return Vec::from_iter(
            Coordinates::of_jar(content).map(|own| component(Ecosystem::Maven, &own.name(), own.version())),
        );
    };
    let Some(info) = GoBuildInfo::of_build(&build) else {
        return crates(content)
            .into_iter()
            .map(|(name, version)| component(Ecosystem::Cargo, name, version))
            .collect();
    };
    let toolchain = info.toolchain().trim_start_matches("go");
    let standard = format!("v{toolchain}{}", if toolchain.matches('.').count() == 1 { ".0" } else { "" });
    let used = info
        .module_versions()
        .into_iter()
        .map(|(own, other)| other.filter(|other| other.version.starts_with('v')).unwrap_or(own));
    let modules = used
        .filter(|own| own.version.starts_with('v'))
        .map(|own| component(Ecosystem::Go, own.path, own.version));
    modules.chain([component(Ecosystem::Go, "stdlib", &standard)]).collect()
}

/// The messages of panics name `registry/src/INDEX/NAME-VERSION/FILE`, and debug information names that directory. Other crates are not seen.
fn crates(content: &[u8]) -> BTreeSet<(&str, &str)> {
    const NEAR: usize = 200;
    let of_path = |at: usize| {
        let directory = str::from_utf8(
            content[at..content.len().min(at + NEAR)].split(|byte| b"/\0".contains(byte)).nth(4)?,
        )
        .ok()?;
        let dash = directory[..directory.find('.')?].rfind('-')?;
        Some((&directory[..dash], &directory[dash + 1..]))
    };
    memchr::memmem::find_iter(content, "/registry/src/").filter_map(of_path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_program_names_its_crates() {
        let found = contained(&std::fs::read("/proc/self/exe").unwrap());
        assert!(found.iter().any(|own| own.name == "tempfile" && own.version.starts_with("3.")), "{found:?}");
        assert_eq!(
            crates(b"/registry/src/index-1/sha-1-0.9.8-rc.1\0a name/registry/src/index-1/sha-1-0.9.8-rc.1/src/lib.rs"),
            [("sha-1", "0.9.8-rc.1")].into()
        );
    }
}
