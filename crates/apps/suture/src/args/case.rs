//! The arguments of `suture case`.

use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand, ValueHint};
use suture_case::consensus::Class;
use suture_case::inputs::Input;
use suture_case::model::{Axis, Impact, Judged, Tlp};
use suture_case::names::{CaseId, Person, Role, VulnerabilityId};
use suture_case::severity::{VectorV3, VectorV4};
use suture_case::values::{Line, Moment, Prose};

/// Keep the record of a vulnerability: severity, urgency, people and decisions
///
/// A case is a directory with two files, `case.toml` and `timeline.jsonl`. Keep it in git. You can
/// edit `case.toml` by hand; `suture help case-format` lists the keys. Scores, urgency and due
/// dates are computed each time.
#[derive(Debug, Args)]
pub(crate) struct CaseArgs {
    #[command(subcommand)]
    pub(crate) command: CaseCommand,
}

/// What to do with cases.
#[derive(Debug, Subcommand)]
pub(crate) enum CaseCommand {
    New(NewArgs),
    Classify(ClassifyArgs),
    Show(ShowArgs),
    List(ListArgs),
}

/// Open a case
///
/// On a terminal, you are asked for what is missing. Ctrl-C leaves nothing behind. Scripts need at
/// least --title and --program.
#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// The id of the case and name of its directory: small letters, digits, `-`, `_` and `.`
    #[arg(value_name = "CASE", required_unless_present = "from", value_parser = |text: &str| text.to_ascii_lowercase().parse::<CaseId>())]
    pub(crate) id: Option<CaseId>,

    /// Take id, title, program, versions and scores from an advisory in OSV or CSAF
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) from: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) changes: ChangeArgs,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    #[command(flatten)]
    pub(crate) rules: RulesArgs,
}

/// Answer questions about a case, and compute severity, urgency and route
///
/// The answer shows the CVSS scores, the urgency by three decision tables, the due date, the
/// consensus class, missing people, and the route that the rules choose: hot patch, a setting of
/// the program, or full update. An open question counts as its worst answer.
///
/// Without options, you are asked the open questions on a terminal.
#[derive(Debug, Args)]
pub(crate) struct ClassifyArgs {
    /// The case
    #[arg(value_name = "CASE")]
    pub(crate) id: CaseId,

    /// Look up its CVE ids in CISA's catalogue, the file `known_exploited_vulnerabilities.json`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) kev: Option<PathBuf>,

    /// Look up its CVE ids in FIRST's EPSS scores, the unpacked file `epss_scores-YYYY-MM-DD.csv`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) epss: Option<PathBuf>,

    /// Compute the consensus class from this delta
    ///
    /// It depends on the call paths between the change and the code that `suture.toml` marks as
    /// critical. Without marks it is the strictest class.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) delta: Option<PathBuf>,

    /// Record why there is no delta, from the output of `suture diff --json` or `suture build
    /// --json`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "delta")]
    pub(crate) analysis: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) changes: ChangeArgs,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    #[command(flatten)]
    pub(crate) rules: RulesArgs,
}

impl ClassifyArgs {
    /// Whether the result of analysing the fix is given, by `--delta` or `--analysis`.
    pub(crate) fn has_analysis(&self) -> bool {
        self.delta.is_some() || self.analysis.is_some()
    }
}

/// Show a case: its facts, what follows from them, its people and its history
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// The case
    #[arg(value_name = "CASE")]
    pub(crate) id: CaseId,

    /// Print answers and decisions as an SSVC `SelectionList` 2.0.0
    #[arg(long, conflicts_with = "facts")]
    pub(crate) ssvc: bool,

    /// Print the facts that decide the route, for `suture policy route --facts`
    #[arg(long)]
    pub(crate) facts: bool,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    #[command(flatten)]
    pub(crate) rules: RulesArgs,
}

/// List all cases, the most urgent first
///
/// Cases that can't be read are listed last, and the exit code is then 2.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    #[command(flatten)]
    pub(crate) rules: RulesArgs,
}

/// Where cases are.
#[derive(Debug, Clone, Args)]
pub(crate) struct CasesDirArgs {
    /// The directory of all cases
    #[arg(long, value_name = "DIR", default_value = "cases", value_hint = ValueHint::DirPath)]
    pub(crate) cases: PathBuf,
}

/// By which rules the route is decided.
#[derive(Debug, Clone, Args)]
pub(crate) struct RulesArgs {
    /// The trust directory whose rules decide the route [default: that of this machine, or else the
    /// default rules]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) trust: Option<PathBuf>,
}

/// What is written into a case.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub(crate) struct ChangeArgs {
    /// The title, in one line
    #[arg(long, value_name = "TEXT")]
    pub(crate) title: Option<Line>,

    /// The vulnerable program
    #[arg(long, value_name = "NAME")]
    pub(crate) program: Option<Line>,

    /// A CVE or GHSA id; can be repeated
    #[arg(long = "id", value_name = "CVE|GHSA")]
    pub(crate) ids: Vec<VulnerabilityId>,

    /// A vulnerable version or range, such as `>=7.0.0, <7.0.12`; can be repeated
    #[arg(long, value_name = "RANGE")]
    pub(crate) affected: Vec<Line>,

    /// A version with the fix; can be repeated
    #[arg(long, value_name = "VERSION")]
    pub(crate) fixed: Vec<Line>,

    /// CVSS v3.1 vector; the score is computed
    #[arg(long, value_name = "VECTOR")]
    pub(crate) cvss_v3: Option<VectorV3>,

    /// CVSS v4.0 vector; the score is computed
    #[arg(long, value_name = "VECTOR")]
    pub(crate) cvss_v4: Option<VectorV4>,

    /// When you found it on your systems, such as 2026-10-30T17:00:00Z [default for a new case:
    /// now]
    ///
    /// Due dates count from here.
    #[arg(long, value_name = "TIME")]
    pub(crate) detected: Option<Moment>,

    /// The end of the embargo
    #[arg(long, value_name = "TIME")]
    pub(crate) embargo_until: Option<Moment>,

    /// How a setting of the program turns the vulnerable part off without a restart
    #[arg(long, value_name = "TEXT", conflicts_with = "no_toggle")]
    pub(crate) toggle: Option<Prose>,

    /// Record that no setting does
    #[arg(long)]
    pub(crate) no_toggle: bool,

    /// Who may read the case: clear, green, amber, amber+strict or red [default for a new case:
    /// amber+strict]
    #[arg(long, value_name = "LABEL")]
    pub(crate) tlp: Option<Tlp>,

    /// The answer to a question of the decision tables, such as `exposed=yes`; can be repeated
    ///
    /// exposed, automatable: no, yes · technical-impact: partial, total · exploitation: none,
    /// public-poc, active · mission-wellbeing: low, medium, high · system-exposure: small,
    /// controlled, open · human-impact: low, medium, high, very-high
    #[arg(long = "answer", value_name = "QUESTION=ANSWER")]
    pub(crate) answers: Vec<AnswerChoice>,

    /// The effect of the fix on consensus, state or client (none, indirect, direct), and why
    #[arg(long = "axis", value_name = "AXIS=IMPACT:REASON")]
    pub(crate) axes: Vec<AxisChoice>,

    /// The consensus class by your judgement (local, wire, replicated), and why
    #[arg(long, value_name = "CLASS:REASON")]
    pub(crate) class: Option<ClassChoice>,

    /// Who is commander, author, reviewer or operator, and the team; `ROLE=` for nobody
    #[arg(long = "role", value_name = "ROLE=NAME[:TEAM]")]
    pub(crate) roles: Vec<RoleChoice>,

    /// Who makes the change [default: your user name]
    #[arg(long, value_name = "NAME")]
    pub(crate) by: Option<Line>,
}

impl ChangeArgs {
    /// Whether no option changes the case.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self { by: self.by.clone(), ..Self::default() }
    }
}

/// `QUESTION=ANSWER`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AnswerChoice {
    pub(crate) input: Input,
    pub(crate) answer: &'static str,
}

/// `AXIS=IMPACT:REASON`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AxisChoice {
    pub(crate) axis: Axis,
    pub(crate) judged: Judged,
}

/// `CLASS:REASON`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClassChoice {
    pub(crate) class: Class,
    pub(crate) reason: Prose,
}

/// `ROLE=NAME[:TEAM]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoleChoice {
    pub(crate) role: Role,
    pub(crate) person: Option<Person>,
}

impl FromStr for AnswerChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (question, answer) = text.split_once('=').ok_or("write QUESTION=ANSWER, such as exposed=yes")?;
        let inputs = || Input::ALL.into_iter().filter(|input| *input != Input::InKev);
        let input = inputs().find(|input| input.name() == question).ok_or_else(|| {
            let known: Vec<_> = inputs().map(Input::name).collect();
            format!("{question:?} is none of {} (KEV is looked up with --kev)", known.join(", "))
        })?;
        let found = input.answers().iter().find(|known| **known == answer);
        let answer = found.ok_or_else(|| format!("{answer:?} is none of {}", input.answers().join(", ")))?;
        Ok(Self { input, answer })
    }
}

impl FromStr for AxisChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form = "write AXIS=IMPACT:REASON, such as state=none:no stored byte changes";
        let (axis, judged) = text.split_once('=').ok_or(form)?;
        let (impact, reason) = judged.split_once(':').ok_or(form)?;
        let axis = Axis::ALL.into_iter().find(|known| known.name() == axis);
        let axis = axis.ok_or("the axes are consensus, state, client")?;
        let impact: Impact = impact.parse()?;
        Ok(Self { axis, judged: Judged { impact, reason: reason.parse()? } })
    }
}

impl FromStr for ClassChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (class, reason) =
            text.split_once(':').ok_or("write CLASS:REASON, such as local:a bounds check")?;
        Ok(Self { class: class.parse()?, reason: reason.parse()? })
    }
}

impl FromStr for RoleChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (role, person) = text.split_once('=').ok_or("write ROLE=NAME or ROLE=NAME:TEAM")?;
        let role = Role::ALL.into_iter().find(|known| known.name() == role);
        let role = role.ok_or("the roles are commander, author, reviewer, operator")?;
        let person = (!person.is_empty()).then(|| person.parse()).transpose()?;
        Ok(Self { role, person })
    }
}
