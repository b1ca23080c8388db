//! Shows a sandbox the toolchains that `PATH` leads to, wherever they are installed.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::package::tool;
use crate::sandbox::Sandbox;
use crate::scratch::Scratch;
use crate::wrappers;

/// Names more directories that builds may read, separated by colons.
const MORE_PATHS: &str = "SUTURE_SANDBOX_PATHS";
/// Programs that are shown wherever `PATH` has them, as the C compilers are.
const TOOLS: &str =
    "ar as cargo cmake jar java javac ld ld.lld make mold mvn ninja pkg-config protoc rustc rustup";
/// A program, a file by which its installation is known, and the parts of that which have no secrets.
const INSTALLATIONS: [(&str, &str, &str); 4] = [
    ("cmake", "bin/ctest", "bin lib share"),
    ("javac", "lib/modules", "bin conf lib release"),
    ("mvn", "bin/m2.conf", "bin boot conf/logging lib"),
    ("rustc", "lib/rustlib", "lib"),
];

pub(super) fn show(sandbox: &mut Sandbox, scratch: &Scratch, home: &Path) {
    for path in env::var_os(MORE_PATHS).iter().flat_map(env::split_paths) {
        sandbox.show(&path);
    }
    for (tool, sign, parts) in INSTALLATIONS {
        let real = wrappers::find(tool).and_then(|path| path.canonicalize().ok()).unwrap_or_default();
        if let Some(prefix) = real.ancestors().nth(2).filter(|prefix| prefix.join(sign).exists()) {
            parts.split(' ').for_each(|part| sandbox.show(&prefix.join(part)));
        }
    }
    ["cc", "gcc"].into_iter().filter_map(parts_of_gcc).flatten().for_each(|part| sandbox.show(&part));
    let compilers = wrappers::compilers(&scratch.wrappers()).into_iter().map(|(_, path)| path);
    for tool in TOOLS.split(' ').filter_map(wrappers::find).chain(compilers) {
        sandbox.show(&tool);
    }
    if scratch.tree().join("pom.xml").exists() {
        sandbox.show(&home.join(".m2/repository"));
    }
}

/// The compiler is asked, because the program in `PATH` may be a script. It has `PREFIX/lib/gcc/TARGET/VERSION/libgcc.a`.
fn parts_of_gcc(name: &str) -> Option<[PathBuf; 6]> {
    let answer = tool::query(Command::new(wrappers::find(name)?).arg("-print-libgcc-file-name")).ok()?;
    let library = Some(Path::new(answer.trim())).filter(|path| path.is_absolute())?.canonicalize().ok()?;
    let target = library.ancestors().nth(2).filter(|path| path.with_file_name("").ends_with("gcc"))?;
    let prefix = target.ancestors().nth(3)?;
    let parts = ["bin", "include", "lib", "lib64", "libexec", target.file_name()?.to_str()?];
    Some(parts.map(|part| prefix.join(part)))
}
