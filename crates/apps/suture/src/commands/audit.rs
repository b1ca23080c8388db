//! `suture audit …`: dispatches the subcommands, and reads the inputs that they share.

mod consistency;
mod export;
mod fleet;
mod init;
mod prove;
mod receive;
mod show;
mod unrecorded;
pub(super) mod verify;
mod witness;

use std::path::PathBuf;

use suture_audit_store::Reader;
use suture_host::Failure;
use suture_host::audit::record::{directory_of_environment, unusable};

use crate::args::audit::{AuditArgs, AuditCommand, LogArgs};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &AuditArgs, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        AuditCommand::Init(args) => init::run(args, console),
        AuditCommand::Show(args) => show::run(args, console),
        AuditCommand::Verify(args) => verify::run(args, console),
        AuditCommand::Export(args) => export::run(args, console),
        AuditCommand::Fleet(args) => fleet::run(args, console),
        AuditCommand::Prove(args) => prove::run(args, console),
        AuditCommand::Consistency(args) => consistency::run(args, console),
        AuditCommand::Witness(args) => witness::run(args, console),
        AuditCommand::Receive(args) => receive::run(args, console),
    }
}

/// The log directory from the command line, or else from `SUTURE_AUDIT_DIR`.
fn directory(named: Option<&PathBuf>) -> Result<PathBuf, Failure> {
    named.cloned().or_else(directory_of_environment).ok_or_else(|| {
        Failure::usage("no audit log is named").help("name its directory, or set SUTURE_AUDIT_DIR")
    })
}

/// The log at its newest checkpoint.
fn open(args: &LogArgs) -> Result<(PathBuf, Reader), Failure> {
    let directory = directory(args.directory.as_ref())?;
    let reader = Reader::open(&directory).map_err(|error| unusable(&directory, &error))?;
    Ok((directory, reader))
}
