//! `suture fix`, `init`, `join`, `leave`, `propose`, `approve`, `people` and `builder`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};

use super::duration;

/// Fix vulnerabilities in this machine's running processes, without a restart
///
/// Lists the vulnerabilities that pending updates fix, and asks for confirmation. Then builds each
/// update, applies the fixes that can be patched live, and monitors the processes. An agent reapplies the
/// patches after a restart. The other fixes need a full update, which is installed only with --restart.
///
/// The exit code is 3 if a vulnerability stays open. Otherwise it is 1 if something can't be checked.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "these are options")]
pub(crate) struct FixArgs {
    /// A process name, a unit, a pid, a package or a CVE [default: all that is exposed]
    #[arg(value_name = "WHAT")]
    pub(crate) target: Option<String>,

    /// Only list; build and apply nothing. With a CVE, explain that vulnerability
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,

    /// Also build the fixes that an earlier build has refused
    #[arg(long, conflicts_with = "undo")]
    pub(crate) again: bool,

    /// Don't try a patch on a sandboxed copy of the daemon first, unless you have written a rehearsal file
    #[arg(long, conflicts_with = "undo")]
    pub(crate) no_rehearsal: bool,

    /// Revert the patches that `suture fix` applied
    #[arg(long)]
    pub(crate) undo: bool,

    /// If a fix can't be patched live, install the fixed release and restart the daemon's systemd unit
    ///
    /// If the new version fails, the old one is restored. With --undo, the last such update is rolled
    /// back, and the patches stay.
    #[arg(long)]
    pub(crate) restart: bool,

    /// Like --restart, but with a shell command that restarts the daemon, or starts it if it is down
    #[arg(long, value_name = "COMMAND", requires = "target", conflicts_with = "undo", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) restart_with: Option<String>,

    /// Also patch members of consensus groups
    ///
    /// Suture then neither protects the group's quorum margin nor checks that patched and unpatched
    /// members agree.
    #[arg(long)]
    pub(crate) members: bool,

    /// How long to monitor a new patch
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration::span)]
    pub(crate) probation: Duration,

    #[command(flatten)]
    pub(crate) search: SearchArgs,
}

/// Which updates are built.
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// A mirror of OSV's archives, or a directory of advisories to use without any download [default:
    /// OSV, and /var/lib/suture/advisories]
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath, hide_short_help = true)]
    pub(crate) advisories: Option<PathBuf>,

    /// Build a package's new upstream release even if none of its commits is known, and let a restart leave the release line
    #[arg(long, hide_short_help = true)]
    pub(crate) new_releases: bool,

    /// Use none of the recipes that come with Suture, which a language model wrote and nobody has reviewed
    #[arg(long, hide_short_help = true)]
    pub(crate) own_recipes_only: bool,

    /// Take a backport for this vulnerability even if neither its code nor a test shows that it has the whole fix; can be repeated
    #[arg(long, value_name = "ID", hide_short_help = true)]
    pub(crate) unconfirmed: Vec<String>,

    /// Accept this difference between the shipped program and its twin, which is a new build of its source; can be repeated
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    pub(crate) accept: Vec<String>,

    #[command(flatten)]
    pub(crate) places: PlacesArgs,
}

/// Where builds get their ingredients.
#[derive(Debug, Args)]
pub(crate) struct PlacesArgs {
    /// A directory with files that the archives lack: packages, sources, Go programs, recipes/, and
    /// NAME.rehearsal.toml [default: /var/lib/suture/sources]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, hide_short_help = true)]
    pub(crate) sources: Option<PathBuf>,

    /// One more archive with sources, such as a snapshot; can be repeated
    #[arg(long = "archive", value_name = "'URL SUITE'", hide_short_help = true)]
    pub(crate) archives: Vec<String>,

    /// Where to keep builds, about 1 GB for each package
    #[arg(long, value_name = "DIR", default_value = "/var/cache/suture", value_hint = ValueHint::DirPath, hide_short_help = true)]
    pub(crate) cache: PathBuf,
}

/// Set up a fleet for a team: keys, trust root, server, builder and your login
///
/// Run this command as your own user on the machine that will be the server. It uses sudo to start the
/// services, and prints two `suture join` commands: one for the nodes and one for your colleagues.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// A colleague's public SSH key (Ed25519); can be repeated
    #[arg(long = "reviewer", value_name = "[NAME=]KEY.pub", required = true)]
    pub(crate) reviewers: Vec<String>,

    /// Your name [default: your user name]
    #[arg(long, value_name = "NAME")]
    pub(crate) me: Option<String>,

    /// Your private key [default: one of ~/.ssh or ssh-agent, or else a new one]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,

    /// The IP address and port of the server
    #[arg(long, value_name = "ADDRESS", default_value = "0.0.0.0:7443")]
    pub(crate) listen: SocketAddr,

    /// The name or address at which nodes reach the server [default: the host name]
    #[arg(long = "name", value_name = "HOST")]
    pub(crate) names: Vec<String>,

    /// A label for the nodes; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = super::fleet::label)]
    pub(crate) label: Vec<(String, String)>,

    /// Send proposals and alarms to `slack`, `alertmanager` or a signed `webhook`; can be repeated
    #[arg(long, value_name = "KIND=URL", value_parser = receiver)]
    pub(crate) notify: Vec<(String, String)>,

    /// Don't start the builder here
    ///
    /// To keep its key from reviewers, move /var/lib/suture-builder to another machine, and enable the unit suture-builder there.
    #[arg(long)]
    pub(crate) no_builder: bool,
    /// Start nothing here, and write the values for the Helm chart to this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["listen", "label"])]
    pub(crate) kubernetes: Option<PathBuf>,

    /// Write the private keys and the URLs of --notify to this file as Kubernetes Secrets, and none to the values
    #[arg(long, value_name = "FILE", requires = "kubernetes", value_hint = ValueHint::FilePath)]
    pub(crate) secrets: Option<PathBuf>,

    /// A namespace whose pods may be patched; can be repeated
    #[arg(long = "namespace", value_name = "NAME", requires = "kubernetes", value_delimiter = ',')]
    pub(crate) namespaces: Vec<String>,

    /// Where the cluster finds Suture's images, such as registry.example.org/tools
    #[arg(long, value_name = "PLACE", requires = "kubernetes")]
    pub(crate) registry: Option<String>,
}

/// Make this machine a node of a fleet, or log in to one
///
/// With a node token, this command detects the daemons, writes the agent's settings and starts the agent.
/// Run it again after you install another daemon. With the token for people, it logs you in.
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The token of `suture init`, or `-` for standard input
    pub(crate) token: String,

    /// Only print the settings that it would write, and list what it would install
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Manage only the processes with this name; can be repeated [default: all that listen on a port]
    #[arg(long = "daemon", value_name = "NAME")]
    pub(crate) daemons: Vec<String>,

    /// Your private key [default: one of ~/.ssh or ssh-agent]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,
}

/// Take this machine out of its fleet, and remove what `join` and `fix` installed
///
/// Lists the protection that will be lost and the files and units that go, and asks for confirmation.
/// Patches stay in running processes until those restart, and full updates stay installed. The server
/// retires the node. Audit logs, packages, your own files, and the fleet's server and builder are kept.
/// Settings and rules that you have edited are renamed to NAME.saved. After an interruption, run it again.
///
/// The exit code is 4, and nothing is changed, while the agent carries out an order, or while a daemon
/// needs a patch that changes a consensus rule. It is 1 if the server has not retired the node; the output
/// then has the command that does.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "these are options")]
pub(crate) struct LeaveArgs {
    /// Only list; change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,

    /// Also revert the running patches, which opens their vulnerabilities at once
    #[arg(long)]
    pub(crate) revert: bool,

    /// Also revert them in members of consensus groups, without protecting the quorum margin
    #[arg(long, requires = "revert")]
    pub(crate) members: bool,
}

/// Build, rehearse and sign the security updates that the fleet lacks
///
/// Each update becomes a proposal, and nothing runs until another person approves it. A fix that can't be
/// patched live is proposed as a full update. Builds of packages use sudo. The exit code is 3 if a
/// vulnerability gets no live patch. Otherwise it is 1 if something can't be checked.
#[derive(Debug, Args)]
pub(crate) struct ProposeArgs {
    /// A daemon with its libraries, a package or a CVE [default: all]
    #[arg(value_name = "WHAT")]
    pub(crate) target: Option<String>,

    /// What could go wrong with the update in your fleet, or `none`; on a terminal, you are asked
    #[arg(long, value_name = "TEXT", value_parser = risk)]
    pub(crate) risk: Option<String>,

    /// Only list the updates
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Propose an update again, even if it already has a patch
    #[arg(long)]
    pub(crate) again: bool,

    /// Your own rollout plan, instead of the default stages: one node, a quarter of the nodes, all nodes
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "soak")]
    pub(crate) plan: Option<PathBuf>,

    /// How long to monitor each stage
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::span)]
    pub(crate) soak: Duration,

    #[command(flatten)]
    pub(crate) search: SearchArgs,
}

/// Review a proposal, rebuild it, sign it and start its rollout
///
/// Shows the source change, the code that the patch affects, the rehearsal results and the assumptions,
/// and asks for confirmation. Nothing is signed unless your own build gives the same patch. Builds of
/// packages use sudo.
///
/// The approval also covers the full update that follows the patch. That update restarts services only in
/// a maintenance window of its plan, or after `suture rollout start`.
#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// The proposal, or its package or CVE; if omitted, the pending proposals are listed
    pub(crate) name: Option<String>,

    /// Only show the proposal
    #[arg(long, conflicts_with = "refuse")]
    pub(crate) dry_run: bool,

    /// Don't ask for confirmation
    #[arg(short, long, requires = "name")]
    pub(crate) yes: bool,

    /// For a consensus group: why members with and without the patch agree
    #[arg(long, value_name = "TEXT", value_parser = answer)]
    pub(crate) reason: Option<String>,

    /// Sign a refusal instead
    #[arg(long, value_name = "REASON", requires = "name")]
    pub(crate) refuse: Option<String>,

    #[command(flatten)]
    pub(crate) places: PlacesArgs,
}

/// Add, remove and list the people of a fleet
///
/// A change takes effect when two people have each run the same command. The nodes verify both
/// signatures, and adopt the change automatically.
#[derive(Debug, Args)]
pub(crate) struct PeopleArgs {
    #[command(subcommand)]
    pub(crate) command: PeopleCommand,
}

/// What to do with the trust root.
#[derive(Debug, Subcommand)]
pub(crate) enum PeopleCommand {
    /// Allow a person to propose, approve and control rollouts
    Add {
        /// Their public SSH key
        #[arg(value_name = "[NAME=]KEY.pub")]
        key: String,
        /// Let them only propose
        #[arg(long)]
        builder: bool,
    },
    /// Revoke a person's right to sign
    Remove {
        /// Their name
        name: String,
        /// Also invalidate everything that they have signed
        #[arg(long)]
        stolen: bool,
    },
    /// Show the people, the waiting changes, and the line that logs a person in
    List,
}

/// Propose each new security update, and prebuild the installed versions for the next one
///
/// It runs until it is stopped. Its key can't approve, so nothing that it builds runs without a person.
#[derive(Debug, Args)]
pub(crate) struct BuilderArgs {
    /// Its login, key and cases
    #[arg(long, value_name = "DIR", default_value = "/var/lib/suture-builder", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    /// How often it looks for updates
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration::span)]
    pub(crate) every: Duration,

    /// Check for updates once, and exit
    #[arg(long)]
    pub(crate) once: bool,

    /// Keep twins of libraries too, and not only of programs
    #[arg(long)]
    pub(crate) all_twins: bool,

    /// How long to monitor each stage
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::span)]
    pub(crate) soak: Duration,

    #[command(flatten)]
    pub(crate) search: SearchArgs,
}

pub(crate) fn answer(text: &str) -> Result<String, String> {
    if suture_proposal::is_answer(text) {
        Ok(text.trim().to_owned())
    } else {
        Err("this is not an answer; write a sentence".to_owned())
    }
}

/// An author may see no special risk. A reviewer's reason has no such short form.
pub(crate) fn risk(text: &str) -> Result<String, String> {
    if ["none", "nothing"].contains(&text.trim().trim_end_matches('.').to_lowercase().as_str()) {
        Ok("The author knows of no risk beyond that of an upgrade to this version.".to_owned())
    } else {
        answer(text).map_err(|why| format!("{why}, or `none`"))
    }
}

fn receiver(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("webhook", url)) => Ok(("standard".to_owned(), url.to_owned())),
        Some((format @ ("slack" | "alertmanager"), url)) => Ok((format.to_owned(), url.to_owned())),
        _ => Err("write slack=URL, alertmanager=URL or webhook=URL".to_owned()),
    }
}
