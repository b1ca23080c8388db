//! Writing pages of a process that it may not write itself: code and constants.
//!
//! Whether `/proc/PID/mem` can do that is a setting of the kernel (`proc_mem.force_override`, since
//! Linux 6.12):
//!
//! | setting | who may |
//! |---|---|
//! | `always` | whoever may open the file; older kernels have nothing else |
//! | `ptrace` | the thread that traces the thread whose file it is |
//! | `never` | nobody: `PTRACE_POKEDATA` is left, for a thread that is stopped |
//!
//! In every case a write within one page is done as a whole or not at all, even if the writer is
//! killed.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;

use suture_livepatch::link::PAGE;

use crate::memory::RemoteMemory;
use crate::proc;
use crate::sys::{self, Alarm};
use crate::tracee::Tracee;

/// Length of what `PTRACE_POKEDATA` writes, in bytes.
const WORD: u64 = 8;

/// Whether the kernel lets whoever may open `/proc/PID/mem` write read-only pages. Tried once, on a
/// constant of this program.
pub(crate) fn is_open_to_all() -> bool {
    static FOUND: OnceLock<bool> = OnceLock::new();
    static CONSTANT: [u8; 1] = [0x5a];
    *FOUND.get_or_init(|| {
        let address = std::hint::black_box(&raw const CONSTANT) as u64;
        let written = File::options()
            .write(true)
            .open("/proc/self/mem")
            .and_then(|own| own.write_at(&CONSTANT, address));
        !written.is_err_and(|error| error.raw_os_error() == Some(libc::EIO))
    })
}

/// Writes any page of a process. Usable only in the thread that created it.
#[derive(Debug)]
pub(crate) struct Writer<'m> {
    memory: &'m RemoteMemory,
    /// A thread of the process that the calling thread traces, and the memory as that thread's
    /// file.
    traced: Option<(i32, File)>,
}

impl<'m> Writer<'m> {
    /// Writes through a thread that the calling thread traces, if the kernel asks for that.
    pub(crate) fn of_traced(memory: &'m RemoteMemory, tid: i32) -> io::Result<Self> {
        if is_open_to_all() {
            return Ok(Self { memory, traced: None });
        }
        let path = proc::path(memory.pid(), &format!("task/{tid}/mem"));
        let file = sys::call(|| File::options().write(true).open(path))?;
        Ok(Self { memory, traced: Some((tid, file)) })
    }

    /// Seizes one of `tids` without stopping it, if the kernel requires a tracer. It is detached
    /// when the calling thread exits.
    pub(crate) fn beside(memory: &'m RemoteMemory, tids: &[i32]) -> io::Result<Self> {
        if is_open_to_all() {
            return Ok(Self { memory, traced: None });
        }
        for tid in tids.iter().filter(|tid| !proc::is_kernel_worker(memory.pid(), **tid)) {
            match sys::seize_without_clone_tracing(*tid) {
                Ok(()) => return Self::of_traced(memory, *tid),
                Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::from_raw_os_error(libc::ESRCH))
    }

    /// Whether it still works when only these threads are stopped.
    pub(crate) fn works_with(&self, is_stopped: impl Fn(i32) -> bool) -> bool {
        self.traced.as_ref().is_none_or(|(tid, _)| is_stopped(*tid))
    }

    /// Writes all of `bytes`, even to read-only pages. Copy-on-write keeps the change from files
    /// and other processes.
    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> io::Result<()> {
        let Some((tid, file)) = &self.traced else { return self.memory.write(address, bytes) };
        match sys::call(|| file.write_all_at(bytes, address)) {
            Err(error) if error.raw_os_error() == Some(libc::EIO) => self.poke(*tid, address, bytes),
            result => result,
        }
    }

    /// Writes word by word. Bytes within one page and one word are written by one call.
    fn poke(&self, tid: i32, address: u64, bytes: &[u8]) -> io::Result<()> {
        let mut rest = bytes;
        let mut at = address;
        while !rest.is_empty() {
            // No word across two pages: the next may not be there.
            let start = at.min((at / PAGE + 1) * PAGE - WORD);
            let offset = (at - start) as usize;
            let (now, later) = rest.split_at(rest.len().min(WORD as usize - offset));
            let mut word = [0; WORD as usize];
            if now.len() < word.len() {
                self.memory.read_exact(start, &mut word)?;
            }
            word[offset..offset + now.len()].copy_from_slice(now);
            sys::poke(tid, start, u64::from_le_bytes(word))?;
            at += now.len() as u64;
            rest = later;
        }
        Ok(())
    }
}

/// Lets `action` write any page of a process that runs. If the kernel asks for it, one of its
/// threads is stopped meanwhile.
pub(crate) fn while_running<T>(
    memory: &RemoteMemory,
    action: impl FnOnce(&Writer<'_>) -> io::Result<T>,
) -> io::Result<T> {
    if is_open_to_all() {
        return action(&Writer { memory, traced: None });
    }
    let _alarm = Alarm::begin()?;
    let mut tracee = stop_one(memory.pid())?;
    let result = Writer::of_traced(memory, tracee.tid).and_then(|writer| action(&writer));
    tracee.release()?;
    result
}

/// Stops a thread of a process, whichever answers first.
fn stop_one(pid: i32) -> io::Result<Tracee> {
    for tid in proc::threads(pid)? {
        if proc::is_kernel_worker(pid, tid) || !Tracee::seize(pid, tid)? {
            continue;
        }
        let mut tracee = Tracee::new(tid);
        tracee.interrupt()?;
        tracee.wait_stopped().map_err(|why| io::Error::other(why.to_string()))?;
        if tracee.is_stopped() {
            return Ok(tracee);
        }
    }
    Err(io::Error::from_raw_os_error(libc::ESRCH))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use suture_livepatch::maps;

    use super::*;

    /// The fallback for kernels that forbid forced writes through `/proc/PID/mem`.
    #[test]
    fn words_are_written_into_code_and_nothing_beside() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let pid = child.id() as i32;
        let memory = RemoteMemory::open(pid).unwrap();
        {
            let _alarm = Alarm::begin().unwrap();
            let mut tracee = stop_one(pid).unwrap();
            let maps = maps::parse(&proc::read_text(pid, "maps").unwrap()).unwrap();
            let code = maps.iter().find(|mapping| mapping.executable && !mapping.writable).unwrap().range;
            let file = File::open(proc::path(pid, "mem")).unwrap();
            let writer = Writer { memory: &memory, traced: Some((pid, file)) };
            let mut expected = vec![0; PAGE as usize];
            memory.read_exact(code.start, &mut expected).unwrap();
            // At the beginning, in the middle of a word, up to the end of the page, and many words.
            for (at, len) in [(0, 5), (13, 5), (PAGE - 5, 5), (PAGE - 7, 1), (101, 1000)] {
                let bytes: Vec<u8> = (0..len).map(|byte| (byte % 251 + at % 5) as u8).collect();
                writer.poke(tracee.tid, code.start + at, &bytes).unwrap();
                expected[at as usize..(at + len) as usize].copy_from_slice(&bytes);
                let mut found = vec![0; PAGE as usize];
                memory.read_exact(code.start, &mut found).unwrap();
                assert!(found == expected, "{len} bytes at {at}");
            }
            tracee.release().unwrap();
        }
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
