//! Tells the application which members are connected, vote, and how far they are.

use async_trait::async_trait;
use malachite_app::types::PeerId;
use malachite_app::types::core::VoteType;
use malachite_engine::network::NetworkEvent;
use ractor::{Actor, ActorProcessingErr, ActorRef};

use crate::application::{Observation, Shared};
use crate::types::{Chain, Vote};

pub(crate) struct Watcher {
    pub(crate) application: Shared,
    /// The identities of the members' connections.
    pub(crate) peers: Vec<PeerId>,
}

pub(crate) fn voted(vote: &Vote) -> Observation {
    Observation::Vote {
        member: vote.voter.0,
        height: vote.height.0,
        precommit: vote.kind == VoteType::Precommit,
    }
}

impl Watcher {
    fn observation(&self, event: &NetworkEvent<Chain>) -> Option<Observation> {
        let member = |peer| self.peers.iter().position(|known| known == peer);
        match event {
            NetworkEvent::PeerConnected(peer) => member(peer).map(Observation::Connected),
            NetworkEvent::PeerDisconnected(peer) => member(peer).map(Observation::Disconnected),
            // The signature isn't verified yet, but the connection shows who sent the vote.
            NetworkEvent::Vote(peer, vote) => (member(peer)? == vote.voter.0).then(|| voted(vote)),
            NetworkEvent::Status(peer, status) => {
                Some(Observation::Tip { member: member(peer)?, height: status.tip_height.0 })
            }
            _ => None,
        }
    }
}

#[async_trait]
impl Actor for Watcher {
    type Msg = NetworkEvent<Chain>;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Self::Msg>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        event: Self::Msg,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        if let Some(observation) = self.observation(&event) {
            self.application.lock().observe(observation);
        }
        Ok(())
    }
}
