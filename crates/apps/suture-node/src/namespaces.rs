//! Tells the sandboxes of `suture` from the services of a node.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use suture_os::process;

/// Whether a process is a copy in a rehearsal, which only that rehearsal may patch.
pub(crate) fn is_rehearsed(pid: i32) -> bool {
    fs::metadata(format!("{}/root/run/rehearsal/suture", directory(pid))).is_ok() && is_sandboxed(pid)
}

/// Whether a process runs a program outside a rehearsal. A copy that exits meanwhile loses its program before its root.
pub(crate) fn is_of_node(pid: i32) -> bool {
    !is_rehearsed(pid) && process::runs_a_program(pid)
}

/// Whether `suture` has started a process in a network of its own, as it does for a rehearsal or a build.
pub(crate) fn is_sandboxed(pid: i32) -> bool {
    const DEPTH_MAX: usize = 64;
    let ancestors = std::iter::successors(Some(pid), |pid| Some(process::Stat::of(*pid).ok()?.parent));
    let mut starters = ancestors.take(DEPTH_MAX).filter(|pid| process::name(*pid) == "suture");
    starters.any(|starter| network(starter).zip(network(pid)).is_some_and(|(outer, inner)| outer != inner))
}

/// The inode of the network namespace of a process.
pub(crate) fn network(pid: i32) -> Option<u64> {
    fs::metadata(format!("{}/ns/net", directory(pid))).ok().map(|namespace| namespace.ino())
}

/// After `pthread_exit` in `main`, only the other threads have descriptors and namespaces.
pub(crate) fn directory(pid: i32) -> String {
    let is_alive = |directory: &String| fs::read_link(format!("{directory}/ns/net")).is_ok();
    let main = format!("/proc/{pid}");
    if is_alive(&main) {
        return main;
    }
    let threads = fs::read_dir(format!("{main}/task")).into_iter().flatten().flatten();
    threads.map(|thread| thread.path().display().to_string()).find(is_alive).unwrap_or(main)
}
