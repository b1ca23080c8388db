//! Checks that the build-ids identify the two builds uniquely.
//!
//! A process is patched only if it runs the build that a delta was made for, and the build-id alone
//! says which that is. Identifiers that people write down by hand (`--build-id=0x…`) are often the
//! same for each release.

use suture_elf::{Build, Section};

use super::whole;
use suture_delta::refusal::{Refusal, RefusalCode};

/// Shortest build-id that a linker computes, bytes: lld's `--build-id=fast`.
const COMPUTED_LEN_MIN: usize = 8;

/// Returns a refusal if the build-ids are not unique.
pub(super) fn check(old: &Build<'_>, new: &Build<'_>) -> Option<Refusal> {
    let (a, b) = (old.build_id()?, new.build_id()?);
    let message = if a == b && !has_same_content(old, new) {
        format!("both builds have the build-id {}, and their contents differ", hex::encode(a))
    } else {
        let (which, id) = [("old", a), ("new", b)].into_iter().find(|(_, id)| !is_computed(id))?;
        format!(
            "the build-id of the {which} build is {}, which was not computed from its contents",
            hex::encode(id)
        )
    };
    let help = "a process that runs another build could get the patch: link with -Wl,--build-id=sha1, and take out any \
                other --build-id=…";
    Some(whole(RefusalCode::BuildIdNotUnique, &message, help))
}

/// Whether a linker may have computed it: long enough, and not one byte again and again.
fn is_computed(id: &[u8]) -> bool {
    id.len() >= COMPUTED_LEN_MIN && id.windows(2).any(|pair| pair[0] != pair[1])
}

/// Whether the loaded sections of both builds are identical.
fn has_same_content(old: &Build<'_>, new: &Build<'_>) -> bool {
    let is_loaded = |section: &&Section<'_>| section.is_loaded();
    let content = |section: &Section<'_>| (section.address, section.size, section.flags);
    let (a, b) = (old.sections().iter().filter(is_loaded), new.sections().iter().filter(is_loaded));
    a.clone().map(content).eq(b.clone().map(content)) && a.zip(b).all(|(a, b)| a.data == b.data)
}
