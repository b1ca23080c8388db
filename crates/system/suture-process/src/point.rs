//! Tells a patch its point of activation, without stopping the process. `hooks/include/suture-point.h` is the other side.

use std::io;

use suture_livepatch::image::PatchImage;
use suture_patch::Told;

use crate::target::TargetProcess;

const UNTOLD: u8 = 0;
const NO_POINT: u8 = 1;
const OPEN: u8 = 2;
const DECIDED: u8 = 3;
const POSITION: u64 = 8;
const PASSED: u64 = 16;

impl TargetProcess {
    /// Tells a patch, unless its point is decided. Returns the highest position at which it has kept the old rule.
    ///
    /// That is read after the writes, and the patch looks again after it has raised it. So a higher one can't slip through.
    ///
    /// # Errors
    /// The process has ended.
    pub fn tell(&self, image: &PatchImage, told: Told) -> io::Result<u64> {
        let (state, position) = match told {
            Told::NoPoint => (NO_POINT, None),
            Told::Open(at) => (OPEN, Some(at)),
            Told::Decided(at) => (DECIDED, Some(at)),
        };
        let mut passed = 0;
        for point in &image.record.points {
            let (known, at) = (self.word(*point)? as u8, self.word(point + POSITION)?);
            if known != DECIDED {
                // Only one byte is sure to be written at once. The patch waits meanwhile.
                if let Some(position) = position.filter(|position| *position != at) {
                    self.memory.write(*point, &[UNTOLD])?;
                    self.memory.write(point + POSITION, &position.to_le_bytes())?;
                }
                self.memory.write(*point, &[state])?;
            }
            std::sync::atomic::fence(std::sync::atomic::Ordering::SeqCst);
            passed = passed.max(self.word(point + PASSED)?);
        }
        Ok(passed)
    }

    /// Whether a patch waits for its first answer.
    pub fn is_untold(&self, image: &PatchImage) -> bool {
        image
            .record
            .points
            .iter()
            .any(|point| self.word(*point).is_ok_and(|state| state == u64::from(UNTOLD)))
    }

    fn word(&self, address: u64) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.memory.read_exact(address, &mut bytes).map(|()| u64::from_le_bytes(bytes))
    }
}
