//! A suspended coroutine of Kotlin is a frame on the heap. It resumes in the new code, with the state number that the old code gave it.

use suture_classfile::opcode::{GETFIELD, PUTFIELD};
use suture_classfile::{Method, shown};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::names;
use crate::versions::Versions;

const DEBUG_METADATA: &str = "Lkotlin/coroutines/jvm/internal/DebugMetadata;(";
const CONTINUATION: &str = "Lkotlin/coroutines/Continuation;";

/// An annotation without the line numbers of a coroutine. The count of its states and its saved variables stay.
pub(crate) fn without_lines(annotation: &str) -> String {
    let shortened = || {
        let (head, rest) = annotation.strip_prefix(DEBUG_METADATA)?.split_once("l=[")?;
        let (lines, tail) = rest.split_once(']')?;
        Some(format!("{DEBUG_METADATA}{head}{}{tail}", lines.split_terminator(',').count()))
    };
    shortened().unwrap_or_else(|| annotation.to_owned())
}

pub(crate) fn check(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    let is_state = |name: &String| {
        versions
            .old
            .get(name)
            .is_some_and(|class| class.annotations.iter().any(|text| text.starts_with(DEBUG_METADATA)))
    };
    for (old, new) in versions.changed_pairs() {
        for before in &old.methods {
            let after =
                new.method(&before.name, &before.descriptor).filter(|after| after.code != before.code);
            let mut uses = after.and(before.code.as_ref()).into_iter().flat_map(names::uses);
            let label = uses
                .find(|(opcode, used)| *opcode == GETFIELD && used.name == "label" && is_state(&used.owner));
            let (Some(after), Some((_, label))) = (after, label) else { continue };
            let suspensions = |method: &Method| {
                let all = method.code.iter().flat_map(names::uses).filter(|(opcode, used)| {
                    *opcode == PUTFIELD && used.owner == label.owner
                        || used.descriptor.contains(CONTINUATION)
                        || used.owner.starts_with("kotlin/jvm/functions/")
                });
                all.map(|(_, used)| used.clone()).collect::<Vec<_>>()
            };
            let (symbol, class) = (names::member(&old.name, &before.name), shown(&label.owner));
            if suspensions(before) == suspensions(after) {
                findings.expose_if(
                    vec![Fact::Objects(class)],
                    &symbol,
                    "has coroutines that began in the old code",
                );
            } else {
                let why = "would resume a suspended coroutine at the wrong place";
                // Even if the JVM has none yet, a revert would meet those of the new code.
                findings.refuse_if(Vec::new(), &symbol, why);
            }
        }
    }
}
