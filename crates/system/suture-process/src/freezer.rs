//! Detects a process in a frozen cgroup, such as a paused container.
//!
//! A frozen thread can be stopped and inspected, but cannot run a remote call. Its state does not
//! show that it is frozen.

use crate::cgroup::Hierarchy;

/// Whether the control group of a process is frozen: by the unified hierarchy (`cgroup.events`), or
/// by the freezer of the first version (`freezer.state`).
pub(crate) fn is_frozen(pid: i32) -> bool {
    let hierarchies = [Hierarchy::Unified, Hierarchy::Controller("freezer")];
    hierarchies.into_iter().filter_map(|hierarchy| hierarchy.group_of(pid)?.ok()).any(|group| {
        let (file, wanted) =
            if group.is_unified { ("cgroup.events", "frozen 1") } else { ("freezer.state", "FROZEN") };
        group.read(file).lines().any(|line| line == wanted)
    })
}
