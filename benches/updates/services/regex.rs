//! Compiles the filters of clients. Repeating an empty group got past the size limit.

use regex::{Regex, RegexBuilder};

pub struct Service {
    filter: Regex,
}

impl Service {
    pub fn start() -> Self {
        Self { filter: compile(r"^id-([0-9]+)$").unwrap() }
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(self.filter.captures(&format!("id-{number}")).unwrap()[1], number.to_string());
    }
}

fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(pattern).size_limit(20_000).build().ok()
}

pub fn probe() -> String {
    compile("(?:){100000}").is_some().to_string()
}
