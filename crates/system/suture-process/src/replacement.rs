//! Finds the patches that a newer one replaces in the stop that enables it.

use suture_delta::model::JUMP_LEN;
use suture_livepatch::image::PatchImage;
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::switch;

use crate::request::{Patch, Request};
use crate::target::TargetProcess;

/// The ids of the patches that these requests replace, newest first.
///
/// # Errors
/// The request that cannot replace them, and the reason.
pub(crate) fn find(pid: i32, requests: &[Request<'_>]) -> Result<Vec<String>, (usize, Refusal)> {
    let target = TargetProcess::examine(pid).map_err(|why| (0, why))?;
    let mut leaving: Vec<&PatchImage> = Vec::new();
    for (which, request) in requests.iter().enumerate() {
        let (Goal::Apply { dark: false }, Patch::Delta { id, delta }) = (request.goal, request.patch) else {
            continue;
        };
        let is_replaced = |image: &&PatchImage| {
            image.record.build_id == delta.meta.old.build_id
                && image.record.id != id
                && !delta.meta.on.contains(&image.record.id)
                && !request.beside.contains(&image.record.id)
        };
        let found: Vec<&PatchImage> = target.applied().filter(is_replaced).collect();
        let alone = |why: &str, image: &PatchImage| {
            let order = vec![image.record.id.clone()];
            Err((which, Refusal::Order { why: format!("{why}; revert it before"), order }))
        };
        if let Some(image) = found.first().filter(|_| target.copies(&delta.meta.old.build_id).count() > 1) {
            return alone("the module is loaded more than once", image);
        }
        if let Some(image) = found.iter().find(|image| !image.record.overwrites.is_empty()) {
            return alone("a patch that changes data in place can't be replaced in one stop", image);
        }
        if let Some(image) = found.first().filter(|_| delta.meta.hooks.post_apply.is_some()) {
            return alone(
                "the new patch has a hook that runs after the switch, which could refuse when the old one is gone",
                image,
            );
        }
        leaving.extend(found);
    }
    leaving.sort_by_key(|image| std::cmp::Reverse(image.record.on.len()));
    let mut ids: Vec<String> = Vec::new();
    for image in leaving {
        if !ids.contains(&image.record.id) {
            ids.push(image.record.id.clone());
        }
    }
    Ok(ids)
}

/// The bytes at `address` after the replaced patches are removed. `found` holds the current bytes.
pub(crate) fn beneath(
    target: &TargetProcess,
    leaving: &[String],
    address: u64,
    found: [u8; JUMP_LEN],
) -> [u8; JUMP_LEN] {
    let mut bytes = found;
    // They are listed in the order of removal.
    for id in leaving {
        let images = target.applied().filter(|image| image.record.id == *id);
        for site in images.flat_map(|image| &image.record.sites) {
            let with = |written| switch::overlaid((address, bytes), (site.jump_address, written));
            let leads = |to: u64| with(switch::jump_bytes(site.jump_address, to)) == bytes;
            if switch::overlap(address, site.jump_address) && (leads(site.code) || leads(site.stub)) {
                bytes = with(site.before);
            }
        }
    }
    bytes
}
