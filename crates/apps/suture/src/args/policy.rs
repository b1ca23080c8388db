//! `suture policy`: arguments of the commands about rules.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};

/// Show and test the rules that decide which patches may run
///
/// A policy is a directory with rules in the language Cedar (*.cedar). Without a directory, these
/// commands use the default rules. `suture help policy-format` shows how to write your own.
#[derive(Debug, Args)]
pub(crate) struct PolicyArgs {
    #[command(subcommand)]
    pub(crate) command: PolicyCommand,
}

/// What to do with rules.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    Show(PolicyShowArgs),
    Test(PolicyTestArgs),
    Check(PolicyCheckArgs),
    #[command(name = "eval", alias = "try")]
    Try(PolicyTryArgs),
    Route(PolicyRouteArgs),
}

/// Print the rules in plain sentences: what each says and what it needs
#[derive(Debug, Args)]
pub(crate) struct PolicyShowArgs {
    #[command(flatten)]
    pub(crate) pack: PackArgs,

    /// Print the text of this rule
    #[arg(long, value_name = "ID")]
    pub(crate) rule: Option<String>,
}

/// Test the rules with example cases
///
/// The examples are in `tests/*.toml` below the directory. Each asks one question and says which
/// answer is expected, and which rules decide. Rules that no example covers are listed. The exit
/// code is 5 if an answer is not as expected.
#[derive(Debug, Args)]
pub(crate) struct PolicyTestArgs {
    #[command(flatten)]
    pub(crate) pack: PackArgs,

    /// Also fail if a rule is not covered by an example
    #[arg(long)]
    pub(crate) strict: bool,
}

/// Check whether a patch may run on this machine, and who could give what is missing
///
/// `suture apply` asks the same question. The exit code is 5 if the answer is no.
///
/// With --summary, a yes is signed as a SLSA verification summary. You can publish it while the fix
/// is still secret: it has digests and rules, but no names of people, files or functions.
#[derive(Debug, Args)]
pub(crate) struct PolicyCheckArgs {
    /// The bundle, or a delta
    #[arg(value_name = "BUNDLE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    #[command(flatten)]
    pub(crate) trust: super::TrustArgs,

    /// The file of signed statements [default: BUNDLE.intoto.jsonl]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,

    /// Ask whether the patch may be installed switched off
    #[arg(long, conflicts_with = "summary")]
    pub(crate) dark: bool,

    /// Sign a verification summary if the answer is yes, as commander or operator; needs --key or
    /// --agent
    #[arg(long, requires = "signing")]
    pub(crate) summary: bool,

    #[command(flatten)]
    pub(crate) signer: super::SignerArgs,

    /// The URI of the verifier in the summary [default: urn:suture:key: and the name of the key]
    #[arg(long, value_name = "URI", requires = "summary")]
    pub(crate) verifier: Option<String>,

    /// Add the summary to this file [default: BUNDLE.vsa.intoto.jsonl]
    #[arg(short, long, value_name = "FILE", requires = "summary", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
}

/// Evaluate the rules for one question in a file
///
/// The answer lists what the rules require, what is there, what is missing, and who could give it.
/// The exit code is 5 if the answer is no.
#[derive(Debug, Args)]
pub(crate) struct PolicyTryArgs {
    /// The question: facts, statements and people (`suture help policy-format`)
    #[arg(value_name = "FILE.toml", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// The directory with the rules [default: the default rules]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) policy: Option<PathBuf>,
}

/// Decide how a case is fixed: by a hot patch, by a setting of the program, or by a full update
///
/// Rules about the delta don't apply before there is one, and the answer says so. The exit code is
/// 5 if the rules allow no way.
#[derive(Debug, Args)]
pub(crate) struct PolicyRouteArgs {
    /// The case
    #[arg(value_name = "CASE", required_unless_present = "facts", conflicts_with = "facts")]
    pub(crate) case: Option<suture_case::names::CaseId>,

    /// Read the facts from this file, which `suture case show --facts` writes, to try other values
    #[arg(long, value_name = "FILE.toml", value_hint = ValueHint::FilePath)]
    pub(crate) facts: Option<PathBuf>,

    /// The directory with the rules [default: those of the trust directory, or else the default
    /// rules]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) policy: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) place: super::case::CasesDirArgs,

    #[command(flatten)]
    pub(crate) rules: super::case::RulesArgs,
}

/// Which pack.
#[derive(Debug, Args)]
pub(crate) struct PackArgs {
    /// The directory with the rules [default: the default rules]
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: Option<PathBuf>,
}
