//! Reads only what says whether an advisory in OSV matters. An archive has tens of thousands that don't.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// The date and the packages of an advisory.
#[derive(Debug, Deserialize)]
pub struct Header {
    id: Option<Value>,
    aliases: Option<Value>,
    upstream: Option<Value>,
    withdrawn: Option<IgnoredAny>,
    /// When it was last changed.
    pub modified: Option<String>,
    affected: Option<Vec<Affected>>,
}

#[derive(Debug, Deserialize)]
struct Affected {
    package: Option<Name>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Name {
    ecosystem: String,
    name: String,
}

impl Header {
    /// The error is one line.
    pub fn read(json: &[u8]) -> Result<Self, String> {
        let header: Self =
            serde_json::from_slice(json).map_err(|error| format!("it is not OSV in JSON: {error}"))?;
        if header.id.is_some() { Ok(header) } else { Err("it is not OSV, because it has no `id`".to_owned()) }
    }

    /// The ecosystem and the name of each package.
    pub fn packages(&self) -> impl Iterator<Item = (String, &str)> {
        let packages = self.affected.iter().flatten().filter_map(|entry| entry.package.as_ref());
        packages
            .map(|package| (super::osv::ecosystem(&package.ecosystem), package.name.trim()))
            .filter(|(_, name)| !name.is_empty())
    }

    /// The ids of CVE that it has or stands for.
    pub fn cves(&self) -> impl Iterator<Item = &str> {
        let others = self.aliases.iter().chain(&self.upstream).flat_map(super::items);
        self.id.iter().chain(others).map(super::text).filter(|id| id.starts_with("CVE-"))
    }

    /// Whether it is in force, and yet names no package.
    pub fn matches_nothing(&self) -> bool {
        self.withdrawn.is_none() && self.packages().next().is_none()
    }
}
