//! Offers between peers, honest and hostile.

use std::convert::Infallible;
use std::ops::RangeInclusive;

use suture_activation::{ChainId, Ledger, Node, Nonce, Offer, Rejection, Support};

use crate::group::{chain, feature};

/// The nonce that member 0 has sent, and that of member 1.
const NONCES: [Nonce; 2] = [Nonce([7; 16]), Nonce([8; 16])];

fn offer(member: usize, chain: ChainId, versions: Option<RangeInclusive<u32>>, floor: Option<u32>) -> Offer {
    let mut node = Node::new(chain, (member as u64).into());
    if let Some(floor) = floor {
        node.raise_floor(feature("wire"), floor, |_| Ok::<_, Infallible>(())).unwrap();
    }
    let support =
        versions.map_or(Support::new(), |versions| Support::new().with(feature("wire"), versions).unwrap());
    let offer = node.offer(&Ledger::<4>::new(chain, 1), &support, NONCES[1 - member]);
    Offer::decode(&offer.encode()).unwrap()
}

fn negotiate(own: &Offer, theirs: &Offer, member: usize) -> Result<Option<u32>, Rejection> {
    let agreement = own.negotiate(theirs, (1 - member as u64).into(), NONCES[member])?;
    Ok(suture_activation::suture_activation_negotiated(&agreement, feature("wire")))
}

#[test]
fn both_sides_get_the_highest_common_version() {
    for (first, second, common) in [
        (Some(1..=3), Some(2..=5), Ok(Some(3))),
        (Some(1..=1), Some(1..=u32::MAX), Ok(Some(1))),
        (Some(1..=3), None, Ok(None)),
        (Some(1..=2), Some(3..=4), Err(Rejection::NoCommonVersion(feature("wire")))),
    ] {
        let (first, second) = (offer(0, chain(), first, None), offer(1, chain(), second, None));
        assert_eq!((negotiate(&first, &second, 0), negotiate(&second, &first, 1)), (common, common));
    }
}

#[test]
fn a_build_below_the_floor_is_refused_on_both_sides() {
    let own = offer(0, chain(), Some(1..=3), Some(2));
    for versions in [None, Some(1..=1)] {
        let old = offer(1, chain(), versions, None);
        assert_eq!(negotiate(&own, &old, 0), Err(Rejection::PeerBelowFloor(feature("wire"), 2)));
        assert_eq!(negotiate(&old, &own, 1), Err(Rejection::SelfBelowFloor(feature("wire"), 2)));
    }
    assert_eq!(negotiate(&own, &offer(1, chain(), Some(1..=2), None), 0), Ok(Some(2)));
}

#[test]
fn a_peer_of_another_chain_is_refused() {
    let theirs = offer(1, ChainId::new(b"main\n").unwrap(), None, None);
    let rejection = negotiate(&offer(0, chain(), None, None), &theirs, 0).unwrap_err();
    assert_eq!(rejection.to_string(), r#"the peer belongs to the chain "main\n": check its address"#);
}

#[test]
fn a_replayed_relayed_or_reflected_offer_is_refused() {
    let (own, theirs) = (offer(0, chain(), None, None), offer(1, chain(), None, None));
    assert_eq!(own.negotiate(&theirs, 1.into(), Nonce([9; 16])), Err(Rejection::Replayed));
    assert_eq!(own.negotiate(&theirs, 2.into(), NONCES[0]), Err(Rejection::OtherSender));
    assert_eq!(own.negotiate(&own, 0.into(), NONCES[1]), Err(Rejection::OtherSender));
}

/// The error for an offer whose list of features is `features`.
fn refusal(features: &[u8]) -> String {
    let bytes = [b"SUAO\x01\x04test\x01p", &[7; 16][..], features, &[0; 6]].concat();
    Offer::decode(&bytes).unwrap_err().to_string()
}

#[test]
fn version_two_to_the_64_is_refused() {
    let huge = [b"\x01\x04wire\x01", &[0x80; 9][..], b"\x02"].concat();
    assert_eq!(refusal(&huge), "the version is too large: it must be at most 4294967295");
    assert_eq!(refusal(b"\x01\x04wire\x01\x80\x80\x80\x80\x10"), refusal(&huge));
}

#[test]
fn thousands_of_features_are_refused() {
    let features = (0..5000).flat_map(|number| format!("\x05f{number:04}\x01\x01").into_bytes());
    let list: Vec<u8> = [0x88, 0x27].into_iter().chain(features).collect();
    assert_eq!(refusal(&list), "5000 features are too many: the limit is 32");
}

#[test]
fn senseless_features_are_refused() {
    assert_eq!(refusal(b"\x01\x01a\x02\x01"), "the lowest version must be at most the highest version");
    assert_eq!(
        refusal(b"\x02\x01a\x01\x01\x01a\x02\x02"),
        "the features must be sorted, and each listed once"
    );
    assert_eq!(refusal(b"\x01\x01a\x81\x00\x01"), "the version must be in its shortest encoding");
    assert_eq!(
        refusal(b"\x01\x01\x1b\x01\x01"),
        "the feature must be 1 to 32 characters of a-z, 0-9, _ and -"
    );
}
