//! `suture key`: creates keys, and shows their fingerprints and whether they are trusted.

mod new;
mod show;

use suture_host::Failure;
use suture_host::audit::Act;

use crate::args::{KeyArgs, KeyCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &KeyArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        KeyCommand::New(args) => new::run(args, act, console),
        KeyCommand::Show(args) => show::run(args, console),
    }
}
