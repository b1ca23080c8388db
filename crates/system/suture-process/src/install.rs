//! Installs a patch image: the target process creates and maps a memfd, and the patcher fills it.
//!
//! The memfd names the mapping in `/proc/PID/maps` and can be filled before any page is mapped. Its
//! descriptor is open only during these calls.
//!
//! Each part is mapped with its final protection. `PR_SET_MDWE`, systemd's `MemoryDenyWriteExecute`
//! filters and `SELinux` forbid code that was ever writable or becomes executable later. The patch
//! record is mapped last, so that only a complete image is recognized.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

use suture_delta::model::Range;
use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::install::Installation;
use suture_livepatch::link::{PAGE, Part, Protection};
use suture_livepatch::maps::Mapping;
use suture_livepatch::outcome::Refusal;

use crate::limits::{self, Needs};
use crate::memory::RemoteMemory;
use crate::remote_call::BorrowedThread;
use crate::syscalls::{SYS_CLOSE, SYS_MEMFD_CREATE, SYS_MMAP, SYS_MUNMAP, SYS_OPENAT};
use crate::target::{self, IMAGE_NAME_PREFIX, TargetProcess};
use crate::writer::Writer;
use crate::{proc, seccomp_check, sys};

/// Hex digits of a delta's id in the name of its patch image.
const ID_DIGITS: usize = 12;

const MFD_CLOEXEC: u64 = 1;
/// The file can't be run as a program, which `vm.memfd_noexec` may ask for. Its pages can be mapped
/// as code all the same.
const MFD_NOEXEC_SEAL: u64 = 8;
const MAP_PRIVATE: u64 = 0x02;
const MAP_FIXED: u64 = 0x10;
const MAP_FIXED_NOREPLACE: u64 = 0x10_0000;
/// File offset, past all content, of the placeholder mapping that reserves the image's addresses.
const RESERVED_OFFSET: u64 = 1 << 40;

/// A borrowed thread and its system call stub.
pub(crate) struct Caller<'a, 'm> {
    pub(crate) memory: &'m RemoteMemory,
    pub(crate) thread: &'a mut BorrowedThread<'m>,
    pub(crate) stub: u64,
}

/// Why a patch image could not be put in place.
#[derive(Debug)]
pub(crate) enum InstallError {
    /// Something else was mapped there meanwhile: look for another place.
    PlaceTaken,
    /// It is not possible in this process.
    Refused(Refusal),
}

impl From<Refusal> for InstallError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// Why a system call in the target gave no result.
enum CallError {
    /// The call failed with this errno.
    Refused(&'static str, i32),
    /// It could not be made.
    Unmade(Refusal),
}

impl CallError {
    fn refusal(self, pid: i32, needs: Needs) -> Refusal {
        match self {
            Self::Refused(call, errno) => limits::refusal(pid, call, errno, needs),
            Self::Unmade(refusal) => refusal,
        }
    }
}

impl Caller<'_, '_> {
    /// Makes, fills and maps the patch image. Nothing of it is left if that fails.
    pub(crate) fn install(&mut self, installation: &Installation) -> Result<(), InstallError> {
        let record = &installation.image.record;
        let needs = Needs::of(installation);
        let pid = self.memory.pid();
        let digits = &record.id[..ID_DIGITS.min(record.id.len())];
        // Debuggers and profilers tell the patches of two copies of a library apart by their names.
        let copy = record.copy.map_or_default(|copy| hex::encode(copy.mark));
        let descriptor = self.create_memory_file(&format!("{IMAGE_NAME_PREFIX}{digits}{copy}"));
        let descriptor = descriptor.map_err(|error| error.refusal(pid, needs))?;
        let result = self.fill(descriptor, installation).and_then(|()| self.map(descriptor, installation));
        self.close(descriptor)?;
        result
    }

    fn create_memory_file(&mut self, name: &str) -> Result<u64, CallError> {
        let text = self.leave(name, SYS_MEMFD_CREATE.1)?;
        // Kernels before 6.3 reject the flag. Later ones expect it.
        match self.call(SYS_MEMFD_CREATE, [text, MFD_CLOEXEC | MFD_NOEXEC_SEAL, 0, 0, 0, 0]) {
            Err(CallError::Refused(_, libc::EINVAL)) => {
                self.call(SYS_MEMFD_CREATE, [text, MFD_CLOEXEC, 0, 0, 0, 0])
            }
            result => result,
        }
    }

    fn fill(&self, descriptor: u64, installation: &Installation) -> Result<(), InstallError> {
        const FILL: &str = "get the content of its memory file";
        let image = installation.image.record.image;
        let path = proc::path(proc::living_thread(self.memory.pid()), &format!("fd/{descriptor}"));
        let written = sys::call(|| File::options().write(true).open(&path)).and_then(|file| {
            sys::call(|| file.set_len(image.len()))?;
            for part in &installation.parts {
                sys::call(|| file.write_all_at(&part.bytes, part.range.start - image.start))?;
            }
            Ok(())
        });
        written.map_err(|error| match error.raw_os_error() {
            Some(libc::EFBIG) => {
                let limit = "the file size limit of this suture process is too low (RLIMIT_FSIZE)".to_owned();
                Refusal::LimitReached { call: FILL, limit }.into()
            }
            _ => unexpected(FILL, &error).into(),
        })
    }

    fn map(&mut self, descriptor: u64, installation: &Installation) -> Result<(), InstallError> {
        let image = installation.image.record.image;
        let needs = Needs::of(installation);
        let pid = self.memory.pid();
        let flags = MAP_PRIVATE | MAP_FIXED_NOREPLACE;
        let nobody = libc::PROT_NONE as u64;
        let arguments = [image.start, image.len(), nobody, flags, descriptor, RESERVED_OFFSET];
        let mapped = match self.call(SYS_MMAP, arguments) {
            Err(CallError::Refused(_, libc::EEXIST)) => return Err(InstallError::PlaceTaken),
            result => result.map_err(|error| error.refusal(pid, needs))?,
        };
        if mapped != image.start {
            // Kernels before 4.17 do not know `MAP_FIXED_NOREPLACE` and map somewhere else.
            self.unmap(Range { start: mapped, end: mapped.saturating_add(image.len()) })?;
            return Err(InstallError::PlaceTaken);
        }
        for part in installation.parts.iter().rev() {
            if let Err(error) = self.map_part(descriptor, part, part.range.start - image.start) {
                // Diagnose before unmapping, because this mapping may be what exceeds the limit.
                let refusal = error.refusal(pid, needs);
                self.unmap(image)?;
                return Err(refusal.into());
            }
        }
        Ok(())
    }

    fn map_part(&mut self, descriptor: u64, part: &Part, offset: u64) -> Result<(), CallError> {
        let Range { start, .. } = part.range;
        let flags = MAP_PRIVATE | MAP_FIXED;
        let protection = bits(part.protection);
        match self.call(SYS_MMAP, [start, part.range.len(), protection, flags, descriptor, offset]) {
            Err(CallError::Refused(call, errno @ (libc::EACCES | libc::EPERM)))
                if part.protection == Protection::ReadExecute =>
            {
                // If the fallback is refused too, the original cause is the one to report.
                self.map_over_program(part).map_err(|error| match error {
                    CallError::Refused(..) => CallError::Refused(call, errno),
                    unmade @ CallError::Unmade(_) => unmade,
                })
            }
            result => result.map(drop),
        }
    }

    /// Maps code as private pages of the executable, for a process that may not execute memfds. The
    /// patcher then overwrites them, which affects only this process.
    fn map_over_program(&mut self, part: &Part) -> Result<(), CallError> {
        const PROGRAM: &str = "/proc/self/exe";
        let Range { start, end } = part.range;
        let pid = self.memory.pid();
        let program = sys::call(|| std::fs::metadata(proc::path(pid, "exe")));
        let pages = program.map_or(0, |program| program.size()) / PAGE;
        if pages < 2 {
            return Err(CallError::Refused(SYS_OPENAT.1, libc::EACCES));
        }
        let path = self.leave(PROGRAM, SYS_OPENAT.1)?;
        let flags = (libc::O_RDONLY | libc::O_CLOEXEC) as u64;
        let arguments = [i64::from(libc::AT_FDCWD) as u64, path, flags, 0, 0, 0];
        seccomp_check::check_call(self.thread.tid(), self.stub, SYS_OPENAT, arguments)
            .map_err(CallError::Unmade)?;
        let descriptor = self.call(SYS_OPENAT, arguments)?;
        // Not from the first page: that would look like one more copy of the program.
        let piece = (pages - 1) * PAGE;
        let mut mapped = Ok(());
        for at in (start..end).step_by(piece as usize) {
            let arguments =
                [at, piece.min(end - at), bits(part.protection), MAP_PRIVATE | MAP_FIXED, descriptor, PAGE];
            mapped = mapped.and_then(|()| self.call(SYS_MMAP, arguments).map(drop));
        }
        self.close(descriptor).map_err(CallError::Unmade)?;
        mapped?;
        let mut content = part.bytes.clone();
        content.resize(part.range.len() as usize, 0);
        let written = Writer::of_traced(self.memory, self.thread.tid())
            .and_then(|writer| writer.write(start, &content));
        written.map_err(|error| CallError::Unmade(unexpected("get its new code", &error)))
    }

    /// Closes the descriptors and unmaps the incomplete images left by a killed patcher.
    pub(crate) fn clean_up(&mut self, leftovers: &Leftovers) -> Result<(), Refusal> {
        for descriptor in &leftovers.descriptors {
            self.close(*descriptor)?;
        }
        leftovers.memory.iter().try_for_each(|range| self.unmap(*range))
    }

    fn close(&mut self, descriptor: u64) -> Result<(), Refusal> {
        let closed = self.call(SYS_CLOSE, [descriptor, 0, 0, 0, 0, 0]);
        closed.map(drop).map_err(|error| error.refusal(self.memory.pid(), Needs::LEAST))
    }

    fn unmap(&mut self, range: Range) -> Result<(), Refusal> {
        let unmapped = self.call(SYS_MUNMAP, [range.start, range.len(), 0, 0, 0, 0]);
        unmapped.map(drop).map_err(|error| error.refusal(self.memory.pid(), Needs::LEAST))
    }

    /// Writes a string into the target process as a system call argument.
    fn leave(&self, text: &str, call: &'static str) -> Result<u64, CallError> {
        let bytes = [text.as_bytes(), &[0]].concat();
        self.thread.leave(&bytes).map_err(|error| CallError::Unmade(unexpected(call, &error)))
    }

    fn call(&mut self, (number, name): (u64, &'static str), arguments: [u64; 6]) -> Result<u64, CallError> {
        let result = self.thread.system_call(self.stub, number, arguments);
        match result.map_err(|error| CallError::Unmade(unexpected(name, &error)))? {
            errno @ -4095..0 => Err(CallError::Refused(name, -errno as i32)),
            result => Ok(result as u64),
        }
    }
}

fn bits(protection: Protection) -> u64 {
    let bits = match protection {
        Protection::ReadOnly => libc::PROT_READ,
        Protection::ReadExecute => libc::PROT_READ | libc::PROT_EXEC,
        Protection::ReadWrite => libc::PROT_READ | libc::PROT_WRITE,
    };
    bits as u64
}

/// Resources that a killed patcher left in a process. The target's code has never used them.
#[derive(Debug, Default)]
pub(crate) struct Leftovers {
    /// Memfds that are still open.
    descriptors: Vec<u64>,
    /// Memory that was to become a patch image.
    memory: Vec<Range>,
}

impl Leftovers {
    /// Finds the leftovers in `target`.
    pub(crate) fn find(target: &TargetProcess) -> Self {
        let images = target.images.iter().filter(|image| !is_whole(&target.maps, image));
        let reserved = (0..target.maps.len()).filter_map(|index| reserved(&target.maps[index..]));
        Self {
            descriptors: left_descriptors(target.pid),
            memory: images.map(|image| image.record.image).chain(reserved).collect(),
        }
    }
}

/// Whether all of a patch image has its protection. Released versions gave it that part by part,
/// the stack last.
pub(crate) fn is_whole(maps: &[Mapping], image: &PatchImage) -> bool {
    let stack = image.record.call_stack.start;
    let mapping = maps.iter().find(|mapping| mapping.range.contains(stack));
    image.head.state != ImageState::Installed || mapping.is_some_and(|mapping| mapping.writable)
}

/// The range reserved for an unfinished patch image, if it starts with the first of `maps`.
fn reserved(maps: &[Mapping]) -> Option<Range> {
    let first = maps.first().filter(|first| {
        first.offset == RESERVED_OFFSET && first.path.as_deref().is_some_and(target::is_image_name)
    })?;
    let mut range = first.range;
    let mut end = first.range.start;
    for mapping in maps {
        if mapping.range.start != end {
            break;
        }
        end = mapping.range.end;
        // Code mapped from another file may lie between its parts.
        if (mapping.device, mapping.inode) == (first.device, first.inode) {
            range.end = end;
        }
    }
    Some(range)
}

/// Descriptors of memfds of ours that a process still has.
fn left_descriptors(pid: i32) -> Vec<u64> {
    let wanted = format!("/memfd:{IMAGE_NAME_PREFIX}");
    let Ok(entries) = sys::call(|| std::fs::read_dir(proc::path(proc::living_thread(pid), "fd"))) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter(|entry| {
            std::fs::read_link(entry.path()).is_ok_and(|to| to.to_string_lossy().starts_with(&wanted))
        })
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

/// Refills a mapped patch image, preserving the unwinders' data in its header.
pub(crate) fn refill(writer: &Writer<'_>, installation: &Installation) -> io::Result<()> {
    use suture_livepatch::image::{ImageState, STATE_OFFSET, UNWINDER_OBJECT_LEN, UNWINDER_OBJECT_OFFSETS};
    let base = installation.image.record.image.start;
    writer.write(base + STATE_OFFSET, &[ImageState::Installed.code()])?;
    for part in &installation.parts {
        if part.range.start != base {
            writer.write(part.range.start, &part.bytes)?;
            clear(writer, part.range.start + part.bytes.len() as u64, part.zeros)?;
            continue;
        }
        let mut at = 0;
        for object in UNWINDER_OBJECT_OFFSETS.into_iter().chain([part.bytes.len() as u64]) {
            writer.write(base + at, &part.bytes[at as usize..object as usize])?;
            at = object + UNWINDER_OBJECT_LEN;
        }
    }
    Ok(())
}

/// Writes `len` zeros.
fn clear(writer: &Writer<'_>, from: u64, len: u64) -> io::Result<()> {
    const CHUNK: u64 = 1 << 20;
    let zeros = vec![0; len.min(CHUNK) as usize];
    let mut done = 0;
    while done < len {
        let piece = (len - done).min(CHUNK);
        writer.write(from + done, &zeros[..piece as usize])?;
        done += piece;
    }
    Ok(())
}

/// Converts a failed remote call into a refusal.
pub(crate) fn unexpected(call: &'static str, error: &io::Error) -> Refusal {
    if error.raw_os_error() == Some(libc::ESRCH) {
        return Refusal::Gone;
    }
    Refusal::NoResources { call, error: error.to_string() }
}
