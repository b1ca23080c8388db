//! Case input is accepted in the encodings and spellings that people use.

use std::fs;

use serde_json::Value;

use crate::directory::{directory, document, run};
use crate::saved::saved;
use crate::scenario::{EPSS, KEV};

const NEW: [&str; 10] =
    ["case", "new", "c1", "--title", "A hole", "--program", "greet", "--id", "CVE-2022-24834", "--by=me"];

/// The content of a case, without fields that depend on the time or the file's encoding.
fn said(shown: &Value) -> (Value, Value) {
    (shown["case"].clone(), shown["classification"]["severity"].clone())
}

#[test]
fn a_case_is_the_same_however_it_is_saved() {
    let here = directory("saved");
    document(&here, &NEW);
    let path = here.join("cases/c1/case.toml");
    let text = fs::read_to_string(&path).unwrap();
    let text = text.replacen("tlp = ", "notes = \"\"\"\nFirst line.\nSecond line: é.\n\"\"\"\ntlp = ", 1);
    fs::write(&path, &text).unwrap();
    let expected = document(&here, &["case", "show", "c1"]);
    assert_eq!(expected["case"]["notes"], "First line.\nSecond line: é.");
    for (way, content) in saved(&text) {
        fs::write(&path, &content).unwrap();
        let shown = document(&here, &["case", "show", "c1"]);
        assert_eq!(said(&shown), said(&expected), "{way}");
        // The digest is that of the file.
        assert_eq!(shown["edited_by_hand"], true, "{way}");
        document(&here, &["case", "classify", "c1", "--id", "CVE-2026-11111", "--by=me"]);
        assert_eq!(document(&here, &["case", "show", "c1"])["edited_by_hand"], false, "{way}");
        let written = fs::read_to_string(&path).unwrap();
        assert!(!written.contains('\r') && written.contains("Second line: é."), "{way}: {written}");
    }
}

#[test]
fn catalogues_are_the_same_however_they_are_saved() {
    let here = directory("saved-catalogues");
    document(&here, &NEW);
    for (option, key, text) in [("--kev", "kev", KEV), ("--epss", "epss", EPSS)] {
        fs::write(here.join("plain"), text).unwrap();
        let expected = document(&here, &["case", "classify", "c1", option, "plain", "--by=me"]);
        assert!(expected["case"][key].is_object(), "{expected}");
        for (way, content) in saved(text) {
            fs::write(here.join("saved"), &content).unwrap();
            let found = document(&here, &["case", "classify", "c1", option, "saved", "--by=me"]);
            assert_eq!(found["case"][key], expected["case"][key], "{way}");
        }
    }
    fs::write(here.join("old"), b"#model_version:v1,score_date:2026\ncve,epss,percentile\n\xe9\n").unwrap();
    let refused = run(&here, &["case", "classify", "c1", "--epss", "old", "--by=me"]);
    let why = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(why.contains("in line 3") && why.contains("write it as UTF-8"), "{why}");
}

#[test]
fn times_need_no_quotes_and_unquoted_text_is_reported() {
    let here = directory("unquoted");
    document(&here, &[&NEW[..], &["--detected", "2026-10-28T10:00:00Z"]].concat());
    let path = here.join("cases/c1/case.toml");
    let text = fs::read_to_string(&path).unwrap();
    let expected = said(&document(&here, &["case", "show", "c1"]));
    for time in [
        "2026-10-28T10:00:00Z",
        "2026-10-28t10:00:00z",
        "2026-10-28 12:00:00.25+02:00",
        "\"2026-10-28t10:00:00z\"",
    ] {
        fs::write(&path, text.replace("\"2026-10-28T10:00:00Z\"", time)).unwrap();
        assert_eq!(said(&document(&here, &["case", "show", "c1"])), expected, "{time}");
    }
    for value in ["2026-10-28", "7.2", "7", "true"] {
        fs::write(&path, text.replace("\"A hole\"", value)).unwrap();
        let refused = run(&here, &["case", "show", "c1"]);
        let why = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert_eq!(refused.status.code(), Some(2));
        assert!(why.contains("write the value in double quotes"), "{why}");
    }
}

/// The score, and the route that follows from it, are those of what the vector says.
#[test]
fn undefined_vector_metrics_change_nothing() {
    let plain3 = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N/E:U/RL:O/RC:U";
    let plain4 = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:N/VA:N/SC:N/SI:N/SA:N/E:P/U:Amber";
    let shown = |name: &str, option: &str, vector: &str| {
        let here = directory(name);
        let shown = document(&here, &[&NEW[..], &[option, vector]].concat());
        (
            shown["case"]["severity"].clone(),
            shown["classification"]["severity"].clone(),
            shown["route"].clone(),
        )
    };
    let expected = shown("vector", "--cvss-v3", plain3);
    for typed in [
        format!("{plain3}/CR:X/IR:X/AR:X/MAV:X/MAC:X/MPR:X/MUI:X/MS:X/MC:X/MI:X/MA:X"),
        format!(" {}/ ", plain3.to_lowercase()),
    ] {
        assert_eq!(shown("vector", "--cvss-v3", &typed), expected, "{typed}");
    }
    let expected = shown("vector", "--cvss-v4", plain4);
    for typed in [format!("{plain4}/CR:X/MSI:X/S:X/AU:X/R:X/V:X/RE:X"), plain4.to_lowercase()] {
        assert_eq!(shown("vector", "--cvss-v4", &typed), expected, "{typed}");
    }
}

#[test]
fn a_published_advisory_opens_a_case_however_it_is_saved() {
    let here = directory("published");
    let osv = include_str!("../../../../../fuzz/corpus/advisory_read/osv.json");
    let csaf = include_str!("../../../../../fuzz/corpus/advisory_read/csaf.json");
    for (text, id, affected) in [(osv, "go-2099-0001", ">=0, <1.9.4"), (csaf, "exsa-2099-1", "frames 1.9.3")]
    {
        for (way, content) in saved(text) {
            fs::write(here.join("advisory.json"), content).unwrap();
            let (case, severity) =
                said(&document(&here, &["case", "new", "--from", "advisory.json", "--by=me"]));
            let found = [
                &case["id"],
                &case["title"],
                &case["ids"][0],
                &case["program"]["affected"][0],
                &severity["rating"],
            ];
            assert_eq!(found, [id, "A frame without an end", "CVE-2099-0001", affected, "high"], "{way}");
            fs::remove_dir_all(here.join("cases")).unwrap();
        }
    }
    fs::write(here.join("advisory.json"), "[]").unwrap();
    assert_eq!(run(&here, &["case", "new", "--from", "advisory.json"]).status.code(), Some(2));
}
