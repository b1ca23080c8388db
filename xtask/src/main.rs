//! Tasks that CI and developers run on the tree.
//!
//! - `cargo xtask tidy` checks the rules that a compiler can't: layers, module cycles, the pure
//!   core, the place of `unsafe`, file lengths, links and wording.
//! - `cargo xtask withdrawn` finds dependencies whose version was yanked.
//! - `cargo xtask changed FILE...` prints a filter for the tests that these files affect.

mod budgets;
mod changed;
mod cycles;
mod documents;
mod seam;
mod source;
mod tidy;
mod withdrawn;

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    match std::env::args().nth(1).as_deref() {
        Some("tidy") => report(tidy::check(&root)),
        Some("withdrawn") => report(withdrawn::check(&root)),
        Some("changed") => {
            let files: Vec<_> = std::env::args().skip(2).collect();
            report(changed::filter(&root, &files).inspect(|filter| println!("{filter}")).map(|_| Vec::new()))
        }
        _ => {
            eprintln!("usage: cargo xtask tidy | withdrawn | changed FILE...");
            ExitCode::from(2)
        }
    }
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
