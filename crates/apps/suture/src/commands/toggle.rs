//! `suture toggle FILE|PATCH-ID on|off`.

use std::path::Path;

use suture_authorization::Use;
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::engine::live::entries::named;
use suture_host::engine::live::operate::Goal;
use suture_host::engine::live::patch_name::PatchName;
use suture_host::trust::permission;
use suture_host::trust::trust_dir;

use super::{operate, terms};
use crate::args::{Switch, ToggleArgs};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &ToggleArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let patch = PatchName::resolve(&args.patch)?;
    if let Some(subject) = named(&patch) {
        act.on(subject);
    }
    let on = args.switch == Switch::On;
    act.flag("on", on);
    // A rollback needs no authorization.
    if on {
        require(args, &patch, console)?;
    }
    operate::run(Goal::Toggle { on }, &patch, &args.target, &args.stop, act, console)
}

/// Authorizes enabling the patch, because that makes its code run.
fn require(args: &ToggleArgs, patch: &PatchName, console: &Console) -> Result<(), Failure> {
    match patch {
        PatchName::File(patch) => {
            permission::require(patch, Path::new(&args.patch), terms(&args.trust), &Use::Activate, &|text| {
                console.note(text);
            })
        }
        PatchName::Deltas(_) | PatchName::Every => Err(Failure::usage("no patch is named")),
        PatchName::Id(_) if trust_dir::find(args.trust.trust.as_deref()).is_none() => Ok(()),
        PatchName::Id(id) => Err(Failure::refused(format!("the policy can't be asked about {id}"))
            .why("this machine has a trust root, and an id says nothing about who approved the patch")
            .help("name the file of the patch, with its statements beside it")),
    }
}
