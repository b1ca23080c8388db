//! Attributes compiler errors and refusals to candidates. A wrong attribution can only leave a vulnerability open.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;

use suture_delta::refusal::RefusalCode;
use suture_delta::report::Report;
use suture_text::page::clean;

use super::candidate::{Candidate, FileChange};
use super::search::Failure;
use super::source::words;
use crate::error::{BuildError, GoError};
use crate::go::modules::STANDARD;

/// One reason why a trial can't go live.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Complaint {
    place: Place,
    why: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Place {
    Symbol(String),
    File {
        package: String,
        name: String,
    },
    /// A `go.mod`, which the standard library has no part in.
    Requirements,
    Unknown,
}

/// How well a changed file explains a complaint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    None,
    Package,
    Exact,
}

impl Complaint {
    /// The refusals of a comparison, and the changes that would not protect a running process.
    pub fn of_report(report: &Report) -> Vec<Self> {
        let refusals = report.refusals.iter().filter(|refusal| refusal.code != RefusalCode::NoDifference);
        let refused = refusals.map(|refusal| match refusal.symbol.as_str() {
            "" => (&refusal.symbol, refusal.message.clone()),
            symbol => (&refusal.symbol, format!("`{symbol}`: {}", refusal.message)),
        });
        let stale = report.already_run.iter().map(|run| (&run.function, run.warning()));
        refused.chain(stale).map(|(symbol, why)| Self { place: Place::Symbol(symbol.clone()), why }).collect()
    }

    /// The complaints of a failed build. An error that no fix can have caused is returned.
    pub fn of_error(error: BuildError) -> Result<Vec<Self>, BuildError> {
        let mut found = Vec::new();
        match &error {
            BuildError::CommandFailed { log, .. } => {
                found = Self::of_log(&String::from_utf8_lossy(&fs::read(log).unwrap_or_default()));
                fs::remove_file(log).map_err(BuildError::doing("removing the log of a build"))?;
            }
            BuildError::Go(_) | BuildError::PatchDoesNotApply { .. } => {}
            _ => return Err(error),
        }
        if found.is_empty() {
            let why = error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
            let is_required = matches!(error, BuildError::Go(GoError::Requirement { .. }));
            let place = if is_required { Place::Requirements } else { Place::Unknown };
            found.push(Self { place, why: format!("{why:.600}") });
        }
        Ok(found)
    }

    fn of_log(log: &str) -> Vec<Self> {
        let (mut package, mut found) = ("", Vec::new());
        // The log has all builds so far, and `go build -work` begins each with this line.
        for line in log.rsplit("WORK=").next().unwrap_or_default().lines() {
            package = line.strip_prefix("# ").unwrap_or(package);
            if let Some((path, message)) = line.split_once(".go:").filter(|_| !line.starts_with('\t')) {
                let name = format!("{}.go", path.rsplit('/').next().unwrap_or_default());
                let why = clean(&format!("the ported fix doesn't compile: {name:.100}:{message:.300}"));
                found.push(Self { place: Place::File { package: package.to_owned(), name }, why });
            }
        }
        found
    }

    fn matches(&self, file: &FileChange) -> Match {
        let is_exact = match &self.place {
            Place::Symbol(symbol) if is_of_package(symbol, &file.package) => {
                words(symbol.rsplit('/').next().unwrap_or_default())
                    .skip(1)
                    .any(|word| file.declarations.contains(word))
            }
            // A missing import is reported before any package is compiled.
            Place::File { package, name } if package.is_empty() || file.package == "main" => {
                return if file.path.ends_with(name) { Match::Exact } else { Match::None };
            }
            Place::File { package, name } if *package == file.package => file.path.ends_with(name),
            Place::Requirements if file.owner.0 != STANDARD => false,
            _ => return Match::None,
        };
        if is_exact { Match::Exact } else { Match::Package }
    }
}

pub(super) fn is_of_package(symbol: &str, package: &str) -> bool {
    let name = symbol.trim_start_matches("type:").trim_start_matches('*').replace("%2e", ".");
    name.strip_prefix(package).is_some_and(|rest| rest.starts_with('.'))
}

/// Failures with different suspects. A complaint that shares a suspect with a more exact one may only follow from that.
pub(super) fn failures(
    candidates: &[Candidate],
    untried: &BTreeSet<usize>,
    complaints: &[Complaint],
) -> Vec<Failure> {
    let mut attributed = Vec::new();
    for complaint in complaints {
        let rate =
            |number: &usize| candidates[*number].files.iter().map(|file| complaint.matches(file)).max();
        let best = untried.iter().filter_map(rate).max();
        let suspects: BTreeSet<_> = untried.iter().copied().filter(|number| rate(number) == best).collect();
        attributed.push((best, suspects, complaint));
    }
    attributed.sort_by_key(|(best, suspects, _)| (Reverse(*best), suspects.len()));
    let (mut blamed, mut failures) = (BTreeSet::new(), Vec::new());
    for (_, suspects, Complaint { place, why }) in attributed {
        // A larger change may compile, but it can't take back a refused edit.
        let larger = |suspect: usize| {
            let fails = |other: &usize| {
                matches!(place, Place::Symbol(_)) && candidates[*other].contains(&candidates[suspect])
            };
            (suspect, (0..candidates.len()).filter(fails).collect())
        };
        if blamed.is_disjoint(&suspects) {
            blamed.extend(suspects.iter().copied());
            failures.push(Failure { suspects: suspects.into_iter().map(larger).collect(), why: why.clone() });
        }
    }
    failures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_errors_of_the_last_build_count() {
        let log = "WORK=/a\n# net\n/go/net/ip.go:1:2: old\nWORK=/b\n# net/url\n/go/net/url/url.go:3:4: undefined: x\n\t/go/b.go:1:1: see\n";
        let place = Place::File { package: "net/url".to_owned(), name: "url.go".to_owned() };
        let why = "the ported fix doesn't compile: url.go:3:4: undefined: x".to_owned();
        assert_eq!(Complaint::of_log(log), [Complaint { place, why }]);
    }

    #[test]
    fn a_symbol_is_of_one_package() {
        assert!(is_of_package("type:*example.org/yaml%2ev3.Node", "example.org/yaml.v3"));
        assert!(!is_of_package("net/url.Parse", "net"));
    }
}
