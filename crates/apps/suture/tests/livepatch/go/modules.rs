//! Builds from what a Go program records, with fixes in the modules that Go fetches.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{DEBIAN, INSTALLED, done, shell};
use crate::support::{Pair, Ran, Target, finish, run};

/// `math/rand` links the settings of GODEBUG, which the other packages of Go 1.27 lack.
const MAIN: &str = r#"package main
import ("bufio"; "fmt"; "html"; _ "math/rand"; "os"; "example.org/words")
//go:noinline
func answer() string { return words.First() + " " + words.Second() + " " + html.UnescapeString("std") }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer()) } }
"#;

/// Before Go 1.22, it gives "y".
const LOOP: &str = r#"//go:build linux

package words
func First() string { var all []*string; for _, own := range []string{"x", "y"} { all = append(all, &own) }; return *all[0] }
"#;

/// It needs Go 1.23.
const ITERATOR: &str = r#"package words
func Second() string { for word := range func(yield func(string) bool) { yield("e") } { return word }; return "" }
"#;

/// It goes live only if it is rewritten.
const COMPUTED: &str = r#"package words
var names = map[int]string{2: "f"}
func Second() string { return names[2] }
"#;

/// Each module with its version, its `go.mod` and its files.
fn publish(here: &Path) {
    let word = |name: &str, word: &str| {
        (name.to_lowercase() + ".go", format!("package words\nfunc {name}() string {{ return {word:?} }}\n"))
    };
    for (module, version, rest, files) in [
        (
            "daemon",
            "v1.0.0",
            "go 1.19\nrequire example.org/words v1.0.0",
            vec![("main.go".to_owned(), MAIN.to_owned())],
        ),
        ("words", "v1.0.0", "go 1.19", vec![word("First", "a"), word("Second", "a")]),
        ("words", "v1.1.0", "go 1.19", vec![word("First", "b"), word("Second", "a")]),
        ("words", "v1.2.0", "go 1.19", vec![word("First", "b"), word("Second", "c")]),
        (
            "words",
            "v1.2.1",
            "go 1.19",
            vec![word("First", "a"), ("second.go".to_owned(), COMPUTED.to_owned())],
        ),
        ("words", "v1.3.0", "go 1.22", vec![("first.go".to_owned(), LOOP.to_owned()), word("Second", "d")]),
        ("words", "v1.4.0", "go 1.21", vec![("first.go".to_owned(), LOOP.to_owned()), word("Second", "a")]),
        (
            "words",
            "v1.5.0",
            "go 1.23",
            vec![("first.go".to_owned(), LOOP.to_owned()), ("second.go".to_owned(), ITERATOR.to_owned())],
        ),
    ] {
        let (tree, served) = (
            here.join(format!("example.org/{module}@{version}")),
            here.join(format!("proxy/example.org/{module}/@v")),
        );
        let description = format!("module example.org/{module}\n{rest}\n");
        for directory in [&tree, &served] {
            fs::create_dir_all(directory).unwrap();
        }
        fs::write(served.join(format!("{version}.mod")), &description).unwrap();
        fs::write(served.join(format!("{version}.info")), format!(r#"{{"Version": "{version}"}}"#)).unwrap();
        fs::write(served.join("list"), format!("{version}\n")).unwrap();
        for (name, text) in files.into_iter().chain([("go.mod".to_owned(), description)]) {
            fs::write(tree.join(name), text).unwrap();
        }
        let pack = "import glob, sys, zipfile\nwith zipfile.ZipFile(sys.argv[1], 'w') as z: [z.write(f) for f in glob.glob(sys.argv[2])]";
        let mut python = Command::new("python3");
        python.current_dir(here).args(["-c", pack]).arg(served.join(format!("{version}.zip")));
        run(python.arg(format!("example.org/{module}@{version}/*")));
    }
}

struct Site(Pair, &'static str);

impl Site {
    /// `script` makes the program `daemon`.
    fn new(version: &'static str, script: &str) -> Self {
        let site = Self(Pair::kept(tempfile::tempdir().unwrap(), "daemon"), version);
        publish(site.0.directory());
        run(&mut site.shell(script));
        site
    }

    fn shell(&self, script: &str) -> Command {
        let (here, mut shell) = (self.0.directory(), shell(self.0.directory(), self.1, script));
        shell
            .env("GOPROXY", format!("file://{}/proxy", here.display()))
            .env("GOMODCACHE", here.join("cache"));
        shell.envs([("GOSUMDB", "off"), ("GOFLAGS", "-modcacherw")]);
        shell
    }

    fn build(&self, options: &str) -> Ran {
        finish(
            &mut self
                .shell(&format!(r#"exec "$SUTURE" --json build --running daemon -o daemon.delta {options}"#)),
        )
    }

    fn answer_with(&self, options: &str) -> String {
        let built = self.build(options);
        assert_eq!(built.exit, Some(0), "{built:?}");
        let mut target = Target::start(Command::new(self.0.directory().join("daemon")));
        assert_eq!(target.ask(""), "a a std");
        done(&self.0, &["apply"], &target);
        target.ask("")
    }
}

const INSTALL: &str = "GOBIN=$PWD go install -trimpath -tags a,b -ldflags=-s example.org/daemon@v1.0.0";
const CHECKOUT: &str = "cp -r example.org/daemon@v1.0.0 source; cd source; go mod tidy";

#[test]
fn another_version_of_a_module_goes_live_without_a_source_tree() {
    let site = Site::new(INSTALLED, INSTALL);
    assert_eq!(site.answer_with("--module example.org/words@v1.2.0"), "b c std");
    assert_eq!(site.answer_with("--module example.org/words@v1.1.0..v1.2.0"), "a c std");
    assert_eq!(site.answer_with("--module example.org/words@v1.2.0 --only first.go"), "b a std");
    assert_eq!(site.answer_with("--module example.org/words@v1.3.0"), "x d std");
    // The fix that it wrote gives the same delta, and Go's own copy is as it was.
    let again = r#"mv daemon.delta first; "$SUTURE" build --running daemon --patch daemon.delta.patch -o again
                   cmp first again; diff -r example.org/words@v1.0.0 cache/example.org/words@v1.0.0"#;
    run(&mut site.shell(again));
    for (options, why) in [
        ("--module example.org/other@v1.0.0", "has no code of example.org/other"),
        ("--module example.org/words@v9.0.0", "words@v9.0.0 can't be fetched"),
        ("--module example.org/words@v1.1.0 --only second.go", "`second.go` is the same in both versions"),
        ("--module example.org/words@v1.0.0", "the code is the same in both versions"),
    ] {
        let refused = site.build(options);
        assert!(
            refused.exit == Some(2) && refused.json["error"]["why"].as_str().unwrap().contains(why),
            "{refused:?}"
        );
    }
}

#[test]
fn a_program_from_a_checkout_may_be_vendored() {
    for vendor in ["", "go mod vendor;"] {
        let site = Site::new(DEBIAN, &format!("{CHECKOUT}; {vendor} go build -trimpath -o ../daemon"));
        assert_eq!(site.answer_with("--module example.org/words@v1.2.0"), "b c std");
        let refused = site.build("--source source --module example.org/words@v1.3.0");
        assert!(
            refused.json["error"]["why"].as_str().unwrap().contains("loops have another meaning"),
            "{refused:?}"
        );
        assert_eq!(site.answer_with("--source source --module example.org/words@v1.2.0"), "b c std");
    }
}

#[test]
fn deep_ordinary_release_builds_are_repeated_from_their_records() {
    for build in [
        "go build -trimpath -o ../daemon main.go",
        "cp -r . ../gone; go build -C ../gone -o ../daemon; rm -r ../gone",
        "go build -trimpath -ldflags='-s -w -buildid=' -o ../daemon",
    ] {
        let site = Site::new(INSTALLED, &format!("{CHECKOUT}; {build}"));
        assert_eq!(
            site.answer_with("--source source --module example.org/words@v1.2.1"),
            "a f std",
            "{build}"
        );
    }
}

#[test]
fn a_fix_of_the_standard_library_goes_live() {
    let fix = r#"file=html/escape.go name=std@$(go env GOVERSION)/html/escape.go
        sed 's/^func UnescapeString.*/&\n\ts += "-fixed"/' "$(go env GOROOT)/src/$file" > fixed
        diff -u --label "a/$name" --label "b/$name" "$(go env GOROOT)/src/$file" fixed > fix || true"#;
    for version in [DEBIAN, INSTALLED] {
        assert_eq!(
            Site::new(version, &format!("{INSTALL}; {fix}")).answer_with("--patch fix"),
            "a a std-fixed"
        );
    }
}

#[test]
fn deep_a_raised_go_directive_holds_for_the_whole_module() {
    let site = Site::new(
        INSTALLED,
        &format!("{CHECKOUT}; go get example.org/words@v1.4.0; go build -trimpath -o ../daemon"),
    );
    let built = site.build("--source source --module example.org/words@v1.5.0");
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = Target::start(Command::new(site.0.directory().join("daemon")));
    assert_eq!(target.ask(""), "y a std");
    done(&site.0, &["apply"], &target);
    assert_eq!(target.ask(""), "x e std");
}

#[test]
fn deep_a_setting_that_the_process_does_not_know_is_refused() {
    let fix = r#"file=html/escape.go name=std@$(go env GOVERSION)/html/escape.go
        sed 's/^func UnescapeString.*/var known, added = godebug.New("panicnil"), godebug.New("added")\n&\n\ts += known.Value() + added.Value() + "!"/
             s|^import (|&"internal/godebug"|' "$(go env GOROOT)/src/$file" > fixed
        diff -u --label "a/$name" --label "b/$name" "$(go env GOROOT)/src/$file" fixed > fix || true
        sed 's/New("added/New("\x23added/' fix > unlisted"#;
    let site = Site::new(INSTALLED, &format!("{INSTALL}; {fix}"));
    assert_eq!(super::refused::listed(&site.build("--patch fix"), "refusals", &["symbol"]), ["html.added"]);
    assert_eq!(site.answer_with("--patch unlisted"), "a a std1!", "a module for Go 1.19 has panicnil=1");
}

#[test]
fn a_reviewer_builds_the_same_delta_from_the_running_program() {
    let site = Site::new(INSTALLED, INSTALL);
    fs::write(
        site.0.directory().join("built.json"),
        site.build("--module example.org/words@v1.2.1").json.to_string(),
    )
    .unwrap();
    let script = r#"export SUTURE_STATE_DIR=state
        "$SUTURE" dossier new daemon.delta --provenance built.json >&2
        sed -Ei 's/^(mixed_versions|forensics) = .*/\1 = "yes"/; s/^consensus_class = .*/consensus_class = "local"/
                 s|^builder = .*|builder = "https://ci.example.org"|; s/ = "\?\?.*/ = "answered"/; s/ = \["\?\?.*/ = ["answered"]/' dossier.toml
        "$SUTURE" bundle create daemon.delta --dossier dossier.toml --document daemon.delta.patch -o fix.bundle >&2
        exec "$SUTURE" --json reproduce fix.bundle --running daemon"#;
    let again = finish(&mut site.shell(script));
    assert!(again.exit == Some(0) && again.json["deltas"][0]["state"] == "same", "{again:?}");
}
