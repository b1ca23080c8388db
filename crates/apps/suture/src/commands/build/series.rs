//! `suture build` for an update or a series: says for each CVE whether it can go live.

use serde::Serialize;
use suture_builder::series::{State, Verdict};
use suture_host::Failure;
use suture_host::pipeline::{Built, Split};
use suture_text::page::{Column, INDENT, Look, Page, Tone, counted};

use crate::commands::comparison;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::Output;

/// Its other keys are about the whole update.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    whole: comparison::Document<'a>,
    vulnerabilities: &'a [Verdict],
    /// The delta of the part that can go live, if the whole can't.
    live: Option<comparison::Document<'a>>,
    /// How often the program was built with a fix.
    builds: usize,
}

/// Writes the delta to `output` and its diff to `fix`, and answers.
pub(super) fn answer(
    built: &Built,
    split: &Split,
    output: Option<&Output>,
    fix: Option<&Output>,
    console: &Console,
) -> Result<Exit, Failure> {
    let chosen = built.chosen();
    comparison::write(chosen, output)?;
    let written = fix.zip(built.fix.as_ref()).filter(|_| chosen.delta.is_some());
    written.map_or(Ok(()), |(place, fix)| place.write(fix))?;
    let mut verdicts = split.verdicts.clone();
    let mut exit = comparison::exit(&built.whole);
    for verdict in
        verdicts.iter_mut().filter(|verdict| matches!(verdict.state, State::Live | State::LiveInPart))
    {
        if let Some(why) = verdict.id.as_ref().and_then(|id| built.coverage.omission(id)) {
            (verdict.state, verdict.why, exit) = (State::NeedsRestart, Some(why.to_owned()), Exit::NotHot);
        }
    }
    let document = Document {
        whole: comparison::document(&built.whole),
        vulnerabilities: &verdicts,
        live: split.part.as_ref().map(comparison::document),
        builds: split.builds,
    };
    console.answer(&document, |look| {
        let source = written.map(|(place, _)| format!("  its source: {}\n", place.path().display()));
        [
            comparison::text(chosen, output, look),
            source.unwrap_or_default(),
            page(&verdicts, split.builds, look),
        ]
        .concat()
    })?;
    Ok(exit)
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
