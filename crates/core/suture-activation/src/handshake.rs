//! The offer that a node makes to a peer, and the versions that two offers have in common.

use core::fmt;

use crate::encoding::{self, Bytes, Field, Kind};
use crate::error::Error;
use crate::limits::OFFER_BYTES_MAX;
use crate::names::{ChainId, Feature, MemberId};
use crate::rules::Rules;
use crate::support::{Support, Version, Versions};

const KIND: Kind = Kind(b'O', "an offer");

/// The symbols of the functions that tell an agreed version contain this text, in Rust and in C.
pub const NEGOTIATION_SYMBOL: &str = "suture_activation_negotiate";

/// Random bytes that the host draws for one handshake, and never uses again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Nonce(pub [u8; 16]);

/// What a node supports, demands and has active. [`Node::offer`](crate::Node::offer) makes one.
///
/// Each side sends a fresh [`Nonce`], and answers the other's with its offer. The host signs the offer,
/// or sends it through an authenticated connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Offer {
    pub(crate) chain: ChainId,
    pub(crate) sender: MemberId,
    pub(crate) answers: Nonce,
    pub(crate) support: Support,
    pub(crate) floors: Versions,
    pub(crate) rules: Rules,
}

impl Offer {
    /// The versions that the sender's code has.
    pub fn support(&self) -> &Support {
        &self.support
    }

    /// The versions that the sender says are active. One peer's word activates nothing.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The bytes to send.
    pub fn encode(&self) -> Bytes<OFFER_BYTES_MAX> {
        Bytes::of(KIND, |writer| {
            self.chain.write(writer);
            self.sender.write(writer);
            writer.raw(&self.answers.0);
            self.support.write(writer);
            writer.list(&self.floors);
            self.rules.write(writer);
        })
    }

    /// Reads an offer from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        encoding::read(KIND, bytes, |reader| {
            Ok(Self {
                chain: ChainId::read(reader)?,
                sender: MemberId::read(reader)?,
                answers: Nonce(reader.raw(size_of::<Nonce>())?.try_into().map_err(|_| Error::Damaged)?),
                support: Support::read(reader)?,
                floors: reader.list("floors")?,
                rules: Rules::read(reader)?,
            })
        })
    }

    /// Finds the highest common version of each feature. Both sides get the same versions.
    ///
    /// `self` is this node's offer. `peer` is the authenticated sender of `theirs`, and `sent` is the nonce
    /// that this node sent to it.
    pub fn negotiate(&self, theirs: &Self, peer: MemberId, sent: Nonce) -> Result<Agreement, Rejection> {
        if theirs.chain != self.chain {
            return Err(Rejection::OtherChain(theirs.chain));
        }
        if theirs.answers != sent {
            return Err(Rejection::Replayed);
        }
        if theirs.sender != peer || peer == self.sender {
            return Err(Rejection::OtherSender);
        }
        for floor in self.floors.iter().chain(theirs.floors.iter()) {
            if !floor.is_met_by(&theirs.support) {
                return Err(Rejection::PeerBelowFloor(floor.feature, floor.version));
            }
            if !floor.is_met_by(&self.support) {
                return Err(Rejection::SelfBelowFloor(floor.feature, floor.version));
            }
        }
        let mut agreed = Versions::new();
        for (feature, own) in self.support.iter() {
            let Some(other) = theirs.support.versions(feature) else { continue };
            let version = *own.end().min(other.end());
            if !own.contains(&version) || !other.contains(&version) {
                return Err(Rejection::NoCommonVersion(feature));
            }
            agreed.put(Version { feature, version });
        }
        Ok(Agreement(agreed))
    }
}

/// The versions to use on one connection. A rule of the replicated state follows [`Rules`] instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Agreement(Versions);

/// The highest version of `feature` that both sides have, or `None` if one side lacks the feature.
#[inline(never)]
pub fn suture_activation_negotiated(agreement: &Agreement, feature: Feature) -> Option<u32> {
    agreement.0.get(&feature).map(|agreed| agreed.version)
}

/// Why a handshake fails. The host closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rejection {
    /// The peer belongs to this other chain.
    OtherChain(ChainId),
    /// The offer answers another nonce.
    Replayed,
    /// The offer is not the peer's own, or the peer is this node.
    OtherSender,
    /// The peer's code is below this floor.
    PeerBelowFloor(Feature, u32),
    /// This node's code is below this floor.
    SelfBelowFloor(Feature, u32),
    /// Both sides have the feature, but no version in common.
    NoCommonVersion(Feature),
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherChain(chain) => {
                write!(f, "the peer belongs to the chain \"{chain}\": check its address")
            }
            Self::Replayed => f.write_str("the offer is a replay from another handshake: connect again"),
            Self::OtherSender => f.write_str(
                "the offer is this node's own or a third member's: check the peer's address and id",
            ),
            Self::PeerBelowFloor(feature, floor) => {
                write!(
                    f,
                    "the peer is below the floor, version {floor} of {feature}: patch or upgrade the peer"
                )
            }
            Self::SelfBelowFloor(feature, floor) => {
                write!(f, "this node is below the floor, version {floor} of {feature}: patch or upgrade it")
            }
            Self::NoCommonVersion(feature) => {
                write!(
                    f,
                    "this node and the peer have no version of {feature} in common: upgrade the older one"
                )
            }
        }
    }
}

impl core::error::Error for Rejection {}
