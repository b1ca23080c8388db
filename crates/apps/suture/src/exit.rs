//! Exit codes: part of the interface, the same for every command.

use std::process::ExitCode;

use suture_audit_log::Outcome;
use suture_host::Failure;
use suture_host::engine::live::outcome::End;
use suture_host::engine::live::row::Row;
use suture_host::failure::Kind;

/// The exit code of `suture`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Exit {
    /// Done, or there was nothing to do.
    Done = 0,
    /// An unexpected failure.
    Failed = 1,
    /// The command line is wrong, or a file that it names can't be used.
    Usage = 2,
    /// The analysis refuses: the change can't be a hot patch.
    NotHot = 3,
    /// The target refuses: busy, another build, no permission. Nothing was changed in it.
    TargetRefused = 4,
    /// A policy or a signature refuses.
    PolicyRefused = 5,
    /// The patch is on, but old code is still in effect.
    NotProtected = 6,
}

impl Exit {
    /// The exit code for a failure.
    pub(crate) fn of(failure: &Failure) -> Self {
        match failure.kind {
            Kind::Unexpected => Self::Failed,
            Kind::Input => Self::Usage,
            Kind::Analysis => Self::NotHot,
            Kind::Target => Self::TargetRefused,
            Kind::Policy => Self::PolicyRefused,
        }
    }

    /// The worst exit code of all processes.
    pub(crate) fn of_rows(rows: &[Row]) -> Self {
        let codes = rows.iter().map(|row| match row.outcome.end {
            End::Failed(_) => (3, Self::Failed),
            End::Refused(_) => (2, Self::TargetRefused),
            End::Done | End::Already if !row.old_code.is_empty() => (1, Self::NotProtected),
            End::Done | End::Already => (0, Self::Done),
        });
        codes.max_by_key(|(weight, _)| *weight).map_or(Self::Done, |(_, exit)| exit)
    }

    /// Converts the exit code to an outcome for the audit log. `code` is the cause, if known.
    pub(crate) fn outcome(self, code: Option<&str>) -> Outcome {
        match self {
            Self::Done | Self::NotProtected => Outcome { code: code.map(str::to_owned), ..Outcome::done() },
            Self::Failed => Outcome::failed(code.unwrap_or("unexpected")),
            Self::Usage => Outcome::failed(code.unwrap_or("bad-input")),
            Self::NotHot => Outcome::refused(code.unwrap_or("not-hot")),
            Self::TargetRefused => Outcome::refused(code.unwrap_or("target")),
            Self::PolicyRefused => Outcome::refused(code.unwrap_or("policy")),
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}
