//! Reads settings. Lists could nest until the stack overflowed.

use yaml_rust::{Yaml, YamlLoader};

pub struct Service {
    settings: Vec<Yaml>,
}

impl Service {
    pub fn start() -> Self {
        Self { settings: Vec::new() }
    }

    pub fn serve(&mut self, number: u64) {
        self.settings = YamlLoader::load_from_str(&format!("peers: [{number}]")).unwrap();
        assert_eq!(self.settings[0]["peers"][0].as_i64(), Some(number as i64));
    }
}

pub fn probe() -> String {
    YamlLoader::load_from_str(&("[".repeat(300) + &"]".repeat(300))).is_ok().to_string()
}
