//! A series of patches is split by vulnerability.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};

const FILES: [(&str, &str); 6] = [
    (
        "Makefile",
        "all: server client\nserver: main.o parse.o limit.o\n\tcc -o $@ $^\nclient: client.c\n\tcc -o $@ $^\n%.o: %.c session.h\n\tcc -O2 -c $<\n",
    ),
    (
        "session.h",
        "struct session {\n    int id;\n    int size;\n};\nextern struct session current;\nint parse(int), limit(int);\n",
    ),
    (
        "main.c",
        "#include \"session.h\"\nstruct session current;\nint main(int count, char **words) { return limit(parse(count)) + !words; }\n",
    ),
    ("parse.c", "#include \"session.h\"\nint parse(int x) {\n    current.size = x;\n    return x * 7;\n}\n"),
    ("limit.c", "#include \"session.h\"\nint limit(int x) {\n    return x > 100 ? 100 : x * 3;\n}\n"),
    ("client.c", "int main(void) { return 1; }\n"),
];

/// Each commit: its message, and what it replaces in a file.
const COMMITS: [(&str, &str, &str, &str); 6] = [
    ("Lower the limit (CVE-2026-0001)", "limit.c", "> 100 ? 100", "> 50 ? 50"),
    ("Count attempts\n\nCVE-2026-0002", "session.h", "    int id;", "    long attempts;\n    int id;"),
    ("Refuse negative sizes (CVE-2026-0003)", "limit.c", "x * 3", "x < 0 ? 0 : x * 3"),
    ("Fix the client (CVE-2026-0004)", "client.c", "1", "0"),
    ("Use the count (CVE-2026-0005)", "parse.c", "x * 7", "x * 7 + current.attempts"),
    ("Describe it", "client.c", "int main", "/* A client. */ int main"),
];

fn run(here: &Path, program: &str, words: &[&str]) -> Output {
    let git = [
        ("GIT_AUTHOR_NAME", "author"),
        ("GIT_AUTHOR_EMAIL", "author@example.invalid"),
        ("GIT_COMMITTER_NAME", "author"),
        ("GIT_COMMITTER_EMAIL", "author@example.invalid"),
    ];
    Command::new(program).args(words).current_dir(here).envs(git).env("TMPDIR", here).output().unwrap()
}

/// The tree `source` at the tag `old`, with the commits on the branch `fixes`.
fn project() -> tempfile::TempDir {
    let here = tempfile::tempdir().unwrap();
    let source = here.path().join("source");
    fs::create_dir(&source).unwrap();
    let git = |words: &[&str]| assert!(run(&source, "git", words).status.success(), "{words:?}");
    for (name, text) in FILES {
        fs::write(source.join(name), text).unwrap();
    }
    for words in [&["init", "-b", "fixes"][..], &["add", "."], &["commit", "-m", "Begin"], &["tag", "old"]] {
        git(words);
    }
    for (message, file, from, to) in COMMITS {
        fs::write(source.join(file), fs::read_to_string(source.join(file)).unwrap().replace(from, to))
            .unwrap();
        git(&["commit", "-am", message]);
    }
    git(&["format-patch", "-o", "../patches", "old"]);
    git(&["checkout", "old"]);
    here
}

fn suture(here: &Path, words: &str) -> Output {
    run(here, env!("CARGO_BIN_EXE_suture"), &words.split(' ').collect::<Vec<_>>())
}

fn build(here: &Path, fix: &str) -> (Output, Value) {
    let output = suture(here, &format!("--json build --source source --run make --artifact server {fix}"));
    let document = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (output, document)
}

#[test]
fn what_can_go_live_does_and_the_rest_stays_open() {
    let project = project();
    let here = project.path();
    let (output, document) = build(here, "--commits old..fixes -o fix.delta");
    assert_eq!(
        (output.status.code(), &document["verdict"], &document["live"]["verdict"]),
        (Some(3), &json!("full-update"), &json!("hot")),
        "{output:?}"
    );
    let verdicts = document["vulnerabilities"].as_array().unwrap();
    let of = |number: u8| {
        verdicts.iter().find(|verdict| verdict["id"] == format!("CVE-2026-000{number}")).unwrap()
    };
    assert_eq!(
        [1, 2, 3, 4, 5].map(|number| of(number)["state"].clone()),
        ["live", "needs-restart", "live", "not-in-program", "needs-restart"]
    );
    assert!(
        of(2)["why"].as_str().unwrap().contains("current")
            || of(2)["why"].as_str().unwrap().contains("session"),
        "{}",
        of(2)
    );
    assert!(of(5)["why"].as_str().unwrap().contains("doesn't build"), "{}", of(5));
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("building without the fix\nbuilding with the fix\nbuild 2: with "),
        "{output:?}"
    );

    // The diff beside the delta gives the same delta, and so do the same patches as files.
    assert_eq!(build(here, "--patch fix.delta.patch").1["id"], document["live"]["id"]);
    assert_eq!(build(here, "--patch patches").1["live"]["id"], document["live"]["id"]);

    fs::write(here.join("build.json"), output.stdout).unwrap();
    assert!(suture(here, "dossier new fix.delta --provenance build.json").status.success());
    let dossier = fs::read_to_string(here.join("dossier.toml")).unwrap();
    assert!(dossier.contains("vulnerabilities = [\"CVE-2026-0001\", \"CVE-2026-0003\"]"), "{dossier}");
    fs::write(
        here.join("dossier.toml"),
        dossier.replace("vulnerabilities = [", "vulnerabilities = [\"cve-2026-0002\", "),
    )
    .unwrap();
    assert!(
        String::from_utf8_lossy(&suture(here, "dossier lint dossier.toml").stdout)
            .contains("take cve-2026-0002 out")
    );
}

#[test]
fn a_fix_that_reaches_into_a_library_is_closed_only_with_a_delta_for_that() {
    let project = project();
    let here = project.path();
    let first = fs::read_to_string(here.join("patches/0001-Lower-the-limit-CVE-2026-0001.patch")).unwrap();
    fs::write(here.join("library.patch"), first.replace("> 50 ? 50", "> 60 ? 60")).unwrap();
    let (_, mut program) =
        build(here, "--patch patches/0001-Lower-the-limit-CVE-2026-0001.patch -o fix.delta");
    let (_, mut library) = build(here, "--patch library.patch -o library.delta");
    library["provenance"]["artifact"] = json!("/usr/lib/liblimit.so.1");
    program["vulnerabilities"] = json!([{"id": "CVE-2026-0001", "state": "live-in-part", "patches": []}, {"id": "GCVE-9-2026-1", "state": "live", "patches": []}]);
    program["provenance"]["package"] = json!({
        "package": "server", "source": "server", "version": "1",
        "also_changed": [{"package": "liblimit1", "file": "/usr/lib/liblimit.so.1"}],
    });
    fs::write(here.join("program.json"), program.to_string()).unwrap();
    fs::write(here.join("library.json"), library.to_string()).unwrap();
    for (more, is_closed) in [("", false), (" library.delta --provenance library.json", true)] {
        let output = suture(here, &format!("dossier new fix.delta --provenance program.json{more}"));
        assert!(output.status.success(), "{output:?}");
        let dossier = fs::read_to_string(here.join("dossier.toml")).unwrap();
        let dossier: String = dossier.split_whitespace().collect();
        let lists = |key: &str| dossier.contains(&format!("{key}=[\"CVE-2026-0001\""));
        assert_eq!([lists("vulnerabilities"), lists("leaves_open")], [is_closed, !is_closed], "{dossier}");
        assert!(!dossier.contains("GCVE"), "{dossier}");
        fs::remove_file(here.join("dossier.toml")).unwrap();
    }
}

#[test]
fn a_series_that_goes_live_as_a_whole_takes_one_build_and_a_wrong_one_none() {
    let project = project();
    let mut patches: Vec<_> =
        project.path().join("patches").read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    patches.sort();
    let with = |some: [usize; 2]| {
        build(project.path(), &some.map(|at| format!("--patch {}", patches[at].display())).join(" "))
    };
    let (output, document) = with([0, 2]);
    assert_eq!(
        (output.status.code(), &document["builds"], &document["live"]),
        (Some(0), &json!(1), &Value::Null),
        "{output:?}"
    );
    let (output, document) = with([2, 0]);
    assert_eq!(output.status.code(), Some(2));
    assert!(document["error"]["why"].as_str().unwrap().contains("0003-"), "{document}");
    assert!(output.stderr.starts_with(b"error: "), "no build may have begun: {output:?}");
}
