//! Signed patches on real processes: policy decisions, and credits in advisories.

mod agent;
mod built;
mod clock;
mod cloned;
mod doubtful;
mod drift;
mod embargoed;
mod fixture;
#[path = "../../../../core/suture-advisory/tests/advisory/foreign.rs"]
mod foreign;
#[path = "../bundle/forge.rs"]
mod forge;
mod gaps;
mod half_done;
mod interop;
mod jars;
mod killed;
mod log;
mod marks;
mod other_clock;
#[path = "../bundle/patch.rs"]
mod patch;
mod publishing;
mod recorded;
mod refusals;
mod refused;
mod rehearsed;
mod rehearsed_evidence;
mod rehearsed_state;
mod released;
mod reproduced;
mod revoked;
mod runbook;
mod running;
mod source;
mod stale;
mod summarised;
mod thanks;
mod together;
#[path = "../cli/transcript.rs"]
mod transcript;
#[path = "../cli/tree.rs"]
mod tree;
mod unrecorded;
mod unwritten;
mod verdicts;
mod verified;
