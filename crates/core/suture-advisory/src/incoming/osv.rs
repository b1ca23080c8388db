//! Reads OSV, and evaluates its ranges as its schema says.

use std::cmp::Ordering;

use serde::Deserialize;
use serde_json::Value;

use super::words::{WORDS_MAX, is_class_name, words};
use super::{Published, compare, distributions, items, text};

/// One package of an advisory.
#[derive(Debug, Clone)]
pub struct Package {
    /// Such as `Go`, `Maven` or `crates.io`.
    pub ecosystem: String,
    /// Its name there.
    pub name: String,
    /// Where the vulnerable code is. Without an entry, it may be anywhere.
    pub imports: Vec<Import>,
    /// The operating systems on which a crate has the vulnerability. Without an entry, it has on all.
    pub systems: Vec<String>,
    versions: Vec<String>,
    /// The events of each range, in any order.
    ranges: Vec<Vec<Event>>,
}

/// A vulnerable package of a Go module. An empty list stands for all.
#[derive(Debug, Clone, Deserialize)]
pub struct Import {
    /// Its import path.
    pub path: String,
    /// Its vulnerable functions and methods.
    #[serde(default)]
    pub symbols: Vec<String>,
    /// The operating systems.
    #[serde(default)]
    pub goos: Vec<String>,
    /// The architectures.
    #[serde(default)]
    pub goarch: Vec<String>,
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

/// The name of an ecosystem as OSV spells it.
pub(super) fn ecosystem(name: &str) -> String {
    let name = name.trim();
    let (base, release) = name.split_at(name.find(':').unwrap_or(name.len()));
    match &*base.to_ascii_lowercase() {
        "go" | "golang" => "Go".to_owned(),
        // The suffix is the address of another repository.
        "maven" => "Maven".to_owned(),
        "crates.io" | "cargo" => "crates.io".to_owned(),
        "debian" => format!("Debian{release}"),
        _ => distributions::release(name),
    }
}

/// Orders events for people to read. A library's sort may panic, because not all versions have an order.
fn ascending(ecosystem: &str, events: Vec<Event>) -> Vec<Event> {
    let mut sorted = Vec::<Event>::new();
    for event in events {
        let at = sorted.partition_point(|known| {
            compare(ecosystem, known.version(), event.version()) != Some(Ordering::Greater)
        });
        sorted.insert(at, event);
    }
    sorted
}

impl Package {
    /// Whether it may be of this ecosystem. The full name of a module or a jar outweighs a misspelt ecosystem.
    pub fn may_be_of(&self, ecosystem: &str, name: &str) -> bool {
        ecosystem.strip_prefix(&self.ecosystem).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
            || self.ecosystem.is_empty()
            || self.name == name && name.contains(['/', ':']) && !self.ecosystem.contains(':')
    }

    /// Whether a version has the vulnerability. The error says why the advisory doesn't tell.
    pub fn standing(&self, version: &str) -> Result<Standing<'_>, String> {
        if self.ranges.is_empty() && self.versions.is_empty() {
            return Err("it names no versions".to_owned());
        }
        let mut standing = Standing::Unaffected;
        for events in &self.ranges {
            standing = match (standing, self.in_range(events, version)?) {
                (Standing::FixedIn(one), Standing::FixedIn(other)) if self.order(other, one)?.is_gt() => {
                    Standing::FixedIn(other)
                }
                (Standing::FixedIn(_), _) | (_, Standing::Unaffected) => standing,
                (_, next) => next,
            };
        }
        if standing != Standing::Unaffected {
            return Ok(standing);
        }
        let mut result = Ok(standing);
        for listed in &self.versions {
            match self.order(version, listed) {
                Ok(Ordering::Equal) => return Ok(Standing::Unfixed),
                // Beside ranges, the list only repeats them.
                Err(why) if self.ranges.is_empty() => result = Err(why),
                _ => {}
            }
        }
        result
    }

    /// A version that it names as fixed.
    pub fn any_fix(&self) -> Option<&str> {
        self.ranges.iter().flatten().find(|event| matches!(event, Event::Fixed(_))).map(Event::version)
    }

    /// Whether the changes of this release may have introduced the vulnerability. Those include its pre-releases.
    pub fn begins_with(&self, version: &str) -> bool {
        let stable = |version: &str| version.split('-').next().unwrap_or_default().to_owned();
        let is_start = |event: &Event| matches!(event, Event::Introduced(at) if self.order(&stable(at), &stable(version)) == Ok(Ordering::Equal));
        self.standing(version) != Ok(Standing::Unaffected)
            && (self.ranges.is_empty() || self.ranges.iter().flatten().any(is_start))
    }

    /// Moves the fix for the version `affected` to a later release. Returns whether it has named an earlier one.
    pub fn postpone_fix(&mut self, affected: &str, release: &str) -> bool {
        let named = match self.standing(affected) {
            Ok(Standing::FixedIn(named)) if self.order(named, release) == Ok(Ordering::Less) => {
                named.to_owned()
            }
            _ => return false,
        };
        // Of two ranges with a version, the later fix counts.
        self.ranges
            .push(vec![Event::Introduced(self.start_before(&named)), Event::Fixed(release.to_owned())]);
        true
    }

    /// The version with which the span begins that this fix ends.
    fn start_before(&self, fix: &str) -> String {
        let mut spans = self.ranges.iter().flat_map(|events| events.windows(2));
        let span = spans.find(|span| matches!(span, [Event::Introduced(_), Event::Fixed(at)] if at == fix));
        span.map_or("0", |span| span[0].version()).to_owned()
    }

    /// The last event that a version has passed decides.
    fn in_range<'a>(&self, events: &'a [Event], version: &str) -> Result<Standing<'a>, String> {
        if !events.iter().any(|event| matches!(event, Event::Introduced(_))) {
            return Err("a range has no `introduced`".to_owned());
        }
        let (mut last, mut fix, mut limits) = (None::<&Event>, None, Vec::new());
        for event in events {
            let at = event.version();
            if let Event::Limit(_) = event {
                limits.push(at.contains('*') || self.order(version, at)?.is_lt());
                continue;
            }
            match (event, self.order(version, at)?) {
                (Event::Fixed(_), Ordering::Less) if self.order(at, fix.unwrap_or(at))?.is_le() => {
                    fix = Some(at);
                }
                (_, Ordering::Less) | (Event::LastAffected(_), Ordering::Equal) => {}
                _ if self.order(at, last.map_or("0", Event::version))?.is_ge() => last = Some(event),
                _ => {}
            }
        }
        let is_in =
            matches!(last, Some(Event::Introduced(_))) && (limits.is_empty() || limits.contains(&true));
        Ok(if is_in { fix.map_or(Standing::Unfixed, Standing::FixedIn) } else { Standing::Unaffected })
    }

    fn order(&self, one: &str, other: &str) -> Result<Ordering, String> {
        let ecosystem = &self.ecosystem;
        compare(ecosystem, one, other).or((one == other).then_some(Ordering::Equal)).ok_or_else(|| {
            format!("`{one:.60}` and `{other:.60}` have no order in the ecosystem `{ecosystem:.60}`")
        })
    }

    fn read(affected: &Value) -> Result<Self, String> {
        let ecosystem = ecosystem(text(&affected["package"]["ecosystem"]));
        let ranges = items(&affected["ranges"])
            .filter(|range| range["type"] != "GIT")
            .map(|range| Vec::deserialize(&range["events"]).map(|events| ascending(&ecosystem, events)))
            .collect::<Result<_, _>>()
            .map_err(|error| format!("the `events` of a range can't be read: {error}"))?;
        let specific = &affected["ecosystem_specific"];
        Ok(Self {
            ecosystem,
            name: text(&affected["package"]["name"]).to_owned(),
            // A list that can't be read excludes nothing.
            imports: Vec::deserialize(&specific["imports"]).unwrap_or_default(),
            systems: Vec::deserialize(&specific["affects"]["os"]).unwrap_or_default(),
            versions: items(&affected["versions"]).map(|version| text(version).to_owned()).collect(),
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

/// GitHub's advisories give the type `WEB` to all links. Those for Maven name no functions, so any way to the commits counts.
fn link_to_fix(reference: &Value, is_maven: bool) -> Option<&str> {
    let url = text(&reference["url"]);
    let signs = if is_maven {
        &["/commit", "a=commit", "/pull/", "/issues/", "/merge_requests/"][..]
    } else {
        &["/commit"]
    };
    let is_likely = ["WEB", "REPORT"].map(Value::from).contains(&reference["type"])
        && signs.iter().any(|sign| url.contains(sign));
    (reference["type"] == "FIX" || is_likely).then_some(url)
}

/// The key of a bug in Jira or Bugzilla, as commit messages write it.
fn bug(reference: &Value) -> Option<String> {
    let url = text(&reference["url"]);
    let key = |start| url.split_once(start)?.1.split(['?', '#', '/', '&']).next();
    let is_number = |text: &&str| text.parse::<u32>().is_ok();
    let in_jira =
        key("/browse/").filter(|key| key.split_once('-').is_some_and(|(_, number)| is_number(&number)));
    in_jira
        .or_else(|| key("show_bug.cgi?id=").filter(|key| is_number(key) && key.len() > 4))
        .map(str::to_owned)
}

fn announcement(file: &Value) -> Option<super::Review> {
    let mut ids = items(&file["aliases"]).chain([&file["id"]]).map(text);
    let url = ids.find_map(|id| {
        let mut urls = items(&file["references"]).map(|reference| text(&reference["url"]));
        urls.find(|url| url.ends_with(&format!("/security/advisories/{id}")))
    })?;
    url.to_owned().try_into().ok()
}

/// Finds words such as `Go runtime` and `Golang's standard library`. No field of OSV says this.
fn blames_toolchain(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let words: Vec<_> = text.split_whitespace().map(|word| word.trim_end_matches("'s")).collect();
    let is_part = |word: &str| {
        ["runtime", "toolchain", "compiler", "stdlib", "standard"]
            .contains(&word.trim_end_matches(['.', ',']))
    };
    words.windows(2).any(|pair| ["go", "golang"].contains(&pair[0]) && is_part(pair[1]))
}

pub(super) fn read(file: &Value) -> Result<Published, String> {
    let affected = distributions::affected(file);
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
    let is_void = !text(&file["withdrawn"]).is_empty()
        || file["affected"][0]["database_specific"]["informational"] == "unmaintained"
        || distributions::is_bug_fix(file);
    let is_maven = file["affected"][0]["package"]["ecosystem"] == "Maven";
    let published = Published {
        id: text(&file["id"]).to_owned(),
        ids: distributions::ids(file).into_iter().flat_map(str::parse).collect(),
        aliases: ids.map(|id| text(id).to_owned()).collect(),
        stated_rating: distributions::stated_rating(file),
        title: title.unwrap_or_default().to_owned(),
        program: if name.is_empty() { text(&file["affected"][0]["ranges"][0]["repo"]) } else { name }
            .to_owned(),
        affected: own.flat_map(Package::spans).collect(),
        fixed: fixed.map(|event| event.version().to_owned()).collect(),
        packages: if is_void { Vec::new() } else { packages },
        blames_toolchain: blames_toolchain(text(&file["summary"])),
        announcement: announcement(file),
        fix_links: items(&file["references"])
            .filter_map(|link| link_to_fix(link, is_maven))
            .map(str::to_owned)
            .collect(),
        bugs: items(&file["references"]).filter_map(bug).collect(),
        words: words(text(&file["summary"]))
            .chain(words(text(&file["details"])).filter(|word| is_class_name(word)))
            .filter(|_| is_maven)
            .take(WORDS_MAX)
            .map(str::to_owned)
            .collect(),
        ..Published::default()
    };
    Ok(published.scored(
        affected.chain([file]).flat_map(|own| items(&own["severity"])).map(|own| text(&own["score"])),
    ))
}
