//! Checks that the cgroups of a process have enough memory for an operation.
//!
//! A full cgroup triggers the OOM killer instead of an error, even if the patcher's write exceeds
//! the limit. Page cache is reclaimable and counts as free. Swappable memory does not.

use suture_delta::model::Range;
use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch::Direction;

use crate::cgroup::{Group, Hidden, Hierarchy};

const PAGE: u64 = 4096;
/// Overhead beyond the patch image and code pages: page tables, VMAs and per-CPU precharges.
const BESIDES: u64 = 1 << 20;
/// Pages that a jump can span.
const PAGES_OF_JUMP: u64 = 2;

/// File and field names of one cgroup version: limit, usage and page cache.
const UNIFIED: (&str, &str, [&str; 2]) = ("memory.max", "memory.current", ["inactive_file", "active_file"]);
const FIRST: (&str, &str, [&str; 2]) =
    ("memory.limit_in_bytes", "memory.usage_in_bytes", ["total_inactive_file", "total_active_file"]);

/// Whether an operation needs memory, which it does if it enables new code. Rollback is always
/// allowed.
pub(crate) fn is_needed(goal: Goal, image: &PatchImage, is_settled: bool) -> bool {
    let is_there = image.head.state == ImageState::Applied && image.head.switch && is_settled;
    !is_there && !matches!(goal, Goal::Revert | Goal::Toggle(Direction::Off))
}

/// Refuses if there may be no memory for new code.
pub(crate) fn check(pid: i32, image: &PatchImage) -> Result<(), Refusal> {
    let Range { start, end } = image.record.image;
    any(pid, end.saturating_sub(start) + image.record.sites.len() as u64 * PAGES_OF_JUMP * PAGE)
}

/// Refuses if there may be no memory for `len` bytes plus overhead.
pub(crate) fn any(pid: i32, len: u64) -> Result<(), Refusal> {
    let needed = len.saturating_add(BESIDES);
    let group = Hierarchy::Controller("memory").group_of(pid).or_else(|| Hierarchy::Unified.group_of(pid));
    let group = match group {
        Some(Ok(group)) => group,
        // As in a chroot without /sys. The group has just had room for Suture, which is larger than a patch.
        None | Some(Err(Hidden { is_ours: true, .. })) => return Ok(()),
        Some(Err(Hidden { name, .. })) => return Err(Refusal::UnknownMemoryLimit(name)),
    };
    let short = group.upwards().filter_map(|group| Some((less_than(needed, &group)?, group)));
    let Some((left, group)) = short.min_by_key(|(left, _)| *left) else { return Ok(()) };
    Err(Refusal::LimitReached {
        call: "get memory",
        limit: format!(
            "its control group {} has {left} bytes left, and {needed} may be needed",
            group.name()
        ),
    })
}

/// How many bytes a group can still get, if that is less than what is needed.
fn less_than(needed: u64, group: &Group) -> Option<u64> {
    let (limit, usage, kept) = if group.is_unified { UNIFIED } else { FIRST };
    // A non-numeric value means no limit.
    let number = |file: &str| group.read(file).trim().parse::<u64>().ok();
    let free = number(limit)?.saturating_sub(number(usage)?);
    if free >= needed {
        return None;
    }
    let stat = group.read("memory.stat");
    let lines = stat.lines().filter_map(|line| line.split_once(' '));
    let kept =
        lines.filter(|(name, _)| kept.contains(name)).filter_map(|(_, bytes)| bytes.parse::<u64>().ok());
    Some(free.saturating_add(kept.sum())).filter(|left| *left < needed)
}
