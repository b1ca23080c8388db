//! Finds out before a build what would make it fail: a missing program, or a version of Go that can't be used.

pub(crate) mod go;
pub(crate) mod install;

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Serialize, Serializer};
use suture_fleet_api::software::Ecosystem;
use suture_host::diagnosis::untested_go;
use suture_host::software::Running;
use suture_proposal::update::{Step, Target, Update};

use crate::patches::Sources;
use crate::patches::make::obstacle;

/// A program that a build runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tool {
    /// Its name.
    pub program: &'static str,
}

const BWRAP: Tool = Tool { program: "bwrap" };
const CARGO: Tool = Tool { program: "cargo" };
const CC: Tool = Tool { program: "cc" };
const DPKG_SOURCE: Tool = Tool { program: "dpkg-source" };
const GIT: Tool = Tool { program: "git" };
const GO: Tool = Tool { program: "go" };
const JAVAC: Tool = Tool { program: "javac" };
const MVN: Tool = Tool { program: "mvn" };

impl Tool {
    fn is_missing(self) -> bool {
        let java = std::env::var_os("JAVA_HOME").filter(|_| self == JAVAC);
        !is_in_path(self.program) && java.is_none_or(|home| !Path::new(&home).join("bin/javac").is_file())
    }
}

/// With the package that has it on this distribution.
impl Serialize for Tool {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("program", self.program), ("package", install::package(self.program))])
    }
}

pub(crate) fn is_in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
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
        let has_links = step.fixes.values().any(|fix| !fix.repositories().is_empty());
        if has_links && (step.is_ported() || step.is_new_release()) {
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
    let programs: Vec<_> = tools.iter().map(|tool| tool.program).collect();
    format!("PATH has no {}; {}", programs.join(", "), install::advice(&programs))
}

/// The toolchain with which a Go program was built, such as `go1.24.4`.
fn toolchain(target: &Target, running: &[Running]) -> Option<String> {
    let file =
        running.iter().flat_map(|running| &running.service.files).find(|file| file.build == target.build)?;
    let toolchain =
        file.components.iter().find(|part| part.ecosystem == Ecosystem::Go && part.name == "stdlib")?;
    Some(format!("go{}", toolchain.version.trim_start_matches('v')))
}

/// Why the toolchain of a Go program rules out a live patch.
pub(crate) fn unsupported_go(target: &Target, running: &[Running]) -> Option<String> {
    untested_go(&toolchain(target, running)?, target.name())
}

/// Why the installed `go` can build none of the programs of an update.
pub(crate) fn unusable_go(update: &Update, running: &[Running]) -> Option<String> {
    let needed = |target: &Target| {
        toolchain(target, running)
            .filter(|_| target.steps.iter().all(|step| step.from.ecosystem == Ecosystem::Go))
    };
    let toolchains: Vec<_> = update.targets.iter().map(needed).collect::<Option<_>>()?;
    let go = go::Go::installed().ok()?;
    toolchains.iter().map(|wanted| go.obstacle(wanted, is_in_path)).collect::<Option<Vec<_>>>()?.pop()
}
