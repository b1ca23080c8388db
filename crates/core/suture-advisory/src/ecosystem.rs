//! The package ecosystems of OSV.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The OSV ecosystems that distribute long-running programs.
const ECOSYSTEMS: [&str; 24] = [
    "AlmaLinux",
    "Alpaquita",
    "Alpine",
    "Azure Linux",
    "Bitnami",
    "Chainguard",
    "ConanCenter",
    "crates.io",
    "Debian",
    "FreeBSD",
    "GIT",
    "Go",
    "Linux",
    "Mageia",
    "MinimOS",
    "openEuler",
    "openSUSE",
    "OSS-Fuzz",
    "Photon OS",
    "Red Hat",
    "Rocky Linux",
    "SUSE",
    "Ubuntu",
    "Wolfi",
];
/// Those of them whose versions are semantic.
const SEMANTIC: [&str; 2] = ["crates.io", "Go"];

/// An ecosystem, perhaps with a release behind a colon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Ecosystem(String);

impl Ecosystem {
    pub(crate) fn range_type(&self) -> &'static str {
        if SEMANTIC.contains(&self.0.as_str()) { "SEMVER" } else { "ECOSYSTEM" }
    }
}

impl FromStr for Ecosystem {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, release) = text.split_once(':').unwrap_or((text, "-"));
        let is_release =
            !release.is_empty() && release.len() <= 64 && release.chars().all(|c| c.is_ascii_graphic());
        if ECOSYSTEMS.contains(&name) && is_release {
            return Ok(Self(text.to_owned()));
        }
        let shown: String = text.chars().take(40).collect();
        Err(format!("{shown:?} is not an ecosystem that is known here; these are {}", ECOSYSTEMS.join(", ")))
    }
}

impl TryFrom<String> for Ecosystem {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Ecosystem> for String {
    fn from(ecosystem: Ecosystem) -> Self {
        ecosystem.0
    }
}
