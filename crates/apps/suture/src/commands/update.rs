//! `suture diff --full-update`, and the page of a full update.

use serde::Serialize;
use suture_bundle::Digest;
use suture_bundle::update::{Side, Update};
use suture_host::{Failure, comparison};
use suture_text::page::{Column, Page, Tone, grouped};

use crate::args::DiffArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;
use crate::output::{Kind, Output};

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    /// SHA-256 of its file.
    id: Digest,
    update: &'a Update,
}

pub(super) fn make(args: &DiffArgs, console: &Console) -> Result<Exit, Failure> {
    let output = args
        .output
        .as_deref()
        .map(|path| Output::new(path, Kind::Update, [args.old.as_path(), &args.new]))
        .transpose()?;
    let (marks, _) = comparison::own_marks(args.comparison.critical.as_deref())?;
    let progress = Spinner::start("reading the two versions");
    let (update, file) = suture_builder::update::pack(&args.old, &args.new, marks.none().map(str::to_owned))
        .map_err(|why| {
            Failure::usage("no full update can be made of these files")
                .why(&why)
                .help("name two programs, packages or jars, or two directories of packages or jars")
        })?;
    drop(progress);
    output.as_ref().map_or(Ok(()), |output| output.write(&file))?;
    let place = output
        .map_or("not written; -o FILE writes it".to_owned(), |output| output.path().display().to_string());
    answer(&update, &file, &format!("  {} bytes, {place}\n", grouped(file.len() as u64)), console)
}

/// `suture inspect` for the file of an update.
pub(super) fn inspect(path: &std::path::Path, file: &[u8], console: &Console) -> Result<Exit, Failure> {
    let update = Update::read(file).map_err(|why| {
        Failure::usage(format!("`{}` is not a full update that can be used", path.display()))
            .why(&why)
            .help(suture_bundle::update::UpdateError::HELP)
    })?;
    answer(&update, file, "", console)
}

fn answer(update: &Update, file: &[u8], end: &str, console: &Console) -> Result<Exit, Failure> {
    let id = Digest::of(file);
    console.answer(&Document { schema: 1, id, update }, |look| {
        let mut page = Page::new(*look);
        show(update, &id.to_string(), &mut page);
        page.finish() + end
    })?;
    Ok(Exit::Done)
}

/// The digests stand in full, so that a reviewer can compare them with the publisher's.
pub(super) fn show(update: &Update, id: &str, page: &mut Page) {
    page.heading(&format!("full update {id}"));
    for file in &update.files {
        for side in Side::BOTH {
            let release = file.release(side);
            page.line(&format!("  {} {} {}", side.name(), file.name, release.version));
            page.line(&format!("      sha256 {}", release.sha256));
        }
    }
    let rows = update.builds.iter().map(|build| {
        vec![
            (build.name.clone(), Tone::Strong),
            (format!("build {:.12} → {:.12}", build.old, build.new), Tone::Plain),
        ]
    });
    page.table(&[Column::Name, Column::Left], rows.collect());
}
