//! Compares the executable mappings of a process with their files and the writes of its patches.

use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;

use suture_delta::model::Range;
use suture_elf::Build;
use suture_elf::functions::FunctionNames;
use suture_livepatch::maps::Mapping;
use suture_livepatch::memory::PAGE;
use suture_livepatch::modules::Module;
use suture_process::TargetProcess;
use suture_text::page::counted;

use super::bytes::{self, PLACES_MAX, Written};
use crate::engine::live::findings::Findings;
use crate::files;

/// The kernel emulates this page, and nothing can write to it.
const VSYSCALL: &str = "[vsyscall]";

/// Compares all executable memory outside patch images.
pub(super) fn compare(target: &TargetProcess, written: &[Written], found: &mut Findings) {
    for mapping in target.mappings().iter().filter(|mapping| mapping.executable) {
        let Range { start, end } = mapping.range;
        let name = mapping.path.as_deref().unwrap_or("anonymous memory");
        let mut patches = target.images.iter().map(|image| image.record.text);
        if name == VSYSCALL || patches.any(|text| text.start <= start && end <= text.end) {
            continue;
        }
        if let Err(why) = compare_mapping(target, mapping, written, found) {
            found.unchecked.push(format!("the code at {start:#x}-{end:#x} ({name}): {why}"));
        }
    }
}

fn compare_mapping(
    target: &TargetProcess,
    mapping: &Mapping,
    written: &[Written],
    found: &mut Findings,
) -> io::Result<()> {
    let Range { start, end } = mapping.range;
    let module = target.modules.iter().find(|module| module.range.start < end && start < module.range.end);
    let module = module.ok_or_else(|| io::Error::other("it is part of no program or library"))?;
    let first = first_mapping(target, module)?;
    let places = if module.is_vdso() {
        against_own_vdso(target, module, mapping)?
    } else if mapping.inode == 0 || mapping.shared || module.path.starts_with("/memfd:") {
        return Err(io::Error::other("there is no separate file to compare it with"));
    } else if (mapping.device, mapping.inode) == (first.device, first.inode) {
        against_file(target, mapping, written)?
    } else {
        return Err(io::Error::other(format!("it takes the place of code of {}", module.name)));
    };
    if !places.is_empty() {
        describe(target, module, &places, found);
    }
    if places.len() == PLACES_MAX {
        return Err(io::Error::other(format!("the search ended after {PLACES_MAX} differences")));
    }
    Ok(())
}

fn against_file(target: &TargetProcess, mapping: &Mapping, written: &[Written]) -> io::Result<Vec<Range>> {
    let file = target.mapped_file(mapping);
    let file = file.map_err(|error| io::Error::other(format!("its file can't be opened: {error}")))?;
    let len = file.metadata()?.len().saturating_sub(mapping.offset).min(mapping.range.len());
    // Pages after the end of the file don't exist, and the rest of its last page is zero.
    let range = Range { end: mapping.range.start + len.next_multiple_of(PAGE), ..mapping.range };
    bytes::differences(target.memory(), range, |address, buffer| {
        let at = address - range.start;
        let present = buffer.len().min((len - at) as usize);
        file.read_exact_at(&mut buffer[..present], mapping.offset + at)?;
        bytes::lay(written, address, buffer);
        Ok(())
    })
}

/// The vDSO has no file, but the kernel gives the same one to this process.
fn against_own_vdso(target: &TargetProcess, module: &Module, mapping: &Mapping) -> io::Result<Vec<Range>> {
    let own = TargetProcess::examine(std::process::id() as i32).map_err(io::Error::other)?;
    let vdso = own.modules.iter().find(|module| module.is_vdso());
    let base = vdso.ok_or_else(|| io::Error::other("suture has no vDSO to compare it with"))?.base;
    bytes::differences(target.memory(), mapping.range, |address, buffer| {
        own.memory()
            .read(address.wrapping_sub(module.base).wrapping_add(base), buffer)
            .map_err(io::Error::other)
    })
}

fn describe(target: &TargetProcess, module: &Module, places: &[Range], found: &mut Findings) {
    let file = read_file(target, module).unwrap_or_default();
    let (names, build) = (FunctionNames::read(&file).ok(), Build::parse(&file).ok());
    let relocations = build.as_ref().map_or_default(Build::dynamic_relocations);
    let is_relocated = |address: u64| {
        let address = address.wrapping_sub(module.bias);
        let before = &relocations[..relocations.partition_point(|word| word.address <= address)];
        before.last().is_some_and(|word| address - word.address < 8)
    };
    for place in places {
        let function = names.as_ref().and_then(|names| names.at(place.start.wrapping_sub(module.bias)));
        let function =
            function.map(|(name, offset)| format!(", in {}+{offset:#x}", suture_elf::demangle(name)));
        let at = format!("at {:#x}{}", place.start, function.unwrap_or_default());
        if is_relocated(place.start) && is_relocated(place.end - 1) {
            found.unchecked.push(format!("the loader has relocated code of {} {at}", module.name));
        } else {
            let len = counted(place.len() as usize, "byte");
            found.drift.push(format!("{} differs from its build and patches in {len} {at}", module.name));
        }
    }
}

pub(super) fn first_mapping<'t>(target: &'t TargetProcess, module: &Module) -> io::Result<&'t Mapping> {
    let first = target.mappings().iter().find(|mapping| mapping.range.contains(module.base));
    first.ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// The file that `module` was loaded from.
pub(super) fn read_file(target: &TargetProcess, module: &Module) -> io::Result<Vec<u8>> {
    let file = target.mapped_file(first_mapping(target, module)?)?;
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    files::read_build(path.as_ref(), "its file").map_err(io::Error::other)
}
