//! Decodes the messages of contracts. Arrays could nest until the stack overflowed.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(
            serde_json_wasm::from_str::<Vec<u32>>(&format!("[{}]", number as u32)).unwrap(),
            [number as u32]
        );
    }
}

#[derive(serde::Deserialize)]
struct Nested(Vec<Nested>);

pub fn probe() -> String {
    serde_json_wasm::from_str::<Nested>(&("[".repeat(500) + &"]".repeat(500)))
        .map(|nested| nested.0.len())
        .is_ok()
        .to_string()
}
