//! The arguments of `suture audit`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};

use super::connection::{ConnectionArgs, Reason};
use super::duration;

/// Keep and check the log of all operations
///
/// Create a log with `suture audit init`, and set `SUTURE_AUDIT_DIR` to its directory. Then every
/// operation on a case, advisory, dossier, bundle, key, channel or process is recorded: who, what,
/// when, and how it ended. Nobody can change, drop or backdate an entry unnoticed.
///
/// An operation that can't be recorded does not start. Only `revert` and `toggle FILE disable`
/// always run; if they can't be recorded, the exit code is 1. Commands that only read are not
/// recorded.
///
/// The log holds digests, fingerprints and public names. For anything under embargo it holds
/// digests only.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    #[command(subcommand)]
    pub(crate) command: AuditCommand,
}

/// What to do with a log.
#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    Init(InitArgs),
    Show(ShowArgs),
    Verify(VerifyArgs),
    Export(ExportArgs),
    Prove(ProveArgs),
    Consistency(ConsistencyArgs),
    Witness(WitnessArgs),
    #[command(name = "add-cosignature", alias = "receive")]
    Receive(ReceiveArgs),
    Fleet(AuditFleetArgs),
}

/// Have every node of a fleet compare the code in memory with its builds and patches
///
/// The answer names each difference, what couldn't be compared, and the nodes that didn't answer. Any
/// other build of a patched program is checked for the fix.
///
/// The exit code is 5 if there is a difference, and otherwise 1 if the audit is incomplete.
#[derive(Debug, Args)]
pub(crate) struct AuditFleetArgs {
    /// How long to wait for the nodes
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::timeout)]
    pub(crate) wait: Duration,

    #[command(flatten)]
    pub(crate) reason: Reason,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// Create an empty log
///
/// This prints the public key that an auditor needs. Any web server can serve DIR/public.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The directory of the new log
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    /// The name of the log, unique in the world: a URL without `https://`, such as
    /// example.com/audit
    #[arg(long, value_name = "NAME")]
    pub(crate) origin: String,

    /// The private key of the log: an Ed25519 key of OpenSSH, or `agent:NAME` for one of ssh-agent
    ///
    /// Nobody is there to type a passphrase later. Put it into the first line of the file that
    /// `SUTURE_PASSPHRASE_FILE` names, or use a key without one.
    #[arg(long, value_name = "FILE|agent:NAME", value_hint = ValueHint::FilePath)]
    pub(crate) key: PathBuf,

    /// The directory of an earlier log that this one continues
    ///
    /// Use this if the earlier log takes no more entries, for example because its last entry has a
    /// time in the future. The first entry of the new log confirms all entries of the earlier one.
    /// Keep both.
    #[arg(long = "predecessor", alias = "after", value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) after: Option<PathBuf>,
}

/// Show entries
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Only these entries: a number, or a range such as 10..20
    #[arg(value_name = "ENTRY")]
    pub(crate) entries: Option<EntryRange>,

    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// Only the newest entries, this many
    #[arg(long, value_name = "COUNT", conflicts_with = "entries")]
    pub(crate) last: Option<u64>,

    /// Only operations that begin with this, such as `process` or `bundle.create`
    #[arg(long, value_name = "ACT")]
    pub(crate) act: Option<String>,

    /// Only operations on something with this text in its name or digest
    #[arg(long, value_name = "TEXT")]
    pub(crate) subject: Option<String>,
}

/// Check a log, an exported log, or a proof
///
/// Nothing but the file and public keys is needed. The answer names the entries that were changed,
/// as exactly as the signatures allow. The exit code is 5 if something is wrong or too few
/// witnesses have signed.
#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// An exported log, a proof, or the directory of a log [default: the log of `SUTURE_AUDIT_DIR`]
    #[arg(value_name = "FILE|DIR", value_hint = ValueHint::AnyPath)]
    pub(crate) what: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) trust: LogTrustArgs,

    /// An earlier checkpoint that you kept; the log must continue it; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) since: Vec<PathBuf>,
}

/// Which keys are believed.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct LogTrustArgs {
    /// The public key of the log, as `suture audit init` prints it, or a file with it
    #[arg(long, value_name = "KEY")]
    pub(crate) key: Option<String>,

    /// A file with the keys of logs and witnesses, and how many must have signed (C2SP tlog-policy)
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) policy: Option<PathBuf>,
}

/// Write the whole log to one file, for an auditor
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// Where to write the log
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: PathBuf,
}

/// Write a proof that the log contains an entry
///
/// `suture audit verify FILE` checks it with nothing but the public key of the log.
#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// The number of the entry
    #[arg(value_name = "ENTRY")]
    pub(crate) entry: u64,

    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// Where to write the proof [default: standard output]
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
}

/// Check that the log continues an earlier state
///
/// The exit code is 5 if it does not.
#[derive(Debug, Args)]
pub(crate) struct ConsistencyArgs {
    /// The earlier state: a checkpoint that was kept, or a number of entries
    #[arg(value_name = "OLD")]
    pub(crate) old: String,

    /// The later state [default: the newest]
    #[arg(value_name = "NEW")]
    pub(crate) new: Option<String>,

    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// Where to write the proof, for `suture audit verify FILE --since OLD`; needs the newest state
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
}

/// Cosign the newest state of a log, as its witness
///
/// A witness signs only states that continue everything it has signed before. So the owner of the
/// log can't show different histories to different people. The signature is added to the log, or
/// written to a file for `suture audit add-cosignature`.
#[derive(Debug, Args)]
pub(crate) struct WitnessArgs {
    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// The public key of the log, or a file with it
    #[arg(long, value_name = "KEY")]
    pub(crate) log_key: String,

    /// The private key of the witness, used for nothing else: an OpenSSH key, or `agent:NAME`
    #[arg(long, value_name = "FILE|agent:NAME", value_hint = ValueHint::FilePath)]
    pub(crate) key: PathBuf,

    /// The name of the witness: a URL without `https://`, such as witness.example/w1
    #[arg(long, value_name = "NAME")]
    pub(crate) name: String,

    /// The file in which the witness keeps what it signed last; created if it does not exist
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) state: PathBuf,

    /// Write the signature to this file instead of the log
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
}

/// Add the signature of a witness to the log
#[derive(Debug, Args)]
pub(crate) struct ReceiveArgs {
    /// The file that the witness wrote; it must be about the newest state
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    #[command(flatten)]
    pub(crate) log: LogArgs,

    /// A file with the keys of the witnesses (C2SP tlog-policy)
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) policy: PathBuf,
}

/// Which log.
#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    /// The directory of the log [default: `SUTURE_AUDIT_DIR`]
    #[arg(long = "log", value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: Option<PathBuf>,
}

/// A range of entry indices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryRange {
    /// The first index.
    pub(crate) first: u64,
    /// One past the last index.
    pub(crate) end: u64,
}

impl std::str::FromStr for EntryRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number =
            |text: &str| text.parse::<u64>().map_err(|_| format!("`{text}` is not a number of an entry"));
        let range = match text.split_once("..") {
            Some((first, "")) => Self { first: number(first)?, end: u64::MAX },
            Some((first, end)) => Self { first: number(first)?, end: number(end)? },
            None => Self { first: number(text)?, end: number(text)?.saturating_add(1) },
        };
        if range.first < range.end { Ok(range) } else { Err("it has no entries".to_owned()) }
    }
}
