//! `suture approve`.

use serde_json::json;
use suture_fleet_api::proposal::{Basis, ReviewPage};
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, paint};
use suture_workflow::team::{Login, Member};

use super::BUILD_TIME;
use crate::args::short_way::ApproveArgs;
use crate::commands::connection::document;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn run(args: &ApproveArgs, console: &Console) -> Result<Exit, Failure> {
    let (supply, member) = (super::places(&args.places)?, Member::connect(Login::own()?, console)?);
    let Some(word) = &args.name else { return list(&member, console) };
    let review = member.review(word.trim())?;
    let name = &review.name;
    let answer = |outcome: &str, text: String| {
        console
            .answer(&document(json!({ "name": name, "outcome": outcome, "page": review.page })), |_| text)
            .map(|()| Exit::Done)
    };
    if args.dry_run {
        return answer("shown", text(&review.page, &console.look()));
    }
    if let Some(reason) = &args.refuse {
        review.refuse(reason)?;
        return answer(
            "refused",
            format!(
                "{name} is refused, and no node will take it. A patch that runs stays until `suture rollout rollback`.\n"
            ),
        );
    }
    review.require_second_person()?;
    if !console.is_json() {
        console.print(&text(&review.page, &console.look()))?;
    }
    let mut reason = args.reason.clone();
    if reason.is_none() && review.needs_reason()? {
        let typed = super::sentence(
            "Nothing has computed its consensus class. Why do members with and without it agree?",
            console,
        );
        reason = Some(typed.ok_or_else(|| {
            Failure::refused("a patch for a consensus group needs your reason")
                .help("say with --reason why members with and without it agree")
        })?);
    }
    if !super::confirm(
        &format!("{BUILD_TIME}\nBuild it again, sign it and start the rollout?"),
        args.yes,
        console,
    )? {
        console.note("nothing was signed");
        return Ok(Exit::PolicyRefused);
    }
    let state = review
        .approve(reason.as_deref(), &supply)?
        .map_or("has started".to_owned(), |state| format!("is {}", state.words()));
    answer(
        "approved",
        format!(
            "Your build gives the same patch, and the rollout {state}. Follow it with:\n  suture rollout watch {name}\n"
        ),
    )
}

fn list(member: &Member<'_>, console: &Console) -> Result<Exit, Failure> {
    let proposals = member.proposals()?;
    console.answer(&document(json!({ "proposals": proposals })), |look| {
        let mut page = Page::new(*look);
        if proposals.is_empty() {
            page.line("No proposal waits.");
        }
        for own in &proposals {
            page.heading(&clean(&format!("{}, by {} at {:.0}", own.proposal.title, own.by, own.at)));
            page.prose(INDENT, "", Tone::Plain, &own.proposal.state());
        }
        page.finish()
    })?;
    Ok(Exit::Done)
}

/// The diff comes first, so that the rest is still on the screen at the question.
fn text(review: &ReviewPage, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.heading(&clean(&review.title));
    page.heading("Source change");
    if review.diff.is_empty() {
        page.prose(
            INDENT,
            "",
            Tone::Plain,
            "The proposal shows none. Only a patch of two published jars can be approved without it.",
        );
    }
    for line in review.diff.lines() {
        let tone = match line.chars().next() {
            Some('+') => Tone::Good,
            Some('-') => Tone::Bad,
            _ => Tone::Plain,
        };
        page.line(&paint(*look, &clean(&format!("  {}", line.replace('\t', "    "))), tone));
    }
    for section in &review.sections {
        page.heading(&section.title);
        for row in &section.rows {
            let (mark, tone) = match row.basis {
                Basis::Derived => ("derived ", Tone::Faint),
                Basis::Assumed => ("assumed ", Tone::Warn),
                Basis::Answered => ("answered", Tone::Strong),
            };
            page.prose(INDENT, mark, tone, &row.text);
        }
    }
    page.gap();
    page.prose(
        0,
        "",
        Tone::Faint,
        "Suture has worked out what is derived. Nobody has checked what is assumed.",
    );
    page.finish()
}
