//! Finds the script that a process runs. Its mapped files tell only about the interpreter.

use std::fs;
use std::path::Path;

use suture_identify::Contents;
use suture_jvm::{Jvm, Window};
use suture_os::process::{self, Stat};
use suture_process::TargetProcess;

use super::DELETED;

/// Without the versions that their files may end in.
const SHELLS: [&str; 5] = ["sh", "dash", "bash", "ksh", "zsh"];
const LANGUAGES: [&str; 10] =
    ["perl", "python", "pypy", "ruby", "php", "node", "nodejs", "lua", "luajit", "tclsh"];
/// How the names of programs and libraries begin that run applications which their settings name.
const APPLICATION_SERVERS: &str = "daphne gunicorn hypercorn libphp mod_perl mod_wsgi php-cgi php-fpm puma starman unicorn uvicorn uwsgi waitress-serve";
/// The entry of the auxiliary vector with the path that `execve` was given.
const AT_EXECFN: u64 = 31;

/// The code that an interpreter runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Script {
    File(String),
    /// A module, or a text in its arguments.
    Other,
    /// Its standard input.
    Input,
}

/// Whether the program of a process is an interpreter.
pub fn runs_script(pid: i32) -> bool {
    interpreter(pid).is_some()
}

/// What a process runs: the main class or jar of a JVM, the script of an interpreter, or else its `program`.
/// Empty if its arguments don't tell.
pub fn main_of(pid: i32, program: &str) -> String {
    if program.ends_with("/java") {
        return Jvm::of(pid).map_or_default(|jvm| jvm.main());
    }
    match interpreter(pid).map(|name| of_arguments(name, &text(pid, "cmdline"))) {
        Some(Script::File(script)) => script,
        Some(Script::Other | Script::Input) => String::new(),
        None => program.to_owned(),
    }
}

pub(super) fn is_application_server(file: &str) -> bool {
    let mut rests = APPLICATION_SERVERS.split(' ').filter_map(|start| file.strip_prefix(start));
    rests.any(|rest| !rest.starts_with(char::is_alphabetic) && !rest.contains("exporter"))
}

/// Tells the files that the interpreter of a process can import. A shell's commands are processes of their own.
pub(super) fn module_filter(pid: i32) -> Option<impl Fn(&str) -> bool> {
    let extension = match interpreter(pid)? {
        "perl" => ".pm",
        "python" | "pypy" => ".py",
        "ruby" => ".rb",
        "php" => ".php",
        "node" | "nodejs" => ".js",
        "lua" | "luajit" => ".lua",
        "tclsh" => ".tcl",
        _ => return None,
    };
    // These have examples, and extensions of other programs.
    let is_aside =
        |path: &str| ["/doc/", "/gdb/", "/gcc/", "/apport/"].iter().any(|part| path.contains(part));
    Some(move |path: &str| path.ends_with(extension) && !is_aside(path))
}

/// Where pip puts a module that takes precedence over the packaged one at `path`.
pub(super) fn local_copy(pid: i32, path: &str) -> Option<String> {
    let (module, program) = (path.strip_prefix("/usr/lib/python3/")?, process::program(pid).ok()?);
    Some(format!("/usr/local/lib/{}/{module}", program.file_name()?.to_str()?.trim_end_matches(DELETED)))
}

fn interpreter(pid: i32) -> Option<&'static str> {
    let name = language(process::program(pid).ok()?.file_name()?.to_str()?)?;
    // Many daemons in Go and Rust are called `node`. Node.js exports its interface for addons, or links it.
    let is_node_js = || {
        let program = fs::File::open(format!("/proc/{pid}/exe")).ok()?;
        let has = |name| {
            Contents::has_dynamic_name(&Window::of(&program).ok()?, program.metadata().ok()?.len(), name)
        };
        Some(has("libnode.so")? || has("node_module_register")?)
    };
    (name != "node" || is_node_js().unwrap_or(true)).then_some(name)
}

fn language(file: &str) -> Option<&'static str> {
    let name = file
        .trim_end_matches(DELETED)
        .trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    SHELLS.into_iter().chain(LANGUAGES).find(|known| *known == name)
}

/// `None` for other programs, for interactive use, for a shell that runs commands for another process, and for the callers of this scan.
///
/// `is_script` tells whether a path of the process is a file that begins with `#!`.
pub(super) fn script(target: &TargetProcess, is_script: impl Fn(&str) -> bool) -> Option<Script> {
    let pid = target.pid;
    let name = interpreter(pid).filter(|_| !is_caller(pid))?;
    // A daemon may overwrite its arguments with a title.
    if let Some(path) = executed(target).filter(|path| is_script(path)) {
        return Some(Script::File(path));
    }
    let is_terminal =
        |input: &Path| input.starts_with("/dev/pts") || input.to_string_lossy().starts_with("/dev/tty");
    match of_arguments(name, &text(pid, "cmdline")) {
        Script::Input | Script::Other if SHELLS.contains(&name) && !leads_service(pid) => None,
        Script::Input
            if fs::read_link(format!("/proc/{pid}/fd/0")).is_ok_and(|input| is_terminal(&input)) =>
        {
            None
        }
        script => Some(script),
    }
}

fn of_arguments(name: &str, command: &str) -> Script {
    // The letters of options that give the code, and of those with a value.
    let (inline, with_value) = match name {
        _ if SHELLS.contains(&name) => ("cs", "oO"),
        "python" | "pypy" => ("cm", "WX"),
        "php" => ("rS", "cd"),
        _ => ("eE", "IMr"),
    };
    let mut words = command.split('\0').filter(|word| !word.is_empty());
    let title = words.next().unwrap_or_default();
    while let Some(word) = words.next() {
        let Some(letters) = word.strip_prefix(['-', '+']) else { return Script::File(word.to_owned()) };
        match letters
            .char_indices()
            .find(|(_, letter)| *letter == '-' || inline.contains(*letter) || with_value.contains(*letter))
        {
            _ if letters.is_empty() => return Script::Input,
            _ if ["--rcfile", "--init-file", "--require"].contains(&word) => _ = words.next(),
            Some((_, letter)) if inline.contains(letter) => return Script::Other,
            Some((at, letter)) if letter != '-' && at + 1 == letters.len() => _ = words.next(),
            _ => {}
        }
    }
    title.rsplit('/').next().and_then(language).map_or(Script::Other, |_| Script::Input)
}

fn executed(target: &TargetProcess) -> Option<String> {
    let vector = fs::read(format!("/proc/{}/auxv", target.pid)).ok()?;
    let mut pairs = vector.as_chunks().0.as_chunks().0.iter().map(|pair| pair.map(u64::from_le_bytes));
    let [_, address] = pairs.find(|[key, _]| *key == AT_EXECFN)?;
    let end = target.mappings().iter().find(|mapping| mapping.range.contains(address))?.range.end;
    let bytes = target.memory().read_vec(address, (end - address).min(4096)).ok()?;
    Some(std::ffi::CStr::from_bytes_until_nul(&bytes).ok()?.to_string_lossy().into_owned())
}

/// Whether a process is the main one of a service of systemd, and not a caller of this one.
pub fn leads_service(pid: i32) -> bool {
    Stat::of(pid).is_ok_and(|stat| super::name(stat.parent) == "systemd")
        && text(pid, "cgroup").lines().any(|line| line.ends_with(".service"))
        && !is_caller(pid)
}

/// Whether a process is an ancestor of this one, or a subshell of an ancestor.
fn is_caller(pid: i32) -> bool {
    let parent = |pid: &i32| Some(Stat::of(*pid).ok()?.parent).filter(|parent| *parent > 0);
    let (command, is_fork) = (text(pid, "cmdline"), process::forked_from(pid).is_some());
    let mut ancestors = std::iter::successors(Some(std::process::id().cast_signed()), parent);
    ancestors.any(|ancestor| ancestor == pid || is_fork && text(ancestor, "cmdline") == command)
}

fn text(pid: i32, name: &str) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interpreter_is_known_with_any_version() {
        let files = ["python3.11", "perl (deleted)", "dash", "sshd", "php-fpm8.2", "node_exporter"];
        assert_eq!(files.map(|file| language(file).is_some()), [true, true, true, false, false, false]);
    }

    #[test]
    fn an_application_server_is_known_with_any_version() {
        let files =
            ["php-fpm8.2", "libphp8.2.so", "mod_wsgi.so-3.11", "uwsgi-core", "pumad", "php-fpm_exporter"];
        assert_eq!(files.map(is_application_server), [true, true, true, true, false, false]);
    }

    #[test]
    fn the_script_is_the_first_argument_that_is_no_option() {
        let file = || Script::File("a".to_owned());
        for (name, command, expected) in [
            ("python", "python3 -Es -W error -Xpycache a -c b", file()),
            ("python", "python3 -um a", Script::Other),
            ("bash", "bash --norc -euo pipefail a", file()),
            ("bash", "bash -lc a", Script::Other),
            ("bash", "bash --rcfile a -i", Script::Input),
            ("perl", "perl -wT -Mfeature -- a", file()),
            ("perl", "title", Script::Other),
        ] {
            assert_eq!(of_arguments(name, &command.replace(' ', "\0")), expected, "{command}");
        }
    }
}
