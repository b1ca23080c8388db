//! `suture server`.

use suture_host::Failure;
use suture_text::page::clean;

use crate::args::server::{ServerArgs, ServerCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &ServerArgs, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        None if args.check => {
            suture_server::check(&args.settings)?;
            let path = args.settings.display().to_string();
            console.answer(&serde_json::json!({ "schema": 1, "settings": path }), |_| {
                format!("{} is valid; its ports, database and services were not tried\n", clean(&path))
            })?;
        }
        Some(_) if args.check => {
            return Err(Failure::usage("--check takes no command").help("leave one of them out"));
        }
        None => suture_server::run(&args.settings)?,
        Some(ServerCommand::Init { directory, trust, listen, names }) => {
            let created = suture_server::init(directory, trust, *listen, names)?;
            console.answer(&created, |_| {
                format!(
                    "Made the fleet {:.16}. Keep a backup of `{}`.\n\n\
                     Start the server:       suture server --settings {}\n\
                     Agents and operators:   --server {} --ca {}\n\
                     Key of its audit log:   {}\n",
                    created.fleet,
                    directory.display(),
                    created.settings.display(),
                    created.url,
                    created.ca.display(),
                    created.vkey
                )
            })?;
        }
    }
    Ok(Exit::Done)
}
