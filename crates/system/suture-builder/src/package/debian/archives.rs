//! The archives that a build root uses: those of the system's release, and those that the user adds.

use std::fs;
use std::path::PathBuf;

use crate::error::PackageError;

const LISTS: &str = "/etc/apt/sources.list.d";

/// The name of the system's release.
pub(super) fn codename() -> Option<String> {
    let text = fs::read_to_string("/etc/os-release").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="))?;
    Some(line.trim_matches('"').to_owned()).filter(|name| !name.is_empty())
}

/// The archives that the system uses for its release, with their sources, as stanzas and as lines.
pub(super) fn of_system(codename: &str) -> std::io::Result<[String; 2]> {
    let mut files = vec![PathBuf::from("/etc/apt/sources.list")];
    files.extend(fs::read_dir(LISTS).into_iter().flatten().flatten().map(|entry| entry.path()));
    files.sort();
    let (mut stanzas, mut lines) = (String::new(), String::new());
    for file in files.iter().filter(|file| file.exists()) {
        let text = fs::read_to_string(file)?;
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("sources") => stanzas += &with_sources(&text, codename),
            Some("list") => lines += &lines_with_sources(&text, codename),
            _ => {}
        }
    }
    Ok([stanzas, lines])
}

/// The stanzas for a release, each for packages and for sources.
fn with_sources(text: &str, codename: &str) -> String {
    let field = |line: &str, name: &str| -> Option<String> {
        let (found, value) = line.split_once(':')?;
        found.trim().eq_ignore_ascii_case(name).then(|| value.trim().to_owned())
    };
    let mut found = String::new();
    for stanza in text.replace("\r\n", "\n").split("\n\n") {
        let lines: Vec<&str> =
            stanza.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()).collect();
        let value = |name: &str| lines.iter().find_map(|line| field(line, name));
        let is_for = |suites: String| suites.split_whitespace().any(|suite| suite.starts_with(codename));
        if value("Suites").is_some_and(is_for) && value("Enabled").is_none_or(|enabled| enabled != "no") {
            found += "Types: deb deb-src\n";
            for line in lines.iter().filter(|line| field(line, "Types").is_none()) {
                found += line;
                found += "\n";
            }
            found += "\n";
        }
    }
    found
}

/// The lines for a release, each for packages and for sources.
fn lines_with_sources(text: &str, codename: &str) -> String {
    let is_for = |line: &&str| {
        let words = line.split_whitespace().skip_while(|word| !word.contains("://"));
        line.trim_start().starts_with("deb ") && words.skip(1).any(|suite| suite.starts_with(codename))
    };
    let both = |line: &str| {
        let rest = line.trim().trim_start_matches("deb ");
        format!("deb {rest}\ndeb-src {rest}\n")
    };
    text.lines().filter(is_for).map(both).collect()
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
    // `file:` leaves packages where they are, and dpkg in the build root can't see them there.
    let place = words.join(" ");
    let place = place.strip_prefix("file:").map_or_else(|| place.clone(), |path| format!("copy:{path}"));
    let line = format!("[{}] {place}", format!("check-valid-until=no {options}").trim());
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
    fn archives_of_ubuntu() {
        let text = "Types: deb\nURIs: http://one/ubuntu/\nSuites: noble noble-updates\nComponents: main universe\nSigned-By: /k\n";
        assert_eq!(with_sources(text, "noble"), text.replace("Types: deb", "Types: deb deb-src") + "\n");
    }

    #[test]
    fn archives_of_the_release_with_their_sources() {
        let text = "Types: deb\n# a mirror\nURIs: http://one\nSuites: bookworm bookworm-updates\nComponents: main\n\n\
                    Types: deb\nURIs: http://two\nSuites: nodistro\nComponents: main\n\n\
                    Enabled: no\nTypes: deb\nURIs: http://three\nSuites: bookworm\nComponents: main\n";
        let wanted =
            "Types: deb deb-src\nURIs: http://one\nSuites: bookworm bookworm-updates\nComponents: main\n\n";
        assert_eq!(with_sources(text, "bookworm"), wanted);
        let text = "# deb http://no bookworm main\ndeb [signed-by=/k] http://one bookworm-security main\r\ndeb http://two sid main\n";
        let one = "[signed-by=/k] http://one bookworm-security main";
        assert_eq!(lines_with_sources(text, "bookworm"), format!("deb {one}\ndeb-src {one}\n"));
    }
}
