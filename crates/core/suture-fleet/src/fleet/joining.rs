//! Invites machines, and lets them join and leave: one under a given name, or several in a pool.

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{BadInput, Conflict, NotFound, Unauthenticated};
use suture_fleet_api::act::{Act, Command, digest};
use suture_fleet_api::node::{BY_HOST, Peer};
use suture_fleet_api::record::Record;
use suture_rollout::{Input, Node};

use super::Fleet;
use crate::limits::{check_name, check_node, check_size, require};
use crate::nodes::Standing;
use crate::pools::{enrollment, node_name};

const POOL_COUNT_MAX: u32 = 100_000;

impl Fleet {
    /// What the node keeps has a record of its own. In a log without one, the invitation replaced everything.
    pub(super) fn invite(&mut self, acted: Record, named: &Node) -> Result<(), ApiError> {
        let node = self.nodes.completed(named);
        check_node(&node)?;
        check_size("the node", &node)?;
        self.record(acted);
        if node != *named {
            self.record(Record::Kept(node));
        }
        Ok(())
    }

    pub(super) fn invite_pool(&mut self, acted: Record, pool: &Node, count: u32) -> Result<(), ApiError> {
        check_node(pool)?;
        check_name("the name of a node of the pool", &node_name(&pool.name, &digest(b"")))?;
        require((1..=POOL_COUNT_MAX).contains(&count), || {
            BadInput.because(format!("a token can't be for {count} machines; give 1 to {POOL_COUNT_MAX}"))
        })?;
        self.record(acted);
        Ok(())
    }

    pub(super) fn revoke_pool(&mut self, acted: Record, name: &str) -> Result<(), ApiError> {
        require(self.pools.0.values().any(|pool| pool.pattern.name == name), || {
            NotFound.because(format!("there is no pool {name:?}; `suture fleet nodes` lists them"))
        })?;
        self.record(acted);
        Ok(())
    }

    /// Redeems a join token for the machine whose public key has this SHA-256.
    pub fn join(&mut self, secret: &str, key: &str) -> Result<Peer, ApiError> {
        self.join_from(secret, key, None)
    }

    /// The same for a machine that tells its host name.
    pub fn join_from(&mut self, secret: &str, key: &str, host: Option<&str>) -> Result<Peer, ApiError> {
        let token = digest(secret.as_bytes());
        let joined = if self.pools.0.contains_key(&token) {
            self.join_pool(token, key, host)
        } else {
            self.join_as(token, key)
        };
        joined.inspect_err(|error| self.refuse_unknown("join", error))
    }

    fn join_as(&mut self, token: String, key: &str) -> Result<Peer, ApiError> {
        let invitation = self.nodes.invitation(&token, key, self.now)?;
        let node = invitation.node.name.clone();
        if invitation.key.is_none() {
            self.record(Record::Joined { node: node.clone(), token: token.clone(), key: key.to_owned() });
            self.history.forget(&node);
            // A rollout that doesn't know the name ignores this.
            (0..self.rollouts.len()).for_each(|rollout| self.tell(rollout, Input::Replace(node.clone())));
            self.introduce(&node);
        }
        Ok(Peer { node, enrollment: token })
    }

    fn join_pool(&mut self, token: String, key: &str, host: Option<&str>) -> Result<Peer, ApiError> {
        let (pool, enrollment) = (&self.pools.0[&token], enrollment(&token, key));
        if self.nodes.invitations.contains_key(&enrollment) {
            // The answer to its first request was lost.
            return self.join_as(enrollment, key);
        }
        let name = pool.pattern.name.clone();
        if !pool.is_open(self.now) {
            if !pool.is_known_closed {
                self.record(Record::PoolClosed { pool: name.clone(), token });
            }
            return Err(Unauthenticated.because(format!(
                "the join token is revoked, used up or expired; make one with `suture fleet invite {name} --count N`"
            )));
        }
        let by_host = host.filter(|_| name == BY_HOST).map(|host| node_name(host, key));
        let node = by_host
            .filter(|node| check_name("a name", node).is_ok())
            .unwrap_or_else(|| node_name(&name, key));
        require(!self.nodes.by_name.contains_key(&node), || {
            Conflict.because(format!("{node} has joined with this key; remove the agent's identity.json"))
        })?;
        self.record(Record::Joined { node: node.clone(), token, key: key.to_owned() });
        self.introduce(&node);
        Ok(Peer { node, enrollment })
    }

    /// Retires a node at its own request, which may be repeated.
    ///
    /// The entry is that of `suture fleet retire`, so that earlier releases can read the log.
    pub fn leave(&mut self, peer: &Peer) -> Result<(), ApiError> {
        let node = &peer.node;
        if self.nodes.named(node).is_ok_and(|machine| machine.standing == Standing::Retired) {
            return Ok(());
        }
        require(self.nodes.of_peer(peer)?.cloned.is_none(), || {
            Conflict.because(format!("another machine reports as {node} too, and keeps the name"))
        })?;
        let act = Act {
            id: format!("leave-{:.16}", peer.enrollment),
            reason: "`suture leave` ran on it".to_owned(),
            command: Command::Retire(node.clone()),
            signature: None,
        };
        // No principal's name has a space.
        self.record(Record::Acted { by: format!("the node {node}"), role: "node".to_owned(), act });
        self.introduce(node);
        Ok(())
    }

    pub(super) fn apply_join(&mut self, name: &str, token: &str, key: &str) -> Option<()> {
        let Some(pool) = self.pools.0.get_mut(token) else { return self.nodes.enroll(token, key) };
        pool.left = pool.left.checked_sub(1)?;
        let (node, own) = (Node { name: name.to_owned(), ..pool.pattern.clone() }, enrollment(token, key));
        self.nodes.invite(&node, &own, pool.expires);
        self.nodes.enroll(&own, key)?;
        self.nodes.by_name.get_mut(name)?.pool = Some(token.to_owned());
        Some(())
    }
}
