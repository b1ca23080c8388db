//! Unsupported relocation types, ambiguous build-ids and instrumented builds are refused by name.

use std::path::{Path, PathBuf};

use object::read::elf::{ElfFile64, FileHeader, Rela, SectionHeader};
use object::{LittleEndian, Object, ObjectSymbol};
use serde_json::Value;

use crate::refusals::{FLAGS, MAIN, compare, compile};

/// Builds `source` as it is, and with `to` in place of `from`.
fn pair(directory: &Path, options: &str, source: &str, (from, to): (&str, &str)) -> [PathBuf; 2] {
    assert!(source.contains(from), "{from}");
    [("old", source.to_owned()), ("new", source.replace(from, to))]
        .map(|(name, source)| compile(directory, name, &source, &format!("{options} {FLAGS}")))
}

/// Compares two builds, which must be refused for one reason of this code.
fn refused([old, new]: &[PathBuf; 2], code: &str) -> Value {
    let (document, exit) = compare(old, new, &[]);
    let refusals = document["refusals"].as_array().unwrap();
    assert_eq!((exit, refusals.len(), &refusals[0]["code"]), (3, 1, &code.into()), "{document}");
    refusals[0].clone()
}

/// Returns the file offset of the type field of the first `kind` relocation in `function`.
fn place_of_type(file: &[u8], function: &str, kind: u32) -> usize {
    let elf = ElfFile64::<LittleEndian>::parse(file).unwrap();
    let symbol = elf.symbols().find(|symbol| symbol.name() == Ok(function)).unwrap();
    let range = symbol.address()..symbol.address() + symbol.size();
    let header = elf.elf_header();
    let sections = header.section_headers(LittleEndian, file).unwrap();
    let entries = sections.iter().filter_map(|section| section.rela(LittleEndian, file).unwrap());
    let is_it = |entry: &&object::elf::Rela64<LittleEndian>| {
        range.contains(&entry.r_offset(LittleEndian)) && entry.r_type(LittleEndian, false).0 == kind
    };
    let found = entries.flat_map(|(entries, _)| entries).find(is_it).unwrap();
    // Offset and information are words of 8 bytes; the type is the lower half of the second.
    std::ptr::from_ref(found) as usize - file.as_ptr() as usize + 8
}

#[test]
fn types_that_no_linker_leaves_and_types_that_nobody_knows() {
    const PC32: u32 = 2;
    let directory = tempfile::tempdir().unwrap();
    let source =
        format!("static int count;\n__attribute__((noipa)) int work(int x) {{ return count += x; }}\n{MAIN}");
    let builds = pair(directory.path(), "gcc", &source, ("+= x", "+= 2 * x"));
    let whole = std::fs::read(&builds[1]).unwrap();
    let place = place_of_type(&whole, "work", PC32);
    for (kind, name) in [(5_u32, "R_X86_64_COPY"), (52, "relocation type 52"), (249, "relocation type 249")] {
        let mut file = whole.clone();
        file[place..place + 4].copy_from_slice(&kind.to_le_bytes());
        std::fs::write(&builds[1], file).unwrap();
        let refusal = refused(&builds, "unsupported-relocation");
        let message = refusal["message"].as_str().unwrap();
        assert!(refusal["symbol"] == "work" && message.contains(name), "{refusal}");
    }
}

/// Only assembly has 16-bit addresses. A named plain number is not an address.
#[test]
fn short_addresses() {
    let directory = tempfile::tempdir().unwrap();
    let source = format!(
        "__attribute__((noipa)) int work(int x) {{ short y; __asm__(\"movw $limit, %0\" : \"=r\"(y)); return x + y; }}\n{MAIN}"
    );
    let number = "gcc -no-pie -fno-pie -Wl,--defsym=limit=7";
    let builds = pair(directory.path(), number, &source, ("x + y", "x * y"));
    let (document, exit) =
        compare(&builds[0], &builds[1], &["-o", directory.path().join("d").to_str().unwrap()]);
    assert_eq!(exit, 0, "{document}");
    let low = "gcc -no-pie -fno-pie -Wl,--section-start=.low=0x7000";
    let source = format!("__attribute__((section(\".low\"))) int limit = 4;\n{source}");
    let refusal =
        refused(&pair(directory.path(), low, &source, ("x + y", "x * y")), "unsupported-relocation");
    assert!(refusal["message"].as_str().unwrap().contains("R_X86_64_16 "), "{refusal}");
}

#[test]
fn build_ids_that_do_not_tell_builds_apart() {
    let directory = tempfile::tempdir().unwrap();
    let source = format!("__attribute__((noipa)) int work(int x) {{ return x * 3 + (x ^ 77) / 5; }}\n{MAIN}");
    let builds =
        |id: &str| pair(directory.path(), &format!("gcc -Wl,--build-id={id}"), &source, ("x * 3", "x * 5"));
    let ids =
        ["0x1234567890abcdef1234567890abcdef12345678", "0x0000000000000000000000000000000000000000", "0x07"];
    for id in ids {
        let refusal = refused(&builds(id), "build-id-not-unique");
        let message = refusal["message"].as_str().unwrap();
        assert!(message.contains(&id[2..]), "{refusal}");
        assert!(refusal["help"].as_str().unwrap().contains("--build-id=sha1"), "{refusal}");
    }
    let [old, new] = builds("sha1");
    assert_eq!(compare(&old, &new, &[]).1, 0);
    std::fs::copy(&old, &new).unwrap();
    refused(&[old, new], "no-difference");
}

/// The instrumentation is what is named, and not the data that it makes.
#[test]
fn instrumented_builds() {
    let directory = tempfile::tempdir().unwrap();
    let source = format!(
        "#include <stdio.h>\nstatic int table[4] = {{ 1, 2, 3, 4 }};\n\
         __attribute__((noinline)) int work(int x) {{ return table[x & 3] + x; }}\n{MAIN}"
    );
    let change = ("return table[x & 3] + x", "if (x > table[x & 3]) puts(\"new\"); return table[x & 3] * x");
    let cases = [
        ("gcc -fsanitize=undefined", "-fsanitize=undefined"),
        ("clang -fsanitize=address", "-fsanitize=address"),
        ("gcc --coverage", "--coverage"),
    ];
    for (compiler, option) in cases {
        let [old, new] = pair(directory.path(), compiler, &source, change);
        let (document, exit) = compare(&old, &new, &[]);
        let first = &document["refusals"][0];
        assert_eq!((exit, &first["code"]), (3, &"instrumented-build".into()), "{compiler}: {document}");
        assert!(first["message"].as_str().unwrap().contains(option), "{compiler}: {first}");
    }
}
