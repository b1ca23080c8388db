//! Wrappers of the compilers that add what the comparison needs.
//!
//! Build systems differ in how they treat `CFLAGS`, but all find compilers by name. A wrapper first
//! in `PATH` therefore works for all of them. Queries (`--version`, `-print-…`, `-E`) pass through
//! unchanged, so configure scripts see the real compiler.
//!
//! A flag is not added twice. A project that is released with these flags is thus reproduced
//! exactly, down to its build-id.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::crate_hashes::{self, Pass};

/// Compiler flags: one section per function and object, and debug information.
const COMPILER_FLAGS: &str = "-g -ffunction-sections -fdata-sections";
/// The linker flag that keeps relocations, passed through the compiler.
const LINKER_FLAG: &str = "-Wl,--emit-relocs";
/// Flags for rustc, which emits function sections by default.
const RUSTC_FLAGS: &str = "-C debuginfo=2 -C strip=none -C link-arg=-Wl,--emit-relocs";
/// The linker flag that keeps the hooks of a fix, since nothing refers to them.
const HOOKS_FLAG: &str =
    "-Wl,-u,suture_pre_apply,-u,suture_post_apply,-u,suture_pre_revert,-u,suture_post_revert";

/// Which flags the wrappers add.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FlagMode {
    /// Only the flags that a command lacks, plus [`HOOKS_FLAG`] if there are hooks.
    Missing {
        /// Whether the source has hooks.
        hooks: bool,
    },
    /// All flags, always. This reproduces builds that the first release recorded.
    Everything,
}

impl FlagMode {
    /// Derives the mode from the flags of a recorded build. Defaults to [`Self::Missing`].
    pub(crate) fn recorded(flags: Option<&[String]>) -> Self {
        let kept_hooks =
            flags.is_some_and(|flags| flags.iter().any(|flag| flag.contains("suture_pre_apply")));
        if kept_hooks { Self::Everything } else { Self::Missing { hooks: false } }
    }

    /// The mode for the build with the fix. Hooks are detected in the text of `patch`.
    pub(crate) fn with_fix(self, patch: &[u8]) -> Self {
        const HOOK: &[u8] = b"suture_p";
        match self {
            Self::Missing { .. } => {
                Self::Missing { hooks: patch.windows(HOOK.len()).any(|piece| piece == HOOK) }
            }
            Self::Everything => Self::Everything,
        }
    }

    /// The flags to record for C and C++ compilers, the linker and rustc.
    pub(crate) fn flags(self) -> Vec<String> {
        let flags = [COMPILER_FLAGS, LINKER_FLAG, RUSTC_FLAGS].map(str::to_owned).to_vec();
        if self != Self::Everything {
            return flags;
        }
        let for_rustc = HOOKS_FLAG.replacen("-Wl", "-C link-arg=-Wl", 1);
        vec![flags[0].clone(), format!("{LINKER_FLAG} {HOOKS_FLAG}"), format!("{RUSTC_FLAGS} {for_rustc}")]
    }
}

/// Name of the wrapper for cargo's `RUSTC_WRAPPER`.
pub(crate) const CARGO_WRAPPER: &str = "rustc-for-cargo";
/// The directory beside it in which that wrapper writes.
pub(crate) const NOTES: &str = "crates";

/// Base names of C and C++ compilers. They may have a target prefix and a version suffix.
const COMPILERS: [&str; 8] = ["cc", "c++", "gcc", "g++", "clang", "clang++", "c99", "c11"];

/// Writes a wrapper for each compiler in `PATH` into `directory`, or writes them anew.
pub(crate) fn write(directory: &Path, flag_mode: FlagMode, pass: Pass, is_sandboxed: bool) -> io::Result<()> {
    for (name, real) in compilers(directory) {
        script(&directory.join(name), &compiler(&real, flag_mode))?;
    }
    if let Some(rustc) = find("rustc") {
        script(&directory.join("rustc"), &rust_compiler(&quoted(&rustc), flag_mode))?;
    }
    // The user's compiler cache stays outside a sandbox.
    let chained = std::env::var_os("RUSTC_WRAPPER")
        .filter(|_| !is_sandboxed)
        .map(|wrapper| quoted(Path::new(&wrapper)));
    let hashes = crate_hashes::lines(&quoted(&directory.join(NOTES)), pass);
    script(
        &directory.join(CARGO_WRAPPER),
        &(hashes + &rust_compiler(&chained.unwrap_or_default(), flag_mode)),
    )?;
    script(&directory.join("strip"), STRIP)
}

/// A stripped program has nothing to compare: `strip -o` copies, `strip` does nothing.
pub(crate) const STRIP: &str = r#"# Keeps symbols and relocations.
input= output=
while [ $# -gt 0 ]; do
  case $1 in
    -o) output=$2; shift ;;
    -*) ;;
    *) input=$1 ;;
  esac
  shift
done
[ -z "$output" ] || exec cp -p "$input" "$output"
"#;

/// Shell `case` arms that set a variable for each flag that the command already has.
const FIND_FLAGS: &str = r"    -g|-g[1-9]|-ggdb*|-gdwarf*) debug=yes ;;
    -g0) debug= ;;
    -ffunction-sections) functions=yes ;;
    -fdata-sections) data=yes ;;
    --emit-relocs|-Wl,*emit-relocs*|-Wl,-q|-Wl,-q,*|-Wl,*,-q|-Wl,*,-q,*) relocations=yes ;;
";

fn compiler(real: &Path, flag_mode: FlagMode) -> String {
    let real = quoted(real);
    let (find_flags, hooks) = match flag_mode {
        FlagMode::Missing { hooks } => (FIND_FLAGS, if hooks { HOOKS_FLAG } else { "" }),
        FlagMode::Everything => ("", HOOKS_FLAG),
    };
    format!(
        r#"link=yes debug= functions= data= relocations=
for argument; do
  case $argument in
    -E|-M|-MM|-v|-V|-qversion|--version|--help*|-dump*|-print*|--print*|-\#\#\#) exec {real} "$@" ;;
    -c|-S|-r|-fsyntax-only) link=no ;;
{find_flags}  esac
done
[ $# -gt 0 ] || exec {real}
count=$#
while [ "$count" -gt 0 ]; do
  argument=$1
  shift
  count=$((count - 1))
  case $argument in
    -s|-Wl,-s|-Wl,-S|-Wl,--strip-all|-Wl,--strip-debug) ;;
    *) set -- "$@" "$argument" ;;
  esac
done
[ -n "$data" ] || set -- -fdata-sections "$@"
[ -n "$functions" ] || set -- -ffunction-sections "$@"
[ -n "$debug" ] || set -- -g "$@"
if [ $link = yes ]; then
  [ -n "$relocations" ] || set -- "$@" {LINKER_FLAG}
  set -- "$@" {hooks}
fi
exec {real} "$@"
"#
    )
}

/// A wrapper of `real`, which is empty when cargo passes the compiler as an argument.
fn rust_compiler(real: &str, flag_mode: FlagMode) -> String {
    let flags = flag_mode.flags();
    let for_hooks = HOOKS_FLAG.replacen("-Wl", "-C link-arg=-Wl", 1);
    let hooks = match flag_mode {
        FlagMode::Everything => return format!("exec {real} \"$@\" {}\n", flags[2]),
        FlagMode::Missing { hooks } => {
            if hooks {
                for_hooks.as_str()
            } else {
                ""
            }
        }
    };
    format!(
        r#"debug= strip= relocations=
for argument; do
  case $argument in
    -g|debuginfo=2|debuginfo=full|-Cdebuginfo=2|-Cdebuginfo=full) debug=yes ;;
    debuginfo=*|-Cdebuginfo=*) debug= ;;
    strip=none|-Cstrip=none) strip= ;;
    strip=*|-Cstrip=*) strip=yes ;;
    *--emit-relocs*) relocations=yes ;;
  esac
done
[ -n "$debug" ] || set -- "$@" -C debuginfo=2
[ -z "$strip" ] || set -- "$@" -C strip=none
[ -n "$relocations" ] || set -- "$@" -C link-arg=-Wl,--emit-relocs
exec {real} "$@" {hooks}
"#
    )
}

pub(crate) fn script(path: &Path, body: &str) -> io::Result<()> {
    fs::write(path, format!("#!/bin/sh\n{body}"))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}

/// A path as a word for the shell.
pub(crate) fn quoted(path: &Path) -> String {
    format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"))
}

/// These texts as words for the shell.
pub(crate) fn shell_words(texts: &[String]) -> String {
    texts.iter().map(|text| quoted(text.as_ref())).collect::<Vec<_>>().join(" ")
}

/// Lists the first compiler of each name in `PATH`, skipping the wrappers in `own`.
pub(crate) fn compilers(own: &Path) -> Vec<(String, PathBuf)> {
    let mut found: Vec<(String, PathBuf)> = Vec::new();
    for directory in search_path().into_iter().filter(|directory| directory != own) {
        let Ok(entries) = fs::read_dir(&directory) else { continue };
        for entry in entries.flatten() {
            let Ok(name) = entry.file_name().into_string() else { continue };
            // A cache finds the compiler by its name in `PATH`, which would be the wrapper again.
            if is_compiler(&name)
                && !is_cache(&entry.path())
                && !found.iter().any(|(known, _)| *known == name)
            {
                found.push((name, entry.path()));
            }
        }
    }
    found
}

/// `gcc`, `gcc-12`, `x86_64-linux-gnu-g++`, but not `gcc-ar-12`.
fn is_compiler(name: &str) -> bool {
    let unversioned = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.').trim_end_matches('-');
    let base = if COMPILERS.contains(&name) { name } else { unversioned };
    let base =
        base.strip_prefix("x86_64-linux-gnu-").or(base.strip_prefix("x86_64-pc-linux-gnu-")).unwrap_or(base);
    COMPILERS.contains(&base)
}

/// Whether a program that is called like a compiler is a compiler cache, or sends compilations
/// elsewhere.
fn is_cache(path: &Path) -> bool {
    const CACHES: [&str; 4] = ["ccache", "sccache", "distcc", "icecc"];
    let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    real.file_name().and_then(|name| name.to_str()).is_some_and(|name| CACHES.contains(&name))
}

pub(crate) fn find(name: &str) -> Option<PathBuf> {
    search_path().into_iter().map(|directory| directory.join(name)).find(|path| path.is_file())
}

pub(crate) fn search_path() -> Vec<PathBuf> {
    std::env::var_os("PATH").map_or_default(|path| std::env::split_paths(&path).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compilers_are_recognized_by_name() {
        for name in
            ["cc", "gcc", "gcc-12", "g++-12", "clang-14", "clang++-14", "x86_64-linux-gnu-gcc-12", "c99"]
        {
            assert!(is_compiler(name), "{name}");
        }
        for name in ["gcc-ar", "gcc-ar-12", "clang-format", "clangd", "ccache", "cpp", "c++filt"] {
            assert!(!is_compiler(name), "{name}");
        }
    }
}
