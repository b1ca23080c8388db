//! A draft fills in known facts, asks for the rest, and stays valid for any input.

use proptest::prelude::*;
use suture_bundle::dossier::{Dossier, Draft, ParseError, TEXT_BYTES_MAX, draft, lint};

use crate::sample;

#[test]
fn a_draft_asks_for_what_it_does_not_know() {
    let facts = sample::facts();
    let text = draft(&Draft { deltas: vec![(&facts, None)], ..Draft::default() });
    insta::assert_snapshot!(text);
}

/// Answers are kept when the deltas were made again; what is computed is computed anew.
#[test]
fn answers_are_taken_over() {
    let before = sample::dossier(&[sample::facts()]);
    let mut facts = sample::facts();
    facts.id = "cd".repeat(32);
    facts.memory_bytes += 1;
    let text = draft(&Draft {
        deltas: vec![(&facts, Some(sample::origin()))],
        earlier: Some(&before.answers),
        case: None,
    });
    let after = Dossier::parse(&text).unwrap();
    assert_eq!(lint(&after, Some(std::slice::from_ref(&facts))), []);
    assert_eq!(after.answers.change, before.answers.change);
    assert_eq!(after.answers.delta[0].platform, before.answers.delta[0].platform);
    assert_eq!(after.answers.delta[0].id, facts.id);
    assert_eq!(after.answers.delta[0].origin.source_revision, "answer to source_revision");

    // The old provenance is not reused for a new delta.
    let text = draft(&Draft { deltas: vec![(&facts, None)], earlier: Some(&before.answers), case: None });
    let open = lint(&Dossier::parse(&text).unwrap(), None);
    assert_eq!(open.iter().map(|finding| finding.id.as_str()).collect::<Vec<_>>(), ["delta.0.origin"]);
}

/// The account of unrecorded builds is about one delta. A record takes its place.
#[test]
fn a_person_says_how_unrecorded_builds_were_made() {
    let (facts, case) = (sample::facts(), sample::case());
    let again =
        |facts, origin, earlier| draft(&Draft { deltas: vec![(facts, origin)], case: Some(&case), earlier });
    let dossier = Dossier::parse(&sample::answered(&again(&facts, None, None))).unwrap();
    assert_eq!(lint(&dossier, Some(std::slice::from_ref(&facts))), []);
    assert!(!dossier.answers.delta[0].origin.is_known());
    let mut other = facts.clone();
    other.id = "cd".repeat(32);
    for (facts, origin, is_kept) in
        [(&facts, None, true), (&other, None, false), (&facts, Some(sample::origin()), false)]
    {
        let text = again(facts, origin, Some(&dossier.answers));
        assert_eq!(text.contains("answer to unrecorded"), is_kept, "{text}");
    }
}

#[test]
fn parse_errors_have_a_position() {
    let place = |text: &str| match Dossier::parse(text) {
        Err(ParseError::Text { line, column, .. }) => (line, column),
        other => panic!("{other:?}"),
    };
    assert_eq!(place("schema = 1\ntitle = \n").0, 2);
    assert_eq!(place("schema = 1\n\n[change]\nsumary = \"x\"\n"), (4, 1));
    assert_eq!(place("schema = 1\ntitle = 5\n"), (2, 9));
    assert_eq!(place("title = \"x\"\n").0, 1);
    assert_eq!(Dossier::parse("schema = 2\nwhatever = 1\n"), Err(ParseError::UnknownSchema { found: 2 }));
    let long = format!("schema = 1 # {}", "x".repeat(TEXT_BYTES_MAX));
    assert_eq!(Dossier::parse(&long), Err(ParseError::TooLong(long.len())));
    assert!(Dossier::parse(&format!("schema = 1\na = {}", "[".repeat(200_000))).is_err());
    assert!(Dossier::parse(&format!("schema = 1\n{}", "a.".repeat(200_000))).is_err());
}

proptest! {
    /// Whatever a delta's symbols and a build's command are called, the draft is a dossier that
    /// says so.
    #[test]
    fn delta_facts_round_trip(name in any::<String>(), file in any::<String>(), command in any::<String>()) {
        // Where answers are written below, such a command is taken for an open question.
        prop_assume!(!command.starts_with("??"));
        let mut facts = sample::facts();
        facts.program.clone_from(&name);
        facts.functions[0].name.clone_from(&name);
        facts.functions[0].file = file;
        let mut origin = sample::origin();
        origin.environment.insert(name.clone(), command.clone());
        origin.command.clone_from(&command);
        let text = draft(&Draft { deltas: vec![(&facts, Some(origin.clone()))], ..Draft::default() });
        let dossier = Dossier::parse(&text).unwrap();
        prop_assert_eq!(&dossier.answers.delta[0].program, &name);
        prop_assert_eq!(&dossier.answers.delta[0].origin.command, &command);
        prop_assert_eq!(&dossier.answers.delta[0].origin.environment, &origin.environment);
        let again = sample::answered(&text);
        prop_assert!(Dossier::parse(&again).is_ok());
        let stale = lint(&dossier, Some(std::slice::from_ref(&facts)));
        prop_assert!(!stale.iter().any(|finding| finding.id == "delta.0"), "{:?}", stale);
    }

    /// Any bytes that were a dossier once: a dossier, or one error with a place.
    #[test]
    fn mutated_texts_are_read_or_refused(changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8)) {
        let mut bytes = sample::complete(&[sample::facts()]).into_bytes();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        let text = String::from_utf8_lossy(&bytes);
        match Dossier::parse(&text) {
            Ok(dossier) => { lint(&dossier, Some(&[sample::facts()])); }
            Err(error) => prop_assert!(!error.to_string().contains(char::is_control) && !error.help().is_empty()),
        }
    }
}
