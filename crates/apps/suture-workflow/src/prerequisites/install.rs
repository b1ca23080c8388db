//! Says how a missing program is installed on this distribution.

use suture_identify::packages::host;

/// The package that has a program.
pub(super) fn package(program: &'static str) -> &'static str {
    host::tool_package(match program {
        "go" => "golang-go",
        "javac" => "default-jdk-headless",
        "bwrap" => "bubblewrap",
        "cc" => "gcc",
        "dpkg-source" => "dpkg-dev",
        "mvn" => "maven",
        same => same,
    })
}

/// The remedy for missing programs.
pub(crate) fn advice(programs: &[&'static str]) -> String {
    let advice = host::install_advice(&programs.iter().map(|program| package(program)).collect::<Vec<_>>());
    if programs.contains(&"go") {
        format!("{advice}; if that Go is older than 1.21, take one from go.dev/dl")
    } else {
        advice
    }
}
