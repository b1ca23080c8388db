//! Records which processes are asked to stop or to reload, by the tracepoint `signal_generate`
//! (`include/trace/events/signal.h`).
//!
//! The exit status doesn't tell that: many programs answer `SIGTERM` with an exit code of their own.

use std::ffi::CStr;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr;

use super::check;
use super::events::{Attributes, Subject};
use super::ring::{PAGE_LEN, RECORD_SAMPLE, Ring};

/// The description of the tracepoint, within the tracing file system.
const FORMAT: &str = "events/signal/signal_generate/format";
/// `SIGHUP`, `SIGINT`, `SIGQUIT` and `SIGTERM`. The kernel records no others.
const FILTER: &CStr = c"sig == 1 || sig == 2 || sig == 3 || sig == 15";
/// From `include/uapi/linux/perf_event.h`.
const TYPE_TRACEPOINT: u32 = 2;
const SAMPLE_RAW: u64 = 1 << 10;
const SET_FILTER: libc::Ioctl = 0x4008_2406;
/// In a sample, the header and a length come before the fields of the tracepoint.
const FIELDS_AT: usize = 12;
/// Room for about 300 signals on each CPU.
const DATA_LEN: usize = 4 * PAGE_LEN;

/// Records the signals that ask a process to stop or to reload, until it is dropped.
#[derive(Debug)]
pub struct StopSignals {
    rings: Vec<Ring>,
    /// Where a sample has the id of the receiver.
    pid_at: usize,
}

impl StopSignals {
    /// Begins to watch the signals that are sent on these CPUs.
    pub(crate) fn watch(cpus: &[usize]) -> io::Result<Self> {
        let odd = || io::Error::other("the tracepoint `signal_generate` has another form");
        let (id, offset) = id_and_offset(&format()?).ok_or_else(odd)?;
        let attributes = Attributes {
            kind: TYPE_TRACEPOINT,
            sample_period: 1,
            sample_type: SAMPLE_RAW,
            ..Attributes::software(id)
        };
        let ring = |processor: &usize| {
            let event = attributes.open(Subject::Processor(*processor))?;
            // SAFETY: the kernel reads the text, which ends with a zero.
            check(unsafe { libc::ioctl(event.as_raw_fd(), SET_FILTER, FILTER.as_ptr()) }.into())?;
            // Nothing is recorded before this.
            Ring::map(&event, DATA_LEN)
        };
        let rings = cpus.iter().map(ring).collect::<io::Result<_>>()?;
        Ok(Self { rings, pid_at: FIELDS_AT + offset })
    }

    /// Who has got such a signal since the last call, by their ids in the first PID namespace. A
    /// signal is recorded before its receiver can react. A burst may be lost.
    pub fn receivers(&mut self) -> Vec<i32> {
        let mut pids = Vec::new();
        for ring in &mut self.rings {
            let _ = ring.drain(|record| {
                let word = |at: usize| record.get(at..)?.first_chunk().copied();
                if word(0) == Some(RECORD_SAMPLE.to_le_bytes()) {
                    pids.extend(word(self.pid_at).map(i32::from_le_bytes));
                }
                Some(())
            });
        }
        pids
    }
}

fn format() -> io::Result<String> {
    let read = |root: &str| std::fs::read_to_string(format!("{root}/{FORMAT}"));
    read("/sys/kernel/tracing").or_else(|_| {
        let mount = detached_tracefs()?;
        read(&format!("/proc/self/fd/{}", mount.as_raw_fd()))
    })
}

/// A read-only mount of the tracing file system that is in no directory, and ends with its
/// descriptor (`fsopen(2)`, `fsmount(2)`).
fn detached_tracefs() -> io::Result<OwnedFd> {
    /// From `include/uapi/linux/mount.h`.
    const CLOSE_ON_EXEC: libc::c_uint = 1;
    const CREATE: libc::c_uint = 6;
    const READ_ONLY: libc::c_uint = 1;
    // SAFETY: the kernel has just given us this descriptor; nobody else knows it.
    let own = |descriptor: i64| unsafe { OwnedFd::from_raw_fd(descriptor as i32) };
    // SAFETY: the kernel reads the name, which ends with a zero.
    let context = own(check(unsafe { libc::syscall(libc::SYS_fsopen, c"tracefs".as_ptr(), CLOSE_ON_EXEC) })?);
    let none = ptr::null::<u8>();
    // SAFETY: this command takes no key and no value, so no memory is involved.
    check(unsafe { libc::syscall(libc::SYS_fsconfig, context.as_raw_fd(), CREATE, none, none, 0) })?;
    // SAFETY: only numbers are passed.
    check(unsafe { libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), CLOSE_ON_EXEC, READ_ONLY) }).map(own)
}

/// The id of the tracepoint, and the offset of its field `pid`.
fn id_and_offset(format: &str) -> Option<(u64, usize)> {
    let id = format.lines().find_map(|line| line.strip_prefix("ID:"))?.trim().parse().ok()?;
    let (_, rest) = format.split_once("field:pid_t pid;")?;
    let (offset, _) = rest.trim_start().strip_prefix("offset:")?.split_once(';')?;
    Some((id, offset.parse::<u16>().ok()?.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_receiver_is_told_from_the_sender() {
        let format = "name: signal_generate\nID: 187\nformat:\n\
                      \tfield:int common_pid;\toffset:4;\tsize:4;\tsigned:1;\n\n\
                      \tfield:pid_t pid;\toffset:36;\tsize:4;\tsigned:1;\n";
        assert_eq!(id_and_offset(format), Some((187, 36)));
        assert_eq!(id_and_offset(&format[..80]), None);
    }
}
