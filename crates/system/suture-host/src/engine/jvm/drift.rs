//! Compares the patched classes of a JVM with their deltas. Its other classes are those of its jars, unless it has another agent.

use suture_jvm::{Jvm, OldCode};

use crate::engine::live::audit::Deltas;
use crate::engine::live::findings::Findings;

pub(super) fn compare(pid: i32, known: &Deltas, found: &mut Findings) {
    let Some(jvm) = Jvm::of(pid) else { return };
    found
        .unchecked
        .extend(jvm.other_agents().iter().map(|agent| format!("the agent {agent} may have changed classes")));
    match jvm.read_back() {
        Ok(extended) => found
            .unchecked
            .extend(extended.iter().map(|class| format!("{class} has its patch, and code of another agent"))),
        Err(refusal) => found.unchecked.push(format!("its classes can't be read: {}", refusal.why)),
    }
    let Ok(patches) = jvm.patches() else {
        return found.drift.push("its record of patched classes can't be read".to_owned());
    };
    for (patch, old_code) in patches {
        found.drift.extend(match known.get(&patch.id) {
            Some(delta) => jvm.difference(&patch, delta),
            None => Some(format!(
                "it has the patch {:.16} of {}, which is in no bundle of the node",
                patch.id, patch.name
            )),
        });
        for code in old_code {
            if let OldCode::Class(class) = code {
                found.drift.push(format!("a loader has {class} without the patch {:.16}", patch.id));
            }
        }
    }
}
