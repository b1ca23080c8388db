//! `suture revert [FILE|PATCH-ID]`.

use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::engine::live::entries::named;
use suture_host::engine::live::operate::Goal;
use suture_host::engine::live::patch_name::PatchName;

use super::operate;
use crate::args::RevertArgs;
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &RevertArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let patch = args.patch.as_deref().map_or(Ok(PatchName::Every), PatchName::resolve)?;
    if let Some(subject) = named(&patch) {
        act.on(subject);
    }
    operate::run(Goal::Revert, &patch, &args.target, &args.stop, act, console)
}
