//! The state after some blocks of the log, as the database keeps it. It is only a cache.
//!
//! The log's key signs it together with the build of this program. It has the hash of each block, so it
//! is used only if the later entries lead from it to the signed checkpoint.

use std::fs::{self, File};
use std::io::Read as _;
use std::sync::LazyLock;

use suture_audit_log::Signer;
use suture_fleet::Fleet;
use suture_trust::Digest;

use crate::journal::Journal;

/// Its name in the database.
pub(crate) const KEY: &str = "snapshot";
const SIGNATURE_LEN: usize = 64;
const PROGRAM: &str = "/proc/self/exe";

/// A fleet that has only replayed the entries of its journal.
pub(crate) struct Replayed {
    pub(crate) journal: Journal,
    pub(crate) fleet: Fleet,
}

/// A snapshot without its signature.
pub(crate) struct Body {
    bytes: Vec<u8>,
    digest: Digest,
}

/// The ELF note with the build-id. Linkers put it into the first page.
fn build_note(page: &[u8]) -> Option<&[u8]> {
    let is_note = |head: &[u8]| head[..4] == [4, 0, 0, 0] && head[8..] == *b"\x03\0\0\0GNU\0";
    let start = page.windows(16).position(is_note)?;
    page.get(start..start + 16 + usize::from(page[start + 4]))
}

/// Another build may give the same records another meaning, or the state another shape.
static BUILD: LazyLock<Option<Digest>> = LazyLock::new(|| {
    let mut page = [0; 4096];
    File::open(PROGRAM).ok()?.read_exact(&mut page).ok()?;
    build_note(&page).map(Digest::of).or_else(|| Some(Digest::of(&fs::read(PROGRAM).ok()?)))
});

impl Replayed {
    /// Takes the next entry of the log.
    pub(crate) fn take(&mut self, entry: Vec<u8>) -> Result<(), String> {
        let index = self.journal.size();
        let (at, record) = self.journal.load(entry).map_err(|why| format!("entry {index}: {why}"))?;
        self.fleet.replay(at, &record).ok_or_else(|| format!("entry {index}: it doesn't fit those before it"))
    }

    pub(crate) fn save(&self) -> Result<Body, String> {
        let (summary, mut bytes) = (self.journal.summary().ok_or("the log ends within a block")?, Vec::new());
        ciborium::into_writer(&summary, &mut bytes).map_err(|error| error.to_string())?;
        bytes.extend(self.fleet.snapshot()?);
        Ok(Body { digest: Digest::of(&bytes), bytes })
    }

    /// `empty` gives the fleet its facilities and its secret.
    pub(crate) fn restore(body: &Body, empty: &Fleet) -> Result<Self, String> {
        let mut rest = body.bytes.as_slice();
        let summary = ciborium::from_reader(&mut rest).map_err(|error| error.to_string())?;
        let journal = Journal::resume(summary).ok_or("its blocks can't be read")?;
        Ok(Self { journal, fleet: empty.restored(rest)? })
    }
}

impl Body {
    /// No checkpoint is a single line, so this signature can't pass for one.
    fn signature(&self, key: &impl Signer) -> Result<[u8; SIGNATURE_LEN], String> {
        let build = BUILD.ok_or("this program can't read its own file")?;
        let text = format!("snapshot {} by build {build}", self.digest);
        key.sign(text.as_bytes()).map_err(|error| error.to_string())
    }

    /// What the database keeps.
    pub(crate) fn seal(mut self, key: &impl Signer) -> Result<Vec<u8>, String> {
        self.bytes.extend(self.signature(key)?);
        Ok(self.bytes)
    }

    /// Returns `None` unless this build has sealed it with this key.
    pub(crate) fn unseal(mut bytes: Vec<u8>, key: &impl Signer) -> Option<Self> {
        let signature = bytes.split_off(bytes.len().checked_sub(SIGNATURE_LEN)?);
        let body = Self { digest: Digest::of(&bytes), bytes };
        (body.signature(key).ok()? == *signature).then_some(body)
    }
}
