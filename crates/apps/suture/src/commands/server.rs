//! `suture server`.

use suture_host::Failure;

use crate::args::server::{ServerArgs, ServerCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &ServerArgs, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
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
