//! Same-named files in different folders must keep their local symbols apart.

use std::path::Path;
use std::process::Command;

use suture_diff::{Comparison, Debug, Options, compare};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections};

const FLAGS: [&str; 4] = ["-g", "-O2", "-fPIE", "-ffunction-sections"];
const KEEP: &str = "__attribute__((noinline, noclone))";

fn run(compiler: &str, directory: &Path, arguments: &[&str]) {
    let output = Command::new(compiler).current_dir(directory).args(FLAGS).args(arguments).output().unwrap();
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{compiler} {arguments:?}: {told}");
}

/// A program of `main` and one `util` in each folder, which has a function `FOLDER_next`.
fn program(compiler: &str, flags: &[&str], folders: &[(&str, String)]) -> Vec<u8> {
    let root = tempfile::tempdir().unwrap();
    let language = if compiler == "g++" { "c++" } else { "c" };
    let map = |folder: &str| format!("-ffile-prefix-map={}/{folder}=/src", root.path().display());
    let (mut calls, mut objects) = (String::new(), Vec::new());
    for (folder, code) in folders {
        let directory = root.path().join(folder);
        std::fs::create_dir(&directory).unwrap();
        std::fs::write(
            directory.join("util.c"),
            format!("{code}\n{KEEP} int {folder}_next(int n) {{ return step(n) * 3; }}\n"),
        )
        .unwrap();
        let map = map(folder);
        let flags = flags.iter().map(|flag| if *flag == "mapped" { map.as_str() } else { flag });
        let arguments: Vec<&str> = ["-x", language, "-c", "util.c"].into_iter().chain(flags).collect();
        run(compiler, &directory, &arguments);
        calls.extend([" + ", folder, "_next(n)"]);
        objects.push(format!("{folder}/util.o"));
    }
    let declared: Vec<String> =
        folders.iter().map(|(folder, _)| format!("int {folder}_next(int);\n")).collect();
    let declared = declared.concat();
    let main = format!("{declared}int main(int n, char **v) {{ (void)v; return n{calls}; }}\n");
    std::fs::write(root.path().join("main.c"), main).unwrap();
    run(compiler, root.path(), &["-x", language, "-c", "main.c"]);
    let link = ["-Wl,--emit-relocs", "-Wl,--build-id", "-pie", "-o", "program", "main.o"];
    run(
        compiler,
        root.path(),
        &link.into_iter().chain(objects.iter().map(String::as_str)).collect::<Vec<_>>(),
    );
    std::fs::read(root.path().join("program")).unwrap()
}

/// The comparison, and in which folder each replaced function was written.
fn compared(old: &[u8], new: &[u8]) -> (Comparison, Vec<String>) {
    let builds = [old, new].map(|bytes| Build::parse(bytes).unwrap());
    let sections = builds.each_ref().map(|build| DebugSections::load(build).unwrap());
    let [before, after] = sections.each_ref().map(|sections| DebugInfo::new(sections).unwrap());
    let debug = Debug { old: Some(&before), new: Some(&after) };
    let options = Options { names: ("p".to_owned(), "p".to_owned()), ..Options::default() };
    let found = compare(&builds[0], &builds[1], debug, &options);
    let next = builds[0].symbols().iter().filter(|symbol| symbol.name.contains("_next"));
    let folder = |address: u64| {
        let unit = before.unit_of_function(address);
        let next = next.clone().find(|symbol| before.unit_of_function(symbol.address) == unit);
        next.map_or("", |symbol| symbol.name).trim_start_matches("_Z6").chars().take(1).collect::<String>()
    };
    let sites = found.delta.iter().flat_map(|delta| &delta.meta.sites).map(|site| folder(site.address));
    let sites = sites.collect();
    (found, sites)
}

fn util(is_cpp: bool, variables: &str, step: &str) -> String {
    let (open, close) = if is_cpp { ("namespace {\n", "}") } else { ("", "") };
    let local = if is_cpp { "" } else { "static " };
    let variables: Vec<String> = variables.lines().map(|variable| format!("{local}{variable}\n")).collect();
    let variables = variables.concat();
    format!("{open}{variables}{KEEP} {local}int step(int n) {{ {step} }}\n{close}")
}

#[test]
fn each_file_keeps_what_is_its_own() {
    let (all, whole) = ("int state;\nthread_local_int own;", "state += n; own++; return state + own;");
    let cases: [(&str, &[&str]); 4] = [("gcc", &[]), ("gcc", &["mapped"]), ("g++", &[]), ("clang", &[])];
    for (compiler, flags) in cases {
        let util = |variables: &str, step: &str| {
            util(compiler == "g++", &variables.replace("thread_local_int", "__thread int"), step)
        };
        let old = program(compiler, flags, &[("a", util(all, whole)), ("b", util(all, whole))]);
        let fixes = [
            // One of the two variables goes away.
            ("thread_local_int own;", "own++; return n + own;"),
            // The new code of one file then equals the old code of the other.
            (all, "state += 2 * n; own++; return state + own;"),
        ];
        for (variables, step) in fixes {
            for fixed in ["a", "b"] {
                let of =
                    |folder: &str| if folder == fixed { util(variables, step) } else { util(all, whole) };
                let new = program(compiler, flags, &[("a", of("a")), ("b", of("b"))]);
                let (found, folders) = compared(&old, &new);
                let refusals = &found.report.refusals;
                assert!(found.delta.is_some(), "{compiler} {flags:?} {step} in {fixed}: {refusals:?}");
                assert_eq!(folders, [fixed], "{compiler} {flags:?} {step}");
            }
        }
    }
}

/// A variable that is gone from one file, and a new one of its name in another: nothing says that
/// they are one.
#[test]
fn a_namesake_in_another_file_is_not_what_is_gone() {
    let (all, whole) = ("int state;", "state += n; return state;");
    let none = "return n;";
    for compiler in ["gcc", "g++"] {
        let util = |variables: &str, step: &str| util(compiler == "g++", variables, step);
        let old = program(compiler, &[], &[("a", util(all, whole)), ("b", util("", none))]);
        let new = program(compiler, &[], &[("a", util("", none)), ("b", util(all, whole))]);
        let (found, _) = compared(&old, &new);
        let codes: Vec<_> = found.report.refusals.iter().map(|refusal| refusal.code.to_string()).collect();
        assert_eq!(codes, ["unresolved-reference"], "{compiler}: {:?}", found.report);
    }
}
