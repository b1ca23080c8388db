//! The patch image of a patch inside a process, and the record at its beginning.
//!
//! Each patch occupies one contiguous memory range of the target, its *patch image*. The image
//! begins with a record: the delta's id, the jump targets, the original bytes and the switch. The
//! switch byte alone decides whether the process runs old or new code.
//!
//! Together the images are the registry of applied patches. It has the lifetime of the process, so
//! it stays correct when state files are lost or a patcher is killed.
//!
//! ```text
//!  base ─► ┌──────────────────────────────┐
//!          │ head, 320 bytes: mark, switch │ read-write
//!          │ body: JSON of `Record`        │
//!          │ saved bytes of overwrites     │
//!          ├──────────────────────────────┤
//!          │ prelude, stubs, new code      │ read-execute
//!          ├──────────────────────────────┤
//!          │ constants, unwind tables      │ read-only
//!          ├──────────────────────────────┤
//!          │ new data                      │ read-write
//!          └──────────────────────────────┘
//! ```
//!
//! A patch image is never unmapped once its code may have run: pointers into it (a function, a
//! string, a new static) can live on in the program's own data. The image of a reverted patch is
//! retained, and applying the same delta again reuses it.

mod loops;
mod validate;

use serde::{Deserialize, Serialize};
use suture_delta::go::GoModule;
use suture_delta::model::{JUMP_LEN, Range};
use suture_delta::report::AlreadyRun;
use thiserror::Error;

pub use self::loops::Loops;
pub(crate) use self::loops::{FRAME_TABLE_LEN, FRAMES_MAX};
use crate::direction::Direction;
use crate::hooks::Prepared;
pub use crate::hooks::RecordedHooks;
use crate::memory::Memory;
use crate::modules::{MARK_OFFSET, Mark, Module};

/// First bytes of every patch image.
pub const MAGIC: [u8; 16] = *b"\x7fSUTURE-HOME\0\0\0\x02";
/// Length of the fixed head, in bytes; the body follows.
pub const HEAD_LEN: u64 = 320;
/// Offset of the switch byte from the base of the patch image.
pub const SWITCH_OFFSET: u64 = 40;
/// Offset of the three progress bytes ([`Head::progress`]). The first is the state.
pub const STATE_OFFSET: u64 = 41;
/// Offset of the last progress byte: whether the new code has ever been on.
pub const EVER_ON_OFFSET: u64 = 43;
/// Offset of the byte that says whether the old content of the overwritten objects is saved in the
/// patch image.
pub const DATA_SAVED_OFFSET: u64 = 44;
/// Offset of the time of the last change, seconds since 1970, 8 bytes.
pub const CHANGED_AT_OFFSET: u64 = 48;
/// Offset of a 4-byte flag that is 1 from before a remote call until the borrowed thread is back.
pub const CALL_PENDING_OFFSET: u64 = 56;
/// Offset of the id of the user who applied the patch, 4 bytes.
const BY_UID_OFFSET: usize = 192;
/// Offset of the name of that user, padded with zeros.
const BY_OFFSET: usize = 196;
/// Longest user name that is kept, in bytes.
pub const BY_LEN_MAX: usize = 48;
/// Offsets of the `struct object` in which each unwinder registers the patch's frames. The patched
/// build and its libraries may each have an unwinder.
pub const UNWINDER_OBJECT_OFFSETS: [u64; 2] = [128, 256];
/// Length of each, in bytes.
pub const UNWINDER_OBJECT_LEN: u64 = 64;
/// Longest patch image that is accepted, in bytes.
pub const IMAGE_LEN_MAX: u64 = 1 << 30;
/// Longest body that is read back, in bytes.
pub const BODY_LEN_MAX: u64 = 16 << 20;
/// Longest bodies of all patch images of a process together that are read back, in bytes.
pub const BODIES_LEN_MAX: u64 = 64 << 20;

const SELF_ADDRESS_OFFSET: usize = 16;
const BODY_LEN_OFFSET: usize = 24;
const BODY_CHECK_OFFSET: usize = 32;

/// The lifecycle state of the patch in the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImageState {
    /// In place but not part of the program yet: its hooks have not succeeded.
    Installed,
    /// Part of the program, on or off as the switch says.
    Applied,
    /// Reverted. The image is retained for reuse.
    Reverted,
}

/// The changing part of a patch image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    /// Whether new code runs.
    pub switch: bool,
    /// The lifecycle state of the patch in the process.
    pub state: ImageState,
    /// The progress of the hooks. Always [`Prepared::Old`] if the patch has none.
    pub prepared: Prepared,
    /// How many unwinders of the process know the frames of the patch image.
    pub frames_registered: u8,
    /// Whether the switch has ever been on since the patch was applied; if not, the patch is dark.
    pub ever_on: bool,
    /// Whether the overwritten objects hold new content, or may hold it, and their old content is
    /// saved.
    pub data_saved: bool,
    /// When the head last changed, seconds since 1970.
    pub changed_at: u64,
    /// Id of the user who applied the patch.
    pub by_uid: u32,
    /// Name of that user, or empty; at most [`BY_LEN_MAX`] bytes are kept.
    pub by: String,
}

/// The unchanging part of a patch image: the JSON body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Version of this record; readers refuse others. Now [`RECORD_SCHEMA`].
    pub schema: u32,
    /// SHA-256 of the delta's file, hex.
    pub id: String,
    /// Build-id of the module that is patched, hex.
    pub build_id: String,
    /// Name of that module.
    pub name: String,
    /// Load bias of the module.
    pub bias: u64,
    /// Which loaded copy of a library it is; `None` for the program itself, and in records of
    /// earlier versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<RecordedCopy>,
    /// Ids of the base patches.
    #[serde(default)]
    pub on: Vec<String>,
    /// Ids of patches of other modules whose exported symbols this one uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<String>,
    /// Symbols that patches of other modules can use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exports: Vec<RecordedExport>,
    /// The whole patch image.
    #[serde(rename = "home")]
    pub image: Range,
    /// The executable part.
    pub text: Range,
    /// The part for the stack of remote calls.
    pub call_stack: Range,
    /// The redirected functions.
    pub sites: Vec<RecordedSite>,
    /// Data changed in place.
    #[serde(default)]
    pub overwrites: Vec<RecordedOverwrite>,
    /// Addresses of the hooks.
    #[serde(default)]
    pub hooks: RecordedHooks,
    /// Addresses of the delta's symbols, for patches on top of this one.
    pub symbols: Vec<u64>,
    /// Address of the unwind table, if there is one.
    pub frames: Option<u64>,
    /// Address of the function that returns the address of a thread's `errno`, if the process has
    /// one.
    #[serde(default)]
    pub errno: Option<u64>,
    /// The functions of the patch, for stacks and maps.
    pub functions: Vec<RecordedFunction>,
    /// The patch as a module of Go's runtime, if the program is one of Go.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub go: Option<Box<GoModule<u64>>>,
    /// The variables through which the patch asks for its point of activation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<u64>,
    /// Changed code whose results from before the patch may still be in use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub already_run: Vec<AlreadyRun>,
    /// Those of them whose results end with the frames in a loop. An earlier release takes them to last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loops: Option<Loops>,
}

/// The version of [`Record`], and of the code that patch images begin with, that this crate writes.
pub const RECORD_SCHEMA: u32 = 3;

/// Identifies one loaded copy of a library.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedCopy {
    /// Address of its mark.
    pub address: u64,
    /// The mark that it was given when it was patched first.
    pub mark: Mark,
}

/// A symbol that the patch adds to the exports of a library.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedExport {
    /// Symbol name.
    pub name: String,
    /// Symbol version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Its address.
    pub address: u64,
}

impl RecordedExport {
    /// Whether a reference to `name` with this version, or without one, matches this export.
    pub fn is_meant(&self, name: &str, version: Option<&str>) -> bool {
        self.name == name
            && (version.is_none() || self.version.is_none() || self.version.as_deref() == version)
    }
}

/// A redirected function, at addresses of this process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedSite {
    /// Demangled name.
    pub name: String,
    /// Entry of the old function.
    pub entry: u64,
    /// Address of the jump.
    pub jump_address: u64,
    /// The bytes at `jump_address` before the patch was applied.
    pub before: [u8; 5],
    /// The trampoline: the jump target during a switch.
    pub stub: u64,
    /// The new code: the jump target while the patch is on.
    pub code: u64,
    /// Old code that no thread may be in while the switch changes.
    pub ranges: Vec<Range>,
}

/// An object changed in place, at addresses of this process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedOverwrite {
    /// Name of the object.
    pub name: String,
    /// The object.
    pub address: u64,
    /// Its length in bytes.
    pub size: u64,
    /// Where in the patch image its old content is kept.
    pub saved: u64,
    /// Address of its new content in the patch image.
    pub content: u64,
    /// Whether only patches change the object. Its saved content is then present from the start.
    #[serde(default)]
    pub constant: bool,
}

impl Record {
    /// Code that no thread may be in, or return into, when the switch goes this way, with its name.
    ///
    /// When switching on, new functions may already run in threads that a hook has started.
    /// Trampolines and the remote call code stay forbidden, because no stack shows where a thread
    /// continues from there.
    ///
    /// In Go, old frames finish in old code. Only the bytes that become a jump are forbidden there.
    pub fn forbidden(&self, direction: Direction) -> Vec<(Range, String)> {
        const OWN: &str = "the code of the patch";
        if let Some(go) = &self.go {
            let inside = |site: &RecordedSite| Range {
                start: site.jump_address + 1,
                end: site.jump_address + JUMP_LEN as u64,
            };
            let jumps = self.sites.iter().map(|site| (inside(site), site.name.clone()));
            return jumps.chain(go.awaited_before(direction == Direction::On)).collect();
        }
        let is_free = |function: &&RecordedFunction| {
            direction == Direction::On && !self.sites.iter().any(|site| function.range.contains(site.stub))
        };
        let (mut free, closed): (Vec<_>, Vec<_>) = self.functions.iter().partition(is_free);
        free.sort_by_key(|function| function.range.start);
        let named = |function: &RecordedFunction| (function.range, function.name.clone());
        let mut forbidden: Vec<_> = closed.into_iter().map(named).collect();
        let mut start = self.text.start;
        for range in free.into_iter().map(|function| function.range) {
            forbidden.push((Range { start, end: range.start }, OWN.to_owned()));
            start = start.max(range.end);
        }
        forbidden.push((Range { start, end: self.text.end }, OWN.to_owned()));
        forbidden.retain(|(range, _)| range.start < range.end);
        for site in &self.sites {
            forbidden.extend(site.ranges.iter().map(|range| (*range, site.name.clone())));
        }
        forbidden
    }
}

/// One function of the patch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedFunction {
    /// Demangled name.
    pub name: String,
    /// Its code.
    pub range: Range,
}

/// A patch as found in a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PatchImage {
    /// The mutable state.
    pub head: Head,
    /// The immutable description.
    pub record: Record,
}

impl RecordedCopy {
    /// The copy that is `module`, with this mark.
    pub fn of(module: &Module, mark: Mark) -> Self {
        Self { address: module.base.wrapping_add(MARK_OFFSET), mark }
    }
}

impl Record {
    /// Whether `module` is the loaded copy that the patch was made for.
    pub fn is_for(&self, module: &Module) -> bool {
        module.bias == self.bias
            && module.build_id.as_ref() == Some(&self.build_id)
            && self.copy.is_none_or(|copy| copy == RecordedCopy::of(module, module.mark))
    }
}

/// Why a patch image can't be read or written.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ImageError {
    /// The memory is not a patch image: leftover of a patcher that was killed before it finished
    /// mapping.
    #[error("the memory at {0:#x} is named like a patch image but holds none")]
    NoImage(u64),
    /// The record is damaged.
    #[error("the record of the patch at {address:#x} is damaged: {what}")]
    Damaged {
        /// Base of the patch image.
        address: u64,
        /// A description of the problem.
        what: String,
    },
    /// The record was written by another version.
    #[error(
        "the patch at {address:#x} was applied by another version of suture (record version {found}, this one reads {RECORD_SCHEMA}); use that version to revert it"
    )]
    OtherVersion {
        /// Base of the patch image.
        address: u64,
        /// Its version.
        found: u32,
    },
}

/// The first `HEAD_LEN + body` bytes of a patch image that has just been put in place.
#[expect(
    clippy::missing_panics_doc,
    reason = "a record is plain data with text keys: it can always be written"
)]
pub fn encode(image: &PatchImage) -> Vec<u8> {
    let body = serde_json::to_vec(&image.record).expect("a record is plain data with text keys");
    let mut bytes = vec![0; HEAD_LEN as usize];
    bytes[..16].copy_from_slice(&MAGIC);
    bytes[SELF_ADDRESS_OFFSET..][..8].copy_from_slice(&image.record.image.start.to_le_bytes());
    bytes[BODY_LEN_OFFSET..][..8].copy_from_slice(&(body.len() as u64).to_le_bytes());
    bytes[BODY_CHECK_OFFSET..][..8].copy_from_slice(&fnv1a(&body).to_le_bytes());
    bytes[SWITCH_OFFSET as usize] = u8::from(image.head.switch);
    bytes[STATE_OFFSET as usize..][..3].copy_from_slice(&image.head.progress());
    bytes[DATA_SAVED_OFFSET as usize] = u8::from(image.head.data_saved);
    bytes[CHANGED_AT_OFFSET as usize..][..8].copy_from_slice(&image.head.changed_at.to_le_bytes());
    bytes[BY_UID_OFFSET..][..4].copy_from_slice(&image.head.by_uid.to_le_bytes());
    let name = image.head.by.as_bytes();
    let kept = name.len().min(BY_LEN_MAX);
    bytes[BY_OFFSET..][..kept].copy_from_slice(&name[..kept]);
    bytes.extend_from_slice(&body);
    bytes
}

/// Counts the unwinders that have filled in their `struct object` in the head.
///
/// A separate flag would be missing if the patcher were killed right after the call. Registering an
/// object twice makes the unwinder's list circular.
fn registered(head: &[u8]) -> u8 {
    let is_taken = |offset: &&u64| {
        head[**offset as usize..][..UNWINDER_OBJECT_LEN as usize].iter().any(|byte| *byte != 0)
    };
    UNWINDER_OBJECT_OFFSETS.iter().take_while(is_taken).count() as u8
}

/// Reads the patch image at `base`. `room` is the remaining byte budget for bodies, and is reduced
/// by the length of this one.
pub fn decode(memory: &dyn Memory, base: u64, room: &mut u64) -> Result<PatchImage, ImageError> {
    let damaged = |what: &str| ImageError::Damaged { address: base, what: what.to_owned() };
    let mut head = [0; HEAD_LEN as usize];
    memory.read(base, &mut head).map_err(|_| ImageError::NoImage(base))?;
    if head[..16] != MAGIC || word(&head, SELF_ADDRESS_OFFSET) != base {
        return Err(ImageError::NoImage(base));
    }
    let len = word(&head, BODY_LEN_OFFSET);
    if len > BODY_LEN_MAX.min(*room) {
        return Err(damaged("its length is implausibly large"));
    }
    *room -= len;
    let mut body = vec![0; len as usize];
    memory.read(base + HEAD_LEN, &mut body).map_err(|_| damaged("it ends early"))?;
    if fnv1a(&body) != word(&head, BODY_CHECK_OFFSET) {
        return Err(damaged("its checksum differs"));
    }
    let version: Version = serde_json::from_slice(&body).map_err(|e| damaged(&e.to_string()))?;
    if version.schema != RECORD_SCHEMA {
        return Err(ImageError::OtherVersion { address: base, found: version.schema });
    }
    let record = serde_json::from_slice(&body).map_err(|e| damaged(&e.to_string()))?;
    validate::check(&record, base).map_err(damaged)?;
    let state = ImageState::from_code(head[STATE_OFFSET as usize]).ok_or_else(|| damaged("unknown state"))?;
    let prepared = Prepared::from_code(head[STATE_OFFSET as usize + 1]);
    let prepared = prepared.ok_or_else(|| damaged("unknown state of its hooks"))?;
    let head = Head {
        switch: head[SWITCH_OFFSET as usize] != 0,
        state,
        prepared,
        frames_registered: registered(&head),
        ever_on: head[EVER_ON_OFFSET as usize] != 0,
        data_saved: head[DATA_SAVED_OFFSET as usize] != 0,
        changed_at: word(&head, CHANGED_AT_OFFSET as usize),
        by_uid: word(&head, BY_UID_OFFSET) as u32,
        by: String::from_utf8_lossy(&head[BY_OFFSET..][..BY_LEN_MAX]).trim_end_matches('\0').to_owned(),
    };
    Ok(PatchImage { head, record })
}

impl Head {
    /// The bytes at [`STATE_OFFSET`]: state, hook progress, and whether the switch has ever been
    /// on.
    pub fn progress(&self) -> [u8; 3] {
        [self.state.code(), self.prepared.code(), u8::from(self.ever_on)]
    }
}

impl PatchImage {
    /// Whether all hooks for the current position of the switch have run.
    pub fn hooks_settled(&self) -> bool {
        let way = Direction::of(self.head.switch);
        self.record.hooks.after_switch(way, self.head.prepared).is_none()
    }

    /// Whether the content of the overwritten objects matches the switch.
    pub fn data_settled(&self) -> bool {
        self.head.data_saved == (self.head.switch && !self.record.overwrites.is_empty())
    }
}

impl ImageState {
    /// The byte at [`STATE_OFFSET`].
    pub fn code(self) -> u8 {
        match self {
            Self::Installed => 1,
            Self::Applied => 2,
            Self::Reverted => 3,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        [Self::Installed, Self::Applied, Self::Reverted].into_iter().find(|state| state.code() == code)
    }
}

#[derive(Deserialize)]
struct Version {
    schema: u32,
}

fn word(bytes: &[u8], at: usize) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(word)
}

/// FNV-1a, 64 bits (Fowler, Noll, Vo; draft-eastlake-fnv): detects corruption, not tampering.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
