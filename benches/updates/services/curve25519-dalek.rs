//! Subtracts scalars. The time of that depended on the secret, which no probe shows.

use curve25519_dalek::Scalar;

pub struct Service {
    secret: Scalar,
}

impl Service {
    pub fn start() -> Self {
        Self { secret: Scalar::from_bytes_mod_order([9; 32]) }
    }

    pub fn serve(&mut self, number: u64) {
        let other = Scalar::from(number) * self.secret;
        assert_eq!(std::hint::black_box(self.secret - other) + other, self.secret);
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
