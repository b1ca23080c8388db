//! Good and bad scenario and target files.

use suture_drill::{BUILT_IN, FILE_BYTES_MAX, Scenario, Target};

use crate::site::TARGET;

const PAGE: &str = include_str!("../../../../../docs/guides/drills.md");

#[test]
fn the_manual_has_usable_examples_and_names_all_that_built_in_scenarios_need() {
    let examples: Vec<_> =
        PAGE.split("```toml\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect();
    Target::parse(examples[0]).unwrap();
    Scenario::parse(examples[1]).unwrap();
    let empty = "version = 1\nname = 'x'\nfor_drills = true\nserver = ''\nca = ''\nkeys.commander = ''";
    for (name, text) in BUILT_IN {
        let scenario = Scenario::parse(text).unwrap();
        assert_eq!(scenario.name, *name);
        let row = PAGE.lines().find(|line| line.starts_with(&format!("| `{name}` |"))).unwrap();
        for key in scenario.lacks(&Target::parse(empty).unwrap()) {
            let (_, needed) = key.split_once('.').unwrap();
            let is_named = row.contains(&format!("`{needed}`")) || ["chain", "writes"].contains(&needed);
            assert!(is_named, "{name} needs {key}");
        }
    }
}

#[test]
fn a_byte_order_mark_and_cr_lf_change_nothing() {
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(Target::parse(&saved(TARGET)).unwrap(), Target::parse(TARGET).unwrap());
    assert_eq!(Scenario::parse(&saved(BUILT_IN[0].1)).unwrap(), Scenario::parse(BUILT_IN[0].1).unwrap());
    assert_eq!(Target::parse(&saved(&TARGET.replace("10s", "soon"))).unwrap_err().line, 6);
}

#[test]
fn a_bad_target_is_refused_with_its_line() {
    for (old, new, line, what) in [
        ("for_drills = true", "", 1, "doesn't say that this fleet is for drills"),
        ("for_drills = true", "for_drills = false", 3, "doesn't say that this fleet is for drills"),
        ("version = 1", "version = 2", 1, "version 2 is unknown"),
        ("\"test\"", "\"a b\"", 2, "can't be a name"),
        ("timeout", "time_out", 6, "unknown field"),
        ("10s", "-1s", 6, "is not a time"),
        ("{leader}", "{leeder}", 11, "no placeholder {leeder}"),
        ("[\"load\"]", "[]", 12, "the command is empty"),
        ("[\"load\"]", "\"load\"", 12, "expected a sequence"),
        ("[\"load\"]", "[\"{canary}\"]", 12, "can't name the program"),
        (", heal = [\"unload\"]", "", 12, "missing field `heal`"),
        ("{from}", "{canary}", 14, "use {from}"),
    ] {
        let error = Target::parse(&TARGET.replace(old, new)).unwrap_err();
        assert!(error.line == line && error.what.contains(what), "{new}: {error}");
    }
    assert!(Target::parse(&"#".repeat(FILE_BYTES_MAX + 1)).unwrap_err().what.contains("64 KiB"));
}

#[test]
fn a_bad_step_is_refused_with_its_line() {
    let head = "version = 1\nname = 'x'\nabout = ''\n[[step]]\nname = ''\ninject = 'a'\n";
    for (step, line, what) in [
        ("", 7, "a step does one thing"),
        ("inject = 'b'\ncheck = 'c'", 7, "a step does one thing"),
        ("roll_out = 'good'", 7, "belong together"),
        ("steer = 'pause'", 7, "no rollout yet"),
        ("steer = 'paws'", 9, "unknown variant"),
        ("steer = 'activate'", 7, "irreversible = true"),
        ("steer = 'pause'\nahead = 3", 7, "only for `arm`"),
        ("check = 'c'\nrefused = ''", 7, "`refused` is only for"),
        ("check = 'chain'", 7, "doesn't answer yes or no"),
        ("inject = 'a'", 7, "injected already"),
        ("heal = 'b'", 7, "no earlier step"),
        ("wait = {}", 7, "names no state"),
        ("wait = { server_lost = true, stage = 1 }", 7, "can't be combined"),
        ("wait = { patched = 'most' }", 9, "a number of nodes"),
        ("heal = 'a'\n[expect]\nno_frok = true", 11, "unknown field"),
        (&"check = 'c'\n[[step]]\nname = ''\n".repeat(32), 100, "1 to 32 steps"),
    ] {
        let error = Scenario::parse(&format!("{head}[[step]]\nname = ''\n{step}")).unwrap_err();
        assert!(error.line == line && error.what.contains(what), "{step}: {error}");
    }
}
