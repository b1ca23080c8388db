//! The checks that need a trust root: which statements count, and whether the policy lets the
//! bundle run here.
//!
//! They use the same authorization function as `suture apply` and `suture policy check`.

use jiff::Timestamp;
use suture_authorization::{Authorization, AuthorizeError, Patch, Use, authorize};
use suture_host::Failure;
use suture_host::trust::freshness;
use suture_host::trust::permission;
use suture_host::trust::statement_file::StatementFile;
use suture_host::trust::trust_dir;
use suture_text::page::{clean, counted};
use suture_trust::{Accepted, Lines, Rejected, Verified, verify};

use super::{Check, CheckState};
use crate::args::BundleVerifyArgs;
use crate::commands::terms;

/// Runs the `statements` and `policy` checks.
pub(super) fn checks(args: &BundleVerifyArgs, bytes: &[u8]) -> Result<Vec<Check>, Failure> {
    let not_checked = |check, what: &str| Check::new(check, CheckState::NotChecked, what);
    let file = StatementFile::of(&args.file, args.statements.as_deref());
    file.require_exists()?;
    let Some(directory) = trust_dir::find(args.trust.trust.as_deref()) else {
        let none = "there is no trust root to ask (--trust, SUTURE_TRUST_DIR)";
        return Ok(vec![not_checked("statements", none), not_checked("policy", none)]);
    };
    let authority = trust_dir::read(&directory)?;
    let lines = file.read_for(&authority.root)?;
    let patch = match Patch::read(bytes) {
        Ok(patch) => patch,
        Err(error) => {
            let what = "not asked about a bundle with such a dossier";
            let policy = Check::new("policy", CheckState::Fail, format!("it can't be asked: {error}"));
            return Ok(vec![not_checked("statements", what), policy]);
        }
    };
    let case = permission::case_of(&patch, terms(&args.trust).case)?;
    let run = Use::Run { dark: args.dark };
    let now = Timestamp::now();
    let verified = verify(&authority.root, patch.digest, lines.envelopes(), now);
    let (stops, policy) = match authorize(&authority, &patch, &lines, &run, case.as_ref(), now) {
        Ok(authorization) => {
            (!authorization.refusals.is_empty(), policy(&authorization, &authority.node.name))
        }
        Err(AuthorizeError::Incomplete(gaps)) => {
            let stops = verified.refusals().next().is_some() || verified.unverifiable().next().is_some();
            (
                stops || !lines.unread.is_empty(),
                Check::new("policy", CheckState::Fail, format!("not asked: {gaps}")),
            )
        }
        Err(AuthorizeError::Doubtful(_)) => {
            let what = "not asked: a line that is damaged may be a refusal";
            (true, Check::new("policy", CheckState::Fail, what))
        }
        Err(AuthorizeError::PolicyRequest(why)) => return Err(permission::unanswerable(&why)),
    };
    let policy = match freshness::staleness(&directory, &args.file)? {
        Some(stale) => Check::new("policy", CheckState::Fail, stale.why),
        None => policy,
    };
    Ok(vec![statements(&file, &verified, &lines, stops), policy])
}

/// Lists the statements. Rejected ones don't fail this check: the policy decides whether the rest
/// suffice. It fails if `stops` is set, for a refusal or a line that may be one.
fn statements(file: &StatementFile, verified: &Verified, lines: &Lines, stops: bool) -> Check {
    let (count, others) = (verified.accepted.len(), verified.rejected.len() + lines.unread.len());
    if count + others + lines.left_out == 0 {
        let absent = file.absent().map_or_default(|absent| format!(": {}", clean(&absent)));
        let what = format!("there are no statements about it{absent}");
        return Check::new("statements", CheckState::NotChecked, what);
    }
    let mut what = vec![format!("{count} {}", if count == 1 { "counts" } else { "count" })];
    if others > 0 {
        what.push(format!("{others} {} not", if others == 1 { "does" } else { "do" }));
    }
    if lines.left_out > 0 {
        what.push(format!("{} by untrusted signers are ignored", counted(lines.left_out, "line")));
    }
    if verified.refusals().next().is_some() {
        what.push(format!("it is refused by {}", refused_by(verified)));
    }
    let line = |index: usize| lines.envelopes.get(index).map_or(0, |(line, _)| *line);
    let accepted = verified.accepted.iter().map(|accepted| counts(line(accepted.index), accepted));
    let rejected = verified.rejected.iter().map(|rejected| does_not_count(line(rejected.index), rejected));
    let unread = lines
        .unread
        .iter()
        .map(|unread| (unread.line, format!("is not a statement: {}", clean(&unread.why))));
    let mut rows: Vec<(usize, String)> = accepted.chain(rejected).chain(unread).collect();
    rows.sort();
    let state = if stops { CheckState::Fail } else { CheckState::Pass };
    let details = rows.into_iter().map(|(line, text)| format!("line {line}: {text}")).collect();
    Check { details, ..Check::new("statements", state, what.join(", ")) }
}

fn refused_by(verified: &Verified) -> String {
    let mut names: Vec<&str> = verified.refusals().map(|refusal| refusal.principal.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    clean(&names.join(", "))
}

fn counts(line: usize, accepted: &Accepted) -> (usize, String) {
    let kind = accepted.statement.kind();
    let withdrawn = if accepted.is_withdrawn { ", withdrawn" } else { "" };
    let who = clean(&format!("{} of {}", accepted.principal, accepted.team));
    (line, format!("{kind}, by {who} as {}{withdrawn}", accepted.role))
}

/// Describes a rejected statement. Without a valid signature its content is hidden, because anybody
/// may have written it.
fn does_not_count(line: usize, rejected: &Rejected) -> (usize, String) {
    let what = match (rejected.kind, &rejected.principal) {
        (Some(kind), Some(who)) => format!("{kind}, by {}, ", clean(who)),
        (None, Some(who)) => format!("by {}, ", clean(who)),
        (_, None) => String::new(),
    };
    (line, format!("{what}does not count: {}", rejected.reason))
}

fn policy(authorization: &Authorization, node: &str) -> Check {
    let node = clean(node);
    if !authorization.decision.allowed {
        let details = permission::missing(authorization);
        let what = format!("it may not run on {node}");
        return Check { details, ..Check::new("policy", CheckState::Fail, what) };
    }
    let details = permission::owed(authorization);
    let what = match details.len() {
        0 => format!("it may run on {node}"),
        count => format!("it may run on {node}, and {} owed", are(count)),
    };
    Check { details, ..Check::new("policy", CheckState::Pass, what) }
}

/// `1 statement is`, `2 statements are`.
fn are(count: usize) -> String {
    format!("{} {}", counted(count, "statement"), if count == 1 { "is" } else { "are" })
}
