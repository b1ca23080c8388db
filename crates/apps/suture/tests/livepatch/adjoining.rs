//! Builds without function sections, as distributions make them: offsets between functions are
//! fixed.

use std::process::Command;

use crate::support::Pair;

#[test]
fn a_short_branch_into_a_neighbour_becomes_a_long_one() {
    for compiler in ["gcc -O2", "gcc -O2 -no-pie -fno-pie", "clang -O2"] {
        let pair = Pair::build("c/adjoining.c", compiler);
        let code =
            Command::new("objdump").args(["-d", "--disassemble=changed"]).arg(&pair.new).output().unwrap();
        let code = String::from_utf8(code.stdout).unwrap();
        let is_short = |line: &&str| {
            let opcode = line.split('\t').nth(1).unwrap_or_default();
            opcode.split_whitespace().count() == 2 && (line.contains("<before>") || line.contains("<behind>"))
        };
        assert!(code.lines().any(|line| is_short(&line)), "{compiler}: {code}");
        pair.diff();
        let mut target = pair.start();
        assert_eq!([target.ask("1"), target.ask("2")], ["3", "10"], "{compiler}");
        for (verb, wanted) in [("apply", ["33", "60"]), ("revert", ["3", "10"])] {
            assert_eq!(pair.operate(&[verb], &target, &[]).outcome(), "done", "{compiler}");
            assert_eq!([target.ask("1"), target.ask("2")], wanted, "{compiler}");
        }
    }
}
