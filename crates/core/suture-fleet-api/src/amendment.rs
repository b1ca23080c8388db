//! Changes of a trust root that two of its commanders have signed. The server only passes them on.

use std::collections::BTreeSet;

use jiff::Timestamp;
use suture_trust::{KeyId, Role, TrustRoot};

use crate::act::{Act, Amendment, Command, digest};

/// How many people must sign one.
pub const SIGNERS: usize = 2;

/// The amendments for the trust root with this text, each with the commanders who have signed it.
pub fn signed<'a>(
    text: &str,
    fleet: &str,
    acts: &'a [Act],
    now: Timestamp,
) -> Vec<(&'a Amendment, BTreeSet<String>)> {
    let (parent, mut all) = (digest(text.as_bytes()), Vec::<(&Amendment, BTreeSet<String>)>::new());
    let Ok(root) = TrustRoot::parse(text) else { return all };
    for act in acts {
        if let Command::Amend(amendment) = &act.command
            && amendment.parent == parent
            && let Some(name) = commander(&root, fleet, act, now)
        {
            match all.iter_mut().find(|(known, _)| *known == amendment) {
                Some((_, names)) => _ = names.insert(name),
                None => all.push((amendment, [name].into())),
            }
            // A machine that reads them later must take the one that was complete first.
            if all.iter().any(|(own, names)| names.len() >= SIGNERS && own.applied_to(text).is_some()) {
                break;
            }
        }
    }
    all
}

/// The text of a trust root after all amendments that count.
pub fn amended(text: &str, fleet: &str, acts: &[Act], now: Timestamp) -> String {
    let next = |text: &String| {
        let mut complete =
            signed(text, fleet, acts, now).into_iter().filter(|(_, names)| names.len() >= SIGNERS);
        complete.find_map(|(amendment, _)| amendment.applied_to(text))
    };
    std::iter::successors(Some(text.to_owned()), next).last().unwrap_or_default()
}

impl Amendment {
    fn applied_to(&self, text: &str) -> Option<String> {
        Some([text, &self.text].concat()).filter(|new| new != text && TrustRoot::parse(new).is_ok())
    }
}

fn commander(root: &TrustRoot, fleet: &str, act: &Act, now: Timestamp) -> Option<String> {
    let signature = act.signature.as_ref()?;
    let (owner, key) = root.key(&KeyId::from(signature.key.clone()))?;
    let is_genuine =
        key.key.verifies(&act.signed_bytes(fleet, signature.expires), &hex::decode(&signature.value).ok()?);
    let counts = key.holds(now) && owner.left.is_none() && owner.roles.contains(&Role::Commander);
    (is_genuine && counts).then(|| owner.name.clone())
}
