//! Rewrites the source files of a newer release, so that they mean the same in the program's module and toolchain.

use std::fmt::Write;

const NEW_SETTING: &str = "godebug.New(\"";

/// The module keeps the version of the language that the program has. A constraint raises it for one file.
pub(super) fn in_language(text: &str, minor: u32) -> String {
    let text = text.trim_start_matches('\u{feff}');
    let head = || text.lines().take_while(|line| !line.starts_with("package "));
    match head().find_map(|line| Some((line, line.strip_prefix("//go:build ")?))) {
        // A file that requires a version has that language in any module.
        Some((_, known)) if requires_version(known) => text.to_owned(),
        Some((line, known)) => text.replacen(line, &format!("//go:build ({known}) && go1.{minor}"), 1),
        None => {
            // The new line takes precedence over constraints in the older syntax.
            let mut constraint = String::new();
            for line in head().filter_map(|line| line.strip_prefix("// +build ")) {
                let options = line.split_whitespace().collect::<Vec<_>>().join(" || ");
                let _ = write!(constraint, "({}) && ", options.replace(',', " && "));
            }
            format!("//go:build {constraint}go1.{minor}\n\n{text}")
        }
    }
}

fn requires_version(constraint: &str) -> bool {
    let mut depth = 0;
    let outermost: String = constraint
        .chars()
        .filter(|letter| {
            depth += i32::from(*letter == '(') - i32::from(*letter == ')');
            depth == 0
        })
        .collect();
    outermost.split("||").all(|option| option.split("&&").any(|term| term.trim().starts_with("go1.")))
}

/// Whether [`with_unlisted`] may change a file.
pub(super) fn has_settings(text: &str) -> bool {
    text.contains(NEW_SETTING) || text.contains(".IncNonDefault()")
}

/// The variable and the name of each GODEBUG setting that a file declares, and that the source of the table of settings lacks.
pub(super) fn unknown_settings(text: &str, table: &str) -> Vec<(String, String)> {
    let setting = |line: &str| {
        let (left, right) = line.split_once(NEW_SETTING)?;
        let variable = left.trim_end().strip_suffix('=')?.split_whitespace().next_back()?;
        let (name, _) = right.split_once('"')?;
        let is_known = name.starts_with('#') || table.contains(&format!("Name: \"{name}\""));
        (!is_known).then(|| (variable.to_owned(), name.to_owned()))
    };
    text.lines().filter_map(setting).collect()
}

/// Makes settings undocumented ones. Those follow GODEBUG without an entry in the table, but have no metric to count in.
pub(super) fn with_unlisted(text: String, settings: &[(String, String)]) -> String {
    settings.iter().fold(text, |text, (variable, name)| {
        text.replace(&format!("{NEW_SETTING}{name}\""), &format!("{NEW_SETTING}#{name}\""))
            .replace(&format!("{variable}.IncNonDefault()"), &format!("{variable}.Value()"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_constraints_in_a_newer_language() {
        for (head, expected) in [
            ("\u{feff}", "go1.23"),
            ("//go:build linux || go1.20\r\n", "(linux || go1.20) && go1.23"),
            ("//go:build !go1.20\n", "(!go1.20) && go1.23"),
            ("//go:build (a || b) && go1.21\n", "(a || b) && go1.21"),
            ("// +build a,b c\n// +build !d\n", "(a && b || c) && (!d) && go1.23"),
        ] {
            let text = in_language(&format!("{head}\npackage p\n"), 23);
            assert_eq!(text.lines().next().unwrap(), format!("//go:build {expected}"));
        }
    }

    #[test]
    fn only_a_setting_that_the_table_lacks_becomes_undocumented() {
        let text =
            "var a = godebug.New(\"old\")\n\tb = godebug.New(\"new\")\na.IncNonDefault(); b.IncNonDefault()";
        assert!(text.lines().all(has_settings) && !has_settings("b.Value()"));
        assert_eq!(
            with_unlisted(text.to_owned(), &unknown_settings(text, "{Name: \"old\"}")),
            "var a = godebug.New(\"old\")\n\tb = godebug.New(\"#new\")\na.IncNonDefault(); b.Value()"
        );
    }
}
