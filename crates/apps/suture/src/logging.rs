//! Logs go to stderr: warnings by default, more with each `-v`, exactly what `SUTURE_LOG` says if
//! it is set.

use std::io::{self, IsTerminal as _};

use tracing_subscriber::EnvFilter;

use crate::args::{Arguments, Command};

const VARIABLE: &str = "SUTURE_LOG";

/// Starts logging. The server has no other output, so it says more, and in JSON with `--json`.
pub(crate) fn start(arguments: &Arguments) {
    let (verbose, is_server) = (arguments.verbose, matches!(arguments.command, Command::Server(_)));
    let level = match verbose {
        0 if is_server => "warn,suture_server=info",
        0 => "warn",
        1 => "info",
        2 => "debug",
        _ => "trace",
    };
    let filter = EnvFilter::try_from_env(VARIABLE).unwrap_or_else(|_| EnvFilter::new(level));
    let logger = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_ansi(io::stderr().is_terminal())
        .with_target(verbose > 1);
    if is_server && arguments.json { logger.json().flatten_event(true).init() } else { logger.init() }
}
