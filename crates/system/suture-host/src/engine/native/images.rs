//! Lists the patches of a process, from the patch records in its memory.

use suture_livepatch::image::PatchImage;
use suture_process::{Remaining, TargetProcess};

use crate::engine::live::applied::{Applied, OldCode, PatchState, UNKNOWN};

/// Lists each patch once, even if it is in several copies of its module.
pub(crate) fn applied(target: &TargetProcess) -> Vec<Applied> {
    let mut patches: Vec<Vec<&PatchImage>> = Vec::new();
    for image in target.applied() {
        match patches.iter_mut().find(|images| images[0].record.id == image.record.id) {
            Some(images) => images.push(image),
            None => patches.push(vec![image]),
        }
    }
    patches.iter().map(|images| patch(target, images)).collect()
}

fn old_code(target: &TargetProcess, image: &PatchImage) -> Vec<OldCode> {
    let known = |Remaining { function, goroutines, closures, values }| OldCode {
        function: Some(function),
        goroutines,
        closures,
        values: (values > 0).then_some(values),
        ..UNKNOWN
    };
    let mut found = match target.old_code(image) {
        Ok(remaining) => remaining.into_iter().map(known).collect(),
        Err(_) => vec![UNKNOWN],
    };
    let lasting = image.record.already_run.iter().filter(|code| code.loops.is_empty());
    let in_loops = target.kept_in_loops(&image.record);
    let already_run = lasting.chain(in_loops).cloned().chain(target.results_of_former_patches(&image.record));
    found.extend(already_run.filter(|_| image.head.switch).map(|code| OldCode {
        function: Some(code.function),
        in_loop: !code.loops.is_empty() && code.holders.is_empty(),
        already_run: Some(code.why),
        ..UNKNOWN
    }));
    found
}

fn in_plugins(target: &TargetProcess, image: &PatchImage) -> Vec<OldCode> {
    let copy = |package| OldCode { function: Some(package), in_plugin: true, ..UNKNOWN };
    target.packages_in_plugins(image).map_or(vec![UNKNOWN], |all| all.into_iter().map(copy).collect())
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
        reapply: images
            .iter()
            .any(|image| target.is_unknown_to_unwinder(image))
            .then_some("an unwinder was loaded after the patch, so an exception through the new code would end the process"),
        name: image.record.name.clone(),
        build_id: image.record.build_id.clone(),
        changed_at: head.changed_at,
        by: if head.by.is_empty() { head.by_uid.to_string() } else { head.by.clone() },
        functions: image.record.sites.iter().map(|site| site.name.clone()).collect(),
        old_code: [old_code(target, image), in_plugins(target, image)].concat(),
    }
}

/// Whether the last operation on `image` completed. The patch sites of a base patch aren't checked,
/// since the topmost patch owns shared sites.
fn is_settled(target: &TargetProcess, image: &PatchImage) -> bool {
    let mut here = target.applied().filter(|other| other.record.bias == image.record.bias);
    let is_base = here.any(|other| other.record.on.contains(&image.record.id));
    image.hooks_settled() && if is_base { image.data_settled() } else { target.is_settled(image) }
}
