//! Encodes tokens. The size of the output overflowed, which takes more memory to show than a probe has.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let token = number.to_string().repeat(9);
        assert_eq!(
            base64::decode(&base64::encode_config(token.as_bytes(), base64::STANDARD)).unwrap(),
            token.as_bytes()
        );
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
