//! The topics of `suture help TOPIC`: pages of the manual that messages point to, since an installed
//! program has no `docs/`.

use std::ffi::OsString;
use std::fmt::Write as _;

use suture_text::page::{Look, markdown};

/// A page of the manual, or one of its sections.
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    /// A short description.
    about: &'static str,
    path: &'static str,
    page: &'static str,
    /// A heading, or empty.
    section: &'static str,
}

macro_rules! topics {
    ($($name:literal in $path:literal $(# $section:literal)?: $about:literal,)*) => {
        &[$(Topic {
            name: $name,
            about: $about,
            path: $path,
            page: include_str!(concat!("../../../../docs/", $path)),
            section: concat!($($section)?),
        }),*]
    };
}

/// All topics, in the order in which they are listed.
const TOPICS: &[Topic] = topics! {
    "threads" in "reference/refusals.md" # "Threads": "what to do if a thread keeps a process from being patched",
    "limits" in "reference/limits.md": "what Suture can't detect, and what a patch does to a process",
    "relocations" in "reference/refusals.md" # "Relocations": "what to do about `unsupported-relocation`",
    "formats" in "reference/formats/README.md": "all files that Suture reads and writes",
    "trust-root-format" in "reference/formats/trust-root.md": "root.toml: people, roles and keys",
    "policy-format" in "reference/formats/policy.md": "the rules that decide which patches may run, and their tests",
    "server-settings" in "guides/server.md" # "Settings": "server.toml: addresses, database and roles of a fleet",
    "traffic-settings" in "reference/formats/traffic-and-notifications.md": "server.toml: load balancers, webhooks and mail",
    "agent-settings" in "guides/agent.md" # "Settings": "agent.toml: which patches the agent keeps in place",
    "scan-settings" in "guides/scan.md" # "Settings": "scan.toml: stated versions and accepted findings",
    "signal-settings" in "reference/formats/signals.md": "agent.toml: what an agent measures",
    "group-settings" in "reference/formats/groups.md": "agent.toml: the members of consensus groups",
    "plan-format" in "reference/formats/plan.md": "the plan of a rollout: stages, windows and gates",
    "drill-format" in "guides/drills.md" # "Scenario and site files": "the scenario of a drill, and the target file of a site",
    "statement-format" in "reference/formats/statements.md": "signed statements, and what each needs",
    "case-format" in "guides/classify-a-case.md" # "The case file": "case.toml: the record of a vulnerability",
    "advisory-format" in "reference/formats/advisory.md": "advisory.toml: the public text about it",
    "channel-format" in "guides/channel.md" # "Settings": "channel.toml: the settings of a channel",
    "fetched-files" in "guides/channel.md" # "Fetched files expire": "what to do if fetched files have expired or a channel can't be reached",
    "audit-log" in "guides/audit-log.md": "what to do about unfinished or damaged records",
};

impl Topic {
    /// Whether a link to its page with this anchor leads to it.
    fn has(&self, anchor: &str) -> bool {
        self.section.is_empty() || self.section.to_lowercase().replace(' ', "-") == anchor
    }

    /// Its text for a terminal. A link to another topic names the command that prints it.
    pub(crate) fn text(&self, look: Look) -> String {
        let command = |link: &str| {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let mut path: Vec<_> = self.path.split('/').collect();
            path.pop();
            for part in file.split('/') {
                if part == ".." {
                    path.pop();
                } else {
                    path.push(part);
                }
            }
            let topic = TOPICS.iter().find(|topic| topic.path == path.join("/") && topic.has(anchor))?;
            Some(format!("`suture help {}`", topic.name))
        };
        markdown::rendered(markdown::section(self.page, self.section), look, &command)
    }
}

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
        for topic @ Topic { name, .. } in TOPICS {
            let text = topic.text(Look::default());
            assert!(command.find_subcommand(name).is_none() && text.lines().count() > 5, "{name}");
            // Examples are indented by four, and aren't wrapped.
            for line in text.lines().filter(|line| !line.starts_with("    ")).chain(list().lines()) {
                assert!(line.chars().count() <= 100 && !line.contains("]("), "{name}: {line}");
            }
        }
    }
}
