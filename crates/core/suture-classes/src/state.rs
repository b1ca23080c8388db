//! Finds the state of a process that a fix misses or misreads, and the facts by which a JVM shows that state.
//!
//! ```text
//!  program ─► flow ─► effects ─► results, new_fields ─► conditions of the delta
//! ```

mod effects;
mod flow;
mod idioms;
mod new_fields;
mod null_fields;
mod program;
mod results;

use self::effects::Analysis;
pub(crate) use self::idioms::is_logging;
use self::program::Program;
use crate::fields::Starts;
use crate::findings::Findings;
use crate::versions::Versions;

pub(crate) fn check(versions: &Versions<'_>, starts: &Starts, findings: &mut Findings<'_>) {
    let program = Program::of(versions);
    new_fields::check(&Analysis::new(&program), starts, findings);
    results::check(Analysis::new(&program), findings);
}
