//! The delta as a value: the changes to one build, and how each reference resolves in it.
//!
//! The comparison produces it, [`format`](crate::format) writes it as an ELF relocatable file that
//! a reviewer can read with ordinary tools, and patching links it into a live process. Everything
//! that can be decided from the two builds is decided here. The patcher only does arithmetic on
//! addresses that only the process knows.
//!
//! Addresses named `address` are link-time virtual addresses of the **old** build (as `readelf`
//! shows them). The patcher adds the load bias of the module.

mod kind;

use serde::{Deserialize, Serialize};

pub use self::kind::Kind;
pub use crate::range::Range;
use crate::report::Report;
pub use crate::schema::{
    SCHEMA, SCHEMA_CONVERTED, SCHEMA_ENTERED, SCHEMA_EXPECTED, SCHEMA_EXPORTS, SCHEMA_FOLLOWED, SCHEMA_GO,
    SCHEMA_HOLDERS, SCHEMA_JVM, SCHEMA_LOOPS, SCHEMA_MARKED, SCHEMA_MARKS_TOLD, SCHEMA_NEWEST,
    SCHEMA_OBJECTS, SCHEMA_OLD_STATE, SCHEMA_ON_LOAD, SCHEMA_OWN_UNWINDER, SCHEMA_SCHEDULER,
};

/// The changes to one build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delta {
    /// The builds that the delta is for, and its changes to the old one.
    pub meta: Meta,
    /// New code and data, in file order.
    pub sections: Vec<Section>,
    /// Names for places in `sections`. Relocations and the metadata refer to them by index.
    pub symbols: Vec<Symbol>,
    /// References from the sections to targets outside the delta.
    pub references: Vec<Reference>,
}

/// Metadata: the JSON document in `.suture.meta`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// Version of this document; readers refuse versions they do not know. See also
    /// [`Report::schema`].
    pub schema: u32,
    /// Name and version of the tool that made the delta.
    pub tool: String,
    /// The build that the delta applies to.
    pub old: BuildRef,
    /// The build that it was made from.
    pub new: BuildRef,
    /// Deltas (hex SHA-256 ids) that must be applied before, oldest first. Empty unless stacked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on: Vec<String>,
    /// Functions whose entry is redirected.
    pub sites: Vec<Site>,
    /// Bytes of the old build's data that are changed in place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overwrites: Vec<Overwrite>,
    /// Functions of the delta that run inside the process around an operation.
    #[serde(default)]
    pub hooks: Hooks,
    /// Address of `__register_frame_info` in the old build, if the unwinder of libgcc is part of it
    /// (`-static`, `-static-libgcc`) and the delta's frames must be registered with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub register_frames: Option<u64>,
    /// Symbols that the new library exports and the old one does not. Patches of other modules can
    /// use them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exports: Vec<Export>,
    /// The kind of code in the builds.
    #[serde(flatten)]
    pub kind: Kind,
    /// The report for reviewers: changes, impact and verdict.
    pub report: Report,
}

/// A symbol that a patched library exports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    /// Symbol name.
    pub name: String,
    /// Symbol version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A symbol of the delta, or a reference of kind [`Resolution::Image`].
    pub target: Target,
}

/// Length of the longest instruction, in bytes.
pub const INSTRUCTION_LEN_MAX: u64 = 15;
/// The reference by which a delta names the global offset table of the old build.
pub const OFFSET_TABLE: &str = "_GLOBAL_OFFSET_TABLE_";

impl Delta {
    /// The types whose values in the process its hooks convert.
    pub fn converted_types(&self) -> Vec<String> {
        let report = &self.meta.report;
        if self.meta.schema >= SCHEMA_CONVERTED {
            return report.converted.clone();
        }
        // Earlier versions have them only in notes. Their wording is part of those versions.
        let name = |note: &String| {
            let change =
                note.strip_prefix("type ")?.strip_suffix("; the patch's hooks convert what lives")?;
            change.split_once(": ").map(|(name, _)| name.to_owned())
        };
        report.notes.iter().filter_map(name).collect()
    }

    /// The lowest version that can express this delta. Using it lets older releases read the delta
    /// and keeps the encoding canonical.
    pub fn lowest_schema(&self) -> u32 {
        let is_late = |reference: &Reference| {
            matches!(reference.resolution, Resolution::Absent { .. } | Resolution::Chosen { .. })
        };
        let mut relocations = self.sections.iter().flat_map(|section| &section.relocations);
        let holders = || self.meta.report.kept_by_frames().flat_map(|run| &run.holders);
        if holders().any(|holder| holder.objects.is_some() || !holder.code.is_empty()) {
            SCHEMA_OBJECTS
        } else if holders().next().is_some() {
            SCHEMA_HOLDERS
        } else if self.meta.report.kept_by_frames().next().is_some() {
            SCHEMA_LOOPS
        } else if self.meta.kind.classes().is_some_and(|classes| classes.on_load().next().is_some()) {
            SCHEMA_ON_LOAD
        } else if !self.meta.report.already_run.is_empty()
            || self.meta.kind.go().is_some_and(|go| go.plugins.is_some() || !go.stores.is_empty())
        {
            SCHEMA_OLD_STATE
        } else if self.meta.kind.go().is_some_and(|go| go.runtime.scheduler.is_some()) {
            SCHEMA_SCHEDULER
        } else if let Some(classes) = self.meta.kind.classes() {
            if classes.conditions.is_empty() { SCHEMA_JVM } else { SCHEMA_OLD_STATE }
        } else if self.meta.kind.is_go()
            || relocations.clone().any(|relocation| relocation.kind == RelocationKind::Module32)
        {
            SCHEMA_GO
        } else if !self.meta.report.converted.is_empty() {
            SCHEMA_CONVERTED
        } else if !self.meta.exports.is_empty() {
            SCHEMA_EXPORTS
        } else if self.meta.sites.iter().any(|site| site.entered.is_some())
            || relocations.any(|relocation| relocation.kind == RelocationKind::OffsetTable64)
        {
            SCHEMA_ENTERED
        } else if self.meta.overwrites.iter().any(|object| object.expected.is_some())
            || self.references.iter().any(is_late)
        {
            SCHEMA_EXPECTED
        } else if self.meta.register_frames.is_some() {
            SCHEMA_OWN_UNWINDER
        } else {
            self.meta.report.schema()
        }
    }
}

impl Delta {
    /// Address of the global offset table in the old build, if the delta refers to it.
    pub fn offset_table(&self) -> Option<u64> {
        self.references.iter().find_map(|reference| match reference.resolution {
            Resolution::Image { address } if reference.name == OFFSET_TABLE => Some(address),
            _ => None,
        })
    }
}

/// Identifies a build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildRef {
    /// GNU build-id, lower-case hex.
    pub build_id: String,
    /// File name without directories, for display.
    pub name: String,
    /// How the kernel or the loader maps it.
    pub kind: BuildKind,
    /// Lowest and one-past-highest virtual address of its loaded segments.
    pub image: Range,
    /// Virtual address of the build-id note's descriptor, so that it can be read from memory.
    pub build_id_address: u64,
}

/// How a build is mapped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BuildKind {
    /// `ET_EXEC`: at the addresses it names; its code may hold 32-bit absolute addresses.
    Executable,
    /// `ET_DYN` with an entry point and an interpreter, or static PIE.
    Pie,
    /// `ET_DYN` that other programs load.
    SharedLibrary,
    /// A jar, which has no addresses.
    Jar,
}

impl BuildKind {
    /// In words, for people.
    pub fn words(self) -> &'static str {
        match self {
            Self::Executable => "executable at fixed addresses",
            Self::Pie => "position-independent executable",
            Self::SharedLibrary => "shared library",
            Self::Jar => "jar",
        }
    }
}

/// One function of the old build whose entry is redirected to new code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// Demangled name.
    pub name: String,
    /// Name as in the symbol table.
    pub symbol: String,
    /// Entry of the old function: calls and function pointers keep using this address.
    pub address: u64,
    /// Where the five bytes `e9 rel32` are written: `address`, after an `endbr64`, or after another
    /// first instruction if there is [`Site::entered`].
    pub jump_address: u64,
    /// The bytes that the old build has at `jump_address`, hex; at least [`JUMP_LEN`] of them, read
    /// back and compared before anything is written.
    pub expected: String,
    /// The old function with all its fragments (`.cold`, `.part`) and padding that the jump covers.
    /// No thread may be in one of these or return into one while the function is switched.
    pub ranges: Vec<Range>,
    /// The code of base patches for this function, to which the same rule applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub below: Vec<PatchCode>,
    /// Symbol (index into [`Delta::symbols`]) of the new code: where the jump goes while the patch
    /// is on.
    pub code: u32,
    /// The jump target instead of `code` if the jump follows the function's first instruction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entered: Option<Entered>,
    /// Symbol of the trampoline: where the jump goes during the switch. It tests the patch's switch
    /// byte ([`Resolution::Switch`]) and goes on to the new code or to the old behaviour, so that a
    /// patcher killed between two writes leaves the process running only old or only new code.
    pub stub: u32,
}

/// Where new code begins for a thread that has run the old function's first instruction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entered {
    /// Symbol (index into [`Delta::symbols`]) of the new code, which begins with that instruction
    /// too, or of code that undoes what the instruction did.
    pub symbol: u32,
    /// Distance from its beginning.
    pub offset: u64,
}

/// Code in the patch image of an earlier patch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PatchCode {
    /// Hex SHA-256 id of that delta.
    pub id: String,
    /// Index into that delta's symbols.
    pub symbol: u32,
    /// Length in bytes.
    pub size: u64,
}

/// Length of the jump written at a [`Site`], in bytes: `e9 rel32`.
pub const JUMP_LEN: usize = 5;

/// Bytes of an object of the old build that are replaced in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overwrite {
    /// Name of the object.
    pub name: String,
    /// Address of the first byte.
    pub address: u64,
    /// Symbol (index into [`Delta::symbols`]) of the new content, which is stored in a section of
    /// kind [`SectionKind::Template`] and is relocated like any other.
    pub content: u32,
    /// Number of bytes.
    pub size: u64,
    /// Whether the object is writable: its live value is then saved before it is overwritten, and
    /// written back on revert; a constant must still have the content of the old build.
    pub writable: bool,
    /// That content, for a constant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Expected>,
}

/// The expected content of a constant of the old build, checked before anything is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expected {
    /// Symbol (index into [`Delta::symbols`]) of the content, in a section of kind
    /// [`SectionKind::Template`] whose relocations are all [`RelocationKind::Abs64`] and refer to
    /// places in the old build ([`Resolution::Image`]).
    pub content: u32,
    /// Sorted offsets of the words that the loader fills by symbol lookup, which are not compared.
    /// Each has 8 bytes, or fewer at the end of the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<u64>,
}

/// Symbols (indices into [`Delta::symbols`]) of hook functions, `int hook(void)`; a result other
/// than 0 stops the operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hooks {
    /// `suture_pre_apply`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_apply: Option<u32>,
    /// `suture_post_apply`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub post_apply: Option<u32>,
    /// `suture_pre_revert`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_revert: Option<u32>,
    /// `suture_post_revert`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub post_revert: Option<u32>,
}

/// One section of new code or data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Section {
    /// `.text.NAME`, `.rodata.NAME`, …
    pub name: String,
    /// Which part of the patch image it goes to.
    pub kind: SectionKind,
    /// Alignment in bytes, a power of two.
    pub align: u64,
    /// Content; empty for [`SectionKind::Bss`].
    pub data: Vec<u8>,
    /// Size in bytes: `data.len()`, or the number of zero bytes.
    pub size: u64,
    /// Its relocations, sorted by offset.
    pub relocations: Vec<Relocation>,
}

/// The kind of a section's content, which determines its memory protection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SectionKind {
    /// Code: readable and executable.
    Text,
    /// Constants, GOT slots, exception tables: read-only once relocated.
    ReadOnly,
    /// `.eh_frame`: read-only; registered with the process's unwinder. At most one such section,
    /// and it ends with the zero terminator.
    Frames,
    /// Initialised writable data, new in this patch.
    Data,
    /// Zero-initialised writable data, new in this patch.
    Bss,
    /// Content for an [`Overwrite`]: relocated by the patcher, not mapped into the process.
    Template,
}

/// A named place in a section.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Symbol {
    /// Linkage name, not necessarily unique.
    pub name: String,
    /// Index into [`Delta::sections`].
    pub section: u32,
    /// Offset in the section.
    pub offset: u64,
    /// Size in bytes.
    pub size: u64,
    /// Code or data.
    pub kind: SymbolKind,
}

/// The type of a symbol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SymbolKind {
    /// Code.
    Function,
    /// Data.
    Object,
}

/// A place in a section that holds an address (or a value) known only in the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Relocation {
    /// Offset in the section.
    pub offset: u64,
    /// The relocation type.
    pub kind: RelocationKind,
    /// The target, S.
    pub target: Target,
    /// Added to S: A. Unlike in a linked build this is the plain ELF addend, so a call has -4.
    pub addend: i64,
}

/// How a relocation is computed (psABI x86-64, table 4.9; S symbol, A addend, P place).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RelocationKind {
    /// `R_X86_64_64`: S + A.
    Abs64,
    /// `R_X86_64_32`: S + A, must fit 32 bits zero-extended.
    Abs32,
    /// `R_X86_64_32S`: S + A, must fit 32 bits sign-extended.
    Abs32Signed,
    /// `R_X86_64_PC32`: S + A - P.
    Pc32,
    /// `R_X86_64_PC64`: S + A - P.
    Pc64,
    /// `R_X86_64_GOTOFF64`: S + A - GOT. The table is that of the old build, for which the delta
    /// has a reference named [`OFFSET_TABLE`].
    OffsetTable64,
    /// `R_X86_64_DTPOFF32`, for lack of a type of its own: S + A - the load bias of the old build.
    Module32,
}

/// The target of a relocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// A symbol of the delta (index into [`Delta::symbols`]).
    Symbol(u32),
    /// Something outside (index into [`Delta::references`]).
    Reference(u32),
}

/// Something outside the delta, under the name that tools show, and how to find it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// Linkage name where there is one, else a description such as `.rodata+0x1234`.
    pub name: String,
    /// Where it is.
    pub resolution: Resolution,
}

/// Where something outside the delta is: one line of `.suture.refs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Resolution {
    /// At this address of the old build: a function's entry, an object, a PLT stub, a GOT slot.
    Image {
        /// Link-time address in the old build.
        address: u64,
    },
    /// A symbol that the old build does not import, or an interposable one that it exports. It is
    /// looked up as the dynamic linker would for the patched module.
    Import {
        /// Symbol name.
        symbol: String,
        /// Symbol version, such as `GLIBC_2.34`; absent: the default version.
        version: Option<String>,
    },
    /// The value (not an address) to add to the thread pointer to reach `offset` in the TLS block
    /// of the module: for shared libraries, where it is known only at run time.
    TlsOffset {
        /// Offset in the module's TLS segment.
        offset: u64,
        /// A GOT slot of the old build that holds a thread-pointer offset of the same module.
        anchor: TlsAnchor,
    },
    /// The value of the module's TLS index, as in the first word of a general-dynamic GOT pair.
    TlsModule {
        /// Address of a word of the old build that the dynamic linker filled with the index.
        anchor_address: u64,
    },
    /// If the delta refers to it: a weak symbol that is undefined in the new build. It resolves as
    /// [`Resolution::Import`] does, or to 0.
    ///
    /// Otherwise it is a precondition: no other module may interpose the symbol. This is used for a
    /// new variable that all modules share (in a template or inline function). It is also used for
    /// an interposable thread-local variable without a GOT slot in the old build.
    Absent {
        /// Symbol name.
        symbol: String,
        /// Symbol version.
        version: Option<String>,
    },
    /// The result of calling an `STT_GNU_IFUNC` resolver in the process. It can only be stored in a
    /// whole word of the delta.
    Chosen {
        /// The resolver: a function of the delta, or a reference of kind [`Resolution::Image`] or
        /// [`Resolution::Patch`].
        by: Target,
    },
    /// The switch byte of this patch: 0 while off, 1 while on.
    Switch,
    /// A place in the patch image of an earlier patch that this one is stacked on.
    Patch {
        /// Hex SHA-256 id of that delta.
        id: String,
        /// Index into that delta's symbols.
        symbol: u32,
    },
}

/// A word of the old build from which a module's thread-pointer offset can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsAnchor {
    /// Address of the GOT slot (`R_X86_64_TPOFF64`).
    pub address: u64,
    /// The offset in the TLS segment that the slot's relocation names.
    pub offset: u64,
}
