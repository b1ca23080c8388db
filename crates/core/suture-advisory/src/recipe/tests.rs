//! Sound, mistaken and damaged recipes.

use proptest::prelude::*;

use super::*;

const STORED: &str = include_str!("../../../../../fixtures/released/team/recipe.toml");

#[test]
fn a_stored_recipe_opens_and_travels_as_json() {
    let recipe = Recipe::parse(STORED).unwrap();
    assert_eq!(recipe.takes[0].to_string(), "gate/check.go:12,40-48, gate/limits.go of 1.4.7..1.4.8");
    assert_eq!(recipe.hook(), Some(("gate", "closeSessions")));
    let served =
        ["v1.3.9", "v1.4.0", "1.4.7", "v1.4.10", "(devel)"].map(|one| recipe.serves("example.org/lib", one));
    assert_eq!(served, [false, true, true, false, false]);
    assert_eq!(Recipe::parse(&STORED.replace('\n', "\r\n")).unwrap(), recipe);
    assert_eq!(serde_json::from_value::<Recipe>(serde_json::json!(recipe)).unwrap(), recipe);
}

#[test]
fn each_mistake_is_named() {
    for (right, wrong, message) in [
        ("version = 1", "version = 2", "only `version = 1`"),
        ("summary", "sumary", "line 6: unknown field `sumary`"),
        ("model-labelled", " ", "`author` is missing"),
        ("1.4.0..1.4.7", "1.4.7..1.4.0", "ascending"),
        ("1.4.7..1.4.8", "1.4.8", "[[take]] 1 needs"),
        ("gate/limits.go", "../limits.go", "relative path"),
        ("40-48", "48-40", "perhaps with lines"),
        ("file = \"gate", "file = \"/gate", "[[edit]] 1 needs a relative path"),
        ("https://", "ext::", "write a commit as"),
        ("--data", "--class", "is none of"),
        ("gate.closeSessions", "gate.close()", "`hook` must name"),
        ("stricter", "not_affected", "give either"),
    ] {
        let error = Recipe::parse(&STORED.replacen(right, wrong, 1)).unwrap_err();
        assert!(error.contains(message), "{wrong}: {error}");
    }
}

#[test]
fn a_draft_is_unusable_until_it_is_finished() {
    let take = Take { releases: Releases::new("1.0.0", "1.0.1"), ..Take::default() };
    let draft = Recipe::draft("CVE-2099-0001", ("a:b", "1.0.0"), take, "a \"field\" is new");
    assert!(Recipe::parse(&draft).unwrap_err().contains("a \"field\" is new"));
    let lines: Vec<_> = draft.lines().filter(|line| !line.starts_with("missing")).collect();
    assert!(Recipe::parse(&lines.join("\n").replace("\"\"", "\"x\"")).unwrap().serves("a:b", "1.0.0"));
}

#[test]
fn an_edit_has_exactly_one_place() {
    let apply = |keys| toml::from_str::<Edit>(keys).unwrap().apply("f {\n x é\n}\ng {\n x é\n}");
    let all = "find = ['g {', 'x']\nbefore = 'a'\nreplace = 'b'\nafter = 'c'";
    assert_eq!(apply(all).unwrap(), "f {\n x é\n}\ng {\na\n b é\nc\n}\n");
    assert!(apply("after = 'h'").unwrap().ends_with("}\nh\n"));
    assert!(apply("find = ['x']").unwrap_err().contains("more than once"));
    assert!(apply("find = ['g {', 'f']").unwrap_err().contains("is not in"));
}

proptest! {
    #[test]
    fn a_damaged_recipe_never_leaves_its_tree(at in 0..STORED.len(), len in 0..9_usize, junk in "[./:,é\n\"0-9-]{0,5}") {
        let text = [&STORED[..at], &junk, STORED.get(at + len..).unwrap_or_default()].concat();
        if let Ok(recipe) = Recipe::parse(&text) {
            let taken = recipe.takes.iter().flat_map(|take| &take.files).map(|part| &part.path);
            for path in taken.chain(recipe.edits.iter().map(|edit| &edit.file)) {
                prop_assert!(!path.starts_with('/') && path.split('/').all(|name| name != ".."));
            }
            prop_assert!(recipe.edits.iter().flat_map(|edit| edit.apply(&text)).all(|new| new.ends_with('\n')));
        }
    }
}
