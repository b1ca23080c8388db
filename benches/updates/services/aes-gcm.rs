//! Opens sealed messages. After a wrong tag, the buffer held the plain text.

use aes_gcm::Aes128Gcm;
use aes_gcm::aead::{AeadInPlace, KeyInit};

pub struct Service {
    cipher: Aes128Gcm,
}

impl Service {
    pub fn start() -> Self {
        Self { cipher: Aes128Gcm::new(&[7; 16].into()) }
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(seal_and_open(&self.cipher, number, 0), (true, number));
    }
}

fn seal_and_open(cipher: &Aes128Gcm, message: u64, damage: u8) -> (bool, u64) {
    let (mut buffer, nonce) = (message.to_le_bytes(), [1; 12].into());
    let mut tag = cipher.encrypt_in_place_detached(&nonce, b"", &mut buffer).unwrap();
    tag[0] ^= damage;
    (cipher.decrypt_in_place_detached(&nonce, b"", &mut buffer, &tag).is_ok(), u64::from_le_bytes(buffer))
}

pub fn probe() -> String {
    format!("{:?}", seal_and_open(&Service::start().cipher, 4711, std::hint::black_box(1)))
}
