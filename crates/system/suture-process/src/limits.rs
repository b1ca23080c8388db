//! Diagnoses the resource limits and security policies that keep a process from mapping a patch.
//!
//! The kernel returns only an errno (`ENOMEM`, `EACCES`). This module finds the cause from outside,
//! after a failed call or in advance for `ps`.

use std::io;
use std::path::Path;

use suture_livepatch::install::Installation;
use suture_livepatch::link::{CALL_STACK_LEN, PAGE, Protection};
use suture_livepatch::outcome::Refusal;

use crate::proc;

/// The resources that a patch needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Needs {
    /// Address space in bytes.
    len: u64,
    /// The writable part, in bytes.
    writable: u64,
    /// Mappings.
    mappings: u64,
}

impl Needs {
    /// The needs of the smallest patch: record, code, constants, guard page and stack.
    pub(crate) const LEAST: Self =
        Self { len: CALL_STACK_LEN + 4 * PAGE, writable: CALL_STACK_LEN + PAGE, mappings: 5 };

    /// The needs of this installation.
    pub(crate) fn of(installation: &Installation) -> Self {
        let writable = installation.parts.iter().filter(|part| part.protection == Protection::ReadWrite);
        Self {
            len: installation.image.record.image.len(),
            writable: writable.map(|part| part.range.len()).sum(),
            mappings: installation.parts.len() as u64 + 1,
        }
    }
}

/// The limit, if any, that `needs` would exceed.
pub(crate) fn of_memory(pid: i32, needs: Needs) -> Option<String> {
    let limits = proc::read_text(pid, "limits").ok()?;
    let status = proc::read_text(pid, "status").ok()?;
    let reached = |name: &str, limit: &str, used: &str, more: u64| {
        let (limit, used) = (soft(&limits, limit)?, kilobytes(&status, used)? << 10);
        let is_reached = used.saturating_add(more) > limit;
        is_reached
            .then(|| format!("{name} allows {limit} bytes, {used} are in use and {more} more are needed"))
    };
    reached("RLIMIT_AS", "Max address space", "VmSize", needs.len)
        .or_else(|| reached("RLIMIT_DATA", "Max data size", "VmData", needs.writable))
        .or_else(|| mappings(pid, needs.mappings))
        .or_else(|| commitment(needs.writable))
}

/// The limit that a process reaches with one more open file.
pub(crate) fn of_files(pid: i32) -> Option<String> {
    let limit = soft(&proc::read_text(pid, "limits").ok()?, "Max open files")?;
    let open = std::fs::read_dir(proc::path(pid, "fd")).ok()?;
    let numbers = open.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u64>().ok());
    // A process keeps what it opened before the limit was lowered.
    let is_full = numbers.filter(|number| *number < limit).count() as u64 >= limit;
    is_full.then(|| format!("RLIMIT_NOFILE allows {limit} open files, and all are in use"))
}

/// Explains why a remote system call failed with `errno`.
pub(crate) fn refusal(pid: i32, call: &'static str, errno: i32, needs: Needs) -> Refusal {
    let limit = match errno {
        libc::ENOMEM => of_memory(pid, needs),
        libc::EMFILE => of_files(pid).or_else(|| Some("RLIMIT_NOFILE allows no more open files".to_owned())),
        libc::ENFILE => Some("the machine has as many open files as fs.file-max allows".to_owned()),
        libc::EAGAIN => {
            Some("it locks all its memory (mlockall), and RLIMIT_MEMLOCK allows no more".to_owned())
        }
        _ => None,
    };
    match (limit, errno) {
        (Some(limit), _) => Refusal::LimitReached { call, limit },
        (None, libc::EACCES | libc::EPERM) => Refusal::MemoryPolicy { call, rule: rule(pid) },
        (None, _) => Refusal::NoResources { call, error: io::Error::from_raw_os_error(errno).to_string() },
    }
}

/// The security module that confines a process, and the label of the process.
fn rule(pid: i32) -> String {
    let label = |file: &str| {
        let text = proc::read_text(pid, file).ok()?;
        let label = text.trim_end_matches(['\0', '\n']).to_owned();
        (!label.is_empty() && label != "unconfined").then_some(label)
    };
    if Path::new("/sys/fs/selinux/enforce").exists()
        && let Some(context) = label("attr/current")
    {
        return format!("the SELinux policy does not grant that to {context}");
    }
    match label("attr/apparmor/current").or_else(|| label("attr/current")) {
        Some(label) => format!("the security module of the kernel does not grant that to {label}"),
        None => "a security module of the kernel does not grant that".to_owned(),
    }
}

fn mappings(pid: i32, more: u64) -> Option<String> {
    let limit = number("/proc/sys/vm/max_map_count")?;
    let used = proc::read_text(pid, "maps").ok()?.lines().count() as u64;
    (used + more > limit).then(|| {
        format!("vm.max_map_count allows {limit} mappings, {used} are in use and {more} more are needed")
    })
}

/// Checks the system's commit limit, if strict overcommit accounting is on.
fn commitment(more: u64) -> Option<String> {
    const NEVER_TOO_MUCH: u64 = 2;
    if number("/proc/sys/vm/overcommit_memory")? != NEVER_TOO_MUCH {
        return None;
    }
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let (limit, used) = (kilobytes(&text, "CommitLimit")? << 10, kilobytes(&text, "Committed_AS")? << 10);
    (used.saturating_add(more) > limit).then(|| {
        format!("the machine promises no more than {limit} bytes (vm.overcommit_memory=2), and {used} are promised")
    })
}

fn number(path: &str) -> Option<u64> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// A soft limit in the text of `/proc/PID/limits`; `None` if there is none.
fn soft(limits: &str, name: &str) -> Option<u64> {
    limits.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The number after a name in the text of `/proc/PID/status` or `/proc/meminfo`.
fn kilobytes(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_from_the_texts_of_the_kernel() {
        let limits = "Limit                     Soft Limit           Hard Limit           Units     \n\
                      Max data size             unlimited            unlimited            bytes     \n\
                      Max open files            1024                 524288               files     \n";
        assert_eq!((soft(limits, "Max open files"), soft(limits, "Max data size")), (Some(1024), None));
        assert_eq!(kilobytes("VmPeak:\t    4 kB\nVmSize:\t    2892 kB\n", "VmSize"), Some(2892));
    }
}
