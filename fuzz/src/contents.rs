//! The readers that identify programs, jars and packages.

use std::cmp::Ordering;

use suture_advisory::incoming::compare;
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

/// Reads bytes as each package database and log, and orders their first two words as versions.
///
/// # Panics
/// The order of two versions depends on which comes first.
pub fn packages(bytes: &[u8]) {
    suture_identify::packages::read_untrusted(bytes);
    let text = String::from_utf8_lossy(bytes);
    if let [one, other] = text.split_whitespace().take(2).collect::<Vec<_>>()[..] {
        for ecosystem in ["Alpine", "Red Hat"] {
            assert_eq!(compare(ecosystem, one, other), compare(ecosystem, other, one).map(Ordering::reverse));
        }
    }
}
