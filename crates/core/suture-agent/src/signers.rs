//! Checks the signed acts of an activation against the node's own trust root.

use jiff::Timestamp;
use suture_fleet_api::act::{Act, Command, Steering, Terms};
use suture_fleet_api::node::Directive;
use suture_trust::{KeyId, Principal, Role, TrustRoot};

/// The people whose acts count on this node.
#[derive(Debug, Clone)]
pub struct Signers {
    /// The id of the fleet, which signatures cover.
    pub fleet: String,
    /// Principals and their keys.
    pub root: TrustRoot,
    /// The time at which their keys must be valid.
    pub now: Timestamp,
}

/// A point that a commander has signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedPoint {
    /// What they have signed.
    pub terms: Terms,
    /// Whether a second person has approved it, or why not.
    pub approval: Result<(), String>,
}

impl Signers {
    /// Checks the point of a directive for the bundle with this digest.
    ///
    /// The expiry of an act doesn't count: a node that joins late or restarts needs the same acts.
    pub fn verify(&self, bundle: &str, directive: &Directive) -> Result<SignedPoint, String> {
        let point = directive.point.ok_or("no point of activation is named yet")?;
        let terms =
            Terms { bundle: bundle.to_owned(), activation: directive.activation.clone(), at: point.at };
        let commander = self
            .signer(&directive.acts, &Steering::Arm(terms.clone()), &[Role::Commander], None)
            .map_err(|why| format!("the `arm` for {} doesn't count on this node: {why}", terms.point()))?;
        let roles = [Role::Approver, Role::Commander];
        let approval = self
            .signer(&directive.acts, &Steering::Activate(terms.clone()), &roles, Some(commander))
            .map(drop)
            .map_err(|why| format!("the `activate` for {} doesn't count on this node: {why}", terms.point()));
        Ok(SignedPoint { terms, approval })
    }

    /// Who has signed `wanted` with one of the `roles`, other than the principal who signed `first`.
    fn signer(
        &self,
        acts: &[Act],
        wanted: &Steering,
        roles: &[Role],
        first: Option<&Principal>,
    ) -> Result<&Principal, String> {
        let is_wanted =
            |act: &&Act| matches!(&act.command, Command::Steer { request, .. } if request == wanted);
        let act =
            acts.iter().find(is_wanted).ok_or("the server has sent none for this bundle and these terms")?;
        let signature = act.signature.as_ref().ok_or("it is not signed; use a key instead of a token")?;
        let message = act.signed_bytes(&self.fleet, signature.expires);
        let key = self.root.key(&KeyId::from(signature.key.clone()));
        let key = key.filter(|(principal, key)| key.holds(principal.judged_at(&message, self.now)));
        let (principal, key) = key.ok_or(
            "its key is not in the node's trust root, has expired or is revoked, or its owner has left",
        )?;
        if !hex::decode(&signature.value).is_ok_and(|value| key.key.verifies(&message, &value)) {
            return Err("its signature is not for this request and this fleet".to_owned());
        }
        if !roles.iter().any(|role| principal.roles.contains(role)) {
            let roles: Vec<_> = roles.iter().map(|role| role.as_str()).collect();
            return Err(format!("{} doesn't have the role {}", principal.name, roles.join(" or ")));
        }
        if first.is_some_and(|first| first.name == principal.name) {
            return Err(format!("{} has signed the `arm` too; it takes a second person", principal.name));
        }
        Ok(principal)
    }
}
