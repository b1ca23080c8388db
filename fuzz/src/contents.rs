//! The readers that identify programs and jars.

use suture_classes::jar::Jar;
use suture_identify::Contents;

/// Reads bytes as a program, and as a jar whose comment is its file name.
///
/// # Panics
/// A reader reports neither a component nor an unknown part.
pub fn read(bytes: &[u8]) {
    let len = bytes.len() as u64;
    let name = String::from_utf8_lossy(bytes.rsplit(|byte| *byte == 0).next().unwrap_or_default());
    let of_jar = Jar::open(bytes, len).map(|jar| Contents::of_jar(&jar, &name));
    for contents in of_jar.into_iter().chain([Contents::of_elf(&bytes, len)]) {
        let (components, unknown, _) = contents.into_parts();
        assert!(components.len() + unknown.len() > 0);
    }
}
