//! `suture agent`.

use suture_agent::ServerOptions;
use suture_host::Failure;

use crate::agent::{self, SettingsFile, StateDirectory};
use crate::args::agent::{AgentArgs, AgentCommand, DEFAULT_SETTINGS};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &AgentArgs, console: &Console) -> Result<Exit, Failure> {
    let state = StateDirectory(args.state.clone());
    match &args.command {
        None if args.check => agent::check_settings(&settings_file(args), console),
        Some(_) if args.check => {
            Err(Failure::usage("--check takes no command").help("leave one of them out"))
        }
        None => agent::run(settings_file(args), &state),
        Some(AgentCommand::Status) => agent::status(&state, console),
        Some(AgentCommand::Retry { bundle }) => agent::retry(&state, bundle, console),
        Some(AgentCommand::Worker) => agent::work(console),
    }
}

fn settings_file(args: &AgentArgs) -> SettingsFile {
    SettingsFile {
        path: args.settings.clone(),
        is_optional: !args.server.is_empty() && args.settings.as_os_str() == DEFAULT_SETTINGS,
        options: ServerOptions {
            urls: args.server.clone(),
            ca: args.ca.clone(),
            token_file: args.token_file.clone(),
        },
    }
}
