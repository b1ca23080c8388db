//! Checks that the pages an operation changes can be written.
//!
//! The kernel allows this for private file mappings of code, but not for every kind of memory. The
//! check rewrites the current bytes before anything is installed. This also completes copy-on-write
//! before the stop.

use std::io;

use suture_delta::model::{JUMP_LEN, Range};
use suture_livepatch::image::PatchImage;
use suture_livepatch::modules::{self, Module};
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch::{SiteState, site_state};

use crate::target::TargetProcess;
use crate::writer::Writer;
use crate::{access, proc, sys, writer};

/// The unwritable object, its address and the kernel's error.
type Unwritten = (String, u64, io::Error);

/// Refuses if a patch changes memory that can't be written.
pub(crate) fn check(target: &TargetProcess, image: &PatchImage) -> Result<(), Refusal> {
    let tried = writer::while_running(&target.memory, |writer| Ok(try_all(target, image, writer)));
    match tried.map_err(|error| access::refused(target.pid, &error))? {
        Ok(()) => Ok(()),
        Err((object, address, error)) => Err(refusal(target.pid, object, address, &error)),
    }
}

/// Why something can't be written at an address.
pub(crate) fn refusal(pid: i32, object: String, address: u64, error: &io::Error) -> Refusal {
    if !matches!(error.raw_os_error(), Some(libc::EIO | libc::EFAULT)) {
        return access::refused(pid, error);
    }
    let why = kind(pid, address).map_or_else(|| format!("the kernel refuses it ({error})"), str::to_owned);
    Refusal::Unwritable { object, address, why }
}

fn try_all(target: &TargetProcess, image: &PatchImage, writer: &Writer<'_>) -> Result<(), Unwritten> {
    let sites = &image.record.sites;
    let addresses: Vec<u64> = sites.iter().map(|site| site.jump_address).collect();
    // The code that compares the sites reports read errors.
    let found = sys::read_pieces::<JUMP_LEN>(target.pid, &addresses).unwrap_or_default();
    for (site, found) in sites.iter().zip(found) {
        if !matches!(site_state(site, found), SiteState::Foreign(_)) {
            let written = writer.write(site.jump_address, &found);
            written.map_err(|error| (site.name.clone(), site.jump_address, error))?;
        }
    }
    for object in image.record.overwrites.iter().filter(|object| object.constant && object.size > 0) {
        let mut byte = [0];
        if target.memory.read_exact(object.address, &mut byte).is_ok() {
            let written = writer.write(object.address, &byte);
            written.map_err(|error| (object.name.clone(), object.address, error))?;
        }
    }
    // Remote system calls run from the entry point.
    let mut byte = [0];
    if let Some(entry) = modules::entry_point(&target.auxv)
        && target.memory.read_exact(entry, &mut byte).is_ok()
    {
        let written = writer.write(entry, &byte);
        written.map_err(|error| ("the entry point of the program".to_owned(), entry, error))?;
    }
    Ok(())
}

const HUGE: &str = "it is in huge pages of hugetlbfs, in which the kernel changes no code";

/// The kind of memory that an unwritable page is in (`VmFlags`,
/// `Documentation/filesystems/proc.rst`).
fn kind(pid: i32, address: u64) -> Option<&'static str> {
    let text = proc::read_text(pid, "smaps").ok()?;
    let mut is_here = false;
    for line in text.lines() {
        if let Some(range) = range(line) {
            is_here = range.contains(address);
        }
        let Some(flags) = line.strip_prefix("VmFlags:").filter(|_| is_here) else { continue };
        let has = |flag: &str| flags.split_whitespace().any(|found| found == flag);
        return if has("ht") {
            Some(HUGE)
        } else if has("sh") {
            Some("it is in memory that the process shares with others")
        } else if has("io") || has("pf") || has("mm") {
            Some("it is in memory of a device, of which there are no private copies")
        } else {
            None
        };
    }
    None
}

/// The addresses that a line of `smaps` begins with, if it begins a mapping.
fn range(line: &str) -> Option<Range> {
    let (start, end) = line.split_whitespace().next()?.split_once('-')?;
    let hex = |text| u64::from_str_radix(text, 16).ok();
    Some(Range { start: hex(start)?, end: hex(end)? })
}

/// Whether the code of a module is in huge pages of hugetlbfs, as far as the list of mappings shows
/// it.
pub(crate) fn is_in_huge_pages(target: &TargetProcess, module: &Module) -> bool {
    /// The kernel's name for anonymous huge pages.
    const ANONYMOUS: &str = "/anon_hugepage";
    let code = |range: &Range| target.maps.iter().find(|mapping| mapping.range.contains(range.start));
    let mut code = module.text.iter().filter_map(code);
    code.any(|mapping| {
        let path = mapping.path.as_deref().unwrap_or_default();
        path == ANONYMOUS || (path != module.path && is_hugetlbfs(target.pid, path))
    })
}

/// Whether a path lies in a file system of huge pages that the process has mounted.
fn is_hugetlbfs(pid: i32, path: &str) -> bool {
    let mounts = proc::read_text(pid, "mounts").unwrap_or_default();
    mounts.lines().any(|line| {
        let mut fields = line.split(' ').skip(1);
        let (place, kind) = (fields.next().unwrap_or_default(), fields.next());
        kind == Some("hugetlbfs") && path.strip_prefix(place).is_some_and(|rest| rest.starts_with('/'))
    })
}

/// The refusal that `ps` shows for code in huge pages.
pub(crate) fn in_huge_pages(module: &Module) -> Refusal {
    Refusal::Unwritable {
        object: format!("the code of {}", module.name),
        address: module.range.start,
        why: HUGE.to_owned(),
    }
}
