//! Why a change can't be carried as a hot patch: one reason type for report, command line, API and
//! page.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One reason against a hot patch: what was found, where, and what the author can do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// Which rule.
    pub code: RefusalCode,
    /// Symbol or type concerned, demangled; empty if the whole build is.
    pub symbol: String,
    /// Source file, empty if unknown.
    #[serde(default)]
    pub file: String,
    /// Line, 0 if unknown.
    #[serde(default)]
    pub line: u32,
    /// The finding, in one sentence.
    pub message: String,
    /// Advice for the author, in one sentence.
    pub help: String,
}

/// The rules. Names are stable: scripts depend on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RefusalCode {
    /// The two builds do the same.
    NoDifference,
    /// The two builds share too little to be a build and its fix.
    UnrelatedBuilds,
    /// Not an x86-64 ELF file for Linux, or the two are of different kinds.
    WrongArchitecture,
    /// A build is a Go program, or belongs to a JVM.
    UnsupportedRuntime,
    /// A build was linked without `--emit-relocs`.
    NoRelocations,
    /// A build has no symbol table.
    NoSymbols,
    /// A build has no GNU build-id.
    NoBuildId,
    /// The build-ids don't tell the two builds apart, or not from others.
    BuildIdNotUnique,
    /// A build has no debug information, without which layouts can't be compared.
    NoDebugInfo,
    /// The two builds were made with different flags or compilers.
    UnlikeBuilds,
    /// The initial value of a writable object differs.
    InitialiserChanged,
    /// A writable object changed its size.
    DataResized,
    /// A constant that other modules may refer to grew, so that it does not fit at its old address.
    ConstantGrown,
    /// The layout of a type that lives in the process changed.
    TypeLayoutChanged,
    /// A vtable changed its size or order.
    VtableChanged,
    /// A type is known by another id at run time than the one that live objects have.
    TypeIdentityChanged,
    /// A thread-local variable is new, gone, resized or differently initialised.
    TlsChanged,
    /// A changed function is too short for the jump and has no room after it.
    FunctionTooShort,
    /// The entry of a changed function is on two pages, so the jump can't be written in one step.
    EntryStraddlesPage,
    /// Code that runs only at start (constructors, initialisers) changed.
    InitChanged,
    /// A changed function that threads never leave while the program lives.
    NeverReturns,
    /// The new build is incompatible with its base patches.
    StackMismatch,
    /// A reference of changed code that is ambiguous in the old build.
    UnresolvedReference,
    /// Changed code or data has a relocation of a type that is not carried over.
    UnsupportedRelocation,
    /// The data of a compiler's instrumentation (a sanitizer, coverage) differs.
    InstrumentedBuild,
    /// Frames can't be registered with the unwinder that is linked into the build.
    UnwinderClosed,
    /// Bytes differ that belong to no function, no object and no constant that something refers to.
    UnownedBytes,
    /// A table, or code that stays, has the address of a place inside a function that changed.
    PointsInside,
    /// Code that the comparison can't read (not decodable, no extent).
    UnreadableCode,
    /// The tables of a build contradict each other, so that no sound delta can come of it.
    InconsistentBuild,
}

impl fmt::Display for RefusalCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
