//! `suture sign`: arguments.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueHint};
use suture_trust::{Digest, DigestError, Kind, Role};

/// Sign a statement about a file, such as that you made, reviewed or approved it
///
/// The statement is added to FILE.intoto.jsonl. `suture help statement-format` lists all kinds.
/// Without --statement, the role decides:
///
/// author: `authored` · builder: `built` · rehearser: `rehearsed` · reviewer: `reviewed` ·
/// approver, commander, operator: `approved`
///
/// Whether the statement counts is decided by those who verify it; see `suture statements`. A
/// damaged bundle can only be refused, not approved.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// The file that the statement is about
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,

    /// Your role: author, builder, rehearser, reviewer, approver, commander or operator
    #[arg(long = "role", alias = "as", value_name = "ROLE")]
    pub(crate) role: Role,

    /// Sign with this private key
    ///
    /// Type the passphrase, or put it into the first line of the file that `SUTURE_PASSPHRASE_FILE`
    /// names.
    #[arg(long, value_name = "FILE", required_unless_present = "agent", conflicts_with = "agent", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,

    /// Sign with this key of ssh-agent: its fingerprint (SHA256:…) or its comment
    #[arg(long, value_name = "KEYID")]
    pub(crate) agent: Option<String>,

    /// Add the statement to this file [default: FILE.intoto.jsonl]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,

    /// Make another statement than the role's own, such as reproduced, passed or emergency
    #[arg(long = "statement", alias = "says", value_name = "STATEMENT", value_parser = parse_kind, conflicts_with_all = ["refuse", "withdraw"])]
    pub(crate) says: Option<Kind>,

    /// Refuse the file: no machine that trusts your key runs it until you withdraw the refusal
    #[arg(long, requires = "reason", conflicts_with = "withdraw")]
    pub(crate) refuse: bool,

    /// The reason, for --refuse and for the statements `emergency` and `laxer`
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,

    /// How long an emergency lasts, such as 48h or 1d12h
    ///
    /// Requirements that were skipped have to be met by then. The policy limits the time; the
    /// default rules allow 72 hours.
    #[arg(long = "duration", alias = "lasts", value_name = "TIME", value_parser = super::duration::span)]
    pub(crate) lasts: Option<Duration>,

    /// Withdraw your refusals of this file, or only the one with this id
    ///
    /// You can't withdraw somebody else's refusal, as far as a trust root shows whose it is.
    #[arg(long, value_name = "ID", num_args = 0..=1, require_equals = true, default_missing_value = OWN)]
    pub(crate) withdraw: Option<Withdraw>,

    /// A comment for the readers of the statement
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["predicate", "refuse", "advisory"])]
    pub(crate) comment: Option<String>,

    /// The contents of the statement as JSON, for `built`, `rehearsed`, `passed` and `reproduced`
    ///
    /// `suture help statement-format` has an example of each. Without this option, `built` takes
    /// the facts from the dossier of the bundle.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) predicate: Option<PathBuf>,

    /// The advisory to commit to, for the statement `committed`
    ///
    /// Only a salted digest is signed. The salt is written to ADVISORY.salt. Keep it until you
    /// publish both; readers then check them with `suture statements --advisory`.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) advisory: Option<PathBuf>,
}

/// Which refusals are withdrawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Withdraw {
    /// All refusals by the signing key.
    Own,
    /// The refusal with this id.
    One(Digest),
}

/// The value of `--withdraw` without an id, which means [`Withdraw::Own`].
const OWN: &str = "own";

impl FromStr for Withdraw {
    type Err = DigestError;

    fn from_str(text: &str) -> Result<Self, DigestError> {
        if text == OWN { Ok(Self::Own) } else { text.parse().map(Self::One) }
    }
}

/// Parses `--statement`. Refusals and withdrawals are excluded: they have their own options.
fn parse_kind(text: &str) -> Result<Kind, String> {
    let mut kinds = Kind::ALL.into_iter().filter(|kind| !matches!(kind, Kind::Refused | Kind::Withdrawn));
    let names = || {
        let kinds = Kind::ALL.into_iter().filter(|kind| !matches!(kind, Kind::Refused | Kind::Withdrawn));
        kinds.map(Kind::as_str).collect::<Vec<_>>().join(", ")
    };
    kinds.find(|kind| kind.as_str() == text).ok_or_else(|| format!("it is one of {}", names()))
}
