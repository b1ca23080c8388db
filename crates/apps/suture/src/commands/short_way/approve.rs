//! `suture approve`.

use serde_json::json;
use suture_fleet_api::proposal::Basis;
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, paint};
use suture_workflow::team::approve::Review;
use suture_workflow::team::{Login, Member};

use super::BUILD_TIME;
use crate::args::short_way::ApproveArgs;
use crate::commands::connection::document;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn run(args: &ApproveArgs, console: &Console) -> Result<Exit, Failure> {
    let (sources, member) = (super::places(&args.places)?, Member::connect(Login::own()?, console)?);
    let Some(word) = &args.name else { return list(&member, console) };
    let review = member.review(word.trim())?;
    let (name, followers) =
        (&review.name, if args.refuse.is_none() { review.followers() } else { Vec::new() });
    let all = || [&review].into_iter().chain(&followers);
    let pages = || all().map(|one| text(one, &console.look())).collect::<Vec<_>>().join("\n");
    let answer = |outcome: &str, text: String, approved: &[&String]| {
        let restarts: Vec<_> = followers.iter().map(|one| json!({ "name": one.name, "page": one.page, "approved": approved.contains(&&one.name) })).collect();
        console
            .answer(
                &document(
                    json!({ "name": name, "outcome": outcome, "page": review.page, "restarts": restarts }),
                ),
                |_| text,
            )
            .map(|()| Exit::Done)
    };
    if args.dry_run {
        return answer("shown", pages(), &[]);
    }
    if let Some(reason) = &args.refuse {
        review.refuse(reason)?;
        return answer(
            "refused",
            format!(
                "{name} is refused, and no node will apply it. A patch that is already applied stays until `suture rollout rollback`.\n"
            ),
            &[],
        );
    }
    review.require_second_person()?;
    if !console.is_json() {
        console.print(&pages())?;
    }
    let mut reason = args.reason.clone();
    if reason.is_none() && review.needs_reason()? {
        let typed = super::sentence(
            "The consensus class of this patch was not computed. Why do patched and unpatched members agree?",
            crate::args::short_way::answer,
            console,
        );
        reason = Some(typed.ok_or_else(|| {
            Failure::refused("a patch for a consensus group needs your reason")
                .help("explain with --reason why patched and unpatched members agree")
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
    let state = review.approve(reason.as_deref(), None, &sources)?;
    let mut said = vec![match state {
        None if review.is_restart() => restart_time(&review),
        _ => format!(
            "Your build gives the same patch, and the rollout {}. Follow it with:\n  suture rollout watch {name}\n",
            state.map_or("has started".to_owned(), |state| format!("is {}", state.words()))
        ),
    }];
    let mut approved = Vec::new();
    for follower in &followers {
        // The patch is under way, whatever becomes of the restart.
        match follower
            .require_second_person()
            .and_then(|()| follower.approve(reason.as_deref(), Some(name), &sources))
        {
            Ok(_) => {
                said.push(restart_time(follower));
                approved.push(&follower.name);
            }
            Err(failure) => console.note(&format!(
                "the restart still waits for `suture approve {}`: {}",
                follower.name,
                failure.in_one_line()
            )),
        }
    }
    answer("approved", said.concat(), &approved)
}

fn restart_time(review: &Review<'_>) -> String {
    let (when, verb) = if review.starts_by_itself() {
        ("It runs in the windows of its plan. Follow it with", "watch")
    } else {
        ("Its plan has no window, so start it when the time is right", "start")
    };
    format!("The restart is approved. {when}:\n  suture rollout {verb} {}\n", review.name)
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
fn text(review: &Review<'_>, look: &Look) -> String {
    let without_diff = match (review.is_restart(), review.starts_by_itself()) {
        (false, _) => {
            "The proposal shows none. Only a patch of two published jars can be approved without it."
        }
        (true, true) => {
            "It installs published releases, and RESTARTS the service in the windows of its plan."
        }
        (true, false) => {
            "It installs published releases, and RESTARTS the service after `suture rollout start`."
        }
    };
    let review = &review.page;
    let mut page = Page::new(*look);
    page.heading(&clean(&review.title));
    page.heading("Source change");
    if review.diff.is_empty() {
        page.prose(INDENT, "", Tone::Plain, without_diff);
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
        "Suture computed the derived items. Nobody has checked the assumed items.",
    );
    page.finish()
}
