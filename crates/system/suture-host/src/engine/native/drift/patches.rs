//! Compares patch images with their deltas, and computes what the patches wrote into modules.

use std::collections::BTreeMap;
use std::io;

use suture_delta::model::{Delta, Range};
use suture_livepatch::image::{ImageState, PatchImage, Record};
use suture_livepatch::install::Installation;
use suture_livepatch::link::Protection;
use suture_livepatch::switch::jump_bytes;
use suture_process::TargetProcess;

use super::bytes::{self, Written};
use crate::engine::live::findings::Findings;

/// Compares every patch image. Returns the writes that explain differences from the modules' files.
pub(super) fn compare(
    target: &TargetProcess,
    deltas: &BTreeMap<String, Delta>,
    withdrawn: &BTreeMap<String, Delta>,
    found: &mut Findings,
) -> Vec<Written> {
    found.unchecked.extend(target.unreadable.iter().map(ToString::to_string));
    let (mut written, mut constants) = (Vec::new(), Vec::new());
    for image in &target.images {
        let reverted = withdrawn.get(&image.record.id).filter(|_| image.head.state != ImageState::Applied);
        let linked = compare_image(target, image, deltas.get(&image.record.id).or(reverted), found);
        // The process can write to its record. It counts only where the audit has already objected.
        let record = linked.as_ref().map_or(&image.record, |linked| &linked.image.record);
        let module = target.module_of(image);
        written.extend(module.and(record.copy).map(|copy| (copy.address, copy.mark.to_vec())));
        if image.head.state != ImageState::Applied || !image.head.switch {
            continue;
        }
        let sites = record.sites.iter();
        written
            .extend(sites.map(|site| (site.jump_address, jump_bytes(site.jump_address, site.code).to_vec())));
        for (name, constant) in linked.iter().flat_map(new_constants) {
            let range = Range { start: constant.0, end: constant.0.saturating_add(constant.1.len() as u64) };
            constants.push((format!("the constant {name} of {}", title(record)), range));
            written.push(constant);
        }
    }
    for (name, range) in constants {
        match bytes::differences_from(target.memory(), range, &written).as_deref() {
            Ok([]) => {}
            Ok([place, ..]) => found.drift.push(format!("{name} differs at {:#x}", place.start)),
            Err(error) => found.unchecked.push(format!("{name}: {error}")),
        }
    }
    written
}

fn title(record: &Record) -> String {
    format!("patch {:.12} in {}", record.id, record.name)
}

/// Compares one image, and returns what its delta gives.
fn compare_image(
    target: &TargetProcess,
    image: &PatchImage,
    delta: Option<&Delta>,
    found: &mut Findings,
) -> Option<Installation> {
    let (patch, base) = (title(&image.record), image.record.image.start);
    let Some(delta) = delta else {
        if image.head.state == ImageState::Applied {
            let state = if image.head.switch { "on" } else { "off" };
            let names: Vec<String> = image.record.sites.iter().map(|site| site.name.clone()).collect();
            let names =
                if names.is_empty() { "data".to_owned() } else { suture_text::page::listed(&names, 3) };
            found
                .drift
                .push(format!("no bundle has {patch} at {base:#x}, which is {state} and replaces {names}"));
        } else {
            found
                .unchecked
                .push(format!("no bundle has the reverted {patch}, whose code stays at {base:#x}"));
        }
        return None;
    };
    let linked = target.relink(image, delta);
    let linked = linked.map_err(|why| found.unchecked.push(format!("{patch} at {base:#x}: {why}"))).ok()?;
    if !agree(&image.record, &linked.image.record) {
        found.drift.push(format!("the record of {patch} at {base:#x} differs from its bundle"));
    }
    match changed_places(target, &linked) {
        Ok(places) => found.drift.extend(places.iter().map(|Range { start, .. }| {
            let mut functions = linked.image.record.functions.iter();
            let function = functions.find(|function| function.range.contains(*start));
            let name = function.map_or_default(|function| format!(", in {}", function.name));
            format!("{patch} differs from its bundle at {start:#x}{name}")
        })),
        Err(error) => found.unchecked.push(format!("{patch}: {error}")),
    }
    Some(linked)
}

/// Whether two records name the same build and addresses.
fn agree(one: &Record, other: &Record) -> bool {
    let jumps = |record: &Record| -> Vec<_> {
        record.sites.iter().map(|site| (site.jump_address, site.stub, site.code)).collect()
    };
    (&one.build_id, &one.on, one.text, one.hooks) == (&other.build_id, &other.on, other.text, other.hooks)
        && (&one.symbols, &one.exports) == (&other.symbols, &other.exports)
        && jumps(one) == jumps(other)
}

/// The places in the code and constants of an image that aren't as linked.
fn changed_places(target: &TargetProcess, linked: &Installation) -> io::Result<Vec<Range>> {
    let parts = || linked.parts.iter().filter(|part| part.protection != Protection::ReadWrite);
    let mut wanted: Vec<Written> = parts().map(|part| (part.range.start, part.bytes.clone())).collect();
    // Only the process can run an IFUNC resolver. Its choice must at least be code that is compared.
    for choice in &linked.choices {
        let chosen = target.memory().read_u64(choice.word).map_err(io::Error::other)?;
        let modules = target.modules.iter().flat_map(|module| &module.text);
        let mut code = modules.chain(target.images.iter().map(|image| &image.record.text));
        if code.any(|range| range.contains(chosen)) {
            wanted.push((choice.word, chosen.to_le_bytes().to_vec()));
        }
    }
    let places = parts().map(|part| bytes::differences_from(target.memory(), part.range, &wanted));
    Ok(places.collect::<io::Result<Vec<_>>>()?.concat())
}

/// The constants that a patch changes in place, by name.
fn new_constants(linked: &Installation) -> impl Iterator<Item = (&str, Written)> {
    linked.image.record.overwrites.iter().filter(|object| object.constant).filter_map(|object| {
        let part = linked.parts.iter().find(|part| part.range.contains(object.content))?;
        let content =
            part.bytes.get((object.content - part.range.start) as usize..)?.get(..object.size as usize)?;
        Some((object.name.as_str(), (object.address, content.to_vec())))
    })
}
