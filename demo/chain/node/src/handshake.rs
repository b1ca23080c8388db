//! Agrees with each peer on the versions of their messages, and again when a patch changes them.

use borsh::{BorshDeserialize, BorshSerialize};
use suture_activation::{Agreement, Nonce, Offer};

use crate::block::member_id;

/// Makes this validator's offer for a nonce, from the code that runs now.
pub(crate) type Offering<'a> = &'a dyn Fn(Nonce) -> Offer;

/// All validators get the same greeting, so each list has a place for each member.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Greeting {
    /// A nonce asks that member for its offer.
    nonces: Vec<Option<[u8; 16]>>,
    offers: Vec<Option<Vec<u8>>>,
}

/// The handshake on one connection.
struct Peer {
    sent: Nonce,
    received: Option<Nonce>,
    /// The last offer that it was sent.
    told: Option<Offer>,
    theirs: Option<Offer>,
}

pub(crate) struct Handshakes {
    own: usize,
    /// By member, while it is connected.
    peers: Vec<Option<Peer>>,
}

impl Handshakes {
    pub(crate) fn new(own: usize, members: usize) -> Self {
        Self { own, peers: (0..members).map(|_| None).collect() }
    }

    pub(crate) fn begin(&mut self, member: usize) {
        let mut sent = Nonce([0; 16]);
        getrandom::fill(&mut sent.0).expect("the kernel has random bytes");
        self.peers[member] = Some(Peer { sent, received: None, told: None, theirs: None });
    }

    pub(crate) fn end(&mut self, member: usize) {
        self.peers[member] = None;
    }

    /// The versions for a member, or why there are none. It is computed anew, as a patch may have come or gone.
    pub(crate) fn agreement(&self, member: usize, offer: Offering<'_>) -> Result<Agreement, String> {
        let peer = self.peers[member].as_ref().ok_or("it is not connected")?;
        let theirs = peer.theirs.as_ref().ok_or("it has made no offer")?;
        offer(peer.sent).negotiate(theirs, member_id(member), peer.sent).map_err(|why| why.to_string())
    }

    /// For each connected member, what it has agreed to.
    pub(crate) fn agreements(&self, offer: Offering<'_>) -> Vec<Option<Agreement>> {
        let connected = (0..self.peers.len()).filter(|member| self.peers[*member].is_some());
        connected.map(|member| self.agreement(member, offer).ok()).collect()
    }

    /// Asks each peer without an agreement, and tells each one whose offer is due or has changed.
    pub(crate) fn greet(&mut self, offer: Offering<'_>) -> Option<Greeting> {
        let ask = |(member, peer): (usize, &Option<Peer>)| {
            let nonce = peer.as_ref()?.sent.0;
            self.agreement(member, offer).is_err().then_some(nonce)
        };
        let nonces: Vec<_> = self.peers.iter().enumerate().map(ask).collect();
        let tell = |peer: &mut Option<Peer>| {
            let peer = peer.as_mut()?;
            let own = offer(peer.received?);
            (peer.told.replace(own) != Some(own)).then(|| own.encode().to_vec())
        };
        let offers: Vec<_> = self.peers.iter_mut().map(tell).collect();
        let has_news = nonces.iter().any(Option::is_some) || offers.iter().any(Option::is_some);
        has_news.then_some(Greeting { nonces, offers })
    }

    /// Takes the greeting of a member. Returns why its offer is refused.
    pub(crate) fn take(&mut self, member: usize, message: &[u8], offer: Offering<'_>) -> Result<(), String> {
        let greeting: Greeting = borsh::from_slice(message).map_err(|_| "its greeting is malformed")?;
        let Some(peer) = &mut self.peers[member] else { return Ok(()) };
        // Planted flaw: the lists may be shorter than the group. `greeting-length.patch` fixes it.
        let (nonce, theirs) = (greeting.nonces[self.own], &greeting.offers[self.own]);
        if let Some(nonce) = nonce.map(Nonce) {
            // With another nonce it has restarted, perhaps with other code.
            if peer.received.replace(nonce).is_some_and(|earlier| earlier != nonce) {
                peer.theirs = None;
            }
            peer.told = None;
        }
        let Some(theirs) = theirs else { return Ok(()) };
        peer.theirs = None;
        peer.theirs = Some(Offer::decode(theirs).map_err(|error| error.to_string())?);
        self.agreement(member, offer).map(drop)
    }
}
