//! Reads the advisories that others publish, in OSV 1 or CSAF 2.

mod csaf;
mod distributions;
mod header;
mod link;
mod location;
pub mod notes;
mod order;
mod osv;
pub mod tracker;
pub mod words;

use std::collections::BTreeSet;

use serde_json::Value;
use suture_case::names::VulnerabilityId;
use suture_case::severity::{Severity, VectorV3, VectorV4};

pub use distributions::rating;
pub use header::Header;
pub use link::{FixLink, Review, mentions};
pub use location::{FixLocation, Probe};
pub use order::compare;
pub use osv::{Import, Package, Standing};

/// The longest file that is read. Those of distributions list thousands of products.
pub const BYTES_MAX: u64 = 64 << 20;

/// What an advisory says.
#[derive(Debug, Clone, Default)]
pub struct Published {
    /// Its id with its publisher.
    pub id: String,
    /// Its CVE and GHSA ids.
    pub ids: BTreeSet<VulnerabilityId>,
    /// All ids under which others publish it.
    pub aliases: BTreeSet<String>,
    /// Its title.
    pub title: String,
    /// The first product that it is about.
    pub program: String,
    /// The versions with the vulnerability, in words.
    pub affected: Vec<String>,
    /// The versions with the fix.
    pub fixed: Vec<String>,
    /// Its worst vector of CVSS 3.1.
    pub cvss_v3: Option<VectorV3>,
    /// Its worst vector of CVSS 4.0.
    pub cvss_v4: Option<VectorV4>,
    /// The rating that its publisher gives in words.
    pub stated_rating: Option<&'static str>,
    /// The packages, as far as a machine can match them. A withdrawn advisory has none.
    pub packages: Vec<Package>,
    /// Whether its summary puts the cause in Go itself, so that a fixed release may only be built with a newer Go.
    pub blames_toolchain: bool,
    /// Its links to the changes of its fix.
    pub fix_links: Vec<String>,
    /// Its link to the same advisory in the project's repository.
    pub announcement: Option<Review>,
    /// The keys of the bug reports that it links to.
    pub bugs: Vec<String>,
    /// For Maven, the words of its title, and the names like those of classes in its details.
    pub words: BTreeSet<String>,
}

impl Published {
    /// Reads either format. The error is one line.
    pub fn read(text: &str) -> Result<Self, String> {
        let file: Value = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
        let read = if file["document"]["csaf_version"].is_string() {
            csaf::read(&file)
        } else if file["id"].is_string() {
            osv::read(&file)?
        } else {
            return Err("it has neither the `id` of OSV nor the `document.csaf_version` of CSAF".to_owned());
        };
        if read.id.trim().is_empty() { Err("its id is empty".to_owned()) } else { Ok(read) }
    }

    /// The CVE ids, or else the best id that it has.
    pub fn names(&self) -> Vec<&str> {
        let cves: Vec<_> = self.ids.iter().filter(|id| id.is_cve()).map(VulnerabilityId::as_str).collect();
        if cves.is_empty() { vec![self.ids.first().map_or(&self.id, VulnerabilityId::as_str)] } else { cves }
    }

    /// Such as `high`.
    pub fn rating(&self) -> Option<&'static str> {
        let computed = || Some(Severity::of(self.cvss_v3.as_ref(), self.cvss_v4.as_ref()).rating?.name());
        computed().or(self.stated_rating)
    }

    /// The metrics of CVSS 3.0 are those of 3.1.
    fn scored<'a>(self, vectors: impl Iterator<Item = &'a str> + Clone) -> Self {
        let v3 =
            vectors.clone().flat_map(|vector| vector.replace("CVSS:3.0/", "CVSS:3.1/").parse::<VectorV3>());
        let cvss_v4 = vectors.flat_map(str::parse::<VectorV4>).max_by_key(|own| own.scored().score_tenths);
        Self { cvss_v3: v3.max_by_key(|own| own.scored().score_tenths), cvss_v4, ..self }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default().trim()
}
