//! `suture reproduce BUNDLE --source DIR`.

use suture_bundle::{Change, PartDifference};
use suture_host::audit::Act;
use suture_host::reproduce::{Outcome, Reproduced, Reproduction, Request, Step, reproduce};
use suture_host::{Failure, signer};
use suture_text::page::{Cell, Column, INDENT, Look, Page, Tone, clean, listed};

use crate::args::ReproduceArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;

/// Most functions and objects that are named.
const PARTS_SHOWN_MAX: usize = 12;

pub(super) fn run(args: &ReproduceArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    let request = Request {
        file: &args.file,
        source: args.source.as_deref(),
        running: args.running.as_deref(),
        patches: &args.patches,
        deltas: &args.deltas,
        bases: &args.on,
        critical: args.critical.as_deref(),
        role: args.role,
        statements: args.statements.as_deref(),
    };
    let signer = || signer::named(args.signer.key.as_deref(), args.signer.agent.as_deref());
    let mut progress = None;
    let document = reproduce(&request, signer, act, &mut |step| {
        drop(progress.take());
        match step {
            Step::Running(command) => {
                console.note(&format!("running `{command}` twice, as the dossier says"));
            }
            Step::Building(stage) => progress = Some(Spinner::step(&stage.to_string())),
            Step::Comparing => progress = Some(Spinner::start("comparing the two builds")),
        }
    })?;
    drop(progress);
    console.answer(&document, |look| text(&document, look))?;
    Ok(if document.same { Exit::Done } else { Exit::PolicyRefused })
}

fn text(document: &Reproduced, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.heading(&format!("bundle {}", document.id));
    let rows = document.deltas.iter().map(|outcome| {
        let (word, tone) = word(outcome.state);
        vec![(word.to_owned(), tone), (clean(&outcome.name), Tone::Plain)]
    });
    page.table(&[Column::Left, Column::Name], rows.collect());
    for outcome in document.deltas.iter().filter(|outcome| outcome.state != Reproduction::AnotherBuild) {
        differences(outcome, &mut page);
    }
    page.gap();
    conclude(document, &mut page);
    page.finish()
}

fn word(state: Reproduction) -> (&'static str, Tone) {
    match state {
        Reproduction::Same => ("same", Tone::Good),
        Reproduction::Different => ("DIFFERENT", Tone::Bad),
        Reproduction::AnotherBuild => ("for another build", Tone::Faint),
    }
}

fn differences(outcome: &Outcome, page: &mut Page) {
    if outcome.differences.is_empty() && outcome.parts.is_empty() && outcome.conclusion.is_empty() {
        return;
    }
    page.heading(&clean(&outcome.name));
    if !outcome.differences.is_empty() {
        let head = ["", "recorded", "here"].map(|word| (word.to_owned(), Tone::Faint)).to_vec();
        let row = |(what, recorded, here): (&String, &String, &String)| -> Vec<Cell> {
            vec![(clean(what), Tone::Plain), (clean(recorded), Tone::Strong), (clean(here), Tone::Strong)]
        };
        let of = outcome.differences.iter().map(|row| (&row.what, &row.recorded, &row.here));
        let rows = std::iter::once(head).chain(of.map(row)).collect();
        page.table(&[Column::Left, Column::Name, Column::Name], rows);
    }
    if !outcome.parts.is_empty() {
        let names: Vec<String> = outcome.parts.iter().map(part).collect();
        page.prose(INDENT, "", Tone::Plain, &format!("differ: {}", listed(&names, PARTS_SHOWN_MAX)));
    }
    if !outcome.conclusion.is_empty() {
        page.prose(INDENT, "→", Tone::Warn, outcome.conclusion);
    }
}

fn part(part: &PartDifference) -> String {
    let name = clean(&part.name);
    match part.change {
        Change::Added => format!("{name} (only here)"),
        Change::Removed => format!("{name} (only in the bundle)"),
        Change::Changed => name,
    }
}

fn conclude(document: &Reproduced, page: &mut Page) {
    if !document.same {
        page.prose(
            0,
            "DIFFERENT:",
            Tone::Bad,
            "the rebuilt result differs from the bundle; nothing was signed",
        );
        return;
    }
    page.prose(0, "REPRODUCED:", Tone::Good, "what was built here is what is in the bundle");
    match document.signed.first() {
        Some(signed) => page.prose(INDENT, "", Tone::Plain, &format!("signed, in {}", signed.statements)),
        None => page.prose(
            INDENT,
            "",
            Tone::Faint,
            "nothing was signed: give --key FILE or --agent NAME to say so",
        ),
    }
}
