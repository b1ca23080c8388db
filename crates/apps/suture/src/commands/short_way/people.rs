//! `suture people`.

use serde_json::json;
use suture_host::Failure;
use suture_text::page::{Column, INDENT, Page, Tone, clean};
use suture_trust::Principal;
use suture_workflow::team::people::{Change, Newcomer};
use suture_workflow::team::{Login, Member};

use crate::args::short_way::{PeopleArgs, PeopleCommand};
use crate::commands::connection::document;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn run(args: &PeopleArgs, console: &Console) -> Result<Exit, Failure> {
    let member = Member::connect(Login::own()?, console)?;
    let (change, effect) = match &args.command {
        PeopleCommand::List => return list(&member, console),
        PeopleCommand::Add { key, builder } => (member.add(&Newcomer::read(key)?, *builder)?, ""),
        PeopleCommand::Remove { name, stolen: false } => {
            (member.remove(name, false)?, "keeps their signature:")
        }
        PeopleCommand::Remove { name, stolen: true } => {
            (member.remove(name, true)?, "needs new signatures, or it is lost at a restart:")
        }
    };
    let is_welcome = change.in_force && matches!(args.command, PeopleCommand::Add { .. });
    let line = is_welcome.then(|| member.login.join_line(None)).transpose()?;
    console.answer(&document(json!({ "change": change, "line": line })), |look| {
        let mut page = Page::new(*look);
        show(&mut page, &change);
        change.resting.iter().for_each(|title| page.prose(INDENT, effect, Tone::Warn, title));
        if let Some(line) = &line {
            page.heading("They log in with");
            page.line(line);
        }
        page.finish()
    })?;
    Ok(Exit::Done)
}

fn show(page: &mut Page, change: &Change) {
    let signers = change.signers.iter().cloned().collect::<Vec<_>>().join(" and ");
    let next = if change.in_force {
        "The nodes now adopt the change."
    } else {
        "The change takes effect when a second person runs the same command."
    };
    page.heading(&clean(&change.summary));
    page.prose(INDENT, "", Tone::Plain, &format!("Signed by {signers}. {next}"));
}

fn list(member: &Member<'_>, console: &Console) -> Result<Exit, Failure> {
    let (waiting, line) = (member.waiting_changes()?, member.login.join_line(None)?);
    let until = |own: &Principal| own.keys.iter().map(|key| key.valid_until).max().unwrap_or_default();
    let keys = |own: &Principal| own.keys.iter().map(|key| key.key.id().to_string()).collect::<Vec<_>>();
    let entry = |own: &Principal| json!({ "name": own.name, "roles": own.roles, "keys": keys(own), "until": until(own), "left": own.left.as_ref().map(|left| left.at) });
    let people: Vec<_> = member.people().iter().map(entry).collect();
    console.answer(&document(json!({ "people": people, "waiting": waiting, "line": line })), |look| {
        let row = |own: &Principal| {
            let (word, at) = own.left.as_ref().map_or(("until", until(own)), |left| ("left", left.at));
            let roles: Vec<_> = own.roles.iter().map(|role| role.as_str()).collect();
            [own.name.clone(), roles.join(", "), format!("{word} {}", at.strftime("%F")), keys(own).join(" ")]
                .map(|text| (text, Tone::Plain))
                .to_vec()
        };
        let mut page = Page::new(*look);
        page.heading("People");
        page.table(&[Column::Left; 4], member.people().iter().map(row).collect());
        for change in &waiting {
            show(&mut page, change);
        }
        page.heading("Each of them logs in with");
        page.line(&line);
        page.finish()
    })?;
    Ok(Exit::Done)
}
