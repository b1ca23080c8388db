//! Follows the changed results of a jar into the other jars of a process, which the comparison has not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use suture_change::Options;
use suture_classfile::access::{PRIVATE, PROTECTED, PUBLIC, STATIC};
use suture_classfile::{Class, has_text, shown};
use suture_delta::Delta;
use suture_delta::jvm::{Condition, Fact};

use super::effects::{Analysis, Cause};
use super::program::{Id, Program, Side, id};
use super::results::{self, Search};
use crate::contents::Contents;
use crate::findings::Findings;
use crate::names;
use crate::versions::{Classes, Versions};

/// The name of the section. Releases that don't know it ignore it.
pub(crate) const SECTION: &str = "old/results";
/// Ends each word of the section. No name in a class file has it.
const END: char = '\0';

/// The section with the methods whose changed results other jars can get.
///
/// Each has seven words: a class by which it can be called, its name and descriptor, the same of the changed method, and their distance.
pub(super) fn section(analysis: &Analysis<'_, '_>, search: &Search<'_>, findings: &Findings<'_>) -> Vec<u8> {
    String::from_iter(entries(analysis, search, findings, false)).into_bytes()
}

fn entry(method: Id<'_>, cause: Id<'_>, depth: &str) -> String {
    [&method[..], &cause, &[depth, ""]].concat().join(&END.to_string())
}

/// If the analysis has seen only a part of its jar, the rest of a package can call a method too.
fn entries(
    analysis: &Analysis<'_, '_>,
    search: &Search<'_>,
    findings: &Findings<'_>,
    is_part: bool,
) -> BTreeSet<String> {
    let (program, mut all) = (analysis.program, BTreeSet::new());
    for (method @ [class, name, descriptor], depth) in search.exported.iter().map(|(id, depth)| (*id, depth))
    {
        let Some(access) = program.method(Side::Old, method).map(|method| method.access) else { continue };
        let causes = analysis.changed.get(name).and_then(|named| named.get(&method)).map(|own| &own.causes);
        let is_above = |other: &Class| {
            access & (STATIC | PRIVATE) == 0
                && other.method(name, descriptor).is_some()
                && program.extends(class, &other.name)
        };
        let inherits = |other: &Class| {
            program.extends(&other.name, class)
                && program.resolve(Side::New, [&other.name, name, descriptor]) == Some(method)
        };
        let is_visible = access & (PUBLIC | PROTECTED) != 0 || is_part && access & PRIVATE == 0;
        let owners = program
            .versions
            .old
            .values()
            .filter(|other| is_visible && (is_part || other.file.access & PUBLIC != 0));
        let owners = owners.filter(|other| inherits(other) || is_above(other)).map(|owner| &owner.name);
        let unread = program.versions.old[class]
            .supertypes()
            .filter(|above| is_part && access & (STATIC | PRIVATE) == 0 && !above.starts_with("java/"));
        for owner in owners.chain(unread) {
            for Cause { method: cause, .. } in causes.into_iter().flatten() {
                if !findings.options.ignored_symbols.contains(&names::member(cause[0], cause[1])) {
                    all.insert(entry([owner, name, descriptor], *cause, &depth.to_string()));
                }
            }
        }
    }
    all
}

/// The methods whose results a delta changes.
pub struct ChangedResults<'d> {
    /// Each with its cause, and their distance.
    methods: Vec<(Id<'d>, Id<'d>, usize)>,
    own: Contents,
    /// The names of the classes, and those of the methods, as in class files.
    texts: [BTreeSet<Vec<u8>>; 2],
}

impl<'d> ChangedResults<'d> {
    /// The entries of a delta. They are empty if it lists no results.
    pub fn entries(delta: &Delta) -> &str {
        delta.content_named(SECTION).and_then(|text| str::from_utf8(text).ok()).unwrap_or_default()
    }

    /// An entry without its distance.
    pub fn subject(entry: &str) -> &str {
        entry.trim_end_matches(END).rsplit_once(END).unwrap_or_default().0
    }

    /// Reads the entries of a delta, or those that [`Self::follow`] has found for it.
    pub fn of(delta: &Delta, entries: &'d str) -> Self {
        let words: Vec<_> = entries.split_terminator(END).collect();
        let method = |&[owner, name, descriptor, class, cause, signature, depth]: &[&'d str; 7]| {
            (
                [owner, name, descriptor],
                [class, cause, signature],
                depth.parse::<u8>().unwrap_or(u8::MAX).into(),
            )
        };
        let methods: Vec<(Id<'d>, Id<'d>, usize)> = words.as_chunks().0.iter().map(method).collect();
        let bytes = |text: &str| text.chars().map(|byte| byte as u8).collect();
        let texts = [0, 1].map(|part| methods.iter().map(|(method, ..)| bytes(method[part])).collect());
        Self { methods, own: Contents::of(delta), texts }
    }

    /// Whether a class is not of the delta's own jar.
    pub fn is_foreign(&self, class: &str) -> bool {
        !self.own.has(class)
    }

    /// The conditions under which these class files have stored such a result, and an entry for each of their methods that passes one on.
    pub fn follow(&self, files: impl Iterator<Item = Vec<u8>>) -> (Vec<Condition>, BTreeSet<String>) {
        let files = files.filter(|file| self.texts.iter().all(|texts| has_text(file, texts)));
        let classes = files.filter_map(|file| Class::read(&file).ok());
        let classes = classes.filter(|class| self.is_foreign(&shown(&class.name)));
        let classes: Classes = classes.map(|class| (class.name.clone(), Rc::new(class))).collect();
        let (versions, options) = (Versions::new(classes.clone(), classes, &|_| None), Options::default());
        let program = Program::of(&versions);
        let (mut analysis, mut depths) = (Analysis::new(&program), BTreeMap::new());
        for &(method, cause, depth) in &self.methods {
            let effects = analysis.changed.entry(method[1]).or_default().entry(method).or_default();
            effects.changes_result = true;
            effects.causes.insert(Cause { method: cause, constructed: None, product: None });
            depths.insert(method, depth + 1);
        }
        let mut callers = BTreeMap::new();
        for class in versions.new.values() {
            for method in &class.methods {
                let used = method.code.iter().flat_map(names::uses);
                let called =
                    used.filter_map(|(_, used)| depths.get(&[&*used.owner, &used.name, &used.descriptor]));
                callers.extend(called.min().map(|depth| (id(class, method), *depth)));
            }
        }
        let (search, mut findings) = (results::follow(&mut analysis, callers), Findings::new(&options));
        for [class, name, _] in &search.placing {
            let why = "would give another result, so live sets and maps would no longer find their elements";
            findings.refuse_if(vec![Fact::Objects(shown(class))], &names::member(class, name), why);
        }
        results::describe(&program, &search, &mut [], &mut findings);
        (findings.take_conditions(), entries(&analysis, &search, &findings, true))
    }
}
