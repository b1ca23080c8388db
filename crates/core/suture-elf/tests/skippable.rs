//! A build of which the skippable parts were not read is the same build.

use std::process::Command;

use suture_elf::skippable::{HEADER_LEN, parts, tables};
use suture_elf::{Build, debug::DebugSections};

const SOURCE: &str = "static int count;\nint main(int argc, char **argv) { count += argc; return count; }\n";

/// A program with debug information and all relocations.
fn build() -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    let [source, program] = ["a.c", "a"].map(|name| directory.path().join(name));
    std::fs::write(&source, SOURCE).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-g", "-O2", "-Wl,--emit-relocs", "-o"]).args([&program, &source]);
    assert!(compiler.status().unwrap().success());
    std::fs::read(program).unwrap()
}

fn with_tables_alone(file: &[u8]) -> Vec<u8> {
    let header: [u8; HEADER_LEN] = file[..HEADER_LEN].try_into().unwrap();
    let mut partial = vec![0; file.len()];
    partial[..HEADER_LEN].copy_from_slice(&header);
    for table in tables(&header).unwrap() {
        let table = table.start as usize..table.end as usize;
        partial[table.clone()].copy_from_slice(&file[table]);
    }
    partial
}

#[test]
fn skipped_parts_do_not_change_the_build() {
    let file = build();
    let skipped = parts(&with_tables_alone(&file));
    assert_ne!(skipped, [] as [std::ops::Range<u64>; 0]);
    let mut read = file.clone();
    for part in skipped {
        read[part.start as usize..part.end as usize].fill(0);
    }
    assert_ne!(read, file);
    let [whole, partial] = [&file, &read].map(|file| Build::parse(file).unwrap());
    assert_eq!(whole.relocations(), partial.relocations());
    assert_eq!(whole.symbols(), partial.symbols());
    let lines = |build: &Build<'_>| format!("{:?}", DebugSections::load(build).map(|_| ()));
    assert_eq!(lines(&whole), lines(&partial));
}

#[test]
fn overlapping_parts_are_not_skipped() {
    let file = build();
    let mut partial = with_tables_alone(&file);
    let skipped = parts(&partial);
    // The first loaded segment reaches to the end of the file.
    let [segments, _] = tables(&file[..HEADER_LEN].try_into().unwrap()).unwrap();
    let first_load = (segments.start as usize..).step_by(56).find(|at| partial[*at] == 1).unwrap();
    partial[first_load + 32..][..8].copy_from_slice(&(file.len() as u64).to_le_bytes());
    assert!(!skipped.is_empty() && parts(&partial).is_empty());
    assert_eq!(parts(b"no program"), []);
}
