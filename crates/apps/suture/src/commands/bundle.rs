//! `suture bundle create|show|verify|diff`, and `suture inspect` for bundles.

mod create;
mod diff;
mod show;
mod verify;

use std::path::Path;

use suture_bundle::{Bundle, Contents};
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

/// Parses a bundle and its contents. Another kind of file is a usage error, and an invalid bundle
/// is a refusal.
pub(super) fn open<'a>(path: &Path, bytes: &'a [u8]) -> Result<(Bundle<'a>, Contents<'a>), Failure> {
    let bundle = Bundle::read(bytes).map_err(|error| {
        let failure = if error.is_foreign() {
            Failure::usage(format!("`{}` is not a bundle that can be used", path.display()))
        } else {
            refused(path)
        };
        failure.why(&error).help(error.help())
    })?;
    let contents = Contents::read(&bundle).map_err(|error| refused(path).why(&error).help(error.help()))?;
    Ok((bundle, contents))
}

/// Refuses a bundle that fails the structural checks of `bundle verify`. Signatures are not
/// checked.
pub(super) fn require_sound(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let (_, contents) = open(path, bytes)?;
    match verify::dossier_fault(&contents) {
        None => Ok(()),
        Some(fault) => Err(refused(path)
            .why(&fault)
            .help("complete the dossier, and make the bundle again with `suture bundle create`")),
    }
}

fn refused(path: &Path) -> Failure {
    Failure::refused(format!("the bundle `{}` is refused", path.display()))
}

/// Refuses a full update in a command that works on deltas.
pub(super) fn require_deltas(path: &Path, contents: &Contents<'_>, help: &str) -> Result<(), Failure> {
    let refused =
        || Failure::usage(format!("`{}` is a full update, and has no delta", path.display())).help(help);
    contents.update.as_ref().map_or(Ok(()), |_| Err(refused()))
}
