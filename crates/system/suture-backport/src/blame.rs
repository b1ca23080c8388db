//! Attributes compiler errors and refusals to candidates. A wrong attribution can only leave a vulnerability open.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;

use suture_delta::refusal::RefusalCode;
use suture_delta::report::Report;
use suture_search::{Failure, Obstacle, Refusal};
use suture_text::page::clean;

use suture_builder::explained;
use suture_builder::{BuildError, GoError, PortError};

/// How compilers say that a download has failed, or that the machine has run out of space or memory.
const TRANSIENT: [&str; 6] =
    ["GOPROXY=off", "missing go.sum", "does not exist", "cannot access", "o space left", "signal: killed"];

/// One reason why a trial can't go live.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Complaint {
    place: Place,
    /// The other functions without whose changes it would not arise.
    pub partners: Vec<String>,
    /// What it refuses.
    pub refusal: Refusal,
    /// Whether the network, the machine or its tools may be the cause.
    pub may_be_transient: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    Symbol(String),
    File {
        package: String,
        name: String,
    },
    /// A `go.mod`, which the standard library has no part in.
    Requirements,
    /// The C code of a Go program, which is compared as a whole.
    CCode,
    Unknown,
}

/// How well a changed file explains a complaint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Match {
    None,
    Package,
    Exact,
}

impl Complaint {
    /// A complaint about a function or a variable.
    pub fn about(symbol: &str, why: String) -> Self {
        Self::new(symbol, Obstacle::Comparison.because(why))
    }

    /// The same for another obstacle than the comparison.
    pub fn new(symbol: &str, refusal: Refusal) -> Self {
        Self::at(Place::Symbol(symbol.to_owned()), refusal, false)
    }

    fn at(place: Place, refusal: Refusal, may_be_transient: bool) -> Self {
        Self { place, partners: Vec::new(), refusal, may_be_transient }
    }

    fn of_compiler(place: Place, why: String) -> Self {
        let may_be_transient = TRANSIENT.iter().any(|sign| why.contains(sign));
        Self::at(place, Obstacle::Build.because(why), may_be_transient)
    }

    /// The refusals of a comparison.
    pub fn of_report(report: &Report) -> Vec<Self> {
        let refusals = report.refusals.iter().filter(|refusal| refusal.code != RefusalCode::NoDifference);
        let complaints = refusals.map(|refusal| match (refusal.symbol.as_str(), refusal.code) {
            ("", RefusalCode::UnsupportedRuntime) => {
                Self::at(Place::CCode, Obstacle::Comparison.because(&refusal.message), false)
            }
            ("", _) => Self::about("", refusal.message.clone()),
            (symbol, _) => Self::about(symbol, format!("`{symbol}`: {}", refusal.message)),
        });
        complaints.collect()
    }

    /// The complaints of a failed build. An error that no fix can have caused is returned.
    pub fn of_error(error: BuildError) -> Result<Vec<Self>, BuildError> {
        let mut found = Vec::new();
        match &error {
            BuildError::CommandFailed { log, .. } => {
                found = Self::of_log(&String::from_utf8_lossy(&fs::read(log).unwrap_or_default()));
                fs::remove_file(log).map_err(BuildError::doing("removing the log of a build"))?;
            }
            BuildError::Port(
                PortError::Uncompilable { file, .. }
                | PortError::NoTwin { file, .. }
                | PortError::Outside { file },
            ) => {
                let place = Place::File { package: String::new(), name: file.clone() };
                let mut complaint = Self::of_compiler(place, error.to_string());
                complaint.may_be_transient |= error.may_be_transient();
                found.push(complaint);
            }
            BuildError::Go(GoError::Unavailable { obstacles }) => {
                found.extend(
                    obstacles.iter().map(|(symbol, why)| Self::about(symbol, explained(symbol, why))),
                );
            }
            BuildError::Go(_) | BuildError::PatchDoesNotApply { .. } => {}
            _ => return Err(error),
        }
        if found.is_empty() {
            let why = error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
            let is_required = matches!(error, BuildError::Go(GoError::Requirement { .. }));
            let place = if is_required { Place::Requirements } else { Place::Unknown };
            found.push(Self::at(
                place,
                Obstacle::Build.because(format!("{why:.600}")),
                error.may_be_transient(),
            ));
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
                found.push(Self::of_compiler(Place::File { package: package.to_owned(), name }, why));
            }
        }
        found
    }
}

/// Failures with different suspects. A complaint that shares a suspect with a more exact one may only follow from that.
/// `repeating` gives the candidates that change a symbol and its partners as a suspect does.
pub(crate) fn failures(
    untried: &BTreeSet<usize>,
    complaints: &[Complaint],
    rate: &dyn Fn(usize, &Place) -> Match,
    repeating: &impl Fn(usize, &str, &[String]) -> BTreeSet<usize>,
) -> Vec<Failure> {
    let mut attributed = Vec::new();
    for complaint in complaints {
        let rate = |number: &usize| rate(*number, &complaint.place);
        let best = untried.iter().map(rate).max().unwrap_or(Match::None);
        let suspects: BTreeSet<_> = untried.iter().copied().filter(|number| rate(number) == best).collect();
        attributed.push((best, suspects, complaint));
    }
    attributed.sort_by_key(|(best, suspects, _)| (Reverse(*best), suspects.len()));
    let (mut blamed, mut failures) = (BTreeSet::new(), Vec::new());
    for (_, suspects, Complaint { place, partners, refusal, .. }) in attributed {
        // A larger change may compile, but it can't take back a refused edit.
        let larger = |suspect| match place {
            Place::Symbol(symbol) => (suspect, repeating(suspect, symbol, partners)),
            _ => (suspect, BTreeSet::new()),
        };
        if blamed.is_disjoint(&suspects) {
            blamed.extend(suspects.iter().copied());
            failures.push(Failure {
                suspects: suspects.into_iter().map(larger).collect(),
                refusal: refusal.clone(),
            });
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
        assert_eq!(Complaint::of_log(log), [Complaint::at(place, Obstacle::Build.because(why), false)]);
        assert!(Complaint::of_log("a.go:1:2: module lookup disabled by GOPROXY=off")[0].may_be_transient);
    }
}
