//! The authorization check that commands make before they use a patch on a process.

use std::path::Path;

use jiff::Timestamp;
use suture_authorization::{
    Authority, Authorization, AuthorizeError, Gaps, Patch, PatchError, UnverifiableLines, Use, authorize,
};
use suture_policy::{CaseFacts, RequestError, RequirementState};
use suture_trust::Rejected;

use suture_case::names::CaseId;

use super::statement_file::StatementFile;
use super::{freshness, trust_dir};
use crate::{Failure, Note, files};

/// The case that rules may ask about: its record is read on this machine, never from the bundle.
#[derive(Debug, Clone, Copy)]
pub struct CaseQuery<'a> {
    /// Which case.
    pub id: &'a CaseId,
    /// The directory of all cases.
    pub cases: &'a Path,
    /// Reads the facts of the case for the rules.
    pub read: fn(&Path, &CaseId) -> Result<CaseFacts, Failure>,
}

/// The inputs of a decision, besides the patch and its statements.
#[derive(Debug, Clone, Copy)]
pub struct Terms<'a> {
    /// A trust directory to use instead of this machine's.
    pub trust: Option<&'a Path>,
    /// The case of the patch.
    pub case: Option<CaseQuery<'a>>,
}

/// Reads a patch: the file of a delta or of a bundle.
pub fn read_patch(path: &Path) -> Result<Patch, Failure> {
    let bytes = files::read_perhaps_bundle(path, "the patch")?;
    Patch::read(&bytes).map_err(|error| unusable(path, &error))
}

/// The failure for an invalid patch file.
pub fn unusable(path: &Path, error: &PatchError) -> Failure {
    let no_bundle = || Failure::usage(format!("`{}` is not a bundle that can be used", path.display()));
    let refused = || Failure::refused(format!("the bundle `{}` is refused", path.display()));
    match error {
        PatchError::Payload(why) => {
            Failure::usage(format!("`{}` is not a {} that can be used", path.display(), why.kind()))
                .why(why)
                .help(why.help())
        }
        PatchError::Bundle(why) if why.is_foreign() => no_bundle().why(why).help(why.help()),
        PatchError::Bundle(why) => refused().why(why).help(why.help()),
        PatchError::Contents(why) => refused().why(why).help(why.help()),
        PatchError::Dossier(why) => refused().why(why).help("make the bundle again with another dossier"),
    }
}

/// Evaluates the rules of `authority` for a patch and its `statements`.
pub fn ask(
    authority: &Authority,
    patch: &Patch,
    file: &Path,
    statements: &StatementFile,
    wanted: &Use,
    case: Option<&CaseFacts>,
) -> Result<Authorization, Failure> {
    let lines = statements.read_for(&authority.root)?;
    authorize(authority, patch, &lines, wanted, case, Timestamp::now())
        .map_err(|error| unanswered(&error, file, statements.path()))
}

/// Refuses a bundle whose dossier has gaps, whoever has signed it.
pub fn require_complete(patch: &Patch, file: &Path) -> Result<(), Failure> {
    patch.gaps.as_ref().map_or(Ok(()), |gaps| Err(incomplete(file, gaps)))
}

/// Refuses a full update where running processes are to be patched.
pub fn require_live(patch: &Patch, file: &Path) -> Result<(), Failure> {
    if patch.method.is_live() {
        return Ok(());
    }
    Err(Failure::not_live_patchable(format!(
        "`{}` is a full update, and restarts its service",
        file.display()
    ))
    .help("send it with `suture rollout create`, which keeps to the margins of a fleet"))
}

fn incomplete(file: &Path, gaps: &Gaps) -> Failure {
    Failure::refused(format!("the bundle `{}` is refused", file.display()))
        .with_code("gaps")
        .why(gaps)
        .help("complete the dossier, and make the bundle again with `suture bundle create`")
}

/// The failure when no decision can be made about the patch in `file`.
pub fn unanswered(error: &AuthorizeError, file: &Path, statements: &Path) -> Failure {
    match error {
        AuthorizeError::Incomplete(gaps) => incomplete(file, gaps),
        AuthorizeError::Doubtful(lines) => unverifiable(lines, statements),
        AuthorizeError::PolicyRequest(why) => unanswerable(why),
    }
}

/// The failure when the rules can't be evaluated.
pub fn unanswerable(why: &RequestError) -> Failure {
    Failure::refused("the rules can't be applied to this patch")
        .why(why)
        .help("`suture help policy-format` describes the rules")
}

fn unverifiable(lines: &UnverifiableLines, statements: &Path) -> Failure {
    let statements = statements.display();
    Failure::refused(format!("the statements file `{statements}` is damaged, and may hide a refusal"))
        .with_code("damaged-statements")
        .why(lines)
        .help("get the file again, or have the signers of these lines sign again, and remove the lines")
}

/// Reads the facts of the patch's case, if the user named one.
pub fn case_of(patch: &Patch, query: Option<CaseQuery<'_>>) -> Result<Option<CaseFacts>, Failure> {
    let Some(CaseQuery { id, cases, read }) = query else { return Ok(None) };
    if let Some(other) = patch.case.as_deref().filter(|named| *named != id.as_str()) {
        return Err(Failure::usage(format!("the patch is not for the case `{id}`"))
            .why(&format!("its dossier names `{}`", other.escape_debug()))
            .help("name the case of the patch, or leave --case out"));
    }
    read(cases, id).map(Some)
}

/// Refuses a use that this machine's policy forbids. Without a trust directory it warns that
/// nothing was verified.
pub fn require(
    patch: &Patch,
    file: &Path,
    terms: Terms<'_>,
    wanted: &Use,
    note: Note<'_>,
) -> Result<(), Failure> {
    require_live(patch, file)?;
    require_complete(patch, file)?;
    let Some(directory) = trust_dir::find(terms.trust) else {
        note("nothing was verified: this machine has no trust root (--trust, SUTURE_TRUST_DIR)");
        return Ok(());
    };
    let authority = trust_dir::read(&directory)?;
    freshness::require(&directory, file)?;
    let case = case_of(patch, terms.case)?;
    let statements = StatementFile::of(file, None);
    let authorization = ask(&authority, patch, file, &statements, wanted, case.as_ref())?;
    let decision = &authorization.decision;
    if decision.allowed {
        for line in owed(&authorization) {
            note(&line);
        }
        return Ok(());
    }
    let why: Vec<String> = missing(&authorization).into_iter().chain(statements.absent()).collect();
    Err(Failure::refused(format!("the policy of this machine does not let `{}` run", file.display()))
        .why(&why.join("\n"))
        .help(format!("`{}` shows who could give what is missing", check_of(file, terms, wanted))))
}

/// The `suture policy check` command that repeats this check without side effects.
fn check_of(file: &Path, terms: Terms<'_>, wanted: &Use) -> String {
    let trust = terms.trust.map(|directory| format!(" --trust {}", directory.display()));
    let case = terms.case.map(|case| format!(" --case {} --cases {}", case.id, case.cases.display()));
    let dark = if matches!(wanted, Use::Run { dark: true }) { " --dark" } else { "" };
    let (trust, case) = (trust.unwrap_or_default(), case.unwrap_or_default());
    format!("suture policy check {}{trust}{case}{dark}", file.display())
}

/// The requirements that must be met later, one line per rule.
pub fn owed(authorization: &Authorization) -> Vec<String> {
    let requirements = authorization.decision.requirements.iter();
    let owed = requirements.filter(|requirement| requirement.state == RequirementState::Owed);
    owed.map(|owed| {
        let until = owed.until.map_or_default(|until| format!(", until {until}"));
        format!("owed{until}: {} ({})", owed.needs, owed.rule)
    })
    .collect()
}

/// The reasons for a denial, one line each.
pub fn missing(authorization: &Authorization) -> Vec<String> {
    reasons(authorization, "missing: ")
}

/// The same, with `mark` before each requirement that isn't met.
pub fn reasons(authorization: &Authorization, mark: &str) -> Vec<String> {
    let decision = &authorization.decision;
    let lacking = decision.requirements.iter().filter(|requirement| {
        matches!(requirement.state, RequirementState::Missing | RequirementState::Overdue)
    });
    let lines = lacking.map(|requirement| {
        let command = requirement.command().map_or_default(|command| format!("; `{command}` gives it"));
        format!("{mark}{} ({}){command}", requirement.needs, requirement.rule)
    });
    let failed =
        decision.failed.iter().map(|rule| format!("the rule {rule} can't be evaluated, and so denies"));
    let mut lines: Vec<String> = lines.chain(failed).collect();
    if lines.is_empty() && decision.refused_by.is_empty() {
        lines.push("no rule permits it".to_owned());
    }
    lines.extend(authorization.refusals.iter().map(|refusal| format!("refused by {refusal}")));
    lines.extend(uncounted(&authorization.verified.rejected));
    lines.extend(authorization.way_out.map(str::to_owned));
    lines
}

/// Describes the rejected statements, which may explain a missing requirement.
fn uncounted(rejected: &[Rejected]) -> impl Iterator<Item = String> {
    const SHOWN_MAX: usize = 8;
    let line = |rejected: &Rejected| {
        let by = rejected.principal.as_ref().map_or_default(|by| format!(" of {by}"));
        format!("a statement{by} doesn't count: {}", rejected.reason)
    };
    let more = rejected.len().saturating_sub(SHOWN_MAX);
    let more = (more > 0).then(|| format!("{more} more statements don't count"));
    rejected.iter().take(SHOWN_MAX).map(line).chain(more)
}
