//! A program as a distribution ships it, and the same built again with all that a comparison needs.

use std::path::Path;
use std::process::Command;

use suture_elf::{Build, twin};

const SOURCE: &str = r#"
#include <stdio.h>
__attribute__((noinline)) int limit(int x) { return x > LIMIT ? LIMIT : x; }
#ifndef DATE
#define DATE "2026"
#endif
int main(int argc, char **argv) { return printf(DATE " %d\n", limit(argc)) < 0; }
"#;

fn run(directory: &Path, program: &str, arguments: &[&str]) {
    let output = Command::new(program).args(arguments).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_twin_is_the_same_in_memory() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("limit.c"), SOURCE).unwrap();
    let compile = |options: &[&str], name: &str| {
        run(here, "gcc", &[&["-O2", "-g", "-Wl,--build-id", "limit.c", "-o", name], options].concat());
        std::fs::read(here.join(name)).unwrap()
    };
    compile(&["-DLIMIT=100"], "shipped");
    run(here, "strip", &["shipped"]);
    let shipped = std::fs::read(here.join("shipped")).unwrap();
    let shipped = Build::parse(&shipped).unwrap();
    let made = compile(&["-DLIMIT=100", "-Wl,--emit-relocs"], "twin");
    assert_eq!(twin::differences(&shipped, &Build::parse(&made).unwrap()), Vec::<String>::new());

    let stamped = twin::with_build_id_of(&shipped, &made).unwrap();
    let stamped = Build::parse(&stamped).unwrap();
    assert_eq!(stamped.build_id(), shipped.build_id());
    assert_ne!(stamped.relocations(), []);

    let other = compile(&["-DLIMIT=101", "-Wl,--emit-relocs"], "other");
    let other = Build::parse(&other).unwrap();
    assert_eq!(twin::differences(&shipped, &other), [".text"]);
    assert_eq!(twin::parts(&shipped, &other), Some(vec!["limit".to_owned()]));
    let longer = compile(&["-DLIMIT=getchar()", "-Wl,--emit-relocs"], "longer");
    let longer = Build::parse(&longer).unwrap();
    assert_eq!(twin::parts(&shipped, &longer), None);
    assert_eq!(twin::resized(&shipped, &longer), ["limit"]);
    let dated = compile(&["-DLIMIT=100", "-Wl,--emit-relocs", "-DDATE=\"2027\""], "dated");
    assert_eq!(twin::parts(&shipped, &Build::parse(&dated).unwrap()), Some(vec!["2026 %d\n".to_owned()]));
    // An id of another length has no room.
    let short = compile(&["-DLIMIT=100", "-Wl,--build-id=md5"], "short");
    assert_eq!(twin::with_build_id_of(&shipped, &short), None);
}

#[test]
fn an_exported_marker_may_move_over_padding_and_no_further() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("end.c"), "int last = 1; long zero; int main(void) { return last + zero; }")
        .unwrap();
    let compile = |options: &str| {
        run(here, "gcc", &["-O2", "-rdynamic", "end.c", options]);
        std::fs::read(here.join("a.out")).unwrap()
    };
    let files = [
        "-Wl,--defsym=mark=last+4",
        "-Wl,--defsym=mark=last+4,--emit-relocs",
        "-Wl,--defsym=mark=last+3,--emit-relocs",
    ]
    .map(compile);
    let [shipped, made, other] = files.each_ref().map(|file| Build::parse(file).unwrap());
    let end =
        |build: &Build<'_>| build.symbols().iter().find(|symbol| symbol.name == "_edata").unwrap().address;
    assert_eq!(end(&made), end(&shipped) + 4);
    assert_eq!(twin::differences(&shipped, &made), Vec::<String>::new());
    assert_eq!(twin::differences(&shipped, &other), [".dynsym"]);
}

/// A newer library has a larger alignment for an object with a copy relocation.
#[test]
fn data_that_has_moved_is_no_difference() {
    const LIBRARY: &str = "int first[4] __attribute__((aligned(16))) = {1}; \
                           int second[4] __attribute__((aligned(ALIGN))) = {2};";
    const PROGRAM: &str = r#"
        #include <stdio.h>
        extern int first[4], second[4];
        static int own = 5;
        static int *volatile pointer = &own;
        __attribute__((noinline)) int sum(int x) { return first[0] + second[0] + *pointer + own + x + BY; }
        int main(int argc, char **argv) { own += argc; return printf("%d\n", sum(argc)) < 0; }"#;
    is_laid_out_again(LIBRARY, PROGRAM);
}

/// The constants before the copy move by another distance than the copy, and those behind it stay.
#[test]
fn constants_around_a_moved_copy_are_no_difference() {
    const PROGRAM: &str = r#"
        #include <stdio.h>
        extern const int any[4];
        const char *const names[6] __attribute__((aligned(32))) = {"a", "b", "c", "d", "e", "f"};
        int (*const later[4])(const char *) __attribute__((aligned(32))) = {puts, remove};
        int main(int argc, char **argv) { return later[argc](names[any[argc] + BY]); }"#;
    is_laid_out_again("const int any[4] __attribute__((aligned(ALIGN > 16 ? 32 : 16))) = {2};", PROGRAM);
}

fn is_laid_out_again(library: &str, program: &str) {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("library.c"), library).unwrap();
    std::fs::write(here.join("program.c"), program).unwrap();
    let build = |name: &str, align: &str, by: &str| {
        run(here, "gcc", &["-shared", "-fPIC", align, "library.c", "-o", "liblibrary.so"]);
        let options = ["-O2", "-g", "-pie", "-fPIE", "-Wl,--build-id,--emit-relocs", by, "-o", name];
        run(here, "gcc", &[&options[..], &["program.c", "-L.", "-llibrary"]].concat());
        std::fs::read(here.join(name)).unwrap()
    };
    let shipped = build("shipped", "-DALIGN=16", "-DBY=0");
    let shipped = Build::parse(&shipped).unwrap();
    let made = build("made", "-DALIGN=64", "-DBY=0");
    let twin = Build::parse(&made).unwrap();
    assert!(twin::differences(&shipped, &twin).iter().any(|name| name == ".text"), "something has moved");

    let moved = twin::laid_out_as(&shipped, &twin, &made).unwrap();
    let moved = Build::parse(&moved).unwrap();
    assert_eq!(twin::differences(&shipped, &moved), Vec::<String>::new());
    // Its symbols and relocations are those of the shipped build, which has its own here.
    let places = |build: &Build<'_>| {
        let named =
            build.symbols().iter().filter(|symbol| symbol.section.is_some() && !symbol.name.is_empty());
        let mut named: Vec<(String, u64)> =
            named.map(|symbol| (symbol.name.to_owned(), symbol.address)).collect();
        named.sort();
        named
    };
    assert_eq!(places(&moved), places(&shipped));
    assert_eq!(moved.relocations(), shipped.relocations());

    // Changed code still differs after the data is moved.
    let other = build("other", "-DALIGN=64", "-DBY=1");
    assert_eq!(twin::laid_out_as(&shipped, &Build::parse(&other).unwrap(), &other), None);
}
