//! The command reference matches the program's help.

use std::path::Path;

#[path = "../../../../../xtask/src/commands.rs"]
mod commands;

#[test]
fn the_page_of_all_commands_is_fresh() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let written = std::fs::read_to_string(root.join(commands::PAGE)).unwrap();
    let now = commands::page(Path::new(env!("CARGO_BIN_EXE_suture"))).unwrap();
    for rare in ["`--sources <DIR>`", "`--seeds <COUNT>`", "`--token-file <FILE>`"] {
        assert!(now.contains(rare), "the page lacks {rare}");
    }
    assert!(written == now, "{} is out of date: run `cargo xtask commands`", commands::PAGE);
}
