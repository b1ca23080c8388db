//! Reads and checks the data objects that a patch overwrites in place.
//!
//! All reads happen before the stop. Only a tool that modifies programs changes constants. Such a
//! tool has either acted already or cannot act while a patcher is working.

use suture_delta::model::{BuildKind, Delta, Overwrite, Range};
use suture_livepatch::constants::Content;
use suture_livepatch::image::{ImageState, PatchImage, RecordedOverwrite};
use suture_livepatch::install::Installation;
use suture_livepatch::link::Protection;
use suture_livepatch::memory::{Memory as _, MemoryError};
use suture_livepatch::outcome::Refusal;
use suture_livepatch::variables;

use crate::symbol_scope::Scope;
use crate::target::TargetProcess;

/// Extends a library's delta to the executable's copy relocations of the changed objects. The way
/// the library was linked decides which instance its own code uses.
pub(crate) fn with_copies(delta: &Delta, bias: u64, scope: &Scope<'_>) -> Result<Option<Delta>, Refusal> {
    if delta.meta.old.kind != BuildKind::SharedLibrary || delta.meta.overwrites.is_empty() {
        return Ok(None);
    }
    let copies = scope.copies().map_err(|error| Refusal::Unsupported(error.to_string()))?;
    let mut more = Vec::new();
    for object in &delta.meta.overwrites {
        let original = object.address.wrapping_add(bias);
        for copied in copies.iter().filter(|copied| copied.original == original) {
            // Memory past the executable's copy belongs to another object.
            if copied.room < object.size {
                let why = format!(
                    "the program was linked with a library whose {} had {} bytes, has a copy of that length, and the patch would write {}",
                    object.name, copied.room, object.size
                );
                return Err(Refusal::Unsupported(why));
            }
            more.push(Overwrite { address: copied.copy.wrapping_sub(bias), ..object.clone() });
        }
    }
    let mut delta = (!more.is_empty()).then(|| delta.clone());
    if let Some(delta) = &mut delta {
        delta.meta.overwrites.extend(more);
    }
    Ok(delta)
}

/// Reads the constants that `delta` changes: one entry per overwrite, empty for writable objects.
/// Refuses values that match neither the build nor the applied patches.
pub(crate) fn constants(target: &TargetProcess, delta: &Delta, bias: u64) -> Result<Vec<Vec<u8>>, Refusal> {
    let mut all = Vec::with_capacity(delta.meta.overwrites.len());
    for object in &delta.meta.overwrites {
        if object.writable {
            all.push(Vec::new());
            continue;
        }
        let address = object.address.wrapping_add(bias);
        let found = read(target, address, object.size)?;
        if let Some(mut expected) = Content::of_build(delta, object, bias)? {
            for below in target.applied().filter(|image| image.head.data_saved) {
                for other in &below.record.overwrites {
                    expected.lay(address, other.address, &read(target, other.content, other.size)?);
                }
            }
            expected.check(&object.name, address, &found)?;
        }
        all.push(found);
    }
    Ok(all)
}

/// Saves the constants for rollback, so that they are known even if the patch was never enabled.
pub(crate) fn keep(installation: &mut Installation, constants: &[Vec<u8>]) {
    for (object, bytes) in installation.image.record.overwrites.iter().zip(constants) {
        let part = installation.parts.iter_mut().find(|part| part.range.contains(object.saved));
        if let Some(part) = part.filter(|_| !bytes.is_empty()) {
            let at = (object.saved - part.range.start) as usize;
            if part.bytes.len() < at + bytes.len() {
                part.bytes.resize(at + bytes.len(), 0);
            }
            part.bytes[at..at + bytes.len()].copy_from_slice(bytes);
        }
    }
}

/// Whether the variables of a retained image may be reinitialized. They may if the process cannot
/// refer to them or they still have their initial values.
pub(crate) fn may_reinitialize(
    target: &TargetProcess,
    delta: &Delta,
    installation: &Installation,
) -> Result<bool, Refusal> {
    const WORD_LEN: u64 = 8;
    let Installation { image, parts, choices, .. } = installation;
    if !variables::may_be_known(delta) {
        return Ok(true);
    }
    // Words that the process fills in itself, and the contents of the build's objects.
    let chosen = choices.iter().map(|choice| Range { start: choice.word, end: choice.word + WORD_LEN });
    let overwrites = image.record.overwrites.iter();
    let kept = overwrites.map(|object| Range { start: object.saved, end: object.content + object.size });
    let others: Vec<Range> = chosen.chain(kept).collect();
    for part in parts.iter().skip(1).filter(|part| part.protection == Protection::ReadWrite) {
        let mut found = read(target, part.range.start, part.bytes.len() as u64)?;
        for other in others.iter().filter(|other| part.range.contains(other.start)) {
            let at = |address: u64| found.len().min((address - part.range.start) as usize);
            let other = at(other.start)..at(other.end);
            found[other.clone()].copy_from_slice(&part.bytes[other]);
        }
        let zeros = part.range.start + part.bytes.len() as u64;
        if found != part.bytes || !are_zeros(target, zeros, part.zeros)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn are_zeros(target: &TargetProcess, from: u64, len: u64) -> Result<bool, Refusal> {
    const CHUNK: u64 = 1 << 20;
    for done in (0..len).step_by(CHUNK as usize) {
        let piece = read(target, from + done, CHUNK.min(len - done))?;
        if piece.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Refused unless the constants that an applied patch changes hold what it or the build has given
/// them. A patcher that was killed may have left some of them old and some new.
pub(crate) fn unchanged(target: &TargetProcess, image: &PatchImage) -> Result<(), Refusal> {
    let is_constant =
        |object: &&RecordedOverwrite| object.constant && image.head.state == ImageState::Applied;
    for object in image.record.overwrites.iter().filter(is_constant) {
        let found = read(target, object.address, object.size)?;
        let saved = read(target, object.saved, object.size)?;
        let content = read(target, object.content, object.size)?;
        if image.head.data_saved && found != saved {
            Content::exactly(&content).check(&object.name, object.address, &found)?;
        } else {
            Content::exactly(&saved).check(&object.name, object.address, &found)?;
        }
    }
    Ok(())
}

fn read(target: &TargetProcess, address: u64, len: u64) -> Result<Vec<u8>, Refusal> {
    let refused = |error: MemoryError| Refusal::Unsupported(error.to_string());
    target.memory.read_vec(address, len).map_err(refused)
}
