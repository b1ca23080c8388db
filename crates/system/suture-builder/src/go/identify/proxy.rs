//! Asks Go's module proxy for the releases of a module.
//!
//! Any local user can start a program that names any module. So a search never falls back to the host in that name.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::go::modules::{download_flags, is_path};

const TIMEOUT: Duration = Duration::from_mins(5);
/// The most releases of one module whose `go.mod` is read.
const RELEASES_MAX: usize = 1000;

/// `GOPROXY` without `direct`.
pub(super) struct Proxy(String);

/// What `go` prints about a module.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Answer {
    version: String,
    versions: BTreeSet<String>,
    go_mod: Option<PathBuf>,
    dir: Option<PathBuf>,
}

fn go(variables: &[(&str, &str)], arguments: &[&str]) -> Option<Vec<u8>> {
    let mut go = crate::sandbox::downloader("go");
    go.current_dir("/").envs([
        ("GO111MODULE", "on"),
        ("GOWORK", "off"),
        ("GOFLAGS", download_flags()),
        ("GOTOOLCHAIN", "auto"),
    ]);
    let run = crate::cleanup::download(go.envs(variables.iter().copied()).args(arguments), TIMEOUT, || true);
    run.ok().map(|run| run.stdout.bytes())
}

impl Proxy {
    pub(super) fn new() -> Self {
        let setting = String::from_utf8(go(&[], &["env", "GOPROXY"]).unwrap_or_default()).unwrap_or_default();
        let proxies =
            setting.trim().split_inclusive([',', '|']).take_while(|entry| !entry.starts_with("direct"));
        Self(proxies.chain([",off"]).collect())
    }

    fn ask(&self, arguments: &[&str]) -> Vec<Answer> {
        let printed = go(&[("GOPROXY", &self.0)], arguments).unwrap_or_default();
        serde_json::Deserializer::from_slice(&printed).into_iter().map_while(Result::ok).collect()
    }

    pub(super) fn versions(&self, module: &str) -> BTreeSet<String> {
        let answer = self.ask(&["list", "-m", "-e", "-json", "-versions", "-retracted", "--", module]).pop();
        answer
            .unwrap_or_default()
            .versions
            .into_iter()
            .filter(|version| version.starts_with('v') && is_path(version))
            .collect()
    }

    /// Those of these versions that exist, each with its `go.mod`.
    pub(super) fn requirements(&self, module: &str, versions: &BTreeSet<String>) -> Vec<(String, String)> {
        let names: Vec<_> =
            versions.iter().rev().take(RELEASES_MAX).map(|version| format!("{module}@{version}")).collect();
        let arguments: Vec<_> =
            ["list", "-m", "-e", "-json", "--"].into_iter().chain(names.iter().map(String::as_str)).collect();
        let answers = if names.is_empty() { Vec::new() } else { self.ask(&arguments) };
        let read = |answer: Answer| Some((answer.version, fs::read_to_string(answer.go_mod?).ok()?));
        answers.into_iter().filter_map(read).filter(|(version, _)| versions.contains(version)).collect()
    }

    pub(super) fn download(&self, module: &str, version: &str) -> Option<PathBuf> {
        self.ask(&["mod", "download", "-json", "--", &format!("{module}@{version}")]).pop()?.dir
    }
}

/// The module and the version in a line of `go.mod` that requires one.
pub(super) fn requirement(line: &str) -> Option<(&str, &str)> {
    let mut words = line.split("//").next()?.split_whitespace().skip_while(|word| *word == "require");
    let (module, version) = (words.next()?.trim_matches('"'), words.next()?);
    (version.starts_with('v') && words.next().is_none()).then_some((module, version))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_requirements_are_read() {
        let text = "go 1.22\nrequire a v1.0.0\nrequire (\n\t\"b\" v2.0.0 // indirect\n)\nreplace c v1.0.0 => ../c\n// d v1.0.0\n";
        assert_eq!(
            text.lines().filter_map(super::requirement).collect::<Vec<_>>(),
            [("a", "v1.0.0"), ("b", "v2.0.0")]
        );
    }
}
