//! Links `suture` so that it uses as little CPU as possible before it lowers its priority.
//!
//! The entry point requests short time slices. No dynamic linker runs before it, and nothing is
//! relocated after it. See crates/system/suture-process/README.md.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

/// The system libraries that `std` links without `crt-static`, each with its static replacement.
/// `crt-static` would apply to the whole build, including proc macros, which can't be static.
const LIBRARIES: [(&str, &str); 7] = [
    ("libgcc_s.a", "libgcc_eh.a"),
    ("libutil.a", "libutil.a"),
    ("librt.a", "librt.a"),
    ("libpthread.a", "libpthread.a"),
    ("libm.a", "libm.a"),
    ("libdl.a", "libdl.a"),
    ("libc.a", "libc.a"),
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=SUTURE_DYNAMIC");
    println!("cargo::rerun-if-env-changed=SUTURE_PIE");
    println!("cargo::rustc-check-cfg=cfg(linked_statically)");
    // Some compilers don't ask for one, and computing a substitute would delay each scan.
    argument("-Wl,--build-id");
    let is_x86 = env::var("CARGO_CFG_TARGET_ARCH").is_ok_and(|cpu| cpu == "x86_64");
    if is_x86 {
        argument("-Wl,--entry=suture_start");
    }
    if env::var_os("SUTURE_DYNAMIC").is_some() {
        return Ok(());
    }
    let linker = env::var_os("RUSTC_LINKER").unwrap_or_else(|| "cc".into());
    let Some(archives) = archives(&linker)? else {
        println!(
            "cargo::warning=`suture` is linked dynamically: the C library's archive (libc.a) is not installed"
        );
        return Ok(());
    };
    // The linker prefers shared libraries only within one directory. Archives in a directory that
    // is searched earlier win.
    let directory = PathBuf::from(env::var_os("OUT_DIR").expect("a build script has one")).join("archives");
    fs::create_dir_all(&directory)?;
    for (name, archive) in archives {
        let link = directory.join(name);
        let _ = fs::remove_file(&link);
        symlink(archive, link)?;
    }
    argument(&format!("-L{}", directory.display()));
    if env::var_os("SUTURE_PIE").is_some() {
        argument("-static-pie");
    } else {
        argument("-static");
        argument("-no-pie");
        // GCC's startup code calls these unless they are null, and libgcc then reads all of `.eh_frame` at each start.
        // The unwinder finds the frames through `.eh_frame_hdr` all the same.
        for name in ["__register_frame_info", "__deregister_frame_info"].into_iter().filter(|_| is_x86) {
            argument(&format!("-Wl,--wrap={name},--defsym=__wrap_{name}=0"));
        }
    }
    // `std` refers to it weakly, which takes nothing from an archive. Without it, each command with a
    // working directory is started by `fork`, which copies the page tables of all loaded builds.
    argument("-Wl,--undefined=posix_spawn_file_actions_addchdir_np");
    println!("cargo::rustc-cfg=linked_statically");
    // The archives need each other.
    for last in ["-Wl,--start-group", "-lgcc_eh", "-lgcc", "-lc", "-Wl,--end-group"] {
        argument(last);
    }
    Ok(())
}

fn argument(argument: &str) {
    println!("cargo::rustc-link-arg-bin=suture={argument}");
}

/// Where the linker finds each archive; `None` if it doesn't find them all.
fn archives(linker: &OsStr) -> io::Result<Option<Vec<(&'static str, PathBuf)>>> {
    let mut found = Vec::new();
    for (name, archive) in LIBRARIES {
        let output = Command::new(linker).arg(format!("-print-file-name={archive}")).output()?;
        let path = PathBuf::from(OsStr::from_bytes(output.stdout.trim_ascii()));
        // The compiler prints the bare name of a file that it can't find.
        if !path.is_absolute() {
            return Ok(None);
        }
        found.push((name, path));
    }
    Ok(Some(found))
}
