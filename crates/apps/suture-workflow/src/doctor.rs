//! Checks whether this machine can build, rehearse and apply patches, for `suture doctor` without arguments.

use std::fs;
use std::path::Path;

use serde::Serialize;

use crate::prerequisites::go::Go;
use crate::prerequisites::{install, is_in_path};
use crate::sources::Sources;

/// Debian's base system and the build root of one package take about this much.
const FREE_BYTES_MIN: u64 = 2 << 30;
/// The first kernel on which every JVM can be patched.
const JVM_KERNEL_MIN: (u32, u32) = (5, 6);

/// The state of a machine.
#[derive(Debug, Serialize)]
pub struct Checkup {
    /// The version of this document.
    pub schema: u32,
    /// Whether no check has failed.
    pub ready: bool,
    /// All checks.
    pub checks: Vec<Check>,
}

/// One requirement.
#[derive(Debug, Serialize)]
pub struct Check {
    /// Its name, such as `yama`.
    pub name: &'static str,
    /// Whether it is met.
    pub status: Status,
    /// The state that was found.
    pub found: String,
    /// What to do, unless it is met.
    pub remedy: Option<String>,
}

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// The requirement is met.
    Ok,
    /// Only some programs or packages can't be patched.
    Warning,
    /// Builds, rehearsals or patches can't work.
    Failed,
}

impl Check {
    fn met(name: &'static str, found: impl Into<String>) -> Self {
        Self { name, status: Status::Ok, found: found.into(), remedy: None }
    }

    fn unmet(self, status: Status, remedy: impl Into<String>) -> Self {
        Self { status, remedy: Some(remedy.into()), ..self }
    }
}

/// Runs all checks with the rights of this user.
pub fn examine() -> Checkup {
    let setting = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap_or_default();
    let builds = suture_builder::require_sandbox().map_err(|error| (error.to_string(), error.help()));
    let rehearsals = suture_rehearsal::require_sandbox()
        .map_err(|failure| (failure.why.unwrap_or(failure.what), failure.help.unwrap_or_default()));
    let checks = vec![
        kernel(setting("osrelease").trim()),
        yama(setting("yama/ptrace_scope").trim(), suture_os::sandbox::may_trace_all()),
        sandbox("build-sandbox", builds),
        sandbox("rehearsal-sandbox", rehearsals),
        go(),
        disk(
            "cache-disk",
            Path::new(Sources::CACHE),
            "free some gigabytes, or name a directory on another disk with --cache",
        ),
        disk(
            "temporary-disk",
            &std::env::temp_dir(),
            "free some gigabytes, or name a directory on another disk in TMPDIR",
        ),
    ];
    Checkup { schema: 1, ready: checks.iter().all(|check| check.status != Status::Failed), checks }
}

fn kernel(release: &str) -> Check {
    let check = Check::met("kernel", format!("Linux {release}"));
    let mut numbers =
        release.split(|own: char| !own.is_ascii_digit()).map_while(|number| number.parse().ok());
    if numbers.next().zip(numbers.next()).is_some_and(|version| version < JVM_KERNEL_MIN) {
        return check.unmet(Status::Warning, "upgrade to Linux 5.6 or later if you patch JVMs");
    }
    check
}

fn yama(scope: &str, may_trace_all: bool) -> Check {
    let check = Check::met("yama", format!("kernel.yama.ptrace_scope is {scope}"));
    match scope {
        "" => Check::met("yama", "the kernel has no Yama"),
        "3" => check.unmet(
            Status::Failed,
            "set it to 2 or less in /etc/sysctl.d and reboot; until then no process can be patched",
        ),
        "0" => check,
        _ if may_trace_all => check,
        _ => check.unmet(Status::Warning, "apply patches with sudo, or with the capability SYS_PTRACE"),
    }
}

/// The error has the cause and the remedy.
fn sandbox(name: &'static str, tried: Result<(), (String, String)>) -> Check {
    match tried {
        Ok(()) => Check::met(name, "it works for this user"),
        Err(_) if !is_in_path("bwrap") => {
            Check::met(name, "PATH has no bwrap").unmet(Status::Failed, install::advice(&["bwrap"]))
        }
        Err((why, remedy)) => Check::met(name, why).unmet(Status::Failed, remedy),
    }
}

fn go() -> Check {
    if !is_in_path("go") {
        let remedy = format!("to patch Go programs, {}", install::advice(&["go"]));
        return Check::met("go", "PATH has no go").unmet(Status::Warning, remedy);
    }
    match Go::installed().map(|go| (go.hindrance(), go)) {
        Ok((None, go)) => Check::met("go", go.version()),
        Ok((Some(hindrance), _)) => {
            Check::met("go", hindrance.cause).unmet(Status::Warning, hindrance.remedy)
        }
        Err(why) => Check::met("go", format!("`go env` fails: {why}"))
            .unmet(Status::Warning, "correct Go's settings, or install it again"),
    }
}

/// A directory that is still missing will lie on the disk of its parent.
fn disk(name: &'static str, directory: &Path, remedy: &str) -> Check {
    let space = directory.ancestors().find_map(|path| nix::sys::statvfs::statvfs(path).ok());
    let free = space.map_or(0, |space| space.blocks_available().saturating_mul(space.fragment_size()));
    let check = Check::met(
        name,
        format!("{} MiB are free for {}", suture_text::page::grouped(free >> 20), directory.display()),
    );
    if free < FREE_BYTES_MIN { check.unmet(Status::Warning, remedy) } else { check }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_the_kernel_are_judged() {
        let scopes = [("", false), ("0", false), ("1", true), ("2", false), ("3", true)];
        let wanted = [Status::Ok, Status::Ok, Status::Ok, Status::Warning, Status::Failed];
        assert_eq!(scopes.map(|(scope, may_trace_all)| yama(scope, may_trace_all).status), wanted);
        let releases = ["4.18.0-553.el8_10.x86_64", "5.14.0-570.el9", "6.1.0-18-amd64"];
        assert_eq!(releases.map(|release| kernel(release).status), [Status::Warning, Status::Ok, Status::Ok]);
    }
}
