//! Makes the deltas of an update with `suture build`, and finds out what becomes of each vulnerability.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize as _;
use serde_json::Value;
use suture_builder::series::{State, Verdict};
use suture_builder::{Origins, Record};
use suture_bundle::Payload;
use suture_fleet_api::software::Ecosystem;
use suture_host::audit::act::INTERRUPTED;
use suture_host::software::{self, Running};
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::update::{Fate, Fates, Step, Target, Update, halved, merge};

use super::{Supply, failure, reason};
use crate::Voice;
use crate::machine::long_way::Suture;
use crate::machine::{scratch, write};

const DELTA: &str = "fix.delta";

pub(crate) struct Maker<'a> {
    pub(crate) supply: &'a Supply,
    /// The text of `suture.toml`.
    pub(crate) marks: Option<&'a str>,
    /// The services of this machine. Their files are taken as they run.
    pub(crate) local: &'a [Running],
    /// Whether somebody reads the source change.
    pub(crate) is_reviewed: bool,
    pub(crate) voice: &'a dyn Voice,
}

type Built = (Option<Delta>, Fates);

/// Why a step is not even tried.
pub(crate) fn obstacle(target: &Target, step: &Step, supply: &Supply) -> Option<String> {
    fn upstream(version: &str) -> &str {
        version.rsplit_once('-').map_or(version, |(upstream, _)| upstream)
    }
    let name = &step.from.name;
    let Some(to) = &step.to else { return Some(format!("no version of {name} has a fix yet")) };
    match step.from.ecosystem {
        _ if !step.is_plain() => Some("a name or a version has characters that no package has".to_owned()),
        Ecosystem::Debian
            if !supply.new_releases && !target.is_jar() && upstream(to) != upstream(&step.from.version) =>
        {
            Some(
                "the update is another upstream release, which seldom goes live; --new-releases tries it"
                    .to_owned(),
            )
        }
        Ecosystem::Go if name == "stdlib" => {
            Some(format!("Go {to} has the fix; `suture build --module std@FROM..TO --only PACKAGE` ports it"))
        }
        Ecosystem::Cargo if source_tree(target, supply).is_none() => Some(format!(
            "{name} {to} has the fix; link the program's source tree as {}.source",
            supply.place(target.name()).display()
        )),
        Ecosystem::Debian | Ecosystem::Go | Ecosystem::Maven | Ecosystem::Cargo => None,
        Ecosystem::Other => Some(format!("{name} is of a kind that only a later `suture` knows")),
    }
}

/// The tree in which a program was built, if the user offers one.
fn source_tree(target: &Target, supply: &Supply) -> Option<PathBuf> {
    supply.place(&format!("{}.source", target.name())).canonicalize().ok()
}

/// A file with the build of a program that is in no package.
pub(crate) fn program_file(target: &Target, supply: &Supply) -> Option<PathBuf> {
    let offered = supply.sources.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    [PathBuf::from(&target.path)]
        .into_iter()
        .chain(offered)
        .find(|file| software::build_id(file).as_ref() == Some(&target.build))
}

/// `suture build` with the options for packages.
pub(crate) fn package_build(words: &[&str], supply: &Supply) -> Suture {
    Suture::new(words)
        .with("cache", [&supply.cache])
        .with("sources", &supply.sources)
        .with("archive", &supply.archives)
        .with("accept", &supply.accepted)
}

impl Maker<'_> {
    /// A build that fails leaves its holes open. Only an interruption is an error.
    pub(crate) fn make(&self, update: &Update) -> Result<Made, Failure> {
        let mut together = BTreeMap::<_, Vec<Built>>::new();
        for target in &update.targets {
            let earlier = together.entry(target.family()).or_default();
            // Without the source, or with a twin that differs, the next file of the package fares no better.
            let is_lost = |(_, fates): &Built| fates.values().all(|fate| matches!(fate, Fate::Open(_)));
            if !earlier.iter().any(is_lost) {
                earlier.push(self.target(target)?);
            }
        }
        let mut made = Made::default();
        for files in together.into_values() {
            let half = halved(&files.iter().map(|(_, fates)| fates).collect::<Vec<_>>());
            let half = half.map(|(id, why)| {
                Fate::Open(format!("the patch would have only a part of the fix for {id}: {why}"))
            });
            let (deltas, all): (Vec<_>, Vec<_>) = files.into_iter().unzip();
            let mut fates = Fates::new();
            for own in all {
                merge(&mut fates, own);
            }
            if let Some(half) = half {
                fates.values_mut().filter(|fate| **fate == Fate::Live).for_each(|fate| *fate = half.clone());
            }
            if fates.values().any(|fate| *fate == Fate::Live) {
                made.deltas.extend(
                    deltas.into_iter().flatten().map(|delta| Delta { fates: fates.clone(), ..delta }),
                );
            }
            merge(&mut made.fates, fates);
        }
        Ok(made)
    }

    /// The modules or crates of a program are added one by one, and each stays in if the whole still goes live.
    fn target(&self, target: &Target) -> Result<Built, Failure> {
        let (mut delta, mut fates, mut taken) = (None, Fates::new(), Vec::new());
        for step in &target.steps {
            let open = |why| (None, step.all(&Fate::Open(why)));
            let (made, own) = match obstacle(target, step, self.supply)
                .map_or_else(|| self.build(target, step, &taken), |why| Ok(open(why)))
            {
                Err(failure) if failure.code != INTERRUPTED => open(reason(&failure)),
                built => built?,
            };
            if made.is_some() {
                delta = made;
                taken.push(step);
            }
            merge(&mut fates, own);
        }
        Ok((delta, fates))
    }

    fn build(&self, target: &Target, step: &Step, taken: &[&Step]) -> Result<Built, Failure> {
        let (work, from) = (scratch()?, &step.from);
        self.voice.step(&format!(
            "{}: {} {} to {}",
            target.path,
            from.name,
            from.version,
            step.to.as_deref().unwrap_or_default()
        ));
        self.marks.map_or(Ok(()), |marks| write(&work.path().join("suture.toml"), 0o644, marks))?;
        let document = self.command(target, step, taken)?.run(work.path(), self.voice)?;
        let chosen = if document["live"].is_object() { &document["live"] } else { &document };
        let mut delta = chosen["id"].is_string().then(|| read(work.path(), chosen)).transpose()?;
        if delta.as_ref().is_some_and(|delta| delta.facts.old_build_id != target.build) {
            return Err(Failure::usage(format!(
                "{} is not the file that is published as {} {}",
                target.path, from.name, from.version
            )));
        }
        if let Some(delta) = delta.as_mut().filter(|_| self.is_reviewed && target.is_jar()) {
            delta.diff = self.published_change(step)?;
        }
        Ok((delta, fates(step, &document)))
    }

    /// A jar goes live without its sources, so they may be missing.
    fn published_change(&self, Step { from, to, .. }: &Step) -> Result<String, Failure> {
        self.voice.step("  fetching the sources, for the reviewer");
        let Supply { sources, archives, .. } = self.supply;
        let origins = Origins { directory: sources.as_deref(), archives, ..Origins::default() };
        let diff = suture_builder::source_change(from, to.as_deref().unwrap_or_default(), origins);
        match diff.map_err(|error| failure("the sources can't be fetched", &error)) {
            Ok(diff) => Ok(String::from_utf8_lossy(&diff).into_owned()),
            Err(failure) if failure.code == INTERRUPTED => Err(failure),
            Err(failure) => {
                self.voice.note(&format!(
                    "the source change of {} can't be shown: {}",
                    from.name,
                    reason(&failure)
                ));
                Ok(String::new())
            }
        }
    }

    fn command(&self, target: &Target, step: &Step, taken: &[&Step]) -> Result<Suture, Failure> {
        let (words, from) = (["build", "--if-changed", "--output", DELTA], &step.from);
        let is_linked = matches!(from.ecosystem, Ecosystem::Go | Ecosystem::Cargo);
        let is_usable = |own: &&Running| target.is_in(&own.service) && (!own.in_container || is_linked);
        let pids = self.local.iter().filter(is_usable).flat_map(|own| &own.pids);
        let pid =
            pids.copied().find(|pid| suture_os::process::runs_a_program(*pid)).map(|pid| pid.to_string());
        if is_linked {
            let running =
                pid.map(PathBuf::from).or_else(|| program_file(target, self.supply)).ok_or_else(|| {
                    Failure::usage(format!("this machine doesn't have that build of {}", target.path))
                        .help(format!("copy it to {}", self.supply.place(target.name()).display()))
                })?;
            let is_rust = from.ecosystem == Ecosystem::Cargo;
            let modules = taken.iter().chain([&step]).filter_map(|Step { from, to, .. }| {
                // A program may have several versions of one crate.
                let start = if is_rust { format!("{}..", from.version) } else { "v".to_owned() };
                Some(format!("{}@{start}{}", from.name, to.as_ref()?.trim_start_matches('v')))
            });
            return Ok(Suture::new(&words)
                .with("running", [running])
                .with("module", modules)
                .with("source", source_tree(target, self.supply))
                .with("run", is_rust.then_some("cargo build --release --locked"))
                .with("artifact", is_rust.then(|| format!("target/release/{}", target.name()))));
        }
        let build = package_build(&words, self.supply).with("to", &step.to).by_root(!target.is_jar());
        Ok(match (pid, from.ecosystem) {
            (Some(pid), _) => build.with("pid", [pid]).with("installed", [&target.path]),
            (None, Ecosystem::Maven) => build.with("package", [format!("{}:{}", from.name, from.version)]),
            (None, _) => build
                .with("package", [format!("{}={}", from.name, from.version)])
                .with("installed", [&target.path]),
        })
    }
}

fn read(directory: &Path, document: &Value) -> Result<Delta, Failure> {
    let unusable = || Failure::unexpected("the result of the build can't be used");
    let bytes = files::read_delta_bytes(&directory.join(DELTA))?;
    let (_, facts) = Payload::read(&bytes).map_err(|error| unusable().why(&error))?;
    let origin =
        Record::deserialize(&document["provenance"]).map_err(|error| unusable().why(&error))?.origin();
    let diff = fs::read(directory.join(DELTA).with_added_extension("patch")).unwrap_or_default();
    Ok(Delta { bytes, facts, origin, diff: String::from_utf8_lossy(&diff).into_owned(), fates: Fates::new() })
}

/// A vulnerability without a verdict of its own fares as the whole update does.
fn fates(step: &Step, document: &Value) -> Fates {
    let refusal =
        document["refusals"].as_array().into_iter().flatten().find(|own| own["code"] != "no-difference");
    let mut fates = step.all(&match refusal {
        Some(refusal) => {
            let [symbol, message] =
                ["symbol", "message"].map(|key| refusal[key].as_str().unwrap_or_default());
            Fate::Open(if symbol.is_empty() { message.to_owned() } else { format!("`{symbol}`: {message}") })
        }
        None if document["id"].is_string() => Fate::Live,
        None => Fate::NotInProgram,
    });
    for Verdict { id, state, why, .. } in Vec::deserialize(&document["vulnerabilities"]).unwrap_or_default() {
        let fate = match state {
            // Each library that runs is a target too.
            State::Live | State::LiveInPart => Fate::Live,
            State::NeedsRestart => Fate::Open(why.unwrap_or_default()),
            State::NotInProgram => Fate::NotInProgram,
        };
        fates.extend(id.map(|id| (id, fate)));
    }
    fates
}
