//! A real server, real agents and real processes: rollouts from end to end.

#[expect(dead_code, reason = "shared with other tests")]
#[path = "../governance/fixture.rs"]
mod fixture;
mod harness;
#[expect(dead_code, reason = "shared with other tests")]
#[path = "../bundle/patch.rs"]
mod patch;
mod rollouts;
#[expect(dead_code, reason = "shared with other tests")]
#[path = "../cli/transcript.rs"]
mod transcript;
