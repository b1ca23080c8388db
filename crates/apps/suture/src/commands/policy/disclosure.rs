//! Prints whether an advisory may be published, and what the rules need.

use serde::Serialize;
use suture_host::Failure;
use suture_policy::{DisclosureDecision, Protection};
use suture_text::page::{Look, Page, Tone, clean};

use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    #[serde(flatten)]
    decision: &'a DisclosureDecision,
    protection: Option<&'a Protection>,
}

pub(super) fn answer(
    protection: Option<&Protection>,
    decision: &DisclosureDecision,
    console: &Console,
) -> Result<Exit, Failure> {
    let document = Document { schema: 1, decision, protection };
    console.answer(&document, |look| text(&document, *look))?;
    Ok(if decision.allowed { Exit::Done } else { Exit::PolicyRefused })
}

fn text(Document { decision, protection, .. }: &Document<'_>, look: Look) -> String {
    let mut page = Page::new(look);
    page.heading(if decision.allowed {
        "The advisory may be published"
    } else {
        "The advisory may not be published"
    });
    if let Some(protection) = protection {
        page.prose(2, "facts", Tone::Strong, &clean(&protection.to_string()));
    }
    for (rule, needs) in decision.rules.iter().zip(&decision.missing) {
        page.prose(
            2,
            "missing",
            Tone::Bad,
            &clean(&format!("{needs} ({}, {}:{})", rule.rule, rule.file, rule.line)),
        );
    }
    for failed in &decision.failed {
        page.prose(2, "failed", Tone::Bad, &clean(failed));
    }
    page.finish()
}
