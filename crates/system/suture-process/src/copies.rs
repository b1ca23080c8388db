//! Which loaded copies of a module a patch is in, and which patches have lost their module.
//!
//! A library can be loaded more than once: under other names, or in other namespaces of the dynamic
//! linker. It can also be closed and opened again, at the same address or elsewhere. A patch
//! belongs to one loaded copy, which has a mark in its ELF header
//! ([`MARK_OFFSET`](suture_livepatch::modules::MARK_OFFSET)) from its first patch on.

use std::time::{SystemTime, UNIX_EPOCH};

use suture_livepatch::image::{
    CHANGED_AT_OFFSET, DATA_SAVED_OFFSET, ImageState, PatchImage, RecordedCopy, STATE_OFFSET, SWITCH_OFFSET,
};
use suture_livepatch::modules::{MARK_LEN, Mark, Module};
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch::Direction;

use crate::request::{Patch, Request};
use crate::target::TargetProcess;
use crate::{access, writer};

impl TargetProcess {
    /// Marks patches as reverted if their module was unloaded. Writes only their patch records.
    pub(crate) fn forget_lost(&mut self, unix_s: u64) -> Result<(), Refusal> {
        for mut image in std::mem::take(&mut self.lost) {
            let base = image.record.image.start;
            image.head.state = ImageState::Reverted;
            (image.head.switch, image.head.data_saved, image.head.changed_at) = (false, false, unix_s);
            let writes = [
                (STATE_OFFSET, &[ImageState::Reverted.code()][..]),
                (SWITCH_OFFSET, &[0]),
                (DATA_SAVED_OFFSET, &[0]),
                (CHANGED_AT_OFFSET, &unix_s.to_le_bytes()),
            ];
            for (offset, bytes) in writes {
                let written = self.memory.write(base + offset, bytes);
                written.map_err(|error| access::refused(self.pid, &error))?;
            }
            tracing::debug!(image.record.name, image.record.id, "the module of a patch is gone");
            self.images.push(image);
        }
        Ok(())
    }

    /// Identifies this loaded copy of `module` for a patch record. The executable is never
    /// reloaded.
    pub(crate) fn copy(&self, module: &Module) -> Option<RecordedCopy> {
        if module.is_executable {
            return None;
        }
        let mark = if module.mark == Mark::default() { self.new_mark() } else { module.mark };
        Some(RecordedCopy::of(module, mark))
    }

    /// A mark that no copy has, nor had when it was patched.
    fn new_mark(&self) -> Mark {
        let recorded = self.images.iter().chain(&self.lost).filter_map(|image| image.record.copy);
        let known: Vec<Mark> =
            recorded.map(|copy| copy.mark).chain(self.modules.iter().map(|module| module.mark)).collect();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |time| time.as_micros() as u64);
        let marks = (now..).map(|number| {
            let mut mark = Mark::default();
            mark.copy_from_slice(&number.to_le_bytes()[..MARK_LEN]);
            mark
        });
        let mut free = marks.filter(|mark| *mark != Mark::default() && !known.contains(mark));
        free.next().unwrap_or_default()
    }

    /// Writes the mark of the copy, before any patch record refers to it.
    pub(crate) fn mark(&self, copy: RecordedCopy) -> Result<(), Refusal> {
        let is_marked = self.modules.iter().any(|module| RecordedCopy::of(module, module.mark) == copy);
        if is_marked {
            return Ok(());
        }
        writer::while_running(&self.memory, |writer| writer.write(copy.address, &copy.mark))
            .map_err(|error| access::refused(self.pid, &error))
    }

    /// The load biases of the copies that a request is about: to apply, all that are loaded;
    /// otherwise those with the patch.
    pub(crate) fn concerned(&self, request: &Request<'_>) -> Result<Vec<u64>, Refusal> {
        let id = request.patch.id();
        let images = || self.applied().filter(|image| image.record.id.starts_with(id));
        let mut biases: Vec<u64> = images().map(|image| image.record.bias).collect();
        match (request.goal, request.patch) {
            (Goal::Apply { .. }, Patch::Delta { delta, .. }) => {
                biases.extend(self.copies(&delta.meta.old.build_id).map(|module| module.bias));
            }
            (Goal::Toggle(Direction::On), _) => {
                if let Some(image) = images().next() {
                    self.in_all_copies(image)?;
                }
            }
            _ => {}
        }
        biases.sort_unstable();
        biases.dedup();
        Ok(biases)
    }

    /// Refuses if a copy of the module that `image` patches does not have that patch.
    fn in_all_copies(&self, image: &PatchImage) -> Result<(), Refusal> {
        let without = self.without(image);
        if without.is_empty() {
            return Ok(());
        }
        let without = without.iter().map(|module| format!("{} at {:#x}", module.path, module.base));
        Err(Refusal::SomeCopies { module: image.record.name.clone(), without: without.collect() })
    }

    /// The copies of the module that `image` patches which do not have that patch.
    pub fn without(&self, image: &PatchImage) -> Vec<&Module> {
        let has_it = |module: &&Module| {
            let mut same = self.applied().filter(|other| other.record.id == image.record.id);
            same.any(|other| other.record.bias == module.bias)
        };
        self.copies(&image.record.build_id).filter(|module| !has_it(module)).collect()
    }
}
