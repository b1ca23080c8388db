//! `suture propose` and `suture builder`.

use serde_json::json;
use suture_fleet_api::proposal::Readiness;
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, listed};
use suture_workflow::fix::Reasons;
use suture_workflow::prerequisites::MissingTools;
use suture_workflow::team::builder::Builder;
use suture_workflow::team::propose::{Needs, Proposed, Terms};
use suture_workflow::team::{Login, Member};

use crate::args::short_way::{BuilderArgs, ProposeArgs, risk};
use crate::commands::connection::document;
use crate::commands::rollout::plan;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn run(args: &ProposeArgs, console: &Console) -> Result<Exit, Failure> {
    let plan = args.plan.as_deref().map(plan::read).transpose()?.map(|(text, _)| text);
    let mut terms = Terms {
        sources: super::sources(&args.search)?,
        soak: args.soak,
        plan,
        risk: args.risk.clone(),
        again: args.again,
    };
    let member = Member::connect(Login::own()?, console)?;
    let mut needs = member.needs(args.target.as_deref().map(str::trim), &terms)?;
    MissingTools::summary(needs.updates.iter().map(|proposed| &proposed.missing_tools))
        .inspect(|advice| console.note(advice));
    if terms.has_answers() && needs.updates.iter().any(|own| own.proposal.bundle().is_some()) {
        console.note("a proposal that exists keeps its answers and its plan; --again makes one with yours");
    }
    if !args.dry_run && needs.updates.iter().any(Proposed::is_due) {
        // The failure of an earlier try no longer counts.
        needs
            .updates
            .iter_mut()
            .filter(|own| own.is_due())
            .for_each(|own| own.proposal.progress = Readiness::Building);
        if terms.risk.is_none() && console.may_ask() {
            console.print(&text(&needs, &console.look()))?;
            terms.risk = super::sentence(
                "What could go wrong with it in your fleet? [no more than with an upgrade]",
                risk,
                console,
            );
        }
    }
    if !args.dry_run {
        member.propose(&mut needs, &terms)?;
    }
    answer(&needs, console)
}

pub(crate) fn builder(args: &BuilderArgs, console: &Console) -> Result<Exit, Failure> {
    let terms = Terms {
        sources: super::sources(&args.search)?,
        soak: args.soak,
        plan: None,
        risk: None,
        again: false,
    };
    let mut builder = Builder::new(&args.directory, &terms, args.all_twins, console)?;
    if args.once { answer(&builder.round(None)?, console) } else { Err(builder.run(args.every)) }
}

fn answer(needs: &Needs, console: &Console) -> Result<Exit, Failure> {
    let mut answer = json!(needs.unchecked);
    answer["proposals"] = json!(needs.updates);
    answer["restarts"] = json!(needs.restarts);
    answer["unpatchable"] = json!(needs.unpatchable);
    answer["exposure"] = json!(needs.exposure);
    answer["advisories"] = json!(needs.scan.sources);
    console.answer(&document(answer), |look| text(needs, look))?;
    Ok(if needs.updates.iter().any(Proposed::leaves_open) || !needs.unpatchable.is_empty() {
        Exit::NotHot
    } else if needs.unchecked.is_empty() {
        Exit::Done
    } else {
        Exit::Failed
    })
}

fn text(needs: &Needs, look: &Look) -> String {
    let mut page = Page::new(*look);
    if !needs.unpatchable.is_empty() {
        let ids = listed(&needs.unpatchable.iter().cloned().collect::<Vec<_>>(), 8);
        page.prose(0, "", Tone::Bad, &format!("No live patch can be built for {ids}."));
    } else if needs.updates.is_empty() {
        page.line("No new security update is pending for the software that was checked.");
    }
    for Proposed { proposal, update, fates, rollout, .. } in needs.updates.iter().chain(&needs.restarts) {
        page.heading(&clean(&proposal.title));
        if proposal.follows.is_some() {
            super::verdicts::restart(&mut page, update, fates, "by restart");
        } else if proposal.progress == Readiness::Building || proposal.bundle().is_some() && !fates.is_empty()
        {
            super::verdicts::update(&mut page, update, fates, &Reasons::new(), &[], "can go live");
        }
        match (rollout, &proposal.progress) {
            (Some(state), _) => page.prose(
                INDENT,
                "",
                Tone::Plain,
                &format!("its rollout {} is {}", proposal.name, state.words()),
            ),
            (_, Readiness::Building) => {}
            (_, Readiness::Failed(why)) => super::verdicts::line(&mut page, "open", Tone::Bad, why),
            (_, Readiness::Ready(_)) => {
                page.line(&clean(&format!("  Next, a reviewer runs: suture approve {}", proposal.name)));
            }
            (_, Readiness::NotNeeded) => page.prose(INDENT, "", Tone::Plain, "it changes no code that runs"),
        }
    }
    super::unchecked(&mut page, &needs.unchecked.sentences());
    super::verdicts::sources(&mut page, &needs.scan.sources);
    let known = needs.exposure.iter().flat_map(|view| &view.vulnerabilities);
    let open: Vec<_> = known.filter(|known| known.counts.is_open()).map(|known| known.id.clone()).collect();
    if !open.is_empty() {
        page.prose(
            0,
            "",
            Tone::Warn,
            &format!("Open in the fleet now: {}. `suture exposure` shows where.", listed(&open, 4)),
        );
    }
    page.finish()
}
