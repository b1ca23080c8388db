//! Rust crates.

use suture_fleet_api::software::Component;

use super::Registry;

pub(super) struct Crates;

impl Registry for Crates {
    fn name(&self) -> &'static str {
        "crates.io"
    }

    fn upgrade(&self, Component { name, version, .. }: &Component, to: &str) -> String {
        format!("run `cargo update {name}@{version} --precise {to}`, and deploy the new build")
    }
}
