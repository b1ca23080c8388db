//! Builds from tools that change the code after the compiler: BOLT, mold's folding and clang's CFI.

use std::fs;
use std::path::Path;
use std::process::Command;

use object::{Object as _, ObjectSection as _, ObjectSymbol as _};

use crate::statics::codes;
use crate::support::{Pair, finish, run};

const CFI: &str = "clang -O2 -fvisibility=hidden -fsanitize=cfi-icall -fuse-ld=lld";

/// The file may be a link to a kept fixture.
fn replace(path: &Path, content: &[u8]) {
    fs::remove_file(path).unwrap();
    fs::write(path, content).unwrap();
}

/// Does what mold 2 does with a function that it has folded: its symbol is gone, and its relocations have none.
fn drop_folded_name(path: &Path) {
    const ENTRY_LEN: usize = 24;
    let original = fs::read(path).unwrap();
    let (file, mut bytes) = (object::File::parse(&*original).unwrap(), original.clone());
    let [kept, folded] = ["check_user", "check_group"].map(|name| file.symbol_by_name(name).unwrap());
    if kept.address() != folded.address() {
        return;
    }
    let range = |name| {
        let (start, len) = file.section_by_name(name).unwrap().file_range().unwrap();
        start as usize..(start + len) as usize
    };
    bytes[range(".symtab")][folded.index().0 * ENTRY_LEN..][..ENTRY_LEN].fill(0);
    let tables = file.sections().filter_map(|section| section.name().ok());
    for table in
        tables.filter(|name| [".rela.text", ".rela.rodata"].iter().any(|start| name.starts_with(start)))
    {
        for relocation in bytes[range(table)].chunks_mut(ENTRY_LEN) {
            if relocation[12..16] == (folded.index().0 as u32).to_le_bytes() {
                relocation[12..].fill(0);
            }
        }
    }
    replace(path, &bytes);
}

#[test]
fn a_fix_that_parts_two_functions_under_one_name_is_refused_lld() {
    for (fixed, refused) in
        [("USER", true), ("GROUP", true), ("GROUP -no-pie -fno-pie", true), ("CALLER", false)]
    {
        let pair =
            Pair::build("c/checks.c", &format!("gcc -O2 -fno-ipa-icf -fuse-ld=lld -Wl,--icf=all -D{fixed}"));
        drop_folded_name(&pair.old);
        drop_folded_name(&pair.new);
        let wanted = Vec::from_iter(refused.then_some("unresolved-reference check_user"));
        assert_eq!(codes(&pair.try_diff(&[])), wanted, "{fixed}");
    }
    // The old code lives on under a new name here too, but no pointer can mean it.
    Pair::build("c/checks.c", "gcc -O2 -fno-ipa-icf -DWRAPPED").diff();
}

#[test]
fn calls_that_clang_checks_reach_the_patch() {
    for (options, answer) in [("-flto -DUSER", "-1 3686"), ("-flto=thin -DCALLER", "1830 1830")] {
        let pair = Pair::build("c/checks.c", &format!("{CFI} {options}"));
        pair.diff();
        let mut target = pair.start();
        assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
        assert_eq!(target.ask("99"), answer, "{options}");
        assert_eq!(pair.operate(&["revert"], &target, &[]).outcome(), "done");
        assert_eq!(target.ask("99"), "3686 3686", "{options}");
    }
}

#[test]
fn a_new_target_of_calls_that_clang_checks_is_refused() {
    let ran = Pair::build("c/checks.c", &format!("{CFI} -flto -DADDED")).try_diff(&[]);
    assert!(matches!(&codes(&ran)[..], [only] if only.starts_with("instrumented-build check_")), "{ran:?}");
    assert!(ran.json.to_string().contains("-fsanitize=cfi-icall"), "{ran:?}");
}

#[test]
fn the_output_of_bolt_is_refused_by_name() {
    let pair = Pair::build("c/checks.c", "gcc -O2 -DUSER");
    let (note, rewritten) = (pair.directory().join("note"), pair.directory().join("rewritten"));
    fs::write(&note, b"\x04\0\0\0\x04\0\0\0\x04\0\0\0GNU\0BOLT").unwrap();
    let section = format!("--add-section=.note.bolt_info={}", note.display());
    run(Command::new("objcopy").args(["--remove-relocations=*", &section]).args([&pair.old, &rewritten]));
    replace(&pair.old, &fs::read(rewritten).unwrap());
    for ran in [pair.try_diff(&[]), finish(pair.suture().args(["--json", "doctor"]).arg(&pair.old))] {
        let said = ran.json.to_string();
        assert!(ran.exit == Some(3) && said.contains("BOLT") && !said.contains("emit-relocs"), "{ran:?}");
    }
}
