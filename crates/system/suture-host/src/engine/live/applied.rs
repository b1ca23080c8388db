//! Lists the patches of a process, each with the old code that goes on.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::Serialize;
use suture_text::page::counted;

use super::outcome::Refusal;

/// Which code runs where a patch is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PatchState {
    /// The new code runs.
    On,
    /// The old code runs again.
    Off,
    /// The old code runs, and the patch has never been on.
    Dark,
    /// Its module is loaded more than once, and old code runs in some of the copies.
    Partly,
}

impl fmt::Display for PatchState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::On => "on",
            Self::Off => "off",
            Self::Dark => "dark",
            Self::Partly => "partly",
        })
    }
}

/// A patch that a process has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Applied {
    /// SHA-256 of its delta.
    pub id: String,
    /// Which code runs.
    pub state: PatchState,
    /// How many copies of its module are loaded.
    pub copies: usize,
    /// In how many of them it is on.
    pub copies_on: usize,
    /// Whether an operation on it is running or was interrupted. The switch is definite, but data
    /// that the patch overwrites may not match it.
    pub unfinished: bool,
    /// Why it must be applied again, if the process has changed since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reapply: Option<&'static str>,
    /// Module that it patches.
    pub name: String,
    /// The build-id of that module.
    pub build_id: String,
    /// Seconds since 1970 of the last change.
    pub changed_at: u64,
    /// User who applied it.
    pub by: String,
    /// The functions that it replaces.
    pub functions: Vec<String>,
    /// The old code that can still run although it is on, or whose results are still in use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub old_code: Vec<OldCode>,
}

/// A function of the old build that can still run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of the JSON")]
pub struct OldCode {
    /// Its name. `None` if the process can't be read, and nothing was counted.
    pub function: Option<String>,
    /// How many goroutines are in it.
    pub goroutines: u64,
    /// How many closures lead to it, with those that the collector has yet to free.
    pub closures: u64,
    /// How many other values of Go lead to it, if it belongs to a former patch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<u64>,
    /// How many frames of a JVM are in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frames: Option<u64>,
    /// Whether it is a class that a loader has in another version than the old jar.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub other_version: bool,
    /// Whether an earlier patch of a JVM has made lambdas or objects with it, which may still live.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub earlier_objects: bool,
    /// Whether it is a package of Go of which a plugin has its own copy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_plugin: bool,
    /// The jar that has it as a shaded copy of a class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shaded_in: Option<String>,
    /// Why results from before the patch stay in use, as a clause that follows its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub already_run: Option<String>,
    /// Whether those results end with the frames that a loop had at the switch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_loop: bool,
}

pub(in crate::engine) const UNKNOWN: OldCode = OldCode {
    function: None,
    goroutines: 0,
    closures: 0,
    values: None,
    frames: None,
    other_version: false,
    earlier_objects: false,
    in_plugin: false,
    shaded_in: None,
    already_run: None,
    in_loop: false,
};

impl fmt::Display for OldCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(function) = &self.function else { return f.write_str("its stacks can't be read") };
        if let Some(why) = &self.already_run {
            let (function, why) = (function.escape_debug(), why.escape_debug());
            return write!(f, "{function} {why}, and its results from before the patch may still be in use");
        }
        if let Some(jar) = &self.shaded_in {
            return write!(
                f,
                "{} has the shaded copy {}, which needs a delta of its own",
                jar.escape_debug(),
                function.escape_debug()
            );
        }
        if self.in_plugin {
            return write!(f, "a plugin has its own copy of {}", function.escape_debug());
        }
        if self.earlier_objects {
            return write!(
                f,
                "objects that an earlier patch has made may still run {}",
                function.escape_debug()
            );
        }
        if self.other_version {
            return write!(
                f,
                "a loader has another version of {}, or an agent has rewritten it",
                function.escape_debug()
            );
        }
        let counts = [
            (self.goroutines, "goroutine"),
            (self.closures, "closure"),
            (self.values.unwrap_or(0), "value"),
            (self.frames.unwrap_or(0), "frame"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0);
        let counts: Vec<_> = counts.map(|(count, what)| counted(count as usize, what)).collect();
        write!(f, "{} in {}", counts.join(" and "), function.escape_debug())
    }
}

impl Applied {
    /// Whether only new code can run.
    pub fn protects(&self) -> bool {
        self.is_in_force() && self.old_code.is_empty()
    }

    /// Whether each new call runs new code.
    pub(crate) fn is_in_force(&self) -> bool {
        self.state == PatchState::On && self.is_complete()
    }

    /// Whether another operation would have nothing to do.
    pub(in crate::engine) fn is_complete(&self) -> bool {
        !self.unfinished && self.reapply.is_none()
    }

    /// Its old code in words, if it has any.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.obstacle_besides(&BTreeSet::new())
    }

    /// The same without the goroutines, closures and filled holders of these functions.
    pub(crate) fn obstacle_besides(&self, functions: &BTreeSet<String>) -> Option<String> {
        let counts = |code: &&OldCode| {
            let OldCode { function, goroutines, closures, already_run, .. } = (*code).clone();
            function.as_ref().is_none_or(|function| !functions.contains(function))
                || **code != OldCode { function, goroutines, closures, already_run, ..UNKNOWN }
        };
        let all: Vec<_> = self.old_code.iter().filter(counts).map(ToString::to_string).collect();
        (!all.is_empty()).then(|| suture_text::page::listed(&all, 3))
    }
}

/// The old code of a patch that has just gone on, after calls that were under way have had time to return.
pub(in crate::engine) fn lasting_old_code(
    patches: &dyn Fn() -> Result<Vec<Applied>, Refusal>,
    id_start: &str,
) -> Vec<OldCode> {
    const LOOKS_MS: [u64; 4] = [10, 40, 150, 300];
    let look = || match patches() {
        Ok(all) => {
            all.into_iter().filter(|own| own.id.starts_with(id_start)).flat_map(|own| own.old_code).collect()
        }
        Err(why) if why.is_gone() => Vec::new(),
        Err(_) => vec![UNKNOWN],
    };
    let mut found: Vec<OldCode> = look();
    for pause in LOOKS_MS {
        let may_end = |code: &OldCode| code.goroutines > 0 || code.frames.is_some() || code.in_loop;
        if found.iter().any(|code| may_end(code) || code.function.is_none()) {
            std::thread::sleep(Duration::from_millis(pause));
            found = look();
        }
    }
    found
}
