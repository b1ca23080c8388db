//! A summary of a payload, derived from its structure.
//!
//! Replaced functions, overwrites and hooks come from the same data that the patcher uses. The
//! embedded report supplies only the rest: source locations, why a function differs, and call paths
//! to marked code. The report can be verified only by rebuilding the delta.

use serde::Serialize;
use suture_delta::Delta;
use suture_delta::format::DeltaId;
use suture_delta::model::{BuildKind, Hooks, SectionKind};
use suture_delta::report::{AlreadyRun, ChangedFunction, CriticalPath, DataChange, FunctionRef, Verdict};
use suture_patch::Marks;

use crate::Digest;
use crate::update::{File, Update};

/// The summary of one payload. That of a full update has its main program, and no functions or data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Facts {
    /// SHA-256 of its file.
    pub id: String,
    /// Length of its file.
    pub bytes: usize,
    /// Name and version of the tool that made it.
    pub tool: String,
    /// File name of the build that it is for.
    pub program: String,
    /// How that build is mapped.
    pub kind: BuildKind,
    /// Build-id of the build that it is for.
    pub old_build_id: String,
    /// Build-id of the build that it was made from.
    pub new_build_id: String,
    /// Ids of the deltas that have to be applied before, oldest first.
    pub on: Vec<String>,
    /// Hot for a delta.
    pub verdict: Verdict,
    /// Why, according to its report.
    pub reasons: Vec<String>,
    /// Functions of the old build that jump to new code.
    pub functions: Vec<FunctionFact>,
    /// Functions that are new, according to its report.
    pub new: Vec<FunctionRef>,
    /// Functions that are gone, according to its report.
    pub removed: Vec<FunctionRef>,
    /// Objects that differ, according to its report.
    pub data: Vec<DataChange>,
    /// Objects of the old build that are changed in place.
    pub overwrites: Vec<OverwriteFact>,
    /// Types whose values in the process its hooks convert, according to its report.
    pub types: Vec<String>,
    /// Call paths between the change and what the project has marked, according to its report.
    pub critical: Vec<CriticalPath>,
    /// Functions that run in the process around an operation.
    pub hooks: Vec<HookFact>,
    /// New code, in bytes.
    pub code_bytes: u64,
    /// All memory that it takes in a process, in bytes.
    pub memory_bytes: u64,
    /// Notes for reviewers, from its report.
    pub notes: Vec<String>,
    /// The changed code whose earlier results may stay in use, in words. These are among the notes too.
    #[serde(skip)]
    pub already_run: Vec<String>,
    /// Why it is unknown whether other results do. The notes have all reasons.
    #[serde(skip)]
    pub doubt: Option<String>,
    /// What the search for `critical` went by.
    #[serde(skip)]
    pub marks: Marks,
    /// What a full update installs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<File>,
}

/// A function that is replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FunctionFact {
    /// Demangled name.
    pub name: String,
    /// Linkage name in the old build.
    pub symbol: String,
    /// Entry in the old build.
    pub address: u64,
    /// Source file, according to the report; empty if unknown.
    pub file: String,
    /// Line there; 0 if unknown.
    pub line: u32,
    /// Size of the old code, in bytes.
    pub old_size: u64,
    /// Size of the new code, in bytes.
    pub new_size: u64,
    /// Why it differs, according to the report.
    pub why: String,
}

/// An object that is changed in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OverwriteFact {
    /// Its name.
    pub name: String,
    /// Where it is in the old build.
    pub address: u64,
    /// How much is overwritten.
    pub bytes: u64,
    /// Whether it is live state, and no constant.
    pub writable: bool,
}

/// A hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HookFact {
    /// `pre-apply`, `post-apply`, `pre-revert`, `post-revert`.
    pub when: &'static str,
    /// Its code, in bytes.
    pub bytes: u64,
}

impl Facts {
    /// Whether it patches a jar.
    pub fn is_of_jar(&self) -> bool {
        self.kind == BuildKind::Jar
    }

    /// Whether a process may be slower for a while after the patch, because it compiles its code again.
    pub fn warms_up(&self) -> bool {
        self.kind == BuildKind::Jar
    }

    /// Summarizes `delta`, whose file has this id and length.
    pub fn of(delta: &Delta, id: &DeltaId, file_len: usize) -> Self {
        let meta = &delta.meta;
        let report = &meta.report;
        let in_loops = report.in_loops.iter().map(|run| {
            format!(
                "{} {}, so a process is not protected while an earlier call is in that loop",
                run.function, run.why
            )
        });
        let warnings = report.already_run.iter().map(AlreadyRun::warning).chain(in_loops);
        let lasts =
            |run: &&AlreadyRun| !meta.kind.classes().is_some_and(|own| own.is_only_in_loops(&run.function));
        let size_of = |of: &dyn Fn(SectionKind) -> bool| -> u64 {
            delta.sections.iter().filter(|section| of(section.kind)).map(|section| section.size).sum()
        };
        Self {
            id: id.to_string(),
            bytes: file_len,
            tool: meta.tool.clone(),
            program: meta.old.name.clone(),
            kind: meta.old.kind,
            old_build_id: meta.old.build_id.clone(),
            new_build_id: meta.new.build_id.clone(),
            on: meta.on.clone(),
            verdict: report.verdict,
            reasons: report.reasons.clone(),
            functions: functions(delta),
            new: report.new.clone(),
            removed: report.removed.clone(),
            data: report.data.clone(),
            overwrites: overwrites(delta),
            types: delta.converted_types(),
            critical: report.critical.clone(),
            hooks: hooks(delta),
            code_bytes: size_of(&|kind| kind == SectionKind::Text),
            memory_bytes: size_of(&|kind| kind != SectionKind::Template),
            notes: warnings.chain(report.notes.clone()).collect(),
            already_run: report.already_run.iter().filter(lasts).map(AlreadyRun::warning).collect(),
            doubt: report.doubt(),
            marks: Marks {
                groups: report.marked.clone(),
                unmatched: report.unmatched.iter().map(|lost| lost.pattern.clone()).collect(),
                none_critical: report.none_critical.clone(),
                unseen: delta.unseen(),
            },
            files: Vec::new(),
        }
    }

    /// Summarizes the update that was read from `file`.
    pub(crate) fn of_update(update: &Update, file: &[u8]) -> Self {
        let main = &update.builds[0];
        let unseen =
            update.none_critical.is_none().then(|| "the code of a full update is not analysed".to_owned());
        Self {
            id: Digest::of(file).to_string(),
            bytes: file.len(),
            tool: String::new(),
            program: main.name.clone(),
            kind: if main.is_library { BuildKind::SharedLibrary } else { BuildKind::Executable },
            old_build_id: main.old.clone(),
            new_build_id: main.new.clone(),
            on: Vec::new(),
            verdict: Verdict::FullUpdate,
            reasons: Vec::new(),
            functions: Vec::new(),
            new: Vec::new(),
            removed: Vec::new(),
            data: Vec::new(),
            overwrites: Vec::new(),
            types: Vec::new(),
            critical: Vec::new(),
            hooks: Vec::new(),
            code_bytes: 0,
            memory_bytes: 0,
            notes: Vec::new(),
            already_run: Vec::new(),
            doubt: None,
            marks: Marks {
                none_critical: update.none_critical.clone(),
                unseen: Vec::from_iter(unseen),
                ..Marks::default()
            },
            files: update.files.clone(),
        }
    }

    /// Whether it is of a full update.
    pub fn is_update(&self) -> bool {
        self.verdict == Verdict::FullUpdate
    }
}

/// The report names the replaced functions in the order of their sites. The methods of a jar are only in the report.
fn functions(delta: &Delta) -> Vec<FunctionFact> {
    if delta.meta.kind.is_jar() {
        let method = |ChangedFunction { name, symbol, file, line, old_size, new_size, why }| FunctionFact {
            name,
            symbol,
            address: 0,
            file,
            line,
            old_size,
            new_size,
            why,
        };
        return delta.meta.report.changed.iter().cloned().map(method).collect();
    }
    let report = delta.meta.report.changed.iter().map(Some).chain(std::iter::repeat(None));
    let functions = delta.meta.sites.iter().zip(report).map(|(site, reported)| FunctionFact {
        name: site.name.clone(),
        symbol: site.symbol.clone(),
        address: site.address,
        file: reported.map_or_default(|reported| reported.file.clone()),
        line: reported.map_or(0, |reported| reported.line),
        old_size: reported.map_or(0, |reported| reported.old_size),
        new_size: delta.symbols.get(site.code as usize).map_or(0, |code| code.size),
        why: reported.map_or_default(|reported| reported.why.clone()),
    });
    functions.collect()
}

fn overwrites(delta: &Delta) -> Vec<OverwriteFact> {
    let overwrites = delta.meta.overwrites.iter().map(|object| OverwriteFact {
        name: object.name.clone(),
        address: object.address,
        bytes: object.size,
        writable: object.writable,
    });
    overwrites.collect()
}

fn hooks(delta: &Delta) -> Vec<HookFact> {
    let Hooks { pre_apply, post_apply, pre_revert, post_revert } = delta.meta.hooks;
    let named = [
        ("pre-apply", pre_apply),
        ("post-apply", post_apply),
        ("pre-revert", pre_revert),
        ("post-revert", post_revert),
    ];
    let fact = |(when, symbol): (&'static str, Option<u32>)| {
        let symbol = delta.symbols.get(symbol? as usize)?;
        Some(HookFact { when, bytes: symbol.size })
    };
    named.into_iter().filter_map(fact).collect()
}
