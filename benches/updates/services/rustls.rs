//! Reads the ClientHello of peers. One that came in small records caused a panic.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, _: u64) {
        assert!(is_accepted(250));
    }
}

fn is_accepted(record_length: usize) -> bool {
    // Version, random, no session, one cipher suite, no compression, one signature algorithm.
    let mut hello = vec![1, 0, 0, 51, 3, 3];
    hello.extend(
        [0x55; 32].into_iter().chain([0, 0, 2, 0x13, 2, 1, 0]).chain([0, 8, 0, 13, 0, 4, 0, 2, 4, 3]),
    );
    let (mut acceptor, mut is_done) = (rustls::server::Acceptor::default(), false);
    for part in hello.chunks(record_length) {
        acceptor.read_tls(&mut [&[22, 3, 3, 0, part.len() as u8], part].concat().as_slice()).unwrap();
        is_done = acceptor.accept().is_ok_and(|accepted| accepted.is_some());
    }
    is_done
}

pub fn probe() -> String {
    is_accepted(std::hint::black_box(16)).to_string()
}
