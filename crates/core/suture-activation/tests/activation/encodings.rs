//! Lines and binary records.

use std::convert::Infallible;

use suture_activation::{
    CALLED_OFF_MAX, ChainId, Error, FEATURES_MAX, LINE_MAX, Ledger, MEMBERS_MAX, Member, MemberId, Node,
    Nonce, OPEN_POINTS_MAX, Offer, Position, Refusal, Reply, Request, Rules, Signal, Stance, Support, Terms,
    Unit,
};

use crate::group::{Group, chain, feature, signals, snapshot, terms};

#[test]
fn the_lines_are_those_of_the_manual() {
    let Group { mut nodes, ledger, support, .. } = Group::new(&[1]);
    for (request, reply) in [
        ("status rule 1 height\n", "standing unarmed none 1 supported"),
        ("arm rule 1 height 500 95 100\r\n", "standing armed 500 1 supported"),
        ("commit rule 1 height 500 95 100", "standing committed 500 1 supported"),
        ("call-off rule 9 time 500 95 100", "standing unarmed 500 0 unsupported"),
        (
            "arm rule 1 height 1 95 0",
            "refused past 1 1: the point 1 is in the past, because the node is at 1: choose a later point",
        ),
    ] {
        let answer = nodes[0].handle_line(request.as_bytes(), &ledger, &support, |_| Ok::<_, Infallible>(()));
        assert_eq!(answer.to_string(), reply);
        assert_eq!(reply.parse(), Ok(answer));
        assert_eq!(request.parse::<Request>().unwrap().to_string(), request.trim_end());
    }
    let answer = nodes[0].handle_line(b"\xff", &ledger, &support, |_| Ok::<_, Infallible>(()));
    assert_eq!(answer, Reply::Refused(Refusal::Malformed));
}

#[test]
fn each_refusal_fits_into_a_line_and_is_read_back() {
    let (at, position, wait) = (u64::MAX, u64::MAX - 1, u64::MAX - 2);
    for refusal in [
        Refusal::Malformed,
        Refusal::Past { at, position },
        Refusal::TooNear { at, position, wait },
        Refusal::Taken(feature(&"x".repeat(32)), u32::MAX),
        Refusal::OtherTerms,
        Refusal::Threshold(255),
        Refusal::BelowActive(7),
        Refusal::BelowFloor(7),
        Refusal::Unsupported,
        Refusal::TooManyPoints,
        Refusal::TooManyFeatures,
        Refusal::NotStored,
    ] {
        let line = format!("{}\n", Reply::Refused(refusal));
        assert!(line.len() <= LINE_MAX);
        assert_eq!(line.parse(), Ok(Reply::Refused(refusal)));
    }
}

#[test]
fn a_wrong_line_gets_an_error_that_names_the_field() {
    for (line, error) in [
        ("", "the request must be status, arm, commit or call-off"),
        ("status Rule 1 height", "the feature must be 1 to 32 characters of a-z, 0-9, _ and -"),
        (
            "status rule 18446744073709551616 height",
            "the version is too large: it must be at most 4294967295",
        ),
        ("status rule 1 clock", "the unit must be height, term or time"),
        ("arm rule 1 height +5 95 1", "the point must be a decimal number"),
        ("arm rule 1 height 5 95", "the waiting period must be a decimal number"),
        ("arm rule 1 height 5 351 1", "the threshold is too large: it must be at most 255"),
        ("arm rule 1 height 5 95 1 1", "the line must be without words after its last field"),
        ("status rule\n1 height", "the text must be one line"),
        (&" ".repeat(999), "1000 bytes in a line are too many: the limit is 512"),
    ] {
        assert_eq!(line.parse::<Request>().unwrap_err().to_string(), error);
    }
}

/// Chains keep these bytes for good. The last four are the CRC-32 as zlib computes it.
#[test]
fn the_format_of_a_signal_is_fixed() {
    let signal = signals(&[0], Stance::CallOff, terms(300))[0].1;
    assert_eq!(&*signal.encode(), b"SUAS\x01\x04test\x04rule\x01\x00\xac\x02\x43\x03\x01\x0b\xd1\x91\x67");
}

/// The stored state of a node and its ledger, with an active rule, an open point and one that is called off.
fn stored() -> (Vec<u8>, Vec<u8>) {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Request::Commit(terms(5)));
    group.tell_all(Request::Commit(Terms { version: 2, ..terms(50) }));
    group.tell_all(Request::CallOff(Terms { version: 2, ..terms(60) }));
    group.run_to(6);
    (group.nodes[0].encode().to_vec(), snapshot(&group.ledger))
}

#[test]
fn the_formats_of_stored_state_are_fixed() {
    let (node, ledger) = stored();
    let intents: &[&[u8]] = &[
        b"SUAN\x01\x04test\x08\0\0\0\0\0\0\0\0\x03\x04rule\x01\0\x05C\x03\x02\0",
        b"\x04rule\x02\x002C\x03\x02\0\x04rule\x02\0<C\x03\0\x01\0\xec@`[",
    ];
    assert_eq!(node, intents.concat());
    let head = b"SUAL\x01\x04test\x06\x022\x01\x04rule\x01\0\x05\x05\x01\x04rule\x02\0<\x04";
    let voter = |id| [b"\x08\0\0\0\0\0\0\0", &[id][..], b"\x01\x01\x04rule\x02\x002C\x03\0"].concat();
    assert_eq!(ledger, [head, &[0, 1, 2, 3].map(voter).concat()[..], b"+\xfcL\x8f"].concat());
}

#[test]
fn damaged_foreign_and_newer_state_is_refused() {
    let (node, ledger) = stored();
    let read_node = |bytes: &[u8]| Node::decode(bytes, chain(), 0.into()).err();
    let read_ledger = |bytes: &[u8]| <Ledger>::decode(bytes, chain()).err();
    for (bytes, error) in [(&node, &read_node as &dyn Fn(&[u8]) -> _), (&ledger, &read_ledger)] {
        assert_eq!(error(bytes), None);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << (at % 8);
            assert!(error(&flipped).is_some());
            assert_eq!(error(&bytes[..at]), Some(Error::Damaged));
        }
        assert_eq!(error(&[bytes, &[0][..]].concat()), Some(Error::Damaged));
        assert_eq!(error(&[&bytes[..4], &[2], &bytes[5..]].concat()), Some(Error::Format(2)));
    }
    assert_eq!(read_node(&ledger), Some(Error::NotA("the state of a node")));
    assert_eq!(Node::decode(&node, chain(), 1.into()), Err(Error::Foreign));
    assert_eq!(<Ledger>::decode(&ledger, ChainId::new(b"other").unwrap()), Err(Error::Foreign));
}

#[test]
fn the_largest_records_fit_their_limits() {
    let (chain, large) = (ChainId::new(&[1; 32]).unwrap(), 1 << 63);
    let name = |number: usize| feature(&format!("{number:032}"));
    let members: Vec<_> = (0..MEMBERS_MAX as u8)
        .map(|number| Member { id: MemberId::new(&[number; 32]).unwrap(), power: u64::MAX })
        .collect();
    let terms = |number, at| Terms {
        feature: name(number),
        version: u32::MAX,
        unit: Unit::Height,
        at,
        threshold: 67,
        wait: 0,
    };
    let mut ledger: Ledger = Ledger::new(chain, large);
    let mut decide = |voters: usize, terms: &dyn Fn(u64) -> Terms, stance| {
        let height = ledger.position().height;
        let signals = members[..voters]
            .iter()
            .map(|member| (member.id, Signal { chain, terms: terms(height), stance }));
        ledger.apply(Position { height, term: large, time: large }, &members[..voters], signals).unwrap();
    };
    let (mut node, mut support) = (Node::new(chain, members[0].id), Support::new());
    for number in 0..FEATURES_MAX {
        decide(1, &|height| terms(number, height + 1), Stance::Commit);
        node.raise_floor(name(number), u32::MAX, |_| Ok::<_, Infallible>(())).unwrap();
        support = support.with(name(number), u32::MAX..=u32::MAX).unwrap();
    }
    let far = |height| Terms { wait: large, ..terms(99, height + 1000) };
    (0..CALLED_OFF_MAX).for_each(|_| decide(1, &far, Stance::CallOff));
    (0..OPEN_POINTS_MAX).for_each(|_| decide(MEMBERS_MAX, &far, Stance::CallOff));
    for number in 0..20 {
        node.handle(Request::CallOff(far(large + number)), &ledger, &support, |_| Ok::<_, Infallible>(()));
    }

    let bytes = snapshot(&ledger);
    assert!((<Ledger>::BYTES_MAX * 8 / 10..=<Ledger>::BYTES_MAX).contains(&bytes.len()), "{}", bytes.len());
    assert_eq!(Ledger::decode(&bytes, chain).as_ref(), Ok(&ledger));
    assert_eq!(Node::decode(&node.encode(), chain, members[0].id).as_ref(), Ok(&node));
    assert_eq!(Rules::decode(&ledger.rules().encode()).as_ref(), Ok(ledger.rules()));
    let offer = node.offer(&ledger, &support, Nonce([0; 16]));
    assert_eq!(Offer::decode(&offer.encode()), Ok(offer));
    let signal = Signal { chain, terms: far(large), stance: Stance::Commit };
    assert_eq!(Signal::decode(&signal.encode()), Ok(signal));
    assert!(support.with(name(99), 1..=1).is_err());
    assert!(node.raise_floor(name(99), 1, |_| Ok::<_, Infallible>(())).is_err());
}
