//! Tests of cutting and combining test files.

use super::*;

const OLD: &str = r#"//go:build linux

package p

import (
	"os"
	str "strings"
	"testing"

	"example.org/go-yaml.v3"
)

var table = []string{"a}", `
func TestInText() {`}

type fake struct{}

func (f *fake) Close() { os.Exit(1) }

// It parses.
func TestTable(t *testing.T) { _, _ = table, '{' }

func TestOther(t *testing.T) { yaml.Parse(str.ToLower("\"")) }
"#;

fn new() -> String {
    OLD.replace("\"a}\"", "\"b\"")
        .replace("It parses", "It reads")
        .replace("func TestOther", "// New.\nfunc TestOther")
        + "\nfunc TestNew(t *testing.T) {\n\t_ = fake{}\n\tadded()\n}\n"
}

#[test]
fn a_test_counts_if_its_code_or_its_table_has_changed() {
    assert_eq!(changed_tests(&[OLD.into(), new()]), [(true, "TestTable".into()), (false, "TestNew".into())]);
    for end in (0..OLD.len()).step_by(3) {
        assert_eq!(parse(&OLD[..end]).iter().map(|part| part.text.as_str()).collect::<String>(), OLD[..end]);
    }
}

/// Each text is a suite above [`OLD`].
fn package(releases: &[&str], tests: &[(usize, &str)]) -> Package {
    let suite = |text: &&str| {
        let mut suite = Suite::new(Path::new(""), Path::new(""));
        suite.add(0, Rc::new(File::new("p_test.go", None, OLD)));
        suite.add(1, Rc::new(File::new("p_test.go", Some(OLD), text)));
        suite
    };
    Package {
        import: "p".into(),
        place: PathBuf::new(),
        suites: releases.iter().map(suite).enumerate().collect(),
        tests: tests.iter().map(|(suite, name)| (*suite, (*name).to_owned())).collect(),
        repeats: true,
    }
}

fn text(package: &Package, program: &Program) -> String {
    program.files(package).into_iter().map(|(_, text)| text).collect()
}

#[test]
fn a_test_that_does_not_compile_takes_no_other_along() {
    let mut package = package(&[&new(), &new()], &[(0, "TestNew"), (0, "TestTable"), (1, "TestNew")]);
    let (program, _) = package.program(&[0, 1, 2]);
    let [(name, code)] = &program.files(&package)[..] else { panic!("one version counts") };
    assert!(["go:build", "\"os\"", "Close", "\"b\""].iter().all(|word| code.contains(word)), "{code}");
    assert!(!["yaml", "strings", "TestOther"].iter().any(|word| code.contains(word)), "{code}");
    let line = code.lines().position(|line| line.contains("added")).unwrap() + 1;
    let output = format!("# p\n../p/{name}:{line}:2: undefined: added\n");
    assert!(package.blame(&program, &output) && !package.blame(&program, &output));
    let (program, dropped) = package.program(&[0, 1, 2]);
    assert_eq!(dropped, [0, 2].map(|test| (test, "undefined: added".into())).into());
    let code = text(&package, &program);
    assert!(code.contains("TestTable") && !code.contains("\"os\""));
}

#[test]
fn an_import_that_this_version_lacks_is_left_out() {
    let mut package = package(&[OLD], &[(0, "TestOther")]);
    let (program, _) = package.program(&[0]);
    let output = "# p\npackage p_test\n\timports strings: build constraints exclude all Go files in /go\n";
    assert!(package.blame(&program, output));
    let code = text(&package, &program);
    assert!(code.contains("go-yaml") && !code.contains("strings"), "{code}");
}

#[test]
fn releases_share_a_program_unless_a_word_would_change_its_meaning() {
    let shared = |other: &str, test: &str| {
        package(&[OLD, other], &[(0, "TestTable"), (1, test)]).program(&[0, 1]).0.tests().len() == 2
    };
    assert!(shared(&OLD.replace("It parses", "It reads"), "TestTable"));
    assert!(shared(&new(), "TestNew"));
    assert!(!shared(&new(), "TestTable"), "it has another table");
    assert!(!shared(&format!("{OLD}func init() {{}}\n"), "TestOther"));
    let caller = OLD.replace("'{'", "'}'") + "func TestCaller(t *testing.T) { TestTable(t) }\n";
    assert!(!shared(&caller, "TestCaller"));
}

#[test]
fn only_a_declaration_in_the_package_has_it_compiled_again() {
    let external = "package p_test\n\nfunc TestOutside(t *testing.T) { _ = p.Exported }\n";
    let package = package(&[external], &[(0, "TestOutside"), (0, "TestTable")]);
    let is_inside = |tests: &[usize]| package.program(tests).0.is_inside(&package);
    assert_eq!([is_inside(&[0]), is_inside(&[0, 1])], [false, true]);
}

#[test]
fn two_versions_of_a_test_keep_its_name() {
    let package =
        package(&[OLD, &OLD.replace("'{'", "'}'"), OLD], &[0, 1, 2].map(|suite| (suite, "TestTable")));
    let (program, _) = package.program(&[0, 1, 2]);
    let code = text(&package, &program);
    assert_eq!(
        ["func TestTable(", "var table", "func suture"].map(|word| code.matches(word).count()),
        [1, 1, 2]
    );
    assert!(program.variant(0) != program.variant(1) && program.variant(0) == program.variant(2));
}

#[test]
fn a_computed_variable_sets_its_tests_apart() {
    let slow = format!(
        "{OLD}var keys = generate()\nfunc generate() {{}}\nfunc TestKeys(t *testing.T) {{ _ = keys }}\n"
    );
    let package = package(&[OLD, &slow], &[(0, "TestTable"), (1, "TestOther"), (1, "TestKeys")]);
    let (program, _) = package.program(&[0, 1, 2]);
    assert_eq!(program.split(&package, false), [vec![0, 1], vec![2]]);
    assert_eq!(program.split(&package, true).len(), 3);
}
