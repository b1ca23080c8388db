//! Keeps the relocations in the program, because Suture compares builds by them.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-arg-bins=-Wl,--emit-relocs");
}
