//! `suture apply FILE`.

use suture_authorization::Use;
use suture_delta::probes;
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::engine::live::entries::subject;
use suture_host::engine::live::operate::{Goal, OperationRequest};
use suture_host::engine::live::patch_name::{Part, PatchName};
use suture_host::trust::permission;

use super::{operate, terms};
use crate::args::ApplyArgs;
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(args: &ApplyArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let (mut patches, wanted) = (Vec::new(), Use::Run { dark: args.dark });
    for file in [&args.file].into_iter().chain(&args.more) {
        let patch = permission::read_patch(file)?;
        act.on(subject(&patch));
        act.flag("dark", args.dark);
        if patch.is_bundle && !args.more.is_empty() {
            return Err(Failure::usage(format!(
                "`{}` is a bundle, and other files are named too",
                file.display()
            ))
            .help("apply a bundle by itself"));
        }
        permission::require(&patch, file, terms(&args.trust), &wanted, &|text| console.note(text))?;
        patches.push(patch);
    }
    let patch = <[_; 1]>::try_from(patches)
        .map_or_else(PatchName::Deltas, |[patch]| PatchName::File(Box::new(patch)));
    let request = OperationRequest {
        goal: Goal::Apply { dark: args.dark },
        replace: args.replace,
        beside: &[],
        awaits_point: false,
    };
    let exit = operate::run(request, &patch, &args.target, &args.stop, act, console)?;
    if exit == Exit::Done {
        warn_of_probes(&patch, console);
    }
    Ok(exit)
}

/// Warns about functions on which probes must not be set while the patch is applied.
fn warn_of_probes(patch: &PatchName, console: &Console) {
    for part in patch.parts() {
        if let Part::Delta(delta, _) = part
            && let Some(warning) = probes::closed_to_probes(&delta.meta)
        {
            console.note(&warning);
        }
    }
}
