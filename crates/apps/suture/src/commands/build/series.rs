//! `suture build` for an update or a series: says for each CVE whether it can go live.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use suture_builder::series::{Part, Series, State, Trial, Verdict};
use suture_builder::{BuildError, PackageError, Pair};
use suture_host::Failure;
use suture_host::builds::{failure, trial};
use suture_host::comparison::BuildFile;
use suture_text::page::{Column, INDENT, Look, Page, Tone, counted, listed};

use super::{Kept, place_of_fix, tell_of_others};
use crate::args::ComparisonArgs;
use crate::commands::comparison::Compared;
use crate::console::{Console, Progress};
use crate::exit::Exit;
use crate::output::Output;

pub(super) struct Job<'a> {
    pub(super) series: &'a Series,
    pub(super) artifact: &'a Path,
    pub(super) comparison: &'a ComparisonArgs,
    pub(super) output: Option<&'a Output>,
    pub(super) kept: Option<&'a Kept>,
}

/// Its other keys are about the whole update.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    whole: &'a Compared,
    vulnerabilities: &'a [Verdict],
    /// The delta of the part that can go live, if the whole can't.
    live: Option<&'a Compared>,
    /// How often the program was built with a fix.
    builds: usize,
}

/// A build with some patches.
struct Built {
    pair: Pair,
    compared: Compared,
    /// Its diff.
    fix: Option<Vec<u8>>,
}

impl Job<'_> {
    /// `pair` has the whole update, whose diff is `fix`. `build` makes a pair with another diff.
    pub(super) fn run(
        &self,
        pair: Pair,
        fix: Option<Vec<u8>>,
        build: &mut dyn FnMut(&[u8]) -> Result<Pair, BuildError>,
        console: &Console,
    ) -> Result<Exit, Failure> {
        let place = self.output.map(place_of_fix).transpose()?;
        let whole = self.compare(pair, fix)?;
        let (mut parts, mut builds) = (BTreeMap::new(), 1);
        let needs = self.series.needs().map_err(|error| failure(&error))?;
        let split =
            self.series.split(&needs, &trial(&whole.pair, &whole.compared.report), &mut |part: &Part| {
                builds += 1;
                let _progress =
                    Progress::step(&format!("build {builds}: with {}", listed(&self.series.names(part), 3)));
                let made = match self.series.fix(part).and_then(|fix| Ok((build(&fix)?, fix))) {
                    Ok((pair, fix)) => self.compare(pair, Some(fix))?,
                    Err(
                        BuildError::SameArtifact { .. } | BuildError::Package(PackageError::Unchanged { .. }),
                    ) => return Ok(Trial::Same),
                    Err(BuildError::PatchDoesNotApply { .. } | BuildError::CommandFailed { .. }) => {
                        return Ok(Trial::Unbuildable);
                    }
                    Err(error) => return Err(failure(&error)),
                };
                let trial = trial(&made.pair, &made.compared.report);
                parts.extend(matches!(trial, Trial::Live { .. }).then(|| (part.clone(), made)));
                Ok(trial)
            })?;
        let part = split.live.and_then(|live| parts.remove(&live));
        let chosen = part.as_ref().unwrap_or(&whole);
        self.kept.map_or(Ok(()), |kept| kept.write(&chosen.pair))?;
        chosen.compared.write(self.output)?;
        let written = place.zip(chosen.fix.as_ref()).filter(|_| chosen.compared.exit() == Exit::Done);
        written.as_ref().map_or(Ok(()), |(place, fix)| place.write(fix))?;
        let document = Document {
            whole: &whole.compared,
            vulnerabilities: &split.verdicts,
            live: part.as_ref().map(|part| &part.compared),
            builds,
        };
        console.answer(&document, |look| {
            let source =
                written.as_ref().map(|(place, _)| format!("  its source: {}\n", place.path().display()));
            [
                chosen.compared.text(self.output, look),
                source.unwrap_or_default(),
                page(&split.verdicts, builds, look),
            ]
            .concat()
        })?;
        tell_of_others(&chosen.pair, console);
        Ok(whole.compared.exit())
    }

    fn compare(&self, pair: Pair, fix: Option<Vec<u8>>) -> Result<Built, Failure> {
        let file = |content| BuildFile { path: self.artifact, content };
        let compared =
            Compared::of(&file(&pair.old), &file(&pair.new), self.comparison, Some(&pair.provenance))?;
        Ok(Built { pair, compared, fix })
    }
}

fn page(verdicts: &[Verdict], builds: usize, look: &Look) -> String {
    if verdicts.is_empty() {
        return String::new();
    }
    let mut page = Page::new(*look);
    let name = |verdict: &Verdict| verdict.id.clone().unwrap_or_else(|| verdict.patches.concat());
    page.heading(&format!("What goes live, after {}", counted(builds, "build")));
    let row = |verdict: &Verdict| {
        let (words, tone) = match verdict.state {
            State::Live => ("live", Tone::Good),
            State::LiveInPart => ("live here, but a library may need a delta too", Tone::Warn),
            State::NeedsRestart => ("needs a restart", Tone::Bad),
            State::NotInProgram => ("not in this program", Tone::Faint),
        };
        vec![(name(verdict), Tone::Strong), (words.to_owned(), tone)]
    };
    page.table(&[Column::Name, Column::Left], verdicts.iter().map(row).collect());
    for verdict in verdicts {
        verdict.why.iter().for_each(|why| page.prose(INDENT, &format!("{}:", name(verdict)), Tone::Bad, why));
    }
    if verdicts.iter().any(|verdict| verdict.state == State::NeedsRestart) {
        page.prose(
            INDENT,
            "help:",
            Tone::Good,
            "`suture diff --full-update` makes the update that closes the rest",
        );
    }
    format!("\n{}", page.finish())
}
