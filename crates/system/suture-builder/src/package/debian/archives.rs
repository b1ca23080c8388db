//! The archives that a build root uses: those of the system's release, and those that the user adds.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::error::{BuildError, PackageError};
use crate::package::tool;

const LISTS: &str = "/etc/apt/sources.list.d";

/// The name of the system's release.
pub(super) fn codename() -> Option<String> {
    let text = fs::read_to_string("/etc/os-release").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="))?;
    Some(line.trim_matches('"').to_owned()).filter(|name| !name.is_empty())
}

/// A release, and the other names that the system's sources have for it, such as `stable`.
pub(super) struct Release {
    pub(super) codename: String,
    aliases: Vec<String>,
}

impl Release {
    /// Such a name moves on to the next release. So apt's lists decide what it means now.
    pub(super) fn of_system(codename: &str) -> Result<Self, BuildError> {
        let mut targets = Command::new("apt-get");
        targets.args(["indextargets", "--format", "$(RELEASE) $(CODENAME)"]);
        Ok(Self::new(codename, &tool::query(&mut targets)?))
    }

    /// Each line of `suites` has a suite as the sources name it, and its codename.
    pub(super) fn new(codename: &str, suites: &str) -> Self {
        let suites = suites.lines().filter_map(|line| line.split_once(' '));
        let aliases = suites.filter(|(_, of)| of.starts_with(codename)).map(|(suite, _)| suite.to_owned());
        Self { codename: codename.to_owned(), aliases: aliases.collect() }
    }

    /// Whether a suite is the release, or has updates for it.
    fn has(&self, suite: &str) -> bool {
        suite.starts_with(&self.codename) || self.aliases.iter().any(|alias| alias == suite)
    }

    /// Whether a suite is the release itself.
    pub(super) fn is_named(&self, suite: &str) -> bool {
        self.has(suite) && !suite.contains('-')
    }
}

/// The archives that the system uses for its release, with their sources, as stanzas and as lines.
pub(super) fn of_system(release: &Release) -> std::io::Result<[String; 2]> {
    let mut files = vec![PathBuf::from("/etc/apt/sources.list")];
    files.extend(fs::read_dir(LISTS).into_iter().flatten().flatten().map(|entry| entry.path()));
    files.sort();
    let (mut stanzas, mut lines) = (String::new(), String::new());
    for file in files.iter().filter(|file| file.exists()) {
        let text = fs::read_to_string(file)?;
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("sources") => stanzas += &with_sources(&text, release),
            Some("list") => lines += &lines_with_sources(&text, release),
            _ => {}
        }
    }
    Ok([stanzas, lines])
}

/// The stanzas for a release, each for packages and for sources.
fn with_sources(text: &str, release: &Release) -> String {
    let field = |line: &str, name: &str| -> Option<String> {
        let (found, value) = line.split_once(':')?;
        found.trim().eq_ignore_ascii_case(name).then(|| value.trim().to_owned())
    };
    let mut found = String::new();
    for stanza in text.replace("\r\n", "\n").split("\n\n") {
        let lines: Vec<&str> =
            stanza.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()).collect();
        let value = |name: &str| lines.iter().find_map(|line| field(line, name));
        let is_for = |suites: String| suites.split_whitespace().any(|suite| release.has(suite));
        if value("Suites").is_some_and(is_for) && value("Enabled").is_none_or(|enabled| enabled != "no") {
            found += "Types: deb deb-src\n";
            for line in lines.iter().filter(|line| field(line, "Types").is_none()) {
                found += &copied(line);
                found += "\n";
            }
            found += "\n";
        }
    }
    found
}

/// The lines for a release, each for packages and for sources.
fn lines_with_sources(text: &str, release: &Release) -> String {
    let both = |line: &str| {
        let (kind, rest) = line.trim().split_once(char::is_whitespace)?;
        let rest = rest.trim_start();
        let place = if rest.starts_with('[') { rest.split_once(']')?.1 } else { rest };
        let suite = place.split_whitespace().nth(1)?;
        (kind == "deb" && release.has(suite)).then(|| copied(&format!("deb {rest}\ndeb-src {rest}\n")))
    };
    text.lines().filter_map(both).collect()
}

/// `file:` leaves packages where they are, and dpkg in the build root can't see them there.
fn copied(text: &str) -> String {
    text.replace(" file:", " copy:")
}

/// Lines of `sources.list` for an archive that the user names: `[deb] [[OPTIONS]] URL SUITE [COMPONENT…]`.
/// Its signature is checked as usual. Its age is not, because snapshots have expired.
pub(super) fn added(archive: &str) -> Result<String, PackageError> {
    let wrong = || PackageError::BadArchive { archive: archive.to_owned() };
    let text = archive.trim();
    let text =
        ["deb ", "deb-src "].iter().find_map(|kind| text.strip_prefix(kind)).unwrap_or(text).trim_start();
    let (options, rest) = match text.strip_prefix('[') {
        Some(text) => text.split_once(']').ok_or_else(wrong)?,
        None => ("", text),
    };
    let mut words: Vec<&str> = rest.split_whitespace().collect();
    let [url, suite, ..] = words[..] else { return Err(wrong()) };
    if !url.contains(":/") || text.contains(['\n', '\r']) {
        return Err(wrong());
    }
    if words.len() == 2 && !suite.ends_with('/') {
        words.push("main");
    }
    let line = copied(&format!("[{}] {}", format!("check-valid-until=no {options}").trim(), words.join(" ")));
    Ok(format!("deb {line}\ndeb-src {line}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archives_as_people_type_them() {
        let first = |text| added(text).unwrap().lines().next().unwrap().to_owned();
        for text in ["http://one/2025 bookworm", " deb-src  http://one/2025 bookworm main\r\n"] {
            assert_eq!(first(text), "deb [check-valid-until=no] http://one/2025 bookworm main");
        }
        assert_eq!(first("[signed-by=/k] file:/a ./"), "deb [check-valid-until=no signed-by=/k] copy:/a ./");
        for text in ["", "http://one", "bookworm main", "[a=b http://one x", "[\ndeb x] http://one x"] {
            assert!(added(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_suite_counts_by_the_release_that_it_means_now() {
        let suites =
            "oldstable bookworm\noldstable-security bookworm-security\nstable trixie\n./ $(CODENAME)\n";
        let release = Release::new("bookworm", suites);
        for (suite, counts) in [("oldstable", true), ("oldstable-security", true), ("stable", false)] {
            let stanza = format!("Types: deb\nURIs: http://one\nSuites: {suite}\nComponents: main\n");
            assert_eq!(with_sources(&stanza, &release).contains("deb-src"), counts, "{suite}");
            let line = format!("deb http://one {suite} main");
            assert_eq!(lines_with_sources(&line, &release).contains("deb-src"), counts, "{suite}");
        }
    }

    #[test]
    fn archives_without_a_host() {
        let mirror = "mirror+file:/etc/apt/mirrors/debian.list";
        let with_options = format!("[ arch=amd64 signed-by=/k ] {mirror}");
        for (place, wanted) in [(mirror, mirror), (&with_options, &with_options), ("file:/srv", "copy:/srv")]
        {
            let lines =
                lines_with_sources(&format!("deb\t{place} bookworm main"), &Release::new("bookworm", ""));
            assert_eq!(lines, format!("deb {wanted} bookworm main\ndeb-src {wanted} bookworm main\n"));
        }
    }

    #[test]
    fn archives_of_ubuntu() {
        let text = "Types: deb\nURIs: http://one/ubuntu/\nSuites: noble noble-updates\nComponents: main universe\nSigned-By: /k\n";
        assert_eq!(
            with_sources(text, &Release::new("noble", "")),
            text.replace("Types: deb", "Types: deb deb-src") + "\n"
        );
    }

    #[test]
    fn archives_of_the_release_with_their_sources() {
        let text = "Types: deb\n# a mirror\nURIs: http://one\nSuites: bookworm bookworm-updates\nComponents: main\n\n\
                    Types: deb\nURIs: http://two\nSuites: nodistro\nComponents: main\n\n\
                    Enabled: no\nTypes: deb\nURIs: http://three\nSuites: bookworm\nComponents: main\n";
        let wanted =
            "Types: deb deb-src\nURIs: http://one\nSuites: bookworm bookworm-updates\nComponents: main\n\n";
        assert_eq!(with_sources(text, &Release::new("bookworm", "")), wanted);
        let text = "# deb http://no bookworm main\ndeb [signed-by=/k] http://one bookworm-security main\r\ndeb http://two sid main\n";
        let one = "[signed-by=/k] http://one bookworm-security main";
        assert_eq!(
            lines_with_sources(text, &Release::new("bookworm", "")),
            format!("deb {one}\ndeb-src {one}\n")
        );
    }
}
