//! The arguments of `suture advisory`.

use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand, ValueEnum, ValueHint};
use suture_advisory::links::{Purl, Url};
use suture_advisory::model::CreditRole;
use suture_advisory::weakness::WeaknessId;
use suture_case::model::Tlp;
use suture_case::values::{Digest, Line, Moment, Prose};

use super::case::CasesDirArgs;
use super::connection::ConnectionArgs;

/// Write and publish the advisory about a vulnerability
///
/// An advisory is the file `advisory.toml` in the directory of its case. Edit it by hand or with
/// these commands; `suture help advisory-format` lists the keys. Its stage goes from draft to
/// embargoed to published, never back.
///
/// A patched process still reports the version of its file. Every output format says how to check
/// it.
#[derive(Debug, Args)]
pub(crate) struct AdvisoryArgs {
    #[command(subcommand)]
    pub(crate) command: AdvisoryCommand,
}

/// What to do with an advisory.
#[derive(Debug, Subcommand)]
pub(crate) enum AdvisoryCommand {
    New(NewArgs),
    Update(UpdateArgs),
    Publish(PublishArgs),
    Render(RenderArgs),
    Show(ShowArgs),
}

/// Draft the advisory about a case
///
/// Title, ids, versions, severity, the delta and the authors of the fix are taken from the case.
/// Nothing about your own systems is.
#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// The case, or its directory
    #[arg(value_name = "CASE", value_hint = ValueHint::DirPath)]
    pub(crate) case: PathBuf,

    /// The publisher
    #[arg(long, value_name = "NAME")]
    pub(crate) publisher: Line,

    /// A web address of the publisher that identifies its advisories
    #[arg(long, value_name = "URL")]
    pub(crate) namespace: Url,

    /// The role of the publisher
    #[arg(long, value_enum, value_name = "ROLE", default_value_t = Category::Vendor)]
    pub(crate) category: Category,

    /// How to reach the publisher
    #[arg(long, value_name = "TEXT")]
    pub(crate) contact: Option<Line>,

    #[command(flatten)]
    pub(crate) changes: ChangeArgs,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,
}

/// Make the next version of an advisory, or move it to its next stage
///
/// The version number follows from the changes. Before publication it is below 1.0.0. Afterwards,
/// changes of products make a major version, other changes a minor one, and --editorial a patch
/// version.
///
/// The exit code is 5 if the advisory would be published before its time or against the policy, or
/// an embargo would end earlier than announced. --force overrules these and records the reason.
#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// The case, or its directory
    #[arg(value_name = "CASE", value_hint = ValueHint::DirPath)]
    pub(crate) case: PathBuf,

    /// What is new, in one line for the readers
    #[arg(long, value_name = "TEXT")]
    pub(crate) note: Line,

    /// The new stage
    #[arg(long, value_enum, value_name = "STAGE")]
    pub(crate) stage: Option<StageChoice>,

    /// Only wording has changed
    #[arg(long)]
    pub(crate) editorial: bool,

    #[command(flatten)]
    pub(crate) version: VersionArgs,
}

/// Publish an advisory, if its rollouts protect as much as the policy needs
///
/// This is `update --stage published` with facts from the server of the fleet: how many nodes run
/// the patch, and how much voting power of each consensus group. The default rules need more than
/// two thirds of each BFT group.
///
/// The advisory must name the bundle of each rollout. `--hot-patch BUNDLE` adds one.
///
/// The exit code is 5 if the policy forbids it, or the embargo has not ended. --force overrules both
/// and records the reason.
#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// The case, or its directory
    #[arg(value_name = "CASE", value_hint = ValueHint::DirPath)]
    pub(crate) case: PathBuf,

    /// A rollout of the fix; can be repeated
    #[arg(long = "rollout", value_name = "NAME", required = true)]
    pub(crate) rollouts: Vec<String>,

    /// What is new, in one line for the readers
    #[arg(long, value_name = "TEXT", default_value = "Published")]
    pub(crate) note: Line,

    #[command(flatten)]
    pub(crate) version: VersionArgs,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// What `update` and `publish` share.
#[derive(Debug, Args)]
pub(crate) struct VersionArgs {
    /// Publish before the time or against the policy, or shorten the embargo, for this reason
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<Line>,

    /// The trust directory whose rules decide on disclosure [default: that of this machine, or else
    /// the default rules]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) trust: Option<PathBuf>,

    /// Take new facts from the case: ids, versions, severity, the delta
    #[arg(long)]
    pub(crate) from_case: bool,

    #[command(flatten)]
    pub(crate) changes: ChangeArgs,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,
}

/// Print an advisory in a format for other tools or for people
///
/// A published advisory is printed as in its last version. If you edited the file since, make a new
/// version first.
///
/// For a bundle, the advisory of its case is printed. The builds, the deltas and the signers whose
/// statements count are added.
#[derive(Debug, Args)]
pub(crate) struct RenderArgs {
    /// The case, its directory, an advisory.toml, or a bundle
    #[arg(value_name = "CASE|FILE|BUNDLE", value_hint = ValueHint::AnyPath)]
    pub(crate) case: PathBuf,

    /// The format
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub(crate) format: Format,

    /// Where to write it [default: standard output]
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    #[command(flatten)]
    pub(crate) bundle: BundledArgs,
}

/// What holds if a bundle is rendered.
#[derive(Debug, Args)]
#[command(next_help_heading = "Of a bundle")]
pub(crate) struct BundledArgs {
    /// The advisory [default: that of the case in --cases, or else BUNDLE.advisory.toml]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) advisory: Option<PathBuf>,

    /// The trust root that says whose signatures count: a directory with a `root.toml`, or that
    /// file
    #[arg(long, value_name = "DIR", value_hint = ValueHint::AnyPath)]
    pub(crate) trust: Option<PathBuf>,

    /// Don't name the signers
    #[arg(long, conflicts_with = "trust")]
    pub(crate) no_credits: bool,
}

/// Show the stage and versions of an advisory, and whether it was edited since the last one
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// The case, its directory, or an advisory.toml
    #[arg(value_name = "CASE|FILE", value_hint = ValueHint::AnyPath)]
    pub(crate) case: PathBuf,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,
}

/// What is written into an advisory.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ChangeArgs {
    /// The title, in one line
    #[arg(long, value_name = "TEXT")]
    pub(crate) title: Option<Line>,

    /// What the vulnerability is
    #[arg(long, value_name = "TEXT")]
    pub(crate) summary: Option<Prose>,

    /// What an attacker can do
    #[arg(long, value_name = "TEXT")]
    pub(crate) impact: Option<Prose>,

    /// What helps until the fix is installed
    #[arg(long, value_name = "TEXT")]
    pub(crate) workaround: Option<Prose>,

    /// The kind of weakness, such as CWE-122
    #[arg(long, value_name = "CWE")]
    pub(crate) cwe: Option<WeaknessId>,

    /// The vendor of the program
    #[arg(long, value_name = "NAME")]
    pub(crate) vendor: Option<Line>,

    /// The package URL of the program without a version, such as pkg:deb/debian/redis
    #[arg(long, value_name = "PURL")]
    pub(crate) purl: Option<Purl>,

    /// A vulnerable version or range, such as `>=7.0.0, <7.0.12`; can be repeated
    #[arg(long, value_name = "RANGE")]
    pub(crate) affected: Vec<Line>,

    /// A version with the fix; can be repeated
    #[arg(long, value_name = "VERSION")]
    pub(crate) fixed: Vec<Line>,

    /// A delta or bundle with the fix, and the version that its build reports; can be repeated
    #[arg(long = "hot-patch", value_name = "FILE[=VERSION]")]
    pub(crate) hot_patches: Vec<PatchChoice>,

    /// The SHA-256 of the bundle that contains these deltas
    #[arg(long, value_name = "SHA256", requires = "hot_patches")]
    pub(crate) bundle: Option<Digest>,

    /// Somebody to thank, as reporter, author, reviewer or verifier; can be repeated
    #[arg(long = "credit", value_name = "ROLE=NAME[:TEAM]")]
    pub(crate) credits: Vec<CreditChoice>,

    /// A link for the readers; can be repeated
    #[arg(long = "reference", value_name = "URL=TEXT")]
    pub(crate) references: Vec<ReferenceChoice>,

    /// When it may be published, such as 2026-11-02T16:00:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) disclose_at: Option<Moment>,

    /// Who may read it before that: amber, amber+strict or red
    #[arg(long, value_name = "LABEL")]
    pub(crate) tlp: Option<Tlp>,

    /// Who makes the change [default: your user name]
    #[arg(long, value_name = "NAME")]
    pub(crate) by: Option<Line>,
}

/// In what role somebody publishes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Category {
    /// Makes the program
    Vendor,
    /// Coordinates between others
    Coordinator,
    /// Found the vulnerability
    Discoverer,
    /// Uses the program
    User,
    /// None of these
    Other,
}

/// A stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum StageChoice {
    /// Being written
    Draft,
    /// Shared with named readers who keep it secret until its time
    Embargoed,
    /// Public
    Published,
}

/// A format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// CSAF 2.0, for tools
    Csaf,
    /// Open Source Vulnerability format, for tools
    Osv,
    #[value(help = "OpenVEX 0.2.0")]
    Openvex,
    /// Text for people
    Markdown,
    /// One web page for people
    Html,
}

/// `FILE[=VERSION]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PatchChoice {
    pub(crate) file: PathBuf,
    pub(crate) version: Option<Line>,
}

/// `ROLE=NAME[:TEAM]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CreditChoice {
    pub(crate) role: CreditRole,
    pub(crate) name: Line,
    pub(crate) organization: Option<Line>,
}

/// `URL=TEXT`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReferenceChoice {
    pub(crate) url: Url,
    pub(crate) summary: Line,
}

impl FromStr for PatchChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (file, version) = match text.rsplit_once('=') {
            Some((file, version)) => (file, Some(version.parse()?)),
            None => (text, None),
        };
        Ok(Self { file: file.into(), version })
    }
}

impl FromStr for CreditChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (role, person) = text.split_once('=').ok_or("write ROLE=NAME or ROLE=NAME:TEAM")?;
        let role = CreditRole::ALL.into_iter().find(|known| known.name() == role);
        let role = role.ok_or("the roles are reporter, author, reviewer, verifier")?;
        let (name, organization) = match person.split_once(':') {
            Some((name, team)) => (name, Some(team.parse()?)),
            None => (person, None),
        };
        Ok(Self { role, name: name.parse()?, organization })
    }
}

impl FromStr for ReferenceChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The URL may contain `=` too.
        let at = text.rfind('=').ok_or("write URL=TEXT, such as https://example.org/fix=The fix")?;
        let (url, summary) = (text.get(..at).unwrap_or_default(), text.get(at + 1..).unwrap_or_default());
        Ok(Self { url: url.parse()?, summary: summary.parse()? })
    }
}
