//! `suture help`: commands, topics, and that messages point to nothing else.

use std::path::{Path, PathBuf};

use crate::transcript::{directory, run, transcript};

fn printed(arguments: &[&str]) -> String {
    let output = run(Path::new(env!("CARGO_TARGET_TMPDIR")), arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn commands_and_topics_are_explained() {
    assert_eq!(printed(&["help"]), printed(&["--help"]));
    assert_eq!(printed(&["help", "apply"]), printed(&["apply", "--help"]));
    for words in [["help", "case", "new"], ["case", "help", "new"]] {
        assert_eq!(printed(&words), printed(&["case", "new", "--help"]));
    }
    let threads = printed(&["help", "threads"]);
    insta::assert_snapshot!("a_topic", threads);
    assert!(printed(&["help", "formats"]).contains("plan (`suture help plan-format`)"));
    let document: serde_json::Value = serde_json::from_str(&printed(&["--json", "help", "threads"])).unwrap();
    assert_eq!(document["text"], threads);
    insta::assert_snapshot!(transcript(&directory("help"), &["help", "nonsense"]));
}

/// Rust sources of the program, without its tests and benchmarks.
fn sources(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("tests") && !path.ends_with("benches") {
            sources(&path, found);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            found.push(path);
        }
    }
}

/// An installed program has no `docs/`, and a topic that a message names must be there.
#[test]
fn messages_point_to_topics_that_exist() {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &mut files);
    let mut topics = std::collections::BTreeSet::new();
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        // Help texts of commands are comments, and are shown too.
        let is_shown = |line: &&str| {
            !line.trim_start().starts_with("//") || file.components().any(|part| part.as_os_str() == "args")
        };
        for line in text.lines().filter(is_shown).filter(|line| !line.contains("include_str!")) {
            assert!(!line.contains("docs/") || line.contains("no `docs/`"), "{}: {line}", file.display());
            let named = line.split("`suture help ").skip(1).filter_map(|rest| rest.split('`').next());
            topics.extend(named.filter(|name| name.starts_with(char::is_lowercase)).map(str::to_owned));
        }
    }
    assert!(topics.contains("policy-format"), "{topics:?}");
    for topic in topics {
        assert_ne!(printed(&["help", &topic]), "");
    }
}

/// The indented lines of a topic, from one that begins so to the next that is not indented.
fn example(topic: &str, begin: &str) -> String {
    let text = printed(&["help", topic]);
    let lines = text.lines().skip_while(|line| !line.trim_start().starts_with(begin));
    let lines = lines.take_while(|line| line.is_empty() || line.starts_with("    "));
    lines.map(|line| line.strip_prefix("    ").unwrap_or(line)).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_policy_examples_are_valid() {
    let here = directory("help-policy");
    let default = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../policies/default");
    std::fs::create_dir(here.join("tests")).unwrap();
    for entry in std::fs::read_dir(default).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|ending| ending == "cedar") {
            std::fs::copy(&path, here.join(path.file_name().unwrap())).unwrap();
        }
    }
    let rule = example("policy-format", "@id(");
    let rule = rule.split_inclusive("};").next().unwrap();
    std::fs::write(here.join("help.cedar"), rule).unwrap();
    std::fs::write(here.join("tests/help.toml"), example("policy-format", "people = [")).unwrap();
    let output = run(&here, &["policy", "test", "."]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

#[test]
fn the_case_example_is_valid() {
    let here = directory("help-case");
    let case = here.join("cases/redis-24834");
    std::fs::create_dir_all(&case).unwrap();
    std::fs::write(case.join("case.toml"), example("case-format", "schema = 1")).unwrap();
    std::fs::write(case.join("timeline.jsonl"), "").unwrap();
    let output = run(&here, &["--json", "case", "show", "redis-24834"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    std::fs::write(case.join("advisory.toml"), example("advisory-format", "schema = 1")).unwrap();
    let output = run(&here, &["--json", "advisory", "show", "redis-24834"]);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("unknown field"), "{output:?}");
}
