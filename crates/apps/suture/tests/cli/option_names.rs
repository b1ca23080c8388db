//! Options and commands that have got a plainer name: the earlier name does the same.

use crate::transcript::{directory, run};

/// Brackets hold the new name, then the earlier one.
const PAIRS: &[&str] = &[
    "apply x.delta --pid 1 [--timeout|--deadline] 0",
    "toggle abcd [enable|on] --pid 4194304",
    "toggle abcd [disable|off] --pid 4194304",
    "diff --old x --new y [--base|--on] z",
    "reproduce x.bundle --source s [--base|--on] z",
    "reproduce x.bundle --source s [--role|--as] reviewer",
    "sign x --key k [--role|--as] author",
    "sign x --key k --role reviewer [--statement|--says] approved",
    "sign x --key k --role commander --statement emergency --reason r [--duration|--lasts] 48h",
    "channel add c --bundle x --embargo-until 2030-01-01T00:00:00Z [--recipient|--to] age1",
    "channel add c --bundle x --embargo-until 2030-01-01T00:00:00Z [--recipient-file|--to-file] f",
    "channel add c --bundle x [--forget-unverifiable|--drop-doubtful]",
    "channel publish c [--embargoed-case|--secret] x",
    "channel publish c [--allow-term|--known] x",
    "leak-check x --term y [--allow-term|--known] z",
    "audit init a --origin example.org/log --key k [--predecessor|--after] b",
    "audit [add-cosignature|receive] f --policy p",
    "policy [eval|try] f",
];

#[test]
fn the_earlier_name_does_the_same() {
    let here = directory("option-names");
    for pair in PAIRS {
        let (before, rest) = pair.split_once('[').unwrap();
        let (names, after) = rest.split_once(']').unwrap();
        let (new, old) = names.split_once('|').unwrap();
        let [new, old] = [new, old].map(|name| {
            let line = format!("{before}{name}{after}");
            run(&here, &line.split_whitespace().collect::<Vec<_>>())
        });
        let said = String::from_utf8_lossy(&new.stderr);
        assert!(!said.contains("unexpected") && !said.contains("unrecognized"), "{pair}: {said}");
        assert_eq!(new, old, "{pair}");
    }
}
