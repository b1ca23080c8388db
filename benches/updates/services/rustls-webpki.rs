//! Reads revocation lists. An empty bit string among the reasons caused a panic.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert!(is_read(&tagged(0xa0, tagged(0xa0, tagged(0x86, number.to_string().into())))));
    }
}

fn tagged(tag: u8, content: Vec<u8>) -> Vec<u8> {
    [vec![tag, content.len() as u8], content].concat()
}

/// Whether a list is read that has this in its issuing distribution point.
fn is_read(point: &[u8]) -> bool {
    let sequence = |parts: &[Vec<u8>]| tagged(0x30, parts.concat());
    let (ed25519, date) = (sequence(&[tagged(6, vec![43, 101, 112])]), tagged(23, b"300615120000Z".into()));
    let extension = sequence(&[tagged(6, vec![85, 29, 28]), tagged(4, sequence(&[point.into()]))]);
    let signed = sequence(&[
        tagged(2, vec![1]),
        ed25519.clone(),
        sequence(&[]),
        date.clone(),
        date,
        tagged(0xa0, sequence(&[extension])),
    ]);
    webpki::BorrowedCertRevocationList::from_der(&sequence(&[signed, ed25519, tagged(3, vec![0, 1])])).is_ok()
}

pub fn probe() -> String {
    is_read(&tagged(0x83, vec![0])).to_string()
}
