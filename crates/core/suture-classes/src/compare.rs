//! Compares two jars from start to end.

use std::collections::BTreeSet;
use std::rc::Rc;

use sha2::{Digest as _, Sha256};
use suture_change::{Comparison, DataAction, Options};
use suture_classfile::access::STATIC;
use suture_classfile::{Class, encoded, shown};
use suture_delta::RefusalCode::{NoDifference, UnreadableCode, UnrelatedBuilds};
use suture_delta::Report;
use suture_delta::jvm::Fact;
use suture_delta::model::{BuildKind, BuildRef, Range};
use suture_delta::report::Verdict;
use suture_text::page::listed;

use crate::caches::Hook;
use crate::contents::{self, Contents};
use crate::findings::{Findings, RESTART};
use crate::jar::{Jar, JarError, is_class, on_class_path};
use crate::lower::{Lowered, Plan};
use crate::moved_steps::Copied;
use crate::on_load::{self, Deferred, OnLoad};
use crate::renaming::Renaming;
use crate::versions::{Classes, Library, Versions};
use crate::{
    coroutines, emit, enums, fields, forwarding, imports, linkage, lower, moved_steps, names, numbered,
    removed, report, resources, selection, shapes, siblings, stacking, state,
};

/// What is compared.
#[derive(Clone, Copy)]
pub struct Input<'i> {
    /// The jar that runs, and the one with the fix.
    pub jars: [&'i [u8]; 2],

    /// Gives the file of a class outside the jars, by a name such as `java/util/List`.
    pub library: Library<'i>,

    /// The same, from the new versions of the jars that `library` has.
    pub new_library: Library<'i>,
}

/// Compares two jars. An error comes with the index of its jar.
pub fn compare(input: Input<'_>, options: &Options) -> Result<Comparison, (usize, JarError)> {
    /// A deferred class may need others, such as its subclasses.
    const ROUNDS_MAX: usize = 3;
    let mut deferred = Deferred::new();
    let (mut last, classes) = compare_without(input, options, &deferred)?;
    for _ in 0..ROUNDS_MAX {
        if options.on_load && on_load::defer(&mut deferred, &last.report.refusals, &classes) {
            last = compare_without(input, options, &deferred)?.0;
        }
    }
    Ok(last)
}

/// Also returns the names of the old classes.
fn compare_without(
    input: Input<'_>,
    options: &Options,
    deferred: &Deferred,
) -> Result<(Comparison, BTreeSet<String>), (usize, JarError)> {
    let open = |side: usize| {
        let jar = Jar::open(input.jars[side], input.jars[side].len() as u64)?;
        classes(&jar).map(|classes| (jar, classes))
    };
    let ((old_jar, mut old), (new_jar, new)) =
        (open(0).map_err(|error| (0, error))?, open(1).map_err(|error| (1, error))?);
    let mut findings = Findings::new(options);
    if !old.keys().any(|name| new.contains_key(name)) {
        findings.refuse(
            UnrelatedBuilds,
            None,
            "",
            "the two jars have no class in common",
            "compare two versions of one jar",
        );
        return Ok((refused(Report::default(), findings), BTreeSet::new()));
    }
    adopt_siblings(&new_jar, &mut old, &new, deferred, &mut findings).map_err(|error| (1, error))?;
    let mut new = chosen(&old, new, &mut findings);
    let names = old.keys().cloned().collect();
    let on_load = OnLoad::take(deferred, &mut old, &new, &mut findings);
    enums::keep_constants(&old, &mut new, &mut findings);
    let builds = [(&old_jar, &options.names.0), (&new_jar, &options.names.1)].map(|(jar, name)| BuildRef {
        build_id: jar.build_id(),
        name: name.clone(),
        kind: BuildKind::Jar,
        image: Range { start: 0, end: 0 },
        build_id_address: 0,
    });
    // Companions of different patches must not share a name.
    let identity = format!(
        "{} {} {:?}",
        builds[0].build_id,
        builds[1].build_id,
        (BTreeSet::from_iter(&options.only), &options.ignored_symbols, &options.data, &options.values)
    );
    let suffix = format!("{}{}", names::SUFFIX_START, hex::encode(&Sha256::digest(identity)[..4]));
    let unwritable = |error: suture_classfile::Error| (1, JarError::Archive(error.to_string()));
    let nested = nested(&old_jar);
    let library = |name: &str| {
        nested
            .iter()
            .find_map(|jar| jar.read(&format!("{name}.class")).ok())
            .or_else(|| (input.library)(name))
    };
    let mut foreign = imports::copy([&mut old, &mut new], [&library, input.new_library], &mut findings);
    let (renaming, copied) = renaming(&old, &new, &suffix, &mut findings);
    let versions = Versions::new(old, renaming.apply(&new).map_err(unwritable)?, &library);
    let releases = [&old_jar, &new_jar].map(|jar| jar.maven_record()?.remove("version"));
    let mut initialisers =
        shapes::check(&versions, releases[0].as_deref().zip(releases[1].as_deref()), &mut findings);
    initialisers.extend(on_load.names().cloned());
    let mut plan = Plan {
        versions: &versions,
        options,
        suffix: &suffix,
        gained: versions.gained(),
        forwarded: forwarding::forwarded(&versions, &mut findings),
        copied,
        initialisers,
        starts: fields::starts(&versions, &mut findings),
        messages: resources::carry([&old_jar, &new_jar], &versions, &mut findings),
        hooks: Hook::all(&versions),
    };
    forwarding::admit_foreign(&plan.forwarded, &mut foreign, &mut findings);
    coroutines::check(&versions, &mut findings);
    removed::check(&versions, &mut findings);
    linkage::check([&old_jar, &new_jar], &versions, &mut findings);
    let results = state::check(&versions, &plan.starts, &mut plan.hooks, &mut findings);
    Hook::keep_needed(&mut plan.hooks, &mut findings);
    let mut lowered = lower::lower(&plan, &mut findings);
    on_load.complete(&versions, &mut lowered).map_err(unwritable)?;
    stacking::cover_bases(&versions, &builds[0], &mut lowered, &mut findings);
    let mut report = report::describe(&versions, &lowered, &mut findings);
    add_waiting_hosts(&versions, &mut lowered, &findings);
    check_hosts(&old_jar, &foreign, (&versions, &lowered), &mut findings);
    findings.refuse_certain_conditions();
    if lowered.changed.is_empty() && findings.refusals.is_empty() {
        findings.refuse(
            NoDifference,
            None,
            "",
            "no method of the old jar does something else in the new one",
            "check that the new jar has the fix",
        );
    }
    if !findings.refusals.is_empty() {
        return Ok((refused(report, findings), names));
    }
    report.verdict = Verdict::Hot;
    report.reasons = vec!["each changed class keeps its members, and gets new bodies".to_owned()];
    let conditions = findings.take_conditions();
    report::describe_conditions(&conditions, &mut report, &mut findings);
    report.notes = findings.notes.into_iter().collect();
    let mut delta = emit::delta((&versions, &on_load), lowered, conditions, builds, report.clone(), options)
        .map_err(unwritable)?;
    let lists = [(contents::SECTION, Contents::of_jar(&old_jar).write()), (state::SECTION, results)];
    for (name, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
        emit::store(&mut delta.sections, &mut delta.symbols, name.to_owned(), list);
    }
    Ok((Comparison { report, delta: Some(delta) }, names))
}

/// Adds the old classes of the sibling jars. The added code of a patch is defined in one loader, which must have all its hosts.
fn adopt_siblings(
    new_jar: &Jar<&[u8]>,
    old: &mut Classes,
    new: &Classes,
    deferred: &Deferred,
    findings: &mut Findings<'_>,
) -> Result<(), JarError> {
    for content in siblings::old(new_jar)? {
        let mut all = classes(&Jar::open(content.as_slice(), content.len() as u64)?)?;
        all.retain(|name, _| !old.contains_key(name));
        // The check would load the old form of a deferred class.
        let changed = all.values().filter(|class| {
            new.get(&class.name).is_some_and(|new| new.methods != class.methods)
                && !deferred.keys().any(|own| names::outermost(own) == names::outermost(&class.name))
        });
        for Class { name, .. } in changed.map(|class| &**class) {
            let why = "is in a sibling jar, which has another class loader";
            findings.refuse_if(vec![Fact::OtherLoader(shown(name))], &names::class(name), why);
        }
        old.append(&mut all);
    }
    Ok(())
}

/// A JVM stops new calls only in the methods of hosts, so a class whose calls a switch waits for becomes one.
fn add_waiting_hosts(versions: &Versions<'_>, lowered: &mut Lowered, findings: &Findings<'_>) {
    for (_, facts, _) in findings.conditions.keys() {
        if let [Fact::Running(class, _)] = &facts[..]
            && let Some(class) = versions.old.get(&encoded(class))
            && let Ok(bytes) = class.file.clone().write()
        {
            lowered.hosts.entry(class.name.clone()).or_insert(bytes);
        }
    }
}

/// Refuses the hosts of which a JVM may have loaded another file. `foreign` has the classes of other jars.
fn check_hosts(
    jar: &Jar<&[u8]>,
    foreign: &BTreeSet<String>,
    (versions, lowered): (&Versions<'_>, &Lowered),
    findings: &mut Findings<'_>,
) {
    for name in lowered.hosts.keys() {
        let path = format!("/{}.class", shown(name));
        let message = if foreign.contains(name) {
            "it is in another jar, and would have to change"
        } else if jar.names().any(|own| own.starts_with("META-INF/versions/") && own.ends_with(&path)) {
            "the jar has other versions of it for newer JVMs"
        } else {
            continue;
        };
        findings.refuse(UnreadableCode, Some(&versions.old[name]), &names::class(name), message, RESTART);
    }
}

/// The libraries of an application's own classes.
fn nested(jar: &Jar<&[u8]>) -> Vec<Jar<Vec<u8>>> {
    let names =
        jar.names().filter(|name| name.starts_with("BOOT-INF/lib/") || name.starts_with("WEB-INF/lib/"));
    names.filter_map(|name| Jar::open(jar.read(name).ok()?, jar.summary(name)?.0).ok()).collect()
}

/// The new classes, or with `--class` those of the fix among the old ones.
fn chosen(old: &Classes, mut new: Classes, findings: &mut Findings<'_>) -> Classes {
    let options = findings.options;
    for name in options.only.iter().filter(|name| !new.keys().any(|class| selection::is_named(class, name))) {
        findings.refuse(
            UnrelatedBuilds,
            None,
            name,
            "the new jar has no such class or package",
            "give --class a name such as org.example.Gate",
        );
    }
    if !options.only.is_empty() {
        let (mixed, needed) = selection::select(old, &new, &options.only);
        let left = selection::neighbours(old, &new, &mixed);
        findings.notes.extend((!left.is_empty()).then(|| {
            format!(
                "these call the changed code or are called by it, have changed too, and are left out: {}",
                listed(&left, 12)
            )
        }));
        new = mixed;
        findings.notes.extend(
            needed.iter().map(|name| format!("{name} comes along, because the chosen classes need it")),
        );
    }
    new
}

fn renaming<'s>(
    old: &Classes,
    new: &Classes,
    suffix: &'s str,
    findings: &mut Findings<'_>,
) -> (Renaming<'s>, Copied) {
    let mut renaming = Renaming::new(suffix);
    numbered::renumber(old, new, &mut renaming);
    renaming.restyled_methods(old, new);
    let copied = moved_steps::separate(old, new, &mut renaming, findings);
    for (given, action) in &findings.options.data {
        let fields = new.values().flat_map(|class| class.fields.iter().map(move |own| (&class.name, own)));
        let mut meant = fields
            .filter(|(class, own)| own.access & STATIC != 0 && names::is_member(given, class, &own.name));
        let (Some((class, field)), None) = (meant.next(), meant.next()) else {
            let message = "the new jar has no such static field, or several";
            findings.refuse(
                UnrelatedBuilds,
                None,
                given,
                message,
                "give --data a name such as org.example.Gate.LIMITS",
            );
            continue;
        };
        let what = if *action == DataAction::Overwrite {
            renaming.static_field(new, [class, &field.name, &field.descriptor]);
            "is reinitialised for the code of this jar; reflection, other jars and copies of it keep the old value"
        } else {
            "keeps its live value"
        };
        findings.notes.insert(format!("{} {what}", names::member(class, &field.name)));
    }
    (renaming, copied)
}

fn refused(report: Report, findings: Findings<'_>) -> Comparison {
    let reasons = findings.refusals.iter().map(|refusal| refusal.message.clone()).collect();
    Comparison {
        report: Report {
            reasons,
            refusals: findings.refusals,
            notes: findings.notes.into_iter().collect(),
            ..report
        },
        delta: None,
    }
}

fn classes(jar: &Jar<&[u8]>) -> Result<Classes, JarError> {
    let read = |path: &str| {
        let damaged = |why: String| JarError::Entry { name: path.to_owned(), why };
        let class = Class::read(&jar.read(path)?).map_err(|error| damaged(error.to_string()))?;
        if on_class_path(path) != path
            && jar.summary(on_class_path(path)).is_some_and(|other| Some(other) != jar.summary(path))
        {
            Err(damaged("the jar has a second class of that name".to_owned()))
        } else if shown(&class.name) + ".class" == on_class_path(path) {
            Ok((class.name.clone(), Rc::new(class)))
        } else {
            Err(damaged("it has a class of another name".to_owned()))
        }
    };
    jar.names().filter(|path| is_class(path)).map(read).collect()
}
