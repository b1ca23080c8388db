//! What a patch needs before a rollout may begin. The server and each node ask the same.

use suture_bundle::Facts;
use suture_policy::Class;

use crate::{Authorization, Patch, Use, facts};

/// Asks about the first step of a rollout. A `replicated` live patch is first installed dark.
pub fn admit<E>(patch: &Patch, ask: impl Fn(&Use) -> Result<Authorization, E>) -> Result<Authorization, E> {
    let live = ask(&Use::Run { dark: false })?;
    if live.decision.class == Class::Replicated && patch.method.is_live() {
        ask(&Use::Run { dark: true })
    } else {
        Ok(live)
    }
}

/// A payload of the strictest class that never calls the function `decision`. It would change its rule at once.
pub fn undecided<'a>(patch: &'a Patch, decision: &str) -> Option<&'a Facts> {
    let strictest = patch.facts().map(facts::class).max();
    let mut decisive = patch.payloads.iter().filter(|(_, facts)| Some(facts::class(facts)) == strictest);
    decisive.find(|(payload, _)| !payload.refers_to(decision)).map(|(_, facts)| facts)
}
