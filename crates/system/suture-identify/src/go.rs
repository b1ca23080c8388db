//! The toolchain and the modules of a Go program or library, from its build information (`debug/buildinfo`).

mod symbols;

use suture_elf::runtime::{GoBuildInfo, GoModuleVersion};

use super::elf::Elf;
use super::identifiers::Go;
use super::{Contents, Remedy};
use crate::NO_VERSION;

const SECTIONS: [&str; 3] = [".go.buildinfo", ".note.go.buildid", ".gopclntab"];

pub(super) fn read(elf: &Elf<'_>, found: &mut Contents) {
    if SECTIONS.iter().all(|name| elf.offset(name).is_none()) {
        return;
    }
    let section = elf.section(SECTIONS[0]).unwrap_or_default();
    let inline = GoBuildInfo::find(&section).filter(|info| !info.version.is_empty());
    let [version, modules] =
        [(2, 0), (3, 16)].map(|(index, marker)| pointed(elf, &section, index, marker).unwrap_or_default());
    let info = inline.unwrap_or(GoBuildInfo { version: &version, modules: &modules });
    describe(&info, found);
    found.linked = release(info.version).and_then(|_| symbols::linked(elf, &info));
}

fn describe(info: &GoBuildInfo<'_>, found: &mut Contents) {
    let has_main_module = info.modules.lines().any(|line| line.starts_with("mod\t"));
    for (at, (module, replacement)) in info.module_versions().into_iter().enumerate() {
        // A shallow clone has no tags, and a packager's repository has none of the program's.
        if at == 0 && has_main_module && module.sum.is_empty() && module.version.contains(".0.0-20") {
            found.lacks(Some(module.path), "it was built in a checkout without tags", Remedy::State(&Go));
        } else {
            add_module(module, replacement, found);
        }
    }
    // A program from a list of files has its module among the others, if it imports a package of that.
    let has_main_module =
        has_main_module || info.module_versions().iter().any(|(module, _)| module.version == "(devel)");
    match (info.package(), release(info.version)) {
        _ if has_main_module => {}
        (Some(package), Some(version)) if package.starts_with("cmd/") => {
            found.add(&Go, "toolchain", &version);
        }
        _ => found.lacks(
            None,
            "the Go program doesn't record its main module",
            Remedy::Advice("build its package in module mode, with Go 1.18 or later"),
        ),
    }
    match release(info.version) {
        Some(version) => found.add(&Go, "stdlib", &version),
        None => {
            found.lacks(Some("stdlib"), "the program records no released version of Go", Remedy::State(&Go));
        }
    }
}

fn add_module(module: GoModuleVersion<'_>, replacement: Option<GoModuleVersion<'_>>, found: &mut Contents) {
    let fork = replacement.filter(|other| other.path != module.path);
    let module = replacement.filter(|_| fork.is_none()).unwrap_or(module);
    let has_version = |module: &GoModuleVersion<'_>| {
        module.version.starts_with('v') && !module.version.ends_with(NO_VERSION)
    };
    for known in [module].into_iter().chain(fork).filter(has_version) {
        found.add(&Go, known.path, known.version.trim_end_matches("+dirty").trim_end_matches(".dirty"));
    }
    let reason = match fork {
        Some(fork) => {
            &format!("it is replaced by {}, and the version that this is based on is not recorded", fork.path)
        }
        None if !has_version(&module) => {
            "it was built in a checkout, and the program doesn't record its version"
        }
        None if module.version.ends_with("dirty") => "it was built from a checkout with uncommitted changes",
        None => return,
    };
    found.lacks(Some(module.path), reason, Remedy::State(&Go));
}

/// Before Go 1.18, the header points to two strings. `marker` bytes at both ends are no part of the text.
fn pointed(elf: &Elf<'_>, header: &[u8], index: usize, marker: usize) -> Option<String> {
    let string = elf.at_address(word(header, index)?, 16)?;
    let text = elf.at_address(word(&string, 0)?, word(&string, 1)?)?;
    String::from_utf8(text.get(marker..text.len().checked_sub(marker)?)?.to_vec()).ok()
}

fn word(bytes: &[u8], index: usize) -> Option<u64> {
    bytes.as_chunks().0.get(index).copied().map(u64::from_le_bytes)
}

/// The version of a toolchain as Go's advisories write it.
fn release(toolchain: &str) -> Option<String> {
    let tag =
        toolchain.strip_prefix("go").filter(|tag| !tag.contains("devel"))?.split([' ', '-', '+']).next()?;
    let (numbers, suffix) = tag.split_at(tag.find(char::is_alphabetic).unwrap_or(tag.len()));
    let (kind, count) = suffix.split_at(suffix.find(char::is_numeric).unwrap_or(suffix.len()));
    let preview = match kind {
        // BoringCrypto's releases were named like go1.17.8b7.
        "" | "b" => String::new(),
        "rc" | "beta" => format!("-{kind}.{}", count.parse::<u32>().ok()?),
        _ => return None,
    };
    match numbers.split('.').map(|number| number.parse().ok()).collect::<Option<Vec<u32>>>()?[..] {
        [major, minor] => Some(format!("v{major}.{minor}.0{preview}")),
        [major, minor, patch] => Some(format!("v{major}.{minor}.{patch}{preview}")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::elf::tests::file;
    use super::*;

    #[test]
    fn toolchains_get_the_versions_of_advisories() {
        for (toolchain, expected) in [
            ("go1.20", Some("v1.20.0")),
            ("go1.24rc2", Some("v1.24.0-rc.2")),
            ("go1.18beta1", Some("v1.18.0-beta.1")),
            ("go1.17.8b7", Some("v1.17.8")),
            ("go1.22.5 X:boringcrypto", Some("v1.22.5")),
            ("go1.21.0-bigcorp", Some("v1.21.0")),
            ("go1.26-devel_abcdef", None),
            ("devel go1.22-abcdef", None),
            ("go", None),
        ] {
            assert_eq!(release(toolchain).as_deref(), expected, "{toolchain}");
        }
    }

    #[test]
    fn each_module_has_a_version_or_is_unknown() {
        for (modules, expected) in [
            ("mod a v1.0.0 h", "a v1.0.0"),
            ("mod a v0.0.0-20250101000000-abc", "?a"),
            ("mod a v0.0.0-20250101000000-abc+dirty", "?a"),
            ("mod a v0.0.0-20250101000000-abc h", "a v0.0.0-20250101000000-abc"),
            ("path command-line-arguments\ndep a (devel)", "?a"),
            ("mod a (devel)", "?a"),
            ("mod a v1.0.0+dirty", "a v1.0.0, ?a"),
            ("mod a v1.0.0\ndep b v1.2.0\n=> b v1.1.0 h", "a v1.0.0, b v1.1.0"),
            ("mod a v1.0.0\ndep b v1.2.0\n=> fork v1.1.0 h", "a v1.0.0, b v1.2.0, fork v1.1.0, ?b"),
            ("mod a v1.0.0\ndep b v0.0.0-00010101000000-000000000000\n=> ../b (devel)", "a v1.0.0, ?b"),
            ("path command-line-arguments\ndep b v1.2.0", "b v1.2.0, ?"),
            ("", "?"),
        ] {
            let mut found = Contents::blank();
            describe(&GoBuildInfo { version: "unknown", modules: &modules.replace(' ', "\t") }, &mut found);
            assert_eq!(found.summary(), format!("{expected}, ?stdlib"));
        }
    }

    #[test]
    fn a_program_of_go_1_13_points_to_its_record() {
        let modules = format!("{0}mod\ta\tv1.0.0\n{0}", "#".repeat(16));
        let words = [96, 112, 128, 6, 134, modules.len()].map(usize::to_le_bytes);
        let section =
            [b"\xff Go buildinf:\x08\0", words.as_flattened(), b"go1.13", modules.as_bytes()].concat();
        let file = file(&[(SECTIONS[0], &section)]);
        let found = Contents::of_elf(&file, file.len() as u64);
        assert_eq!((found.summary().as_str(), found.linked), ("a v1.0.0, stdlib v1.13.0", None));
    }
}
