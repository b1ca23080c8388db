//! The arguments of `suture channel` and `suture fetch`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use jiff::Timestamp;
use suture_case::names::CaseId;
use suture_case::values::Line;
use suture_channel::{Lifetime, Role};

/// Distribute bundles and the trust policy to other machines
///
/// A channel is a directory of signed, static files (TUF, The Update Framework). Any web server can
/// serve its subdirectory `public` and needs no trust. `suture fetch` gets and verifies the files.
///
/// Five roles sign, each with its own Ed25519 keys. `root` signs the keys of the others; its keys are
/// kept offline, and several people sign. `targets` signs the trust policy, `patches` the bundles.
/// `snapshot` and `timestamp` sign what is newest, often, because clients refuse expired files.
#[derive(Debug, Args)]
pub(crate) struct ChannelArgs {
    #[command(subcommand)]
    pub(crate) command: ChannelCommand,
}

/// What to do with a channel.
#[derive(Debug, Subcommand)]
pub(crate) enum ChannelCommand {
    Init(InitArgs),
    Add(AddArgs),
    Reveal(RevealArgs),
    Remove(RemoveArgs),
    Publish(PublishArgs),
    Refresh(RefreshArgs),
    Rotate(RotateArgs),
    Show(ShowArgs),
}

/// Keys for roles. A private key file names its public half; a `.pub` file will do where nothing is signed with it.
#[derive(Debug, Args)]
pub(crate) struct RoleKeyArgs {
    /// A key of the role root; repeat the option for each key
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) root_key: Vec<PathBuf>,

    /// How many keys of root must sign [default: more than half]
    #[arg(long, value_name = "N", requires = "root_key")]
    pub(crate) root_threshold: Option<u64>,

    /// A key of the role targets, for the trust policy; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) targets_key: Vec<PathBuf>,

    /// How many keys of targets must sign [default: 1]
    #[arg(long, value_name = "N", requires = "targets_key")]
    pub(crate) targets_threshold: Option<u64>,

    /// A key of the patch team, for bundles; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) patches_key: Vec<PathBuf>,

    /// How many keys of the patch team must sign [default: 1]
    #[arg(long, value_name = "N", requires = "patches_key")]
    pub(crate) patches_threshold: Option<u64>,

    /// A key of the role snapshot; can be repeated, one signs
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) snapshot_key: Vec<PathBuf>,

    /// A key of the role timestamp; can be repeated, one signs
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) timestamp_key: Vec<PathBuf>,
}

/// Keys to sign with.
#[derive(Debug, Args)]
pub(crate) struct SigningArgs {
    /// Sign with this private key, for every role that has it; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Vec<PathBuf>,

    /// Sign with this key of ssh-agent: its fingerprint (SHA256:…) or its comment; can be repeated
    #[arg(long, value_name = "KEYID")]
    pub(crate) agent: Vec<String>,

    /// A file whose first line is the passphrase of the keys [default: `SUTURE_PASSPHRASE_FILE`, or
    /// typed]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) passphrase_file: Option<PathBuf>,

    /// Sign with this time instead of now, such as 2026-11-26T12:00:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<Timestamp>,
}

/// Create a channel
///
/// Name the keys of all roles; public keys are enough, except for those that sign now. If too few
/// keys of root sign, the others sign later, on any machine, with `suture channel rotate DIR --key
/// FILE`. They need `channel.toml` and `pending/root.json`. Nothing is public before `suture
/// channel publish`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The directory of the channel; created if it does not exist
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    #[command(flatten)]
    pub(crate) roles: RoleKeyArgs,

    /// How long signatures of a role are valid, such as timestamp=12h; can be repeated
    ///
    /// [defaults: root=365d, targets=90d, patches=30d, snapshot=7d, timestamp=1d]
    #[arg(long, value_name = "ROLE=TIME", value_parser = expiry)]
    pub(crate) expires: Vec<(Role, Lifetime)>,

    #[command(flatten)]
    pub(crate) signing: SigningArgs,
}

/// Add a bundle with its statements, or a trust policy, to a channel
///
/// `suture channel publish` makes it public. A bundle of the same name is replaced. To spread a new
/// refusal, add the bundle again with its new statements.
///
/// The exit code is 5 if a known refusal is missing from the statements, or if a damaged line may
/// be one.
///
/// With --embargo-until, the bundle is encrypted for the recipients. Others see only a random name
/// and a rough size. The embargo holds until its time, even if the bundle is removed; --early ends
/// it sooner.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    /// The bundle; its statements are in FILE.intoto.jsonl
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, required_unless_present = "policy", conflicts_with = "policy")]
    pub(crate) bundle: Option<PathBuf>,

    /// The file of signed statements [default: FILE.intoto.jsonl]
    #[arg(long, value_name = "FILE", requires = "bundle", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,

    /// A trust directory to distribute, with root.toml and policy/*.cedar; it replaces the
    /// channel's policy
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) policy: Option<PathBuf>,

    /// The trust directory that says whose refusals count, besides the channel's [default: that of
    /// this machine]
    #[arg(long, value_name = "DIR", requires = "bundle", value_hint = ValueHint::DirPath)]
    pub(crate) trust: Option<PathBuf>,

    /// Forget recorded refusals of this bundle that no known key has signed
    #[arg(long = "forget-unverifiable", alias = "drop-doubtful", requires = "bundle")]
    pub(crate) forget_unverifiable: bool,

    /// Encrypt the bundle until this time, such as 2026-11-26T12:00:00Z
    #[arg(long, value_name = "TIME", requires = "bundle")]
    pub(crate) embargo_until: Option<Timestamp>,

    /// Who may read it before that: an `age1…` or `ssh-ed25519 …` public key; can be repeated
    #[arg(long = "recipient", alias = "to", value_name = "RECIPIENT", requires = "embargo_until")]
    pub(crate) to: Vec<String>,

    /// End an embargo earlier than announced, because the vulnerability has become known
    #[arg(long, requires = "embargo_until")]
    pub(crate) early: bool,

    /// A file with recipients, one on each line
    #[arg(long = "recipient-file", alias = "to-file", value_name = "FILE", requires = "embargo_until", value_hint = ValueHint::FilePath)]
    pub(crate) to_file: Vec<PathBuf>,
}

/// End an embargo: put an encrypted bundle into the channel in readable form
///
/// `suture channel publish` makes it public. Before the disclosure time the exit code is 5.
#[derive(Debug, Args)]
pub(crate) struct RevealArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    /// The name of the bundle, or the random name of its encrypted file
    #[arg(value_name = "NAME")]
    pub(crate) name: String,

    /// End the embargo now, because the vulnerability has become known
    #[arg(long)]
    pub(crate) early: bool,
}

/// Remove a bundle or an unpublished trust policy from a channel
///
/// Machines stop getting it after the next `suture channel publish`. Patched processes stay
/// patched: refuse the bundle with `suture sign --refuse`, and remove the patch with `suture
/// revert`.
///
/// An embargo holds after the bundle is removed; --early ends it now. If the record of an embargo
/// is lost, name the encrypted file and give --early.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    /// The name of the bundle, or the random name of its encrypted file
    #[arg(value_name = "NAME", required_unless_present = "policy", conflicts_with = "policy")]
    pub(crate) name: Option<String>,

    /// End its embargo now, because the vulnerability has become known
    #[arg(long, conflicts_with = "policy")]
    pub(crate) early: bool,

    /// Remove the trust policy, if it is not public yet
    #[arg(long)]
    pub(crate) policy: bool,
}

/// Sign the changes in a channel, and make them public
///
/// Keys of snapshot and timestamp are always needed. Changed bundles need a key of patches; a
/// changed trust policy or patch team needs one of targets.
///
/// First the policy of this machine is asked whether the signers may publish each new bundle. Then
/// all new files are searched for traces of bundles under embargo. If one of these checks fails,
/// nothing is published, and the exit code is 5.
///
/// Clients see the old files or the new ones, never a mixture.
#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    #[command(flatten)]
    pub(crate) signing: SigningArgs,

    #[command(flatten)]
    pub(crate) gate: PublishCheckArgs,
}

/// What has to be known before something becomes public.
#[derive(Debug, Args)]
pub(crate) struct PublishCheckArgs {
    /// The trust directory whose rules are asked [default: that of this machine]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) trust: Option<PathBuf>,

    /// The directory of all cases; the embargo of the case that a bundle names is respected
    #[arg(long, value_name = "DIR", default_value = "cases", value_hint = ValueHint::DirPath)]
    pub(crate) cases: PathBuf,

    /// Publish a bundle of this case although its record is missing and may say that it is secret;
    /// can be repeated
    #[arg(long, value_name = "CASE")]
    pub(crate) without_case: Vec<Line>,

    /// Also search for traces of this case, which has no bundle here; can be repeated
    #[arg(long = "embargoed-case", alias = "secret", value_name = "CASE")]
    pub(crate) secrets: Vec<CaseId>,

    /// A term that everybody knows, and that reveals nothing; can be repeated
    #[arg(long = "allow-term", alias = "known", value_name = "TEXT")]
    pub(crate) known: Vec<Line>,
}

/// Renew the signatures that expire soonest, from a timer
///
/// This needs only the keys of snapshot and timestamp. If another role has expired, use `suture
/// channel publish`, or `suture channel rotate --renew` for root.
#[derive(Debug, Args)]
pub(crate) struct RefreshArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    #[command(flatten)]
    pub(crate) signing: SigningArgs,
}

/// Replace keys of a channel, or sign a new root
///
/// The named keys replace those of their role. The new root needs signatures of enough old and new
/// keys of root. If too few are given, it waits in `DIR/pending/root.json`, and the others sign
/// with `suture channel rotate DIR --key FILE`.
///
/// `suture channel publish` makes it public. Give that the old keys too, if you still have them, so
/// that no client is refused during the change.
#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// The directory of the channel
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,

    #[command(flatten)]
    pub(crate) roles: RoleKeyArgs,

    /// Make a new root with the same keys, because the old one expires soon
    #[arg(long)]
    pub(crate) renew: bool,

    #[command(flatten)]
    pub(crate) signing: SigningArgs,
}

/// Show the roles, keys, expiry dates and bundles of a channel
///
/// Bundles under embargo are shown with their real names. For a root file, the fingerprints of its
/// keys are shown, so that you can compare them by telephone.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// The directory of the channel, or a root file
    #[arg(value_name = "DIR|ROOT.json", value_hint = ValueHint::AnyPath)]
    pub(crate) directory: PathBuf,
}

/// Fetch bundles and the trust policy from a channel
///
/// Everything is verified, starting from a root file that you got in another way. The directory OUT
/// gets `trust/`, `bundles/` and `channel.json`. It is replaced as a whole, or stays as it was.
///
/// Fetched files expire at the time that is printed. Then `suture apply` refuses them until you
/// fetch again; see `suture help fetched-files`.
///
/// The exit code is 5 if a file can't be trusted, such as one that is older than before, expired,
/// changed, or signed by too few keys. It is 1 if the network fails.
#[derive(Debug, Args)]
pub(crate) struct FetchArgs {
    /// The address of the channel's public directory: https://…, http://… or file:///…
    #[arg(value_name = "CHANNEL-URL", value_hint = ValueHint::Url)]
    pub(crate) url: String,

    /// A trusted root file of the channel, such as its 1.root.json
    #[arg(long, value_name = "ROOT.json", value_hint = ValueHint::FilePath)]
    pub(crate) root: PathBuf,

    /// Where to remember the newest verified state; use one directory for each channel
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) datastore: PathBuf,

    /// The directory to write to
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) out: PathBuf,

    /// An age identity or OpenSSH private key that decrypts bundles under embargo; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) identity: Vec<PathBuf>,

    /// A file whose first line is the passphrase of the identities [default:
    /// `SUTURE_PASSPHRASE_FILE`]
    #[arg(long, value_name = "FILE", requires = "identity", value_hint = ValueHint::FilePath)]
    pub(crate) passphrase_file: Option<PathBuf>,
}

fn expiry(text: &str) -> Result<(Role, Lifetime), String> {
    let (role, time) = text.split_once('=').ok_or("write it as ROLE=TIME, such as timestamp=12h")?;
    let role = Role::ALL.into_iter().find(|known| known.name() == role);
    let role = role.ok_or("the roles are root, targets, snapshot, timestamp and patches")?;
    Ok((role, Lifetime::parse(time)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_names_a_role_and_a_time() {
        assert_eq!(expiry("timestamp=12h"), Ok((Role::Timestamp, Lifetime::parse("12h").unwrap())));
        for text in ["", "timestamp", "timestamp=", "nobody=1d", "root=0d", "root=1y"] {
            assert!(expiry(text).is_err(), "{text}");
        }
    }
}
