//! The process goes on reading the other files of the old jar. Messages are carried, and other changes refused.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::{Class, Member, encoded};
use suture_delta::RefusalCode::InitialiserChanged;
use suture_text::page::listed;
use suture_text::properties;

use crate::findings::Findings;
use crate::jar::{Jar, is_class, is_description};
use crate::names;
use crate::versions::Versions;

const PROPERTIES: &str = ".properties";
/// Tomcat's messages. Its code builds some keys at run time, and tolerates a missing one.
const LOCAL_STRINGS: &str = "/LocalStrings.properties";
/// The files that say which release a jar is, by the end of their names, and the keys that each release changes.
const STAMPS: [&str; 6] = ["version", "versions", "serverinfo", "build", "build-info", "git"];
const STAMP_KEYS: [&str; 10] = [
    "version",
    "commit",
    "gitsha",
    "revision",
    "built",
    "build",
    "date",
    "timestamp",
    "server.info",
    "server.number",
];
const DOCUMENTS: [&str; 8] =
    ["changelog", "changes", "license", "news", "notice", "overview", "package", "readme"];

/// The messages of resource bundles that a fix adds or changes.
#[derive(Default)]
pub(crate) struct Messages {
    /// The bundle, key and text of each, all separated by `\x01`.
    pub(crate) table: String,
    /// The classes that may look one up.
    pub(crate) readers: BTreeSet<String>,
}

pub(crate) fn is_lookup(used: &Member) -> bool {
    (used.owner.as_str(), used.name.as_str()) == ("java/util/ResourceBundle", "getString")
}

/// Of a release from which the author has chosen classes, only the files count that their new code names.
pub(crate) fn carry(
    [old, new]: [&Jar<&[u8]>; 2],
    versions: &Versions<'_>,
    findings: &mut Findings<'_>,
) -> Messages {
    let is_whole = findings.options.only.is_empty();
    let (mut all_texts, mut new_texts) = (BTreeSet::new(), BTreeSet::new());
    for (class, method) in
        versions.new.values().flat_map(|class| class.methods.iter().map(move |own| (class, own)))
    {
        let before =
            versions.old.get(&class.name).and_then(|old| old.method(&method.name, &method.descriptor));
        all_texts.extend(names::texts(method));
        new_texts.extend(names::texts(method).filter(|_| before != Some(method)));
    }
    let bundles: BTreeSet<_> =
        new.names().filter_map(|path| Some(path.strip_suffix(PROPERTIES)?.replace('/', "."))).collect();
    let (mut messages, mut table, mut left) = (Messages::default(), Vec::new(), Vec::new());
    let paths: BTreeSet<&str> =
        old.names().chain(new.names()).filter(|path| !is_class(path) && !is_description(path)).collect();
    for path in paths.into_iter().filter(|path| old.read(path).ok() != new.read(path).ok()) {
        let is_named = |texts: &BTreeSet<String>| {
            texts.iter().any(|text| text.rsplit('/').next() == path.rsplit('/').next())
        };
        let bundle = path.strip_suffix(PROPERTIES).map(|name| name.replace('/', "."));
        let is_translation = bundle
            .as_ref()
            .is_some_and(|name| name.match_indices('_').any(|(end, _)| bundles.contains(&name[..end])));
        let sides = [old, new].map(|jar| jar.read(path).unwrap_or_default());
        let sides = sides.each_ref().map(Vec::as_slice);
        let [before, mut changed] =
            sides.map(|bytes| if bundle.is_some() { properties::parse(bytes) } else { BTreeMap::new() });
        changed.retain(|key, text| before.get(key) != Some(text) && (is_whole || new_texts.contains(key)));
        let is_idle =
            is_stamp_or_document(path, sides) || changed.is_empty() && path.ends_with(LOCAL_STRINGS);
        if is_translation || is_idle || !is_whole && changed.is_empty() && !is_named(&new_texts) {
            left.push(path.to_owned());
            continue;
        }
        let readers: Vec<_> = versions
            .new
            .values()
            .filter(|class| bundle.as_ref().is_some_and(|own| may_read(class, own, &bundles)))
            .collect();
        let is_carried = !readers.is_empty()
            && !before.is_empty()
            && !is_named(&all_texts)
            && (path.ends_with(LOCAL_STRINGS) || changed.keys().all(|key| all_texts.contains(key)));
        match bundle {
            Some(bundle)
                if is_carried && !changed.is_empty() && !findings.options.ignored_symbols.contains(path) =>
            {
                let keys: Vec<_> = changed.keys().cloned().collect();
                findings
                    .notes
                    .insert(format!("these messages of {path} come with the patch: {}", listed(&keys, 5)));
                table.extend(changed.into_iter().flat_map(|(key, text)| [bundle.clone(), key, text]));
                messages.readers.extend(readers.iter().map(|class| class.name.clone()));
            }
            _ => findings.refuse_or_leave(
                InitialiserChanged,
                None,
                path,
                "the file has changed, and the process reads the old jar",
            ),
        }
    }
    if !left.is_empty() {
        findings
            .notes
            .insert(format!("other files have changed too, and are left as they are: {}", listed(&left, 5)));
    }
    Messages { table: encoded(&table.join("\x01")), ..messages }
}

/// Whether the change of a file can't be a part of a fix. A missing file is empty.
pub fn is_stamp_or_document(path: &str, sides: [&[u8]; 2]) -> bool {
    is_documentation(path)
        || is_same_text(sides)
        || path.ends_with(PROPERTIES) && is_stamp(path, sides.map(properties::parse).each_ref())
}

/// Line ends depend on the machine that made a release.
fn is_same_text(sides: [&[u8]; 2]) -> bool {
    let texts =
        sides.map(|side| str::from_utf8(side).ok().filter(|text| !text.is_empty() && !text.contains('\0')));
    matches!(texts, [Some(old), Some(new)] if old.replace("\r\n", "\n") == new.replace("\r\n", "\n"))
}

fn is_stamp(path: &str, [old, new]: [&BTreeMap<String, String>; 2]) -> bool {
    let name = path.strip_suffix(PROPERTIES).unwrap_or_default().to_ascii_lowercase();
    let mut changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    STAMPS.iter().any(|end| name.strip_suffix(end).is_some_and(|rest| !rest.ends_with(char::is_alphabetic)))
        && changed.all(|key| STAMP_KEYS.iter().any(|word| key.to_ascii_lowercase().contains(word)))
}

/// Notices, Tomcat's translations and descriptions for JMX, and the schemas from which Kafka's build has generated classes.
fn is_documentation(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let (stem, end) = name.split_once('.').unwrap_or((name, "txt"));
    let is_text = ["txt", "md", "html"].contains(&end);
    end != "java"
        && ["NOTICE", "LICENSE", "README", "LocalStrings_", "mbeans-descriptors.xml"]
            .iter()
            .any(|start| name.starts_with(start))
        || is_text && DOCUMENTS.iter().any(|own| stem.eq_ignore_ascii_case(own))
        || path.ends_with("changes/changes.xml")
        || path.starts_with("common/message/") && name.strip_suffix(".json").is_some()
}

/// Whether a class looks messages up, unless it names only other bundles.
fn may_read(class: &Class, bundle: &str, bundles: &BTreeSet<String>) -> bool {
    let named = || class.methods.iter().flat_map(names::texts).filter(|text| bundles.contains(text));
    names::uses_in(class).any(|(_, used)| is_lookup(used))
        && (named().next().is_none() || named().any(|own| own == bundle))
}
