//! Chooses how much of a running Go program is rebuilt, and proves the result against it.
//!
//! | twin | proof |
//! | --- | --- |
//! | identical | all loaded sections are equal |
//! | whole | all Go functions are equal, at other addresses |
//! | partial | the functions of the packages that a fix changes are equal |

use std::collections::BTreeSet;

use suture_elf::Build;
use suture_go::shipped::{self, Proof};

use crate::error::{BuildError, GoError};
use crate::go::findings::Key;
use crate::go::modules::{is_path, named_in};
use crate::parts::Parts;
use crate::{Builds, Order, Recipe, Stage, running};

/// A larger program that a vendor has built takes too long to link for each trial, so only parts of it are rebuilt.
const WHOLE_CODE_LEN_MAX: u64 = 48 << 20;

impl Order<'_> {
    /// The recipe of a derived build that leaves the kind of its twin open.
    fn open_recipe(&self) -> Option<Recipe<'_>> {
        let is_derived = self.has_derived_command() && Recipe::has_written(self.source);
        self.recipe().filter(|recipe| is_derived && recipe.findings.get(Key::Parts).is_none())
    }

    /// Whether it is known before any build that the twin will be partial.
    pub fn needs_parts(&self) -> bool {
        self.open_recipe().is_some_and(|recipe| recipe.against_whole().is_some())
    }
}

impl Recipe<'_> {
    fn against_whole(&self) -> Option<GoError> {
        let is_large =
            !self.is_repeatable() && self.table.is_some_and(|table| table.code_len() > WHOLE_CODE_LEN_MAX);
        self.lacks_source().or(is_large.then_some(GoError::Large))
    }
}

impl Builds {
    /// As [`Self::start_sandboxed`]. If the whole program can't be rebuilt, the packages of these modules are.
    pub fn start_with_parts(
        order: Order<'_>,
        fix: &[u8],
        mut modules: BTreeSet<String>,
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Self, BuildError> {
        let Some(recipe) = order.open_recipe() else {
            return Self::begin(order, fix, true, on_stage);
        };
        modules.extend(named_in(fix).into_iter().map(|(module, _)| module));
        // A recorded build is repeated as it is.
        modules.retain(|module| order.flags.is_none() && is_path(module));
        let whole = match recipe.against_whole() {
            Some(GoError::Large) if modules.is_empty() => Self::begin(order, fix, true, on_stage),
            Some(error) => Err(error.into()),
            None => Self::begin(order, fix, true, on_stage),
        };
        let cause = match whole {
            Err(
                cause @ (BuildError::CommandFailed { .. }
                | BuildError::NotTheRunningBuild { .. }
                | BuildError::Go(GoError::FromDirectory { .. } | GoError::Large | GoError::NoRecord)),
            ) if !modules.is_empty() => cause,
            whole => return whole,
        };
        let why = match &cause {
            BuildError::CommandFailed { log, last_lines, .. } => {
                let _ = std::fs::remove_file(log);
                format!(
                    "its published source doesn't build: {}",
                    last_lines.lines().last().unwrap_or_default().trim()
                )
            }
            other => other.to_string(),
        };
        let findings = recipe.findings.0.to_owned() + &Key::Parts.word(&Vec::from_iter(modules).join(","));
        let run = recipe.with(&findings).command(false)?;
        Ok(Self { why_partial: Some(why), ..Self::begin(Order { run: &run, ..order }, fix, true, on_stage)? })
    }
}

/// Compares the functions of a Go build with those of the running program, unless the two are identical.
pub(crate) fn proof(made: &[u8], running: Option<&[u8]>) -> Option<Proof> {
    let running =
        running.filter(|running| crate::go::is_go(made) && running::as_twin(made, running).is_none())?;
    let proof = Proof::of(&Build::parse_any_cpu(made).ok()?, &Build::parse_any_cpu(running).ok()?);
    tracing::debug!(proof = ?proof.as_ref().map(|proof| (&proof.differing, &proof.extra, proof.unproven.len())));
    proof.ok()
}

/// The old side of the comparisons. The error says how the build that was `made` differs.
pub(crate) fn adopt(
    made: Vec<u8>,
    running: &[u8],
    proof: Option<&Proof>,
    parts: Option<&mut Parts>,
) -> Result<Vec<u8>, String> {
    let Some(proof) = proof else {
        let made = running::as_twin(&made, running).unwrap_or(made);
        return running::difference(&made, running).map_or(Ok(made), Err);
    };
    if let Some(name) = parts.map_or_else(|| proof.difference(), |parts| parts.accept(proof)) {
        let settings = running::settings(&made, running).map_or_default(|what| format!("; {what}"));
        return Err(format!(
            "the function `{}` differs, or is in only one of them{settings}",
            name.escape_debug()
        ));
    }
    shipped::with_twin(running, made).map_err(|error| error.to_string())
}
