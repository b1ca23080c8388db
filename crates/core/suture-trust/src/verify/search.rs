//! Limits the key search for signatures whose key id is missing or unknown.
//!
//! The result must not depend on input order, and long untrusted lines must not starve short ones.
//! The search is therefore planned up front, cheapest signatures first. Signatures that name an
//! unknown OpenSSH fingerprint come last.

use crate::envelope::{Envelope, EnvelopeSignature, IN_TOTO};
use crate::root::TrustRoot;

/// The cost of one signature check, in equivalent bytes hashed.
const SIGNATURE_COST: usize = 25_000;
/// The total budget of the search: about one second.
const SEARCH_COST_MAX: usize = 20_000 * SIGNATURE_COST;

/// Selects the signatures for which all keys are tried.
#[derive(Debug)]
pub(super) struct Search {
    /// Maximum cost of a signature without a fingerprint.
    cost_max: usize,
    /// Whether signatures with an unknown fingerprint are tried too.
    tries_untrusted: bool,
}

impl Search {
    /// Plans the search over all received envelopes.
    pub(super) fn plan(root: &TrustRoot, envelopes: &[&Envelope]) -> Self {
        let (mut untrusted, mut unnamed) = (0_usize, Vec::new());
        for envelope in envelopes {
            if envelope.payload_type != IN_TOTO {
                continue;
            }
            let pae_len = envelope.pae().len();
            let unknown = envelope.signatures.iter().filter(|signature| root.key(&signature.key).is_none());
            for signature in unknown {
                let cost = cost(root, pae_len);
                if signature.key.is_fingerprint() {
                    untrusted = untrusted.saturating_add(cost);
                } else {
                    unnamed.push(cost);
                }
            }
        }
        unnamed.sort_unstable();
        let (mut spent, mut cost_max) = (0_usize, 0);
        // Signatures of equal cost are tried together or not at all.
        for same in unnamed.chunk_by(|one, other| one == other) {
            let more = same.iter().copied().fold(spent, usize::saturating_add);
            if more > SEARCH_COST_MAX {
                return Self { cost_max, tries_untrusted: false };
            }
            (spent, cost_max) = (more, same[0]);
        }
        Self { cost_max, tries_untrusted: spent.saturating_add(untrusted) <= SEARCH_COST_MAX }
    }

    /// Whether all keys are tried for this signature, which names none of the root.
    pub(super) fn tries(&self, root: &TrustRoot, pae: &[u8], signature: &EnvelopeSignature) -> bool {
        if signature.key.is_fingerprint() {
            self.tries_untrusted
        } else {
            cost(root, pae.len()) <= self.cost_max
        }
    }
}

fn cost(root: &TrustRoot, pae_len: usize) -> usize {
    root.keys().len().saturating_mul(pae_len.saturating_add(SIGNATURE_COST))
}
