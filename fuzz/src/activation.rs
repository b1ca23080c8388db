//! The lines and records that a node of a consensus group reads.

use std::convert::Infallible;

use suture_activation::{
    ChainId, LINE_MAX, Ledger, Member, Node, Nonce, Offer, Reply, Request, Rules, Signal, Support,
};

/// Reads the bytes as each kind of record, also with a right checksum, and as lines of the socket.
///
/// # Panics
/// If an accepted record has another encoding, or a line or a state doesn't round-trip.
pub fn activation_read(file: &[u8]) {
    let chain = ChainId::new(b"fuzz").unwrap();
    let support = Support::new().with("rule".parse().unwrap(), 1..=2).unwrap();
    let fields = &file[..file.len().saturating_sub(4)];
    for bytes in [file, &[fields, &crc32(fields).to_le_bytes()].concat()] {
        let (mut node, mut ledger) = (Node::new(chain, 0.into()), Ledger::<4>::new(chain, 1));
        if let Ok(rules) = Rules::decode(bytes) {
            assert_eq!(*rules.encode(), *bytes);
        }
        if let Ok(offer) = Offer::decode(bytes) {
            assert_eq!(*offer.encode(), *bytes);
            let _ = node.offer(&ledger, &support, Nonce([0; 16])).negotiate(&offer, 1.into(), Nonce([0; 16]));
        }
        if let Ok(read) = Node::decode(bytes, chain, 0.into()) {
            assert_eq!(*read.encode(), *bytes);
            node = read;
        }
        if let Ok(read) = Ledger::decode(bytes, chain) {
            assert_eq!(snapshot(&read), bytes);
            ledger = read;
        }
        let mut signals = Vec::from_iter(Signal::decode(bytes));
        assert!(signals.iter().all(|signal| *signal.encode() == *bytes));

        for line in bytes.split(|byte| *byte == b'\n') {
            let text = String::from_utf8_lossy(line);
            assert!(text.parse::<Request>().iter().all(|read| read.to_string().parse() == Ok(*read)));
            assert!(text.parse::<Reply>().iter().all(|read| read.to_string().parse() == Ok(*read)));
            let reply = node.handle_line(line, &ledger, &support, |_| Ok::<_, Infallible>(()));
            assert!(reply.to_string().len() < LINE_MAX && reply.to_string().parse() == Ok(reply));
            signals.extend(node.signals(&ledger, &support));
            let sent = signals.drain(..).map(|signal| (0.into(), signal));
            let _ = ledger.apply(ledger.position(), &[Member { id: 0.into(), power: 1 }], sent);
        }
        assert_eq!(Node::decode(&node.encode(), chain, 0.into()), Ok(node));
        assert_eq!(Ledger::decode(&snapshot(&ledger), chain), Ok(ledger));
    }
}

fn snapshot(ledger: &Ledger<4>) -> Vec<u8> {
    let mut bytes = Vec::new();
    ledger.encode(|part| bytes.extend_from_slice(part));
    bytes
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}
