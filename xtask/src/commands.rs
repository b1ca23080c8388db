//! The page of all commands, made from the help texts of the program.
//!
//! ```text
//!  suture -h ─► commands, each with -h ─► usage, arguments, options ─► docs/reference/commands.md
//! ```
//!
//! `cargo xtask commands` writes the page. A test of the command line includes this file and checks
//! that the page is fresh.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

/// Path of the page, relative to the repository root.
pub(crate) const PAGE: &str = "docs/reference/commands.md";

const INTRODUCTION: &str = "\
# Commands

This page is generated from the program by `cargo xtask commands`. `suture COMMAND --help` says more
about each option.

[Exit codes](exit-codes.md) and [refusals](refusals.md) are the same for all commands.
";

/// The text of one `-h`, in its parts.
#[derive(Debug, Default, PartialEq)]
struct Help {
    about: String,
    usage: String,
    commands: Vec<Entry>,
    arguments: Vec<Entry>,
    options: Vec<Entry>,
    environment: Vec<Entry>,
}

/// A name and its description.
#[derive(Debug, Clone, PartialEq)]
struct Entry {
    name: String,
    text: String,
}

/// Generates the page from the help output of `program`.
pub(crate) fn page(program: &Path) -> Result<String, String> {
    let root = parse(&help(program, &[], "--help")?);
    let common = parse(&help(program, &[], "-h")?).options;
    let mut page = INTRODUCTION.to_owned();
    table(&mut page, "option of every command", &common);
    table(&mut page, "environment variable", &root.environment);
    for command in &root.commands {
        describe(program, &[&command.name], &common, &mut page)?;
    }
    Ok(page)
}

fn describe(program: &Path, names: &[&str], common: &[Entry], page: &mut String) -> Result<(), String> {
    if names.last() == Some(&"help") {
        return Ok(());
    }
    let help = parse(&help(program, names, "-h")?);
    let level = "#".repeat(names.len() + 1);
    let name = names.join(" ");
    let _ = write!(page, "\n{level} suture {name}\n\n{}\n", sentence(&help.about));
    if help.commands.is_empty() {
        let _ = write!(page, "\n```\n{}\n```\n", help.usage);
        let own = help.options.iter().filter(|option| !common.iter().any(|other| other.name == option.name));
        let rows: Vec<Entry> = help.arguments.iter().chain(own).cloned().collect();
        table(page, "argument or option", &rows);
    }
    for command in &help.commands {
        let names: Vec<&str> = names.iter().copied().chain([command.name.as_str()]).collect();
        describe(program, &names, common, page)?;
    }
    Ok(())
}

fn help(program: &Path, names: &[&str], flag: &str) -> Result<String, String> {
    let failed =
        |why: &dyn std::fmt::Display| format!("{} {} {flag}: {why}", program.display(), names.join(" "));
    let output = Command::new(program).args(names).arg(flag).output().map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&output.status));
    }
    String::from_utf8(output.stdout).map_err(|error| failed(&error))
}

fn parse(text: &str) -> Help {
    let mut help = Help::default();
    let mut section = "";
    for line in text.lines() {
        if let Some(usage) = line.strip_prefix("Usage: ") {
            usage.clone_into(&mut help.usage);
            section = "Usage:";
        } else if !line.starts_with(' ') && line.ends_with(':') {
            section = line;
        } else {
            match section {
                "" => join(&mut help.about, line),
                _ if section.to_lowercase().contains("commands") => entry(&mut help.commands, line),
                "Arguments:" => entry(&mut help.arguments, line),
                "Options:" => entry(&mut help.options, line),
                "Environment:" => entry(&mut help.environment, line),
                _ => {}
            }
        }
    }
    help
}

/// Parses a table line, which starts an entry or continues the previous one.
fn entry(entries: &mut Vec<Entry>, line: &str) {
    let text = line.trim_start();
    let indent = line.len() - text.len();
    // Names are indented by two columns, long options without a short one by six. A text that is
    // wrapped too far to the left has no gap behind its first words.
    let (name, rest) = text.split_once("  ").unwrap_or((text, ""));
    let begins = matches!(indent, 2 | 6) && (!rest.is_empty() || text.starts_with(['-', '<', '[']));
    match entries.last_mut() {
        _ if begins => entries.push(Entry { name: name.to_owned(), text: rest.trim().to_owned() }),
        Some(last) => join(&mut last.text, text),
        None => {}
    }
}

fn join(text: &mut String, line: &str) {
    if !text.is_empty() && !line.is_empty() {
        text.push(' ');
    }
    text.push_str(line.trim());
}

fn sentence(text: &str) -> String {
    let end = if text.ends_with(['.', '?']) { "" } else { "." };
    format!("{text}{end}")
}

fn table(page: &mut String, heading: &str, entries: &[Entry]) {
    if entries.is_empty() {
        return;
    }
    let _ = write!(page, "\n| {heading} | |\n| --- | --- |\n");
    for Entry { name, text } in entries {
        let cell = |text: &str| text.replace('|', "\\|");
        let _ = writeln!(page, "| `{}` | {} |", cell(name), cell(text));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_help_text_is_taken_apart() {
        let text = "Put a patch into\nprocesses\n\nUsage: suture apply <FILE>\n\nArguments:\n  <FILE>  The delta\n\nOptions:\n      \
                    --pid <PID>  This process; may be\n                   given several times\n  -h, --help       Print help\n\n\
                    Environment:\n  SUTURE_LOG  what to log: a\n  file or `debug`\n";
        let entry = |name: &str, text: &str| Entry { name: name.to_owned(), text: text.to_owned() };
        let help = parse(text);
        assert_eq!(help.about, "Put a patch into processes");
        assert_eq!(help.usage, "suture apply <FILE>");
        assert_eq!(help.arguments, [entry("<FILE>", "The delta")]);
        let options = [
            entry("--pid <PID>", "This process; may be given several times"),
            entry("-h, --help", "Print help"),
        ];
        assert_eq!(help.options, options);
        assert_eq!(help.environment, [entry("SUTURE_LOG", "what to log: a file or `debug`")]);
    }

    #[test]
    fn a_bar_does_not_end_a_cell() {
        let mut page = String::new();
        table(&mut page, "argument", &[Entry { name: "<on|off>".to_owned(), text: "Which code".to_owned() }]);
        assert!(page.ends_with("| `<on\\|off>` | Which code |\n"), "{page}");
    }
}
