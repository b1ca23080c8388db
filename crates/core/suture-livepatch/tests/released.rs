//! The patch records and deltas that released versions have written are read.

use suture_delta::format;
use suture_delta::jvm::Fact;
use suture_livepatch::image::{ImageState, PatchImage, decode};
use suture_livepatch::memory::{Memory, MemoryError};

const OF_VERSION_0_1: &[u8] = include_bytes!("../../../../fixtures/released/patch-record");
const WITH_STARTUP_CODE: &[u8] = include_bytes!("../../../../fixtures/released/patch-record-startup");

struct Image {
    base: u64,
    bytes: Vec<u8>,
}

impl Memory for Image {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        let unreadable = MemoryError { address, len: into.len() as u64 };
        let start = address.checked_sub(self.base).ok_or(unreadable)? as usize;
        let bytes = self.bytes.get(start..start + into.len()).ok_or(unreadable)?;
        into.copy_from_slice(bytes);
        Ok(())
    }
}

/// Reads an image that was captured at `base`. The fixtures omit trailing zeros.
fn read(record: &[u8], base: u64) -> PatchImage {
    let mut bytes = record.to_vec();
    bytes.resize(4096, 0);
    decode(&Image { base, bytes }, base, &mut (1 << 20)).unwrap()
}

#[test]
fn a_stored_record_names_the_code_that_has_already_run() {
    let image = read(WITH_STARTUP_CODE, 0x5638_d6b2_5000);
    let [code] = &image.record.already_run[..] else { panic!("{image:?}") };
    assert_eq!((code.function.as_str(), code.why.as_str()), ("set_up", "runs only at startup"));
    assert!(image.head.switch);
}

#[test]
fn a_patch_of_the_released_version_is_known() {
    let image = read(OF_VERSION_0_1, 0x558b_d479_b000);
    assert_eq!(
        (image.head.state, image.head.switch, image.head.by.as_str()),
        (ImageState::Applied, true, "root")
    );
    assert_eq!(image.record.name, "greet");
    let sites: Vec<&str> = image.record.sites.iter().map(|site| site.name.as_str()).collect();
    assert_eq!(sites, ["greet"]);
}

#[test]
fn a_stored_delta_of_a_jar_keeps_its_conditions() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/jar-conditions.delta")).unwrap();
    let [condition] = &delta.meta.kind.classes().unwrap().conditions[..] else { panic!("{:?}", delta.meta) };
    assert_eq!((delta.meta.schema, condition.refuses), (13, false));
    assert_eq!((condition.function.as_str(), condition.why.as_str()), ("Gate.<init>", "sets up Gate.limit"));
    assert_eq!(condition.facts, [Fact::Initialised("Gate".to_owned()), Fact::Objects("Gate".to_owned())]);
}

#[test]
fn a_stored_delta_of_a_jar_keeps_the_classes_that_are_fixed_on_load() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/jar-on-load.delta")).unwrap();
    assert_eq!(delta.meta.schema, 14);
    assert!(delta.meta.kind.classes().unwrap().on_load().eq(["Mode"]), "{:?}", delta.meta);
}

#[test]
fn a_stored_delta_keeps_the_code_of_its_loops() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/loop.delta")).unwrap();
    let [found] = &delta.meta.report.in_loops[..] else { panic!("{:?}", delta.meta) };
    assert_eq!((delta.meta.schema, found.function.as_str()), (15, "rights"));
    assert!(
        !found.loops.is_empty() && found.loops.iter().all(|code| delta.meta.old.image.contains(code.start))
    );
}

#[test]
fn a_stored_delta_keeps_the_variable_of_its_cache() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/cache.delta")).unwrap();
    let [found] = &delta.meta.report.already_run[..] else { panic!("{:?}", delta.meta) };
    let [holder] = &found.holders[..] else { panic!("{found:?}") };
    assert_eq!((delta.meta.schema, holder.range.end - holder.range.start), (16, 16));
}

#[test]
fn a_stored_delta_still_names_its_library_without_a_build_id() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/no-build-id.delta")).unwrap();
    let library = suture_elf::notes::identity(include_bytes!("../../../../fixtures/released/no-build-id.so"));
    assert_eq!(library.unwrap().build_id, Some(delta.meta.old.build_id));
}

#[test]
fn a_stored_delta_of_go_keeps_the_description_of_templates() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/go-templates.delta")).unwrap();
    let [holder] = &delta.meta.report.already_run[0].holders[..] else { panic!("{:?}", delta.meta) };
    let objects = holder.objects.unwrap();
    assert_eq!((delta.meta.schema, holder.code.len()), (17, 32));
    assert_eq!([objects.size, objects.own, objects.inner, objects.flag], [88, 24, 8, 16]);
}

#[test]
fn a_stored_delta_of_go_keeps_the_packages_that_plugins_may_copy() {
    let delta = format::read(include_bytes!("../../../../fixtures/released/go-plugins.delta")).unwrap();
    let plugins = delta.meta.kind.go().unwrap().plugins.as_ref().unwrap();
    assert_eq!((delta.meta.schema, plugins.hashes), (13, 448));
    assert!(plugins.packages.iter().eq(["example.org/own/rule"]), "{plugins:?}");
}
