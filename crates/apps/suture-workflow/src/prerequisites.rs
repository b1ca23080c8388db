//! Finds out before a build what would make it fail: a missing program, or a version of Go that can't be patched.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;
use suture_fleet_api::software::Ecosystem;
use suture_host::diagnosis::untested_go;
use suture_host::software::Running;
use suture_identify::packages::host;
use suture_proposal::update::{Step, Target, Update};

use crate::patches::Sources;
use crate::patches::make::obstacle;

/// A program that a build runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Tool {
    /// Its name.
    pub program: &'static str,
    /// The Debian package that has it. It is shown by its name on this machine.
    #[serde(serialize_with = "local_name")]
    pub package: &'static str,
}

const BWRAP: Tool = Tool { program: "bwrap", package: "bubblewrap" };
const CARGO: Tool = Tool { program: "cargo", package: "cargo" };
const CC: Tool = Tool { program: "cc", package: "gcc" };
const DPKG_SOURCE: Tool = Tool { program: "dpkg-source", package: "dpkg-dev" };
const GIT: Tool = Tool { program: "git", package: "git" };
const GO: Tool = Tool { program: "go", package: "golang-go" };
const JAVAC: Tool = Tool { program: "javac", package: "default-jdk-headless" };
const MVN: Tool = Tool { program: "mvn", package: "maven" };

fn local_name<S: serde::Serializer>(package: &&'static str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(host::tool_package(package))
}

impl Tool {
    fn is_missing(self) -> bool {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let java = std::env::var_os("JAVA_HOME")
            .filter(|_| self == JAVAC)
            .map(|home| PathBuf::from(home).join("bin"));
        !std::env::split_paths(&path).chain(java).any(|directory| directory.join(self.program).is_file())
    }
}

/// The tools that this machine lacks for some work.
#[derive(Debug, Clone, Default, Serialize)]
pub struct MissingTools {
    /// The work can't begin without these.
    pub required: BTreeSet<Tool>,
    /// Without these, some fixes are not tried by themselves.
    pub optional: BTreeSet<Tool>,
}

impl MissingTools {
    /// For the build of an update.
    pub(crate) fn to_build(update: &Update, sources: &Sources) -> Self {
        let mut tools = Self::default();
        for target in &update.targets {
            for step in target.steps.iter().filter(|step| obstacle(target, step, sources).is_none()) {
                tools.add(target, step);
            }
        }
        tools.required.retain(|tool| tool.is_missing());
        tools.optional.retain(|tool| tool.is_missing());
        tools
    }

    /// For its build and its rehearsal, which runs in a sandbox, and compiles a loader for jars.
    pub(crate) fn to_propose(update: &Update, sources: &Sources) -> Self {
        let mut tools = Self::to_build(update, sources);
        let tried = update
            .targets
            .iter()
            .flat_map(|target| target.steps.iter().filter(|step| obstacle(target, step, sources).is_none()));
        for step in tried {
            let loader = (step.from.ecosystem == Ecosystem::Maven).then_some(JAVAC);
            tools.required.extend([BWRAP].into_iter().chain(loader).filter(|tool| tool.is_missing()));
        }
        tools
    }

    fn add(&mut self, target: &Target, step: &Step) {
        match step.from.ecosystem {
            // A packaged jar is compared as it is published.
            Ecosystem::Debian if target.is_jar() => {}
            Ecosystem::Debian => self.required.extend([BWRAP, DPKG_SOURCE]),
            Ecosystem::Go => self.required.extend([BWRAP, GO]),
            Ecosystem::Cargo => self.required.extend([BWRAP, CARGO, CC]),
            Ecosystem::Maven => {
                self.required.insert(MVN);
                self.optional.extend([BWRAP, JAVAC].into_iter().filter(|_| step.is_ported()));
            }
            Ecosystem::Jdk | Ecosystem::Rpm | Ecosystem::Apk | Ecosystem::Other => {}
        }
        if step.is_ported() && step.fixes.values().any(|fix| !fix.commits.is_empty()) {
            self.optional.insert(GIT);
        }
    }

    /// Whether nothing is missing.
    pub fn is_empty(&self) -> bool {
        self.required.is_empty() && self.optional.is_empty()
    }

    /// Why the work can't begin.
    pub(crate) fn obstacle(&self) -> Option<String> {
        (!self.required.is_empty()).then(|| advice(&self.required))
    }

    /// One sentence about all that several builds lack.
    pub fn summary<'a>(all: impl Iterator<Item = &'a Self>) -> Option<String> {
        let tools: BTreeSet<_> =
            all.flat_map(|tools| tools.required.union(&tools.optional)).copied().collect();
        (!tools.is_empty()).then(|| format!("some fixes can't be built here, because {}", advice(&tools)))
    }
}

fn advice(tools: &BTreeSet<Tool>) -> String {
    let (programs, packages): (Vec<_>, Vec<_>) =
        tools.iter().map(|tool| (tool.program, host::tool_package(tool.package))).unzip();
    format!("PATH has no {}; {}", programs.join(", "), host::install_advice(&packages))
}

/// Why the toolchain of a Go program rules out a live patch.
pub(crate) fn unsupported_go(target: &Target, running: &[Running]) -> Option<String> {
    let file =
        running.iter().flat_map(|running| &running.service.files).find(|file| file.build == target.build)?;
    let toolchain =
        file.components.iter().find(|part| part.ecosystem == Ecosystem::Go && part.name == "stdlib")?;
    let version = format!("go{}", toolchain.version.trim_start_matches('v'));
    untested_go(&version, target.name())
}
