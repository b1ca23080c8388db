//! Runs a Noise session. A forged message moved the nonce, so all later ones failed.

use snow::{Builder, TransportState};

pub struct Service {
    near: TransportState,
    far: TransportState,
}

impl Service {
    pub fn start() -> Self {
        let builder = || Builder::new("Noise_NN_25519_ChaChaPoly_BLAKE2s".parse().unwrap());
        let (mut near, mut far) =
            (builder().build_initiator().unwrap(), builder().build_responder().unwrap());
        let (mut wire, mut plain) = ([0; 128], [0; 128]);
        let length = near.write_message(&[], &mut wire).unwrap();
        far.read_message(&wire[..length], &mut plain).unwrap();
        let length = far.write_message(&[], &mut wire).unwrap();
        near.read_message(&wire[..length], &mut plain).unwrap();
        Self { near: near.into_transport_mode().unwrap(), far: far.into_transport_mode().unwrap() }
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(pass(self, number), Some(number));
    }
}

fn pass(service: &mut Service, message: u64) -> Option<u64> {
    let (mut wire, mut plain) = ([0; 24], [0; 8]);
    service.near.write_message(&message.to_le_bytes(), &mut wire).unwrap();
    service.far.read_message(&wire, &mut plain).ok().map(|_| u64::from_le_bytes(plain))
}

pub fn probe() -> String {
    let mut service = Service::start();
    assert!(service.far.read_message(&[0; 24], &mut [0; 8]).is_err());
    format!("{:?}", pass(&mut service, 1))
}
