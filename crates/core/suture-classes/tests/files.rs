//! The readers of classes and jars, on the JDK's own classes and on damaged ones.

use suture_classes::jar::Jar;
use suture_classfile::{Class, ClassFile, Likeness, Loaded, LoadedMethod};
use suture_test_support::jdk_module;

fn classes(name: &str) -> Vec<Vec<u8>> {
    let module = jdk_module(name);
    let jar = Jar::open(&module[..], module.len() as u64).unwrap();
    jar.names()
        .filter(|name| name.strip_suffix(".class").is_some())
        .map(|name| jar.read(name).unwrap())
        .collect()
}

/// The class with each method encoded anew.
fn encoded_again(class: &Class) -> Result<Vec<u8>, suture_classfile::Error> {
    let mut file = class.file.clone();
    for (entry, method) in file.methods.iter_mut().zip(&class.methods) {
        method.code.iter().try_for_each(|code| entry.set_code(&mut file.pool, code))?;
    }
    file.write()
}

#[test]
fn each_class_is_written_back_byte_for_byte_and_keeps_its_code_when_that_is_encoded_again() {
    let all = classes("java.base");
    assert!(all.len() > 5000);
    for bytes in all {
        let class = Class::read(&bytes).unwrap();
        assert!(ClassFile::read(&bytes).unwrap().write().unwrap() == bytes, "{}", class.name);
        let again = Class::read(&encoded_again(&class).unwrap()).unwrap();
        let frames = |class: &Class| {
            class.methods.iter().flat_map(|own| &own.code).map(|code| code.frames.clone()).collect::<Vec<_>>()
        };
        assert!(again.runs_as(&class) && frames(&again) == frames(&class), "{}", class.name);
    }
}

/// Changes a few bytes, the same ones in each run.
fn damaged(bytes: &[u8], seed: &mut u64) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..3 {
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let at = (*seed >> 33) as usize % bytes.len();
        bytes[at] = (*seed >> 24) as u8;
    }
    bytes
}

/// The agent reads classes inside a JVM, which a panic would end.
#[test]
fn no_damaged_class_or_jar_causes_a_panic() {
    let (mut seed, mut ends) = (1, [0; 2]);
    for bytes in classes("java.logging").iter().cycle().take(30_000) {
        ends[usize::from(
            Class::read(&damaged(bytes, &mut seed)).and_then(|class| encoded_again(&class)).is_ok(),
        )] += 1;
    }
    assert!(ends.iter().all(|count| *count > 1000), "{ends:?}");
    let module = jdk_module("java.transaction.xa");
    let is_whole = |bytes: Vec<u8>| {
        Jar::open(&bytes[..], bytes.len() as u64)
            .is_ok_and(|jar| jar.names().all(|name| jar.read(name).is_ok()))
    };
    assert!((0..5000).filter(|_| !is_whole(damaged(&module, &mut seed))).count() > 1000);
}

/// The methods as a JVM gives them out.
fn loaded_methods(class: &Class) -> Vec<LoadedMethod> {
    let of_method = |(entry, method): (&suture_classfile::Entry, &suture_classfile::Method)| {
        let code = entry.attributes.iter().find(|own| class.file.pool.text(own.name) == Ok("Code"))?;
        let instructions = code.content[8..][..method.code.as_ref()?.stored_bytes].to_vec();
        Some((method.name.clone(), method.descriptor.clone(), instructions))
    };
    class.file.methods.iter().zip(&class.methods).filter_map(of_method).collect()
}

#[test]
fn a_loaded_class_is_like_its_file_and_no_damage_causes_a_panic() {
    let (mut seed, mut others) = (1, 0);
    for bytes in classes("java.logging") {
        let class = Class::read(&bytes).unwrap();
        let likeness = |constants: &[u8], methods| {
            Loaded::read(constants, methods).map(|own| own.likeness(&class, &class))
        };
        assert_eq!(likeness(&bytes[8..], loaded_methods(&class)), Ok(Likeness::Same), "{}", class.name);
        for round in 0..50 {
            let mut methods = loaded_methods(&class);
            if let Some((_, _, code)) = methods.get_mut(round / 2) {
                *code = damaged(code, &mut seed);
            }
            let constants =
                if round % 2 == 0 { bytes[8..].to_vec() } else { damaged(&bytes[8..], &mut seed) };
            others += usize::from(likeness(&constants, methods) != Ok(Likeness::Same));
        }
    }
    assert!(others > 1000, "{others}");
}

/// A jar of these files.
fn jar(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut bytes);
    for (name, content) in files {
        let (mut entry, settings) = archive.new_file(name).start().unwrap();
        let mut writer = settings.wrap(&mut entry);
        std::io::Write::write_all(&mut writer, content).unwrap();
        let (_, description) = writer.finish().unwrap();
        entry.finish(description).unwrap();
    }
    archive.finish().unwrap();
    bytes
}

#[test]
fn no_damaged_class_makes_the_comparison_panic() {
    let named = |bytes: Vec<u8>| (format!("{}.class", Class::read(&bytes).unwrap().name), bytes);
    let files: Vec<_> =
        classes("java.logging").into_iter().map(named).filter(|(name, _)| name.contains("/Level")).collect();
    let (sound, mut seed, mut deltas) = (jar(&files), 1, 0);
    for round in 0..1000 {
        let mut changed = files.clone();
        let content = &mut changed[round % files.len()].1;
        *content = damaged(content, &mut seed);
        let changed = jar(&changed);
        let jars = if round % 3 == 0 { [&changed[..], &sound] } else { [&sound[..], &changed] };
        let compared = suture_classes::compare(
            suture_classes::Input { jars, library: &|_| None, new_library: &|_| None },
            &suture_change::Options::default(),
        );
        deltas += usize::from(compared.is_ok_and(|own| own.delta.is_some()));
    }
    assert!(deltas > 10, "{deltas}");
}

#[test]
fn a_jar_that_would_unpack_past_the_limit_is_refused_by_its_directory() {
    let mut bytes = jar(&[("large".to_owned(), Vec::new())]);
    let record = bytes.windows(4).position(|own| own == b"PK\x01\x02").unwrap();
    bytes[record + 24..record + 28].copy_from_slice(&(1_u32 << 31).to_le_bytes());
    assert_eq!(
        Jar::open(&bytes[..], bytes.len() as u64).err(),
        Some(suture_classes::jar::JarError::TooLarge)
    );
}

#[test]
fn a_stored_delta_keeps_its_lists_and_the_facts_about_reverts_loaders_and_reflection() {
    use suture_delta::jvm::Fact;
    let delta =
        suture_delta::format::read(include_bytes!("../../../../fixtures/released/jar-lists.delta")).unwrap();
    let contents = suture_classes::Contents::of(&delta);
    assert_eq!(["lib/Gate", "core/Text"].map(|class| contents.has(class)), [true, false]);
    let results = str::from_utf8(delta.content_named("old/results").unwrap()).unwrap().replace('\0', " ");
    assert!(results.contains("lib/Gate number (I)J lib/Gate number (I)J 0 "), "{results}");
    let facts: Vec<_> =
        delta.meta.kind.classes().unwrap().conditions.iter().flat_map(|own| &own.facts).collect();
    for fact in
        [Fact::Reverting, Fact::Reflected("lib/Gate".to_owned()), Fact::OtherLoader("core/Text".to_owned())]
    {
        assert!(facts.contains(&&fact), "{fact:?} in {facts:?}");
    }
}
