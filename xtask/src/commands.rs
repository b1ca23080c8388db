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

/// An option of so many commands is described once.
const SHARED_BY: usize = 3;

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
    let mut commands = Vec::new();
    collect(program, &[], &root.commands, &mut commands)?;
    for (_, help) in &mut commands {
        help.options.retain(|option| !common.iter().any(|other| other.name == option.name));
    }
    let shared = shared(&commands.iter().flat_map(|(_, help)| &help.options).collect::<Vec<_>>());
    let mut page = INTRODUCTION.to_owned();
    table(&mut page, "option of every command", &common);
    table(&mut page, "shared option", &shared);
    table(&mut page, "environment variable", &root.environment);
    for (name, help) in commands {
        describe(&name, help, &shared, &mut page);
    }
    Ok(page)
}

/// Adds these commands of `parent` and all below them, each with its whole name.
fn collect(
    program: &Path,
    parent: &[&str],
    commands: &[Entry],
    all: &mut Vec<(String, Help)>,
) -> Result<(), String> {
    for command in commands.iter().filter(|command| command.name != "help") {
        let names = [parent, &[command.name.as_str()]].concat();
        let mut rare = parse(&help(program, &names, "--help")?).options;
        let mut help = parse(&help(program, &names, "-h")?);
        rare.retain(|option| help.options.iter().all(|listed| listed.name != option.name));
        help.options.extend(rare);
        let below = help.commands.clone();
        all.push((names.join(" "), help));
        collect(program, &names, &below, all)?;
    }
    Ok(())
}

/// The options that several commands describe alike. Of two texts for one name, the more frequent one counts.
fn shared(options: &[&Entry]) -> Vec<Entry> {
    let uses = |option: &Entry| options.iter().filter(|other| **other == option).count();
    let mut shared: Vec<_> =
        options.iter().copied().filter(|option| uses(option) >= SHARED_BY).cloned().collect();
    shared.sort_by_cached_key(|option| (option.name.clone(), std::cmp::Reverse(uses(option))));
    shared.dedup_by(|later, first| later.name == first.name);
    shared
}

fn describe(name: &str, help: Help, shared: &[Entry], page: &mut String) {
    let level = "#".repeat(name.split(' ').count() + 1);
    let _ = write!(page, "\n{level} suture {name}\n\n{}\n", sentence(&help.about));
    if !help.commands.is_empty() && help.usage.ends_with("<COMMAND>") {
        return;
    }
    let _ = write!(page, "\n```\n{}\n```\n", help.usage);
    let (elsewhere, own): (Vec<_>, Vec<_>) =
        help.options.into_iter().partition(|option| shared.contains(option));
    table(page, "argument or option", &[help.arguments, own].concat());
    if !elsewhere.is_empty() {
        let names: Vec<_> = elsewhere.iter().map(|option| option.name.as_str()).collect();
        let _ = write!(page, "\n[Shared options](#commands): `{}`.\n", names.join("`, `"));
    }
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
            // Options may have a heading of their own.
            if line.starts_with("      --") {
                section = "Options:";
            }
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
