//! Reads OSV, and evaluates its ranges as its schema says.

use serde::Deserialize;
use serde_json::Value;

use super::{Published, compare, items, text};

/// One package of an advisory.
#[derive(Debug, Clone)]
pub struct Package {
    /// Such as `Go`, `Maven` or `crates.io`.
    pub ecosystem: String,
    /// Its name there.
    pub name: String,
    versions: Vec<String>,
    /// The events of each range, sorted.
    ranges: Vec<Vec<Event>>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    Introduced(String),
    Fixed(String),
    LastAffected(String),
    Limit(String),
}

/// What an advisory says about one version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing<'a> {
    /// It doesn't have the vulnerability.
    Unaffected,
    /// It has, and this is the next version with the fix.
    FixedIn(&'a str),
    /// It has, and no fix is named.
    Unfixed,
}

impl Event {
    fn version(&self) -> &str {
        let (Self::Introduced(version)
        | Self::Fixed(version)
        | Self::LastAffected(version)
        | Self::Limit(version)) = self;
        version
    }
}

impl Package {
    /// Whether a version has the vulnerability.
    pub fn standing(&self, version: &str) -> Standing<'_> {
        let order = |other: &str| compare(&self.ecosystem, version, other);
        let includes = |events: &&Vec<Event>| {
            let mut limits =
                events.iter().filter(|event| matches!(event, Event::Limit(_))).map(Event::version).peekable();
            let is_before_limit =
                limits.peek().is_none() || limits.any(|limit| limit.contains('*') || order(limit).is_lt());
            let step = |is_in, event: &Event| match event {
                Event::Introduced(at) if order(at).is_ge() => true,
                Event::Fixed(at) if order(at).is_ge() => false,
                Event::LastAffected(at) if order(at).is_gt() => false,
                _ => is_in,
            };
            is_before_limit && events.iter().fold(false, step)
        };
        let ranges: Vec<_> = self.ranges.iter().filter(includes).collect();
        if ranges.is_empty() && !self.versions.iter().any(|listed| order(listed).is_eq()) {
            return Standing::Unaffected;
        }
        let fixes = ranges.into_iter().filter_map(|events| {
            events.iter().find(|event| matches!(event, Event::Fixed(at) if order(at).is_lt()))
        });
        fixes
            .map(Event::version)
            .max_by(|one, other| compare(&self.ecosystem, one, other))
            .map_or(Standing::Unfixed, Standing::FixedIn)
    }

    fn read(affected: &Value) -> Result<Self, String> {
        let [ecosystem, name] = ["ecosystem", "name"].map(|key| text(&affected["package"][key]).to_owned());
        let mut ranges = Vec::new();
        for range in items(&affected["ranges"]).filter(|range| range["type"] != "GIT") {
            let mut events = Vec::<Event>::deserialize(&range["events"])
                .map_err(|error| format!("the `events` of a range can't be read: {error}"))?;
            events.sort_by(|one, other| compare(&ecosystem, one.version(), other.version()));
            ranges.push(events);
        }
        Ok(Self {
            ecosystem,
            name,
            versions: items(&affected["versions"]).map(|own| text(own).to_owned()).collect(),
            ranges,
        })
    }

    /// Such as `>=1.2, <1.4`.
    fn spans(&self) -> Vec<String> {
        let word = |event: &Event| match event {
            Event::Introduced(at) => format!(">={at}"),
            Event::Fixed(at) | Event::Limit(at) => format!("<{at}"),
            Event::LastAffected(at) => format!("<={at}"),
        };
        let spans = self
            .ranges
            .iter()
            .flat_map(|events| events.chunk_by(|_, next| !matches!(next, Event::Introduced(_))));
        let spans: Vec<_> =
            spans.map(|events| events.iter().map(word).collect::<Vec<_>>().join(", ")).collect();
        if spans.is_empty() { self.versions.clone() } else { spans }
    }
}

pub(super) fn read(file: &Value) -> Result<Published, String> {
    let affected = items(&file["affected"]);
    let packages: Vec<_> = affected.clone().map(Package::read).collect::<Result<_, _>>()?;
    let name = packages.first().map_or("", |first| &first.name);
    let own = packages.iter().filter(|package| package.name == name);
    let fixed = own
        .clone()
        .flat_map(|package| &package.ranges)
        .flatten()
        .filter(|event| matches!(event, Event::Fixed(_)));
    let ids = items(&file["aliases"]).chain(items(&file["upstream"])).chain([&file["id"]]);
    let title = ["summary", "details", "id"].into_iter().find_map(|key| text(&file[key]).lines().next());
    // RustSec has notices of unmaintained crates in the same form.
    let is_void = file["withdrawn"].is_string()
        || file["affected"][0]["database_specific"]["informational"] == "unmaintained";
    let published = Published {
        id: text(&file["id"]).to_owned(),
        ids: ids.flat_map(|id| text(id).parse()).collect(),
        title: title.unwrap_or_default().to_owned(),
        program: if name.is_empty() { text(&file["affected"][0]["ranges"][0]["repo"]) } else { name }
            .to_owned(),
        affected: own.flat_map(Package::spans).collect(),
        fixed: fixed.map(|event| event.version().to_owned()).collect(),
        packages: if is_void { Vec::new() } else { packages },
        ..Published::default()
    };
    Ok(published.scored(
        affected.chain([file]).flat_map(|own| items(&own["severity"])).map(|own| text(&own["score"])),
    ))
}
