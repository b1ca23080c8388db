//! Finds the state of a process that a fix misses or misreads, and the facts by which a JVM shows that state.
//!
//! ```text
//!  program ─► flow ─► effects ─► results, new_fields ─► conditions of the delta
//! ```

mod callbacks;
mod callers;
mod conditions;
mod copies;
mod counts;
mod effects;
mod flow;
mod holders;
mod idioms;
mod new_fields;
mod null_fields;
mod origins;
mod products;
mod program;
mod results;
mod rounds;
mod writes;

use suture_classfile::access::{FINAL, STATIC};
use suture_classfile::opcode::{GETSTATIC, INVOKEVIRTUAL};
use suture_classfile::{Class, Field};

pub use self::callers::ChangedResults;
pub(crate) use self::callers::SECTION;
use self::effects::Analysis;
pub(crate) use self::idioms::is_logging;
use self::program::Program;
use crate::caches::Hook;
use crate::fields::Starts;
use crate::findings::Findings;
use crate::names::{self, INITIALISER};
use crate::versions::Versions;

/// Returns the section [`SECTION`], and marks the hooks that the fix needs.
pub(crate) fn check(
    versions: &Versions<'_>,
    starts: &Starts,
    hooks: &mut [Hook],
    findings: &mut Findings<'_>,
) -> Vec<u8> {
    let program = Program::of(versions);
    new_fields::check(&Analysis::new(&program), starts, findings);
    counts::check(&program, findings);
    copies::check(&program, findings);
    let mut analysis = Analysis::new(&program);
    let search = results::check(&mut analysis, hooks, findings);
    callers::section(&analysis, &search, findings)
}

/// Whether the objects of a type may have content that changes.
pub(crate) fn is_container(descriptor: &str) -> bool {
    let constant = ["Ljava/lang/String;", "Ljava/util/regex/Pattern;", "Ljava/nio/charset/Charset;"];
    descriptor.len() > 1 && !constant.contains(&descriptor) && !descriptor.ends_with("Logger;")
}

/// Whether a field is static, and these classes may change it or its content after the initialiser has run.
pub(crate) fn is_variable(class: &Class, field: &Field, users: &[Class]) -> bool {
    let mut methods = users.iter().flat_map(|user| &user.methods).filter(|method| method.name != INITIALISER);
    let is_modified = methods.any(|method| {
        let used: Vec<_> = method.code.iter().flat_map(names::uses).collect();
        let stores_element =
            method.code.iter().flat_map(|code| &code.instructions).any(idioms::is_array_store);
        used.iter()
            .any(|(opcode, used)| *opcode == GETSTATIC && used.owner == class.name && used.name == field.name)
            && (stores_element && field.descriptor.starts_with('[')
                || used.iter().any(|(opcode, used)| {
                    *opcode >= INVOKEVIRTUAL
                        && used.name != names::CONSTRUCTOR
                        && field.descriptor == format!("L{};", used.owner)
                        && idioms::changed_argument(*opcode, used).is_some()
                }))
    });
    field.access & STATIC != 0 && (field.access & FINAL == 0 || is_modified)
}
