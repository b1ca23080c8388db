//! Recognises processes that run a script. Their files tell only about the interpreter.

use suture_host::software;
use suture_os::process::Stat;

/// Without the versions that their files may end in.
const INTERPRETERS: [&str; 12] =
    ["sh", "dash", "bash", "ksh", "zsh", "perl", "python", "ruby", "php", "node", "lua", "tclsh"];

pub(crate) fn runs_script(pid: i32) -> bool {
    let program = suture_os::process::program(pid).unwrap_or_default();
    is_interpreter(&program.file_name().unwrap_or_default().to_string_lossy())
}

fn is_interpreter(file: &str) -> bool {
    let name = file.trim_end_matches(" (deleted)");
    INTERPRETERS.contains(&name.trim_end_matches(|own: char| own.is_ascii_digit() || own == '.'))
}

/// Whether a process is the main one of a service of systemd, and not a caller of this one.
pub(crate) fn leads_service(pid: i32) -> bool {
    let parent = |pid: &i32| Some(Stat::of(*pid).ok()?.parent).filter(|parent| *parent > 0);
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    parent(&pid).is_some_and(|parent| software::name(parent) == "systemd")
        && groups.lines().any(|line| line.ends_with(".service"))
        && !std::iter::successors(parent(&std::process::id().cast_signed()), parent).any(|own| own == pid)
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_interpreter_is_known_with_any_version() {
        let files = ["python3.11", "perl (deleted)", "dash", "sshd", "php-fpm8.2", "node_exporter"];
        assert_eq!(files.map(super::is_interpreter), [true, true, true, false, false, false]);
    }
}
