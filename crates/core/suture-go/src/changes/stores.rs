//! Lists the constants that a patch puts into variables of the old build. They outlast the patch.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use suture_delta::go::Stores;
use suture_flow::{Change, Keeper, Program as _, reach};

use super::edits::Edits;
use super::repairs;
use crate::analysis::{Input, Output, Sink};
use crate::link_map::Id;

/// A variable that a hook for the revert uses is left out.
pub(super) fn find(edits: &Edits<'_, '_>, [_, _, reverts @ ..]: [Option<Id>; 4]) -> Stores {
    let (new, mut all) = (&edits.sides[1], Stores::default());
    let is_own = |id: &Id| !new.is_library(*id);
    let restored = reach(reverts.into_iter().flatten(), usize::MAX, |id| {
        new.targets(id).filter(move |target| new.is_function(id) && is_own(target))
    });
    let lasts = |id: &Id| {
        new.is_variable(*id) && is_own(id) && edits.pairs.old_of(*id).is_some() && !restored.contains(id)
    };
    for edit in &edits.all {
        for function in edits.parts(1, edit.ids[1]).into_iter().filter(is_own) {
            let of_part = (function != edit.ids[1]).then(|| new.outputs(function));
            let outputs = of_part.as_ref().unwrap_or(&edit.outputs[1]).iter();
            for output in outputs.filter(|own| stores_constant(own) && !own.is_among(&edit.outputs[0])) {
                for keeper in new.keepers(function, &[(output, Change::Computed)]) {
                    if let Keeper::Variable(id) = keeper
                        && lasts(&id)
                    {
                        all.constants
                            .entry(new.name(id).to_owned())
                            .or_default()
                            .insert(digest(&output.inputs));
                    }
                }
            }
        }
    }
    let used = edits.hooked.iter().filter(|name| new.program.find(name, false).is_some_and(|id| lasts(&id)));
    all.by_hooks = used.filter(|name| repairs::changes(edits, name)).map(|name| (*name).to_owned()).collect();
    all
}

fn stores_constant(output: &Output<'_>) -> bool {
    matches!(output.sink, Sink::Variable(_) | Sink::Field(_)) && output.is_constant()
}

fn digest(inputs: &BTreeSet<Input<'_>>) -> String {
    let mut digest = Sha256::new();
    for input in inputs {
        match input {
            Input::Number(number) => digest.update(number.to_le_bytes()),
            Input::Data(bytes) => digest.update(bytes),
            _ => {}
        }
    }
    hex::encode(&digest.finalize()[..8])
}
