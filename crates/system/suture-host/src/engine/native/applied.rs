//! Lists the patches of a process, from the patch records in its memory.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use suture_livepatch::image::PatchImage;
use suture_livepatch::outcome::Refusal;
use suture_process::{Remaining, TargetProcess};
use suture_text::page::counted;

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
    /// The old code that can still run although it is on. Only a Go program or a JVM has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub old_code: Vec<OldCode>,
}

/// A function of the old build that can still run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OldCode {
    /// Its name. `None` if the process can't be read, and nothing was counted.
    pub function: Option<String>,
    /// How many goroutines are in it.
    pub goroutines: u64,
    /// How many closures lead to it, with those that the collector has yet to free.
    pub closures: u64,
    /// How many frames of a JVM are in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frames: Option<u64>,
    /// Whether it is a class that a loader has in another version than the old jar.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub other_version: bool,
    /// The jar that has it as a shaded copy of a class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shaded_in: Option<String>,
}

const UNKNOWN: OldCode = OldCode {
    function: None,
    goroutines: 0,
    closures: 0,
    frames: None,
    other_version: false,
    shaded_in: None,
};

impl fmt::Display for OldCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(function) = &self.function else { return f.write_str("its stacks can't be read") };
        if let Some(jar) = &self.shaded_in {
            return write!(
                f,
                "{} has the shaded copy {}, which needs a delta of its own",
                jar.escape_debug(),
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
        let counts =
            [(self.goroutines, "goroutine"), (self.closures, "closure"), (self.frames.unwrap_or(0), "frame")]
                .into_iter()
                .filter(|(count, _)| *count > 0);
        let counts: Vec<_> = counts.map(|(count, what)| counted(count as usize, what)).collect();
        write!(f, "{} in {}", counts.join(" and "), function.escape_debug())
    }
}

impl Applied {
    /// Whether only new code can run.
    pub fn protects(&self) -> bool {
        self.state == PatchState::On && self.old_code.is_empty()
    }
}

fn old_code(target: &TargetProcess, image: &PatchImage) -> Vec<OldCode> {
    let known = |Remaining { function, goroutines, closures }| OldCode {
        function: Some(function),
        goroutines,
        closures,
        ..UNKNOWN
    };
    match target.old_code(image) {
        Ok(remaining) => remaining.into_iter().map(known).collect(),
        Err(_) => vec![UNKNOWN],
    }
}

/// The old code of a patch that has just gone on, after calls that were under way have had time to return.
pub(in crate::engine) fn lasting_old_code(pid: i32, id_start: &str) -> Vec<OldCode> {
    const LOOKS_MS: [u64; 4] = [10, 40, 150, 300];
    let look = || match TargetProcess::examine(pid) {
        Ok(target) => {
            let images = target.applied().filter(|image| image.record.id.starts_with(id_start));
            let Some(in_jvm) = of_jvm(&target) else { return vec![UNKNOWN] };
            let in_jvm = in_jvm.into_iter().filter(|patch| patch.id.starts_with(id_start));
            images
                .flat_map(|image| old_code(&target, image))
                .chain(in_jvm.flat_map(|patch| patch.old_code))
                .collect()
        }
        Err(Refusal::Gone) => Vec::new(),
        Err(_) => vec![UNKNOWN],
    };
    let mut found: Vec<OldCode> = look();
    for pause in LOOKS_MS {
        if found.iter().any(|code| code.goroutines > 0 || code.frames.is_some() || code.function.is_none()) {
            std::thread::sleep(Duration::from_millis(pause));
            found = look();
        }
    }
    found
}

/// Lists each patch once, even if it is in several copies of its module.
pub fn applied(target: &TargetProcess) -> Vec<Applied> {
    let mut patches: Vec<Vec<&PatchImage>> = Vec::new();
    for image in target.applied() {
        match patches.iter_mut().find(|images| images[0].record.id == image.record.id) {
            Some(images) => images.push(image),
            None => patches.push(vec![image]),
        }
    }
    patches.iter().map(|images| patch(target, images)).chain(of_jvm(target).into_iter().flatten()).collect()
}

/// Whether a process has loaded a JVM.
pub(super) fn is_jvm(target: &TargetProcess) -> bool {
    target.modules.iter().any(|module| module.name.starts_with("libjvm.so"))
}

/// `None` if the record of a JVM can't be read.
fn of_jvm(target: &TargetProcess) -> Option<Vec<Applied>> {
    let jvm = is_jvm(target).then(|| suture_jvm::Jvm::of(target.pid)).flatten();
    let patches = jvm.map_or(Ok(Vec::new()), |jvm| jvm.patches()).ok()?;
    let old_code = |code| match code {
        suture_jvm::OldCode::Frames(name, count) => {
            OldCode { function: Some(name), frames: Some(count), ..UNKNOWN }
        }
        suture_jvm::OldCode::Class(name) => OldCode { function: Some(name), other_version: true, ..UNKNOWN },
        suture_jvm::OldCode::Copy(name, jar) => {
            OldCode { function: Some(name), shaded_in: Some(jar), ..UNKNOWN }
        }
        suture_jvm::OldCode::Unknown => UNKNOWN,
    };
    let applied = |(patch, old): (suture_jvm::Patch, Vec<_>)| Applied {
        state: match (patch.is_on, patch.was_on) {
            (true, _) => PatchState::On,
            (false, true) => PatchState::Off,
            (false, false) => PatchState::Dark,
        },
        id: patch.id,
        copies: 1,
        copies_on: patch.is_on.into(),
        unfinished: false,
        name: patch.name,
        build_id: patch.build_id,
        changed_at: patch.changed_at,
        by: patch.by,
        functions: patch.functions,
        old_code: old.into_iter().map(old_code).collect(),
    };
    Some(patches.into_iter().map(applied).collect())
}

fn patch(target: &TargetProcess, images: &[&PatchImage]) -> Applied {
    let image = images[0];
    let head = &image.head;
    let copies = images.len() + target.without(image).len();
    let copies_on = images.iter().filter(|image| image.head.switch).count();
    let state = match copies_on {
        0 if images.iter().any(|image| image.head.ever_on) => PatchState::Off,
        0 => PatchState::Dark,
        on if on < copies => PatchState::Partly,
        _ => PatchState::On,
    };
    Applied {
        id: image.record.id.clone(),
        state,
        copies,
        copies_on,
        unfinished: !images.iter().all(|image| is_settled(target, image)),
        name: image.record.name.clone(),
        build_id: image.record.build_id.clone(),
        changed_at: head.changed_at,
        by: if head.by.is_empty() { head.by_uid.to_string() } else { head.by.clone() },
        functions: image.record.sites.iter().map(|site| site.name.clone()).collect(),
        old_code: old_code(target, image),
    }
}

/// Whether the last operation on `image` completed. The patch sites of a base patch aren't checked,
/// since the topmost patch owns shared sites.
fn is_settled(target: &TargetProcess, image: &PatchImage) -> bool {
    let mut here = target.applied().filter(|other| other.record.bias == image.record.bias);
    let is_base = here.any(|other| other.record.on.contains(&image.record.id));
    image.hooks_settled() && if is_base { image.data_settled() } else { target.is_settled(image) }
}
