//! Changed types whose objects new code can use as they are, as their author says.

use suture_diff::{Comparison, Debug, Options, compare};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_test_support::compile;

fn compared(old: &str, new: &str, reason: Option<&str>) -> Comparison {
    let program = |members: &str, add: u32| {
        let source = format!(
            "enum e {{ A, B }}; struct s {{ {members} }} live;\n\
            __attribute__((noinline)) int use_it(struct s *s) {{ return s->last + {add}; }}\n\
            int main(void) {{ return use_it(&live); }}\n"
        );
        compile("gcc", &["-g", "-O1", "-Wl,--emit-relocs", "-Wl,--build-id"], ("file.c", &source))
    };
    let programs = [program(old, 1), program(new, 2)];
    let builds = programs.each_ref().map(|program| Build::parse(&program.bytes).unwrap());
    let sections = builds.each_ref().map(|build| DebugSections::load(build).unwrap());
    let [before, after] = sections.each_ref().map(|sections| DebugInfo::new(sections).unwrap());
    let compatible_types = reason.map(|reason| ("s".to_owned(), reason.to_owned())).into_iter().collect();
    let options = Options { compatible_types, names: ("p".to_owned(), "p".to_owned()), ..Options::default() };
    compare(&builds[0], &builds[1], Debug { old: Some(&before), new: Some(&after) }, &options)
}

#[test]
fn unmoved_members_are_compatible_given_a_reason() {
    let old = "char kind; long id; _Bool seen; int last;";
    for new in [
        "char kind; char more; long id; _Bool seen; int last;",
        "char kind; long id; unsigned char seen; int last;",
        "char kind; long id; unsigned char count; int last;",
        "char kind; long id; _Bool seen; _Bool fresh; int last;",
    ] {
        let refused = compared(old, new, None);
        let help = refused.report.refusals.iter().map(|refusal| refusal.help.as_str()).collect::<String>();
        assert!(refused.delta.is_none() && help.contains("--type 's=compatible: REASON'"), "{new}: {help}");
        let found = compared(old, new, Some("all of them are zeroed"));
        let delta = found.delta.unwrap_or_else(|| panic!("{new}: {:?}", found.report.refusals));
        assert!(delta.meta.report.notes.concat().contains("all of them are zeroed"), "{new}");
        let verdict = &found.report.reasons[0];
        assert!(
            verdict.contains("1 changed type is compatible, says the author; no other layout"),
            "{verdict}"
        );
    }
}

/// Then new code would read one member as another, or after the end of the object.
#[test]
fn moved_or_grown_members_are_never_compatible() {
    let old = "char kind; long id; _Bool seen; int last;";
    for new in [
        "char kind; long more; long id; _Bool seen; int last;",
        "long id; char kind; _Bool seen; int last;",
        "char kind; long id; _Bool seen; int last; int more;",
        "char kind; long id; short wide; _Bool seen; int last;",
    ] {
        let found = compared(old, new, Some("it is not"));
        let codes: Vec<_> = found.report.refusals.iter().map(|refusal| refusal.code.to_string()).collect();
        assert!(codes.contains(&"type-layout-changed".to_owned()), "{new}: {codes:?}");
        let help = found.report.refusals.iter().map(|refusal| refusal.help.as_str()).collect::<String>();
        assert!(help.contains("can't be called compatible"), "{new}: {help}");
    }
}
