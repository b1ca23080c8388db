//! Compiles the agent into a library that needs no particular C library, for the program to carry.

use std::env;
use std::path::Path;
use std::process::Command;

const CLASS_FILES: &str = "../../core/suture-classfile/src";

fn main() {
    println!("cargo::rerun-if-changed=agent\ncargo::rerun-if-changed={CLASS_FILES}");
    let variable = |name| env::var(name).expect("cargo sets it");
    let out = variable("OUT_DIR");
    let compile = |name: &str, source: &Path, more: &str| {
        // With clippy as the wrapper, the agent is linted too.
        let wrapper = env::var("RUSTC_WORKSPACE_WRAPPER").ok().filter(|wrapper| !wrapper.is_empty());
        let words: Vec<String> = wrapper.into_iter().chain([variable("RUSTC")]).collect();
        let mut rustc = Command::new(&words[0]);
        rustc.args(&words[1..]).args([
            "--edition=2024",
            "-Copt-level=s",
            "-Cpanic=abort",
            "--crate-name",
            name,
        ]);
        rustc
            .args(["--target", &variable("TARGET"), "--out-dir", &out, "-L", &out])
            .args(more.split(' '))
            .arg(source);
        rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
        assert!(rustc.status().expect("rustc runs").success(), "{name} can't be compiled");
    };
    // The link below uses only bitcode, so no machine code is made here.
    let bitcode = "--crate-type=rlib -Clinker-plugin-lto";
    compile("suture_classfile", &Path::new(CLASS_FILES).join("lib.rs"), bitcode);
    let library = "--crate-type=cdylib --extern=suture_classfile -Clto -Cstrip=symbols -Clink-arg=-nostdlib";
    compile("agent", Path::new("agent/lib.rs"), library);
}
