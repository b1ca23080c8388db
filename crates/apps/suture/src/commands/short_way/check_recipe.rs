//! `suture check-recipe`.

use serde::Serialize;
use suture_host::Failure;
use suture_text::page::{Page, Tone, clean};
use suture_workflow::check::{self, Checked};

use crate::args::CheckRecipeArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    recipes: Vec<Checked>,
}

pub(crate) fn run(args: &CheckRecipeArgs, console: &Console) -> Result<Exit, Failure> {
    let recipes = check::run(&args.files, &args.running, &super::places(&args.places)?, console)?;
    let document = Document { schema: 1, recipes };
    console.answer(&document, |look| {
        let mut page = Page::new(*look);
        for Checked { advisory, failure, .. } in &document.recipes {
            match failure {
                None => page.prose(0, "verified", Tone::Good, &clean(advisory)),
                Some(why) => page.prose(0, "FAILED  ", Tone::Bad, &clean(&format!("{advisory}: {why}"))),
            }
        }
        page.finish()
    })?;
    Ok(if document.recipes.iter().all(|recipe| recipe.failure.is_none()) {
        Exit::Done
    } else {
        Exit::PolicyRefused
    })
}
