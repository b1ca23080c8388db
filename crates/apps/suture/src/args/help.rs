//! The first page of the help: the everyday commands, and then the others by their job.

use clap::builder::StyledStr;
use clap::{Command, CommandFactory as _, FromArgMatches as _};

use super::Arguments;
use crate::topics;

const GROUPS: [(&str, &[&str]); 8] = [
    ("Everyday commands", &["fix", "init", "join", "propose", "approve", "exposure", "people", "leave"]),
    ("Commands to make a patch", &["build", "diff", "inspect", "doctor", "check-recipe"]),
    ("Commands for processes", &["ps", "apply", "toggle", "revert"]),
    (
        "Commands to review and sign",
        &["case", "dossier", "bundle", "rehearse", "reproduce", "key", "sign", "statements", "policy"],
    ),
    ("Commands for a fleet", &["rollout", "fleet", "drill", "sim"]),
    ("Commands to publish and audit", &["channel", "fetch", "advisory", "leak-check", "audit", "report"]),
    ("Commands that run as services", &["agent", "server", "builder"]),
    ("Commands for your shell", &["completions"]),
];

const AFTER_HELP: &str = "\
More help:
  suture help COMMAND  explains a command
  suture help          lists topics, such as file formats";

const AFTER_LONG_HELP: &str = "\
Exit codes:
  0  done, or there was nothing to do
  1  an unexpected failure
  2  the command line is wrong, or a file can't be used
  3  the change can't be a hot patch
  4  the process or the rollout refused, and nothing was changed in it
  5  a policy or a signature refused
  6  the patch is on, but old code is still in effect

Environment:
  SUTURE_LOG              what to log, such as `debug` or `suture_process=trace`; replaces -v
  SUTURE_STATE_DIR        the directory of the journal
  SUTURE_TRUST_DIR        the trust directory: people, keys and rules
  SUTURE_AUDIT_DIR        the audit log that records every operation; without it, none is recorded
  SUTURE_AUDIT_KEY        the private key of the audit log, a file or agent:NAME;
                          without it, the key that its `log.toml` names
  SUTURE_PASSPHRASE_FILE  a file whose first line is the passphrase of private keys
  SUTURE_SANDBOX_PATHS    more directories that a sandboxed build may read, separated by colons
  SUTURE_BUILDINFO_URL    a mirror of https://buildinfos.debian.net/buildinfo-pool
  SUTURE_SNAPSHOT_URL     a mirror of https://snapshot.debian.org/archive
  SUTURE_SERVER           the URL of a fleet's server
  SUTURE_SERVER_CA        the file with the CA certificate of that fleet
  SUTURE_TOKEN            a token of `suture fleet token`, used if no key is given
  SSH_AUTH_SOCK           the socket of ssh-agent
  NO_COLOR                print without colours";

/// Reads the command line.
pub(crate) fn parse() -> Result<Arguments, clap::Error> {
    // Only a help text needs the list, and `apply` must not spend time on it.
    Arguments::from_arg_matches_mut(
        &mut Arguments::command().try_get_matches().or_else(|_| described().try_get_matches())?,
    )
}

/// All commands with their help. clap has one list of commands, so each group is rendered as a program of its own.
pub(crate) fn described() -> Command {
    let root = Arguments::command();
    let header = *root.get_styles().get_header();
    let group = |(title, names): (&str, &[&str])| {
        let commands = names
            .iter()
            .filter_map(|name| root.find_subcommand(name))
            .enumerate()
            .map(|(at, own)| own.clone().display_order(at));
        let mut list = Command::new("suture")
            .max_term_width(100)
            .disable_help_subcommand(true)
            .subcommands(commands)
            .help_template("{subcommands}");
        format!("{header}{title}:{header:#}\n{}\n", list.render_help().ansi())
    };
    let groups = GROUPS.map(group).concat();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    root.help_template(StyledStr::from(template))
        .after_help(AFTER_HELP)
        .after_long_help(format!("{AFTER_LONG_HELP}\n\n{}", topics::list()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let root = Arguments::command();
        let mut shown: Vec<_> =
            root.get_subcommands().filter(|own| !own.is_hide_set()).map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(shown, grouped);
    }
}
