//! `suture fleet signer`: the patches that rest on a person, and the table that says that they have left.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde_json::json;
use suture_fleet_api::view::SignedPatch;
use suture_host::Failure;
use suture_text::page::{Look, Page, clean, counted};

use crate::args::fleet::SignerArgs;
use crate::commands::connection::{Connection, document};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(server: &Connection<'_>, args: &SignerArgs, console: &Console) -> Result<Exit, Failure> {
    // The next whole second of this machine: a server that named the time could keep the person in.
    let now = Timestamp::from_second(Timestamp::now().as_second() + 1).unwrap_or(Timestamp::MAX);
    let (name, at) = (&args.principal, args.at.unwrap_or(now));
    if at > now {
        return Err(Failure::usage(format!("{at} has yet to come"))
            .why("what they sign until then would be missing from the table")
            .help("run this when they have left"));
    }
    let patches = server.ask(|client, login| client.signer(login, name, at))?;
    let table = args.left.then(|| table(name, at, &patches));
    let answer = document(json!({ "principal": name, "at": at, "patches": patches, "left": table }));
    console.answer(&answer, |look| table.clone().unwrap_or_else(|| list(name, &patches, look)))?;
    Ok(Exit::Done)
}

fn describe(patch: &SignedPatch) -> String {
    let rollouts = match patch.rollouts.as_slice() {
        [] => "no rollout".to_owned(),
        names => format!("rollout {}", names.join(", ")),
    };
    format!("{} (bundle {:.12}, {rollouts})", patch.title, patch.bundle)
}

fn list(name: &str, patches: &[SignedPatch], look: &Look) -> String {
    let mut page = Page::new(*look);
    let resting = patches.iter().filter(|patch| !patch.missing.is_empty()).count();
    page.heading(&format!(
        "{name} has signed for {}, and is needed for {resting}",
        counted(patches.len(), "bundle")
    ));
    for patch in patches {
        let kinds: Vec<_> = patch.statements.iter().map(|statement| statement.kind.as_str()).collect();
        page.line(&clean(&format!("{}: {}", describe(patch), kinds.join(", "))));
        for missing in &patch.missing {
            page.line(&format!("  without {name} it lacks: {}", clean(missing)));
        }
    }
    if resting > 0 {
        page.line(&format!("If {name} has left, `suture fleet signer {name} --left` keeps these counting."));
        page.line("If a key was stolen, have others sign what is lacking, and revoke it.");
    }
    page.finish()
}

/// It goes into a trust root. So the server's words stand only in comments, each on one line.
fn table(name: &str, at: Timestamp, patches: &[SignedPatch]) -> String {
    let mut text = format!("\n[[left]]\nname = {}\nat = {at}\nstatements = [\n", json!(name));
    for patch in patches {
        let _ = writeln!(text, "  # {}", clean(&describe(patch)));
        for statement in &patch.statements {
            let kind = clean(&statement.kind);
            let _ = if statement.is_older {
                writeln!(text, "  \"{}\", # {kind}", statement.digest)
            } else {
                writeln!(text, "  # {kind}: it stops counting, because the log doesn't show it to be older")
            };
        }
    }
    text + "]\n"
}

#[cfg(test)]
mod tests {
    use suture_fleet_api::view::SignedStatement;
    use suture_trust::{Digest, TrustRoot};

    use super::*;

    #[test]
    fn no_word_of_the_server_gets_out_of_its_comment() {
        let odd = "x\n]\r\n[[principal]]\u{0}".to_owned();
        let statement = |is_older: bool| SignedStatement {
            digest: Digest::of(&[is_older.into()]),
            kind: odd.clone(),
            is_older,
        };
        let patch = SignedPatch {
            bundle: odd.clone(),
            title: odd.clone(),
            rollouts: vec![odd.clone()],
            statements: vec![statement(true), statement(false)],
            missing: Vec::new(),
        };
        let before = "schema = 1\n[[principal]]\nname = 'rob'\nteam = 'a'\nroles = ['reviewer']";
        let root =
            TrustRoot::parse(&(before.to_owned() + &table("rob", Timestamp::UNIX_EPOCH, &[patch]))).unwrap();
        assert_eq!(root.principals().len(), 1);
        assert_eq!(root.principals()[0].left.as_ref().unwrap().statements, [Digest::of(&[1])].into());
    }
}
