//! `suture bundle create|show|verify|diff`, and `suture inspect` for bundles.

mod create;
mod diff;
mod show;
mod verify;

use suture_host::Failure;
use suture_host::audit::Act;

use crate::args::{BundleArgs, BundleCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) use create::{PayloadFile, read_payloads};
pub(super) use show::inspect;

pub(super) fn run(args: &BundleArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        BundleCommand::Create(args) => create::run(args, act, console),
        BundleCommand::Show(args) => show::run(args, console),
        BundleCommand::Verify(args) => verify::run(args, console),
        BundleCommand::Diff(args) => diff::run(args, console),
    }
}
