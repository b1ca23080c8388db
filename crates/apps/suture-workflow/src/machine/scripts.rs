//! Recognises the start scripts of services, which a scan waits for.

use suture_host::software;
pub(crate) use suture_host::software::runs_script;
use suture_os::process::Stat;

/// Whether a process is the main one of a service of systemd, and not a caller of this one.
pub(crate) fn leads_service(pid: i32) -> bool {
    let parent = |pid: &i32| Some(Stat::of(*pid).ok()?.parent).filter(|parent| *parent > 0);
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    parent(&pid).is_some_and(|parent| software::name(parent) == "systemd")
        && groups.lines().any(|line| line.ends_with(".service"))
        && !std::iter::successors(parent(&std::process::id().cast_signed()), parent).any(|own| own == pid)
}
