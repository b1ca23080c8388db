//! The `suture` command line: parse, wire, print.
//!
//! ```text
//!  argv ─► args ─► act ─► commands::NAME ─► document or text on stdout ─► exit code
//!                   │          └─► Failure ─► what, why, how to go on on stderr
//!                   └─► audit: the log before, the outcome after
//! ```
//!
//! stdout is data, stderr is talk. Everything that decides anything is in the crates below.
#![forbid(unsafe_code)]

mod act;
mod agent;
mod args;
mod commands;
mod console;
mod exit;
mod failure;
mod logging;
mod output;
mod topics;
mod usage;

use std::process::ExitCode;

use clap::Parser as _;

use args::Arguments;
use console::Console;

fn main() -> ExitCode {
    if means_patching() {
        // Before anything else: to read the arguments alone takes longer than the pause.
        suture_process::use_idle_priority();
    } else {
        suture_process::use_normal_priority();
    }
    if cfg!(linked_statically) {
        suture_process::leave_out_name_services();
    }
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => return usage::explain(error).into(),
    };
    logging::start(arguments.verbose);
    let console = Console::new(arguments.json, arguments.color);
    let command = &arguments.command;
    let exit = match act::recorded(command, &console, |act| commands::run(command, act, &console)) {
        Ok(exit) => exit,
        Err(failure) => console.fail(&failure),
    };
    exit.into()
}

/// Whether the command is one that works on processes, which may be waiting for this processor. Where the word is something else,
/// a file perhaps, nothing is lost.
fn means_patching() -> bool {
    std::env::args_os().skip(1).any(|word| ["apply", "toggle", "revert"].iter().any(|name| word == *name))
}
