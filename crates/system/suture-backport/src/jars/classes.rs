//! Finds the classes that have a vulnerability: those that its fix changes, whether or not that can be ported.

use std::collections::BTreeSet;
use std::path::Path;

use suture_advisory::incoming::words::is_class_name;
use suture_advisory::recipe::is_inner_path;
use suture_builder::changes::Changes;
use suture_builder::maven::sources::Sources;
use suture_classes::graft::changed_sources;
use suture_classes::jar::Jar;

use super::reference::Reference;

/// Top-level classes, such as `org/example/Gate`.
type Names = BTreeSet<String>;

/// Those of the fix's own `changes`, or else of its release, or else of all releases since the running one.
/// There are none if the fix may be outside the classes. `words` are those of its advisory.
pub(super) fn of_fix(
    changes: &Changes,
    words: &BTreeSet<String>,
    reference: &Reference,
    sources: &Sources,
) -> Names {
    let since = |version| of_releases([version, Some(&reference.release)], reference, sources);
    let of_release = || since(Some(reference.before.as_ref()?));
    let narrowed = |changed| near(&named(words, reference), changed);
    of_changes(changes, reference)
        .or_else(|| of_release().or_else(|| since(None)).map(narrowed))
        .unwrap_or_default()
}

/// An exception is only the symptom.
fn is_subject(word: &str) -> bool {
    is_class_name(word) && !["Exception", "Error"].iter().any(|end| word.ends_with(end))
}

/// The classes of the running version that an advisory names.
pub(super) fn named<'r>(words: &BTreeSet<String>, reference: &'r Reference) -> BTreeSet<&'r str> {
    reference.running.classes_called(&|name| words.contains(name) && is_subject(name))
}

/// The other classes that it names, such as those of the JDK. Many of them are an example rather than its subject.
pub(super) fn foreign<'w>(words: &'w BTreeSet<String>, reference: &Reference) -> Vec<&'w str> {
    const NAMES_MAX: usize = 3;
    let all: Vec<_> = words.iter().map(String::as_str).filter(|word| is_subject(word)).collect();
    let is_foreign = |word: &&str| reference.running.classes_called(&|name| name == *word).is_empty();
    if all.len() > NAMES_MAX { Vec::new() } else { all.into_iter().filter(is_foreign).collect() }
}

/// If the releases change a class that the advisory names, only their changes in the packages of the `named` ones count.
fn near(named: &BTreeSet<&str>, mut changed: Names) -> Names {
    let package = |class: &str| class.rsplit_once('/').unwrap_or_default().0.to_owned();
    if named.iter().any(|class| changed.contains(*class)) {
        changed.retain(|class| named.iter().any(|own| package(own) == package(class)));
        changed.extend(named.iter().map(|class| (*class).to_owned()));
    }
    changed
}

/// Messages have no effect without the code that reads them.
fn is_message(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.ends_with(".properties") && ["strings", "messages"].iter().any(|word| name.contains(word))
}

/// The path of a Java file in its jar.
pub(super) fn inner_path(file: &Path, content: &[u8]) -> Option<String> {
    let (name, text) = (file.file_name()?.to_str()?, String::from_utf8_lossy(content));
    let package = text.lines().find_map(|line| line.trim().strip_prefix("package ")?.split_once(';'));
    let directory = package.map_or_default(|(name, _)| name.trim().replace('.', "/") + "/");
    name.strip_suffix(".java").map(|_| directory + name)
}

/// The classes of a file. If the running version lacks it, its code may have been in any class of that package which has changed since.
fn of_file(file: &str, Reference { running, fixed, .. }: &Reference) -> Names {
    let mut files = BTreeSet::from([file]);
    if running.classes_of(file).is_empty() {
        files.extend(running.changed(fixed).iter().map(|id| running.file(id)));
        files.retain(|other| Path::new(other).parent() == Path::new(file).parent());
    }
    files.into_iter().flat_map(|file| running.classes_of(file)).map(str::to_owned).collect()
}

/// A class of a sibling jar counts too.
fn of_changes(changes: &Changes, reference: &Reference) -> Option<Names> {
    let mut all = Names::new();
    for (file, [old, _]) in changes.iter().filter(|(file, _)| !is_message(file)) {
        let Some(old) = old else { continue };
        let file = inner_path(file, old)?;
        if reference.running.has_other_constant(&file, &reference.fixed) {
            return None;
        }
        all.extend(of_file(&file, reference).into_iter().chain([file.trim_end_matches(".java").to_owned()]));
    }
    (!all.is_empty()).then_some(all)
}

/// `None` among the versions is the running one.
fn of_releases(versions: [Option<&String>; 2], reference: &Reference, sources: &Sources) -> Option<Names> {
    let [old, new] = versions.map(|version| sources.jar(version.map(String::as_str)).ok());
    let (old, new) = (old?, new?);
    let [old, new] = [&old, &new].map(|jar| Jar::open(jar.as_slice(), jar.len() as u64).ok());
    let (old, new, mut all) = (old?, new?, Names::new());
    let is_idle = |file: &str| {
        is_message(file.as_ref())
            || is_inner_path(file) && reference.is_stamp(file, sources.running.version())
    };
    for file in changed_sources([&old, &new]).into_iter().filter(|file| !is_idle(file)) {
        let is_new = old.summary(&format!("{}.class", file.strip_suffix(".java")?)).is_none();
        if !is_new || !reference.running.classes_of(&file).is_empty() {
            all.extend(of_file(&file, reference));
        }
    }
    (!all.is_empty()).then_some(all)
}
