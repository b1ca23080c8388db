//! The topics of `suture help TOPIC`: messages point to them, since an installed program has no
//! `docs/`.

use std::ffi::OsString;
use std::fmt::Write as _;

/// A page for a terminal of 100 columns.
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    /// A short description.
    about: &'static str,
    pub(crate) text: &'static str,
}

macro_rules! topics {
    ($($name:literal: $about:literal,)*) => {
        &[$(Topic { name: $name, about: $about, text: include_str!(concat!("help/", $name, ".txt")) }),*]
    };
}

/// All topics, in the order in which they are listed.
const TOPICS: &[Topic] = topics! {
    "threads": "what to do if a thread keeps a process from being patched",
    "limits": "what Suture can't detect, and what a patch does to a process",
    "relocations": "what to do about `unsupported-relocation`",
    "formats": "all files that Suture reads and writes",
    "trust-root-format": "root.toml: people, roles and keys",
    "policy-format": "the rules that decide which patches may run, and their tests",
    "server-settings": "server.toml: addresses, database and roles of a fleet",
    "agent-settings": "agent.toml: which patches the agent keeps in place",
    "plan-format": "the plan of a rollout: stages, windows and gates",
    "drill-format": "the scenario of a drill, and the target file of a site",
    "statement-format": "signed statements, and what each needs",
    "case-format": "case.toml: the record of a vulnerability",
    "advisory-format": "advisory.toml: the public text about it",
    "channel-format": "channel.toml, and the other files of a channel",
    "fetched-files": "what to do if fetched files have expired or a channel can't be reached",
    "audit-log": "what to do about unfinished or damaged records",
};

/// The topic that the command line requests. clap reports it as an unknown subcommand.
pub(crate) fn asked(arguments: &[OsString]) -> Option<&'static Topic> {
    let words = arguments.iter().skip_while(|word| *word != "help").skip(1);
    let mut words = words.filter(|word| !word.as_encoded_bytes().starts_with(b"-"));
    let name = words.next()?;
    TOPICS.iter().find(|topic| name == topic.name && words.next().is_none())
}

/// The list of topics at the end of `suture --help`.
pub(crate) fn list() -> String {
    TOPICS.iter().fold("Topics of `suture help TOPIC`:".to_owned(), |mut list, Topic { name, about, .. }| {
        let _ = write!(list, "\n  {name:<17}  {about}");
        list
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_fit_a_terminal_and_hide_no_command() {
        use clap::CommandFactory as _;
        let command = crate::args::Arguments::command();
        for Topic { name, text, .. } in TOPICS {
            assert!(command.find_subcommand(name).is_none(), "{name}");
            for line in text.lines().chain(list().lines()) {
                assert!(line.chars().count() <= 100, "{name}: {line}");
            }
        }
    }
}
