//! `suture channel`: the commands that maintain a channel.

mod add;
mod keys;
mod publish;
mod record;
mod remove;
mod rotate;
mod show;

use suture_host::trust::channel_failure::failure;

use suture_host::Failure;
use suture_host::audit::Act;

use crate::args::channel::{ChannelArgs, ChannelCommand};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &ChannelArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        ChannelCommand::Init(args) => rotate::init(args, act, console),
        ChannelCommand::Add(args) => add::add(args, act, console),
        ChannelCommand::Reveal(args) => add::reveal(args, act, console),
        ChannelCommand::Remove(args) => remove::run(args, act, console),
        ChannelCommand::Publish(args) => publish::publish(args, act, console),
        ChannelCommand::Refresh(args) => publish::refresh(args, act, console),
        ChannelCommand::Rotate(args) => rotate::rotate(args, act, console),
        ChannelCommand::Show(args) => show::run(args, console),
    }
}
