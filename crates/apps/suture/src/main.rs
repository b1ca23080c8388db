//! The `suture` command line: parse, wire, print.
//!
//! ```text
//!  argv ─► args ─► audit ─► commands::NAME ─► document or text on stdout ─► exit code
//!                   │            └─► Failure ─► error, reason and help on stderr
//!                   └─► opens the log before, records the outcome after
//! ```
//!
//! Data goes to stdout and diagnostics to stderr. The decision logic is in the library crates.
#![forbid(unsafe_code)]

mod args;
mod audit;
mod commands;
mod console;
mod exit;
mod failure;
mod logging;
mod output;
mod topics;
mod usage;

use std::process::ExitCode;

use console::Console;

fn main() -> ExitCode {
    if means_patching() {
        // Lower the priority first: parsing the arguments alone takes longer than the target's
        // pause.
        suture_process::use_idle_priority();
    } else if !std::env::args_os().any(|word| word == "agent") {
        // The agent keeps the short time slices of the start, so that it wakes at once on busy CPUs.
        suture_process::use_normal_priority();
    }
    if let Some(exit) = as_sandbox_helper() {
        return exit;
    }
    if cfg!(linked_statically) {
        suture_process::leave_out_name_services();
    }
    let arguments = match args::parse() {
        Ok(arguments) => arguments,
        Err(error) => return usage::explain(error).into(),
    };
    logging::start(&arguments);
    let mut console = Console::new(arguments.json, arguments.color);
    console.is_verbose = arguments.verbose > 0;
    let command = &arguments.command;
    let exit = match audit::recorded(command, &console, |act| commands::run(command, act, &console)) {
        Ok(exit) => exit,
        Err(failure) => console.fail(&failure),
    };
    exit.into()
}

/// Builds and rehearsals start this program to enter their sandboxes. Its arguments are then those of other programs.
fn as_sandbox_helper() -> Option<ExitCode> {
    let mut words = std::env::args_os().skip(1);
    let helper = match words.next()?.to_str()? {
        suture_builder::ENTRY_COMMAND => suture_builder::enter_sandbox,
        suture_rehearsal::LAUNCH_COMMAND => suture_rehearsal::launch,
        _ => return None,
    };
    Some(helper(&words.collect::<Vec<_>>()))
}

/// Guesses whether the command patches processes, which may be waiting for this CPU. A false match,
/// such as a file named `apply`, is harmless.
fn means_patching() -> bool {
    std::env::args_os().skip(1).any(|word| ["apply", "toggle", "revert"].iter().any(|name| word == *name))
}
