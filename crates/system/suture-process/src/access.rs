//! Turns a failure to access a process into a refusal that names the cause.

use std::io;

use suture_livepatch::outcome::Refusal;

use crate::{proc, sys};

/// Refuses a process if another tracer is attached to any of its threads, because it could not be
/// stopped.
pub(crate) fn traced(pid: i32) -> Option<Refusal> {
    match proc::debugger(pid) {
        Ok(tracer) => tracer.map(|tracer| Refusal::Traced { tracer, tracer_name: proc::name(tracer) }),
        Err(_) => Some(Refusal::Gone),
    }
}

/// Converts an access error into a refusal that names the cause.
pub(crate) fn refused(pid: i32, error: &io::Error) -> Refusal {
    match error.raw_os_error() {
        Some(libc::ESRCH) => Refusal::Gone,
        Some(libc::EPERM | libc::EACCES) => traced(pid).unwrap_or_else(|| match proc::status(pid) {
            Ok(status) => {
                Refusal::NoPermission { what: format!("trace process {pid}"), missing: missing(status.uid) }
            }
            Err(_) => Refusal::Gone,
        }),
        // After an `exec`, reads of the old address space return end of file.
        None if error.kind() == io::ErrorKind::UnexpectedEof => Refusal::System {
            what: format!("read the memory of process {pid}"),
            error: "it has ended, or runs another program now".to_owned(),
        },
        Some(libc::EIO | libc::EFAULT) => Refusal::System {
            what: format!("reach an address in the memory of process {pid}"),
            error: error.to_string(),
        },
        _ => Refusal::System { what: format!("examine process {pid}"), error: error.to_string() },
    }
}

fn missing(uid: u32) -> String {
    let ours = sys::effective_uid();
    if ours != uid && ours != 0 {
        return format!(
            "it belongs to user {uid} and this is user {ours}, so it takes root or CAP_SYS_PTRACE"
        );
    }
    let scope = sys::read_file("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    match scope.first() {
        Some(b'1' | b'2') if ours != 0 => "CAP_SYS_PTRACE, or sysctl kernel.yama.ptrace_scope=0".to_owned(),
        Some(b'3') => "sysctl kernel.yama.ptrace_scope is 3 and forbids it until the next boot".to_owned(),
        _ => "CAP_SYS_PTRACE (the process may be undumpable or in another user namespace)".to_owned(),
    }
}
