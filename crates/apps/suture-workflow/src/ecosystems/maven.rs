//! Jars from Maven repositories.

use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};

use super::Registry;

pub(super) struct Maven;

impl Registry for Maven {
    fn name(&self) -> &'static str {
        "Maven"
    }

    /// The first artifact of a jar is the jar itself.
    fn subject<'a>(&self, component: &'a Component, file: &'a LoadedFile) -> &'a str {
        let first = file.components.iter().find(|first| first.ecosystem == Ecosystem::Maven);
        first.unwrap_or(component).name.rsplit(':').next().unwrap_or_default()
    }

    fn upgrade(&self, component: &Component, to: &str) -> String {
        format!("deploy {}:{to}, and restart the JVM", component.name)
    }
}
