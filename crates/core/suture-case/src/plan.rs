//! The outstanding steps of a case, in order.
//!
//! A runbook prints the steps, and a rollout waits for them. They are computed, so nobody can skip
//! one by omitting it from a file.

use serde::Serialize;

use crate::inputs::Input;
use crate::names::Role;

/// An outstanding step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// Its kind.
    #[serde(flatten)]
    pub kind: StepKind,
    /// The stage that it must precede.
    pub before: Stage,
    /// The instruction for the user.
    pub what: String,
    /// Why it is required.
    pub why: String,
}

/// Kinds of steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "step")]
pub enum StepKind {
    /// Capture evidence: what is in memory is gone, or changed, once the patch is in.
    CaptureEvidence,
    /// Answer a question that a table asks.
    Answer {
        /// The question.
        input: Input,
    },
    /// Find somebody for a role.
    FillRole {
        /// The role.
        role: Role,
    },
    /// Find a reviewer who is independent of the author.
    FindIndependentReviewer,
    /// Judge an axis.
    JudgeAxis {
        /// The axis.
        axis: crate::model::Axis,
    },
    /// Declare the consensus class.
    DeclareClass,
    /// Let somebody approve a class that is laxer than the computed one.
    ApproveLaxerClass,
}

/// The stage that a step must precede.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// The decision on the route.
    Route,
    /// The approval of a bundle.
    Approval,
    /// The first process that is patched.
    Patch,
}
