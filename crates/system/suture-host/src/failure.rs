//! The error type of operations: the problem, its cause and a remedy.

use std::fmt;

use suture_audit_log::Outcome;
use suture_patch::Refusal;

/// The kind of a failure. It determines the exit code and the outcome in the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Something failed that was not expected to.
    Unexpected,
    /// The request is wrong, or a file that it names can't be used.
    Input,
    /// The analysis refuses: the change can't be a live patch.
    Analysis,
    /// The target refuses. Nothing was changed in it.
    Target,
    /// A policy or a signature refuses.
    Policy,
}

impl Kind {
    /// The default code for this kind.
    fn code(self) -> &'static str {
        match self {
            Self::Unexpected => "unexpected",
            Self::Input => "bad-input",
            Self::Analysis => "not-hot",
            Self::Target => "target",
            Self::Policy => "policy",
        }
    }
}

/// An error to report to the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Its kind.
    pub kind: Kind,
    /// The cause in one word, for scripts and the audit log.
    pub code: &'static str,
    /// The problem.
    pub what: String,
    /// The reason.
    pub why: Option<String>,
    /// The remedy, in one sentence.
    pub help: Option<String>,
}

impl Failure {
    /// The command line, or a file that it names, is wrong.
    pub fn usage(what: impl Into<String>) -> Self {
        Self::new(Kind::Input, what)
    }

    /// Something failed that was not expected to.
    pub fn unexpected(what: impl Into<String>) -> Self {
        Self::new(Kind::Unexpected, what)
    }

    /// The analysis refuses.
    pub fn not_live_patchable(what: impl Into<String>) -> Self {
        Self::new(Kind::Analysis, what)
    }

    /// The target refuses.
    pub fn by_target(what: impl Into<String>) -> Self {
        Self::new(Kind::Target, what)
    }

    /// A policy or a signature refuses.
    pub fn refused(what: impl Into<String>) -> Self {
        Self::new(Kind::Policy, what)
    }

    fn new(kind: Kind, what: impl Into<String>) -> Self {
        Self { kind, code: kind.code(), what: what.into(), why: None, help: None }
    }

    /// Adds the reason.
    #[must_use]
    pub fn why(self, why: &(impl fmt::Display + ?Sized)) -> Self {
        Self { why: Some(why.to_string()), ..self }
    }

    /// Adds the remedy, in one sentence.
    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Self {
        Self { help: Some(help.into()), ..self }
    }

    /// Sets a code that is more specific than the default.
    #[must_use]
    pub fn with_code(self, code: &'static str) -> Self {
        Self { code, ..self }
    }

    /// Its outcome in the audit log.
    pub fn outcome(&self) -> Outcome {
        match self.kind {
            Kind::Unexpected | Kind::Input => Outcome::failed(self.code),
            Kind::Analysis | Kind::Target | Kind::Policy => Outcome::refused(self.code),
        }
    }

    /// The same failure as the refusal of a process.
    pub fn refusal(&self) -> Refusal {
        Refusal { code: self.code.to_owned(), why: self.in_one_line(), help: self.help.clone() }
    }

    /// Formats the problem and its cause on one line.
    pub fn in_one_line(&self) -> String {
        match &self.why {
            Some(why) => format!("{}: {}", self.what, why.trim_end().replace('\n', " ")),
            None => self.what.clone(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.in_one_line())
    }
}

impl std::error::Error for Failure {}
