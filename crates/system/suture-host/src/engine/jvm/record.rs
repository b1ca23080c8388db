//! Lists the patches of a JVM, from the record of its agent.

use suture_jvm::{Jvm, Refusal};

use crate::engine::live::applied::{Applied, OldCode, PatchState, UNKNOWN};

pub(super) fn applied(jvm: &Jvm) -> Result<Vec<Applied>, Refusal> {
    let old_code = |code| match code {
        suture_jvm::OldCode::Frames(name, count) => {
            OldCode { function: Some(name), frames: Some(count), ..UNKNOWN }
        }
        suture_jvm::OldCode::Class(name) => OldCode { function: Some(name), other_version: true, ..UNKNOWN },
        suture_jvm::OldCode::Copy(name, jar) => {
            OldCode { function: Some(name), shaded_in: Some(jar), ..UNKNOWN }
        }
        suture_jvm::OldCode::Objects(name) => {
            OldCode { function: Some(name), earlier_objects: true, ..UNKNOWN }
        }
        suture_jvm::OldCode::Results(name, why) => {
            OldCode { function: Some(name), already_run: Some(why), ..UNKNOWN }
        }
        suture_jvm::OldCode::InLoop(name, why) => {
            OldCode { function: Some(name), already_run: Some(why), in_loop: true, ..UNKNOWN }
        }
        suture_jvm::OldCode::Unknown => UNKNOWN,
    };
    let applied = |(patch, old): (suture_jvm::Patch, Vec<_>)| Applied {
        state: match (patch.is_on, patch.was_on) {
            (true, _) => PatchState::On,
            (false, true) => PatchState::Off,
            (false, false) => PatchState::Dark,
        },
        id: patch.id,
        copies: 1,
        copies_on: patch.is_on.into(),
        unfinished: false,
        reapply: None,
        name: patch.name,
        build_id: patch.build_id,
        changed_at: patch.changed_at,
        by: patch.by,
        functions: patch.functions,
        old_code: old.into_iter().map(old_code).collect(),
    };
    Ok(jvm.patches()?.into_iter().map(applied).collect())
}
