//! `suture agent`.

mod status;

use suture_agent::ServerOptions;
use suture_host::Failure;
use suture_node::{DEFAULT_SETTINGS, Running, SettingsFile, StateDirectory};
use suture_text::page::clean;

use crate::args::agent::{AgentArgs, AgentCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &AgentArgs, console: &Console) -> Result<Exit, Failure> {
    let state = StateDirectory(args.state.clone());
    let show = |running: Running| console.answer(&running, |look| status::text(&running, look));
    match &args.command {
        None if args.check => check(&settings_file(args), console),
        Some(_) if args.check => {
            Err(Failure::usage("--check takes no command").help("leave one of them out"))
        }
        None => suture_node::run(settings_file(args), &state),
        Some(AgentCommand::Status) => show(suture_node::status(&state)?),
        Some(AgentCommand::Retry { bundle }) => show(suture_node::retry(&state, bundle)?),
        Some(AgentCommand::Worker) => suture_node::work(|line| console.print(line)),
    }?;
    Ok(Exit::Done)
}

fn check(file: &SettingsFile, console: &Console) -> Result<(), Failure> {
    let (signals, path) = (suture_node::check_settings(file)?, file.path.display().to_string());
    console.answer(&serde_json::json!({ "schema": 1, "settings": path, "signals": signals }), |_| {
        format!("{} is valid\nsignals for gates: {}\n", clean(&path), signals.join(", "))
    })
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
