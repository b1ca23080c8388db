//! Tasks that CI and developers run on the tree.
//!
//! - `cargo xtask tidy` checks the rules that a compiler can't: layers, module cycles, the pure
//!   core, the place of `unsafe`, file lengths, links and wording.
//! - `cargo xtask withdrawn` finds dependencies whose version was yanked.
//! - `cargo xtask commands` generates the reference page of all commands.

mod commands;
mod cycles;
mod documents;
mod seam;
mod source;
mod tidy;
mod withdrawn;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    match std::env::args().nth(1).as_deref() {
        Some("tidy") => report(tidy::check(&root)),
        Some("withdrawn") => report(withdrawn::check(&root)),
        Some("commands") => report(write_commands(&root, std::env::args().nth(2)).map(|()| Vec::new())),
        _ => {
            eprintln!("usage: cargo xtask tidy | withdrawn | commands [PROGRAM]");
            ExitCode::from(2)
        }
    }
}

/// Writes the command reference from `program`, or from a fresh build.
fn write_commands(root: &Path, program: Option<String>) -> Result<(), String> {
    let program = program.map_or_else(|| built(root), |program| Ok(PathBuf::from(program)))?;
    let page = root.join(commands::PAGE);
    std::fs::write(&page, commands::page(&program)?).map_err(|error| format!("{}: {error}", page.display()))
}

fn built(root: &Path) -> Result<PathBuf, String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut build = Command::new(cargo);
    build.args(["build", "--quiet", "--package", "suture"]).current_dir(root);
    let is_built = build.status().map_err(|error| format!("cargo: {error}"))?.success();
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    is_built.then(|| target.join("debug/suture")).ok_or_else(|| "`suture` does not build".to_owned())
}

fn report(findings: Result<Vec<String>, String>) -> ExitCode {
    match findings {
        Ok(findings) if findings.is_empty() => ExitCode::SUCCESS,
        Ok(findings) => {
            for finding in &findings {
                eprintln!("{finding}");
            }
            eprintln!("{} findings", findings.len());
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
