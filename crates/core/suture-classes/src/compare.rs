//! Compares two jars from start to end.

use std::collections::BTreeSet;
use std::rc::Rc;

use sha2::{Digest as _, Sha256};
use suture_classfile::{Class, shown};
use suture_delta::RefusalCode::{
    InitialiserChanged, NoDifference, StackMismatch, UnreadableCode, UnrelatedBuilds,
};
use suture_delta::Report;
use suture_delta::model::{BuildKind, BuildRef, Range};
use suture_delta::report::Verdict;
use suture_diff::{Comparison, Options};

use crate::findings::{Findings, RESTART};
use crate::jar::{Jar, JarError};
use crate::versions::{Classes, Library, Versions};
use crate::{emit, lower, numbered, report, selection, shapes};

/// The files in `META-INF` that describe a jar, by the beginning of their names, and those that sign it, by the end.
const ABOUT_JAR: [&str; 6] = ["MANIFEST.MF", "INDEX.LIST", "maven/", "LICENSE", "NOTICE", "DEPENDENCIES"];
const SIGNATURES: [&str; 4] = [".SF", ".RSA", ".DSA", ".EC"];

/// What is compared.
#[derive(Clone, Copy)]
pub struct Input<'i> {
    /// The jar that runs, and the one with the fix.
    pub jars: [&'i [u8]; 2],

    /// Gives the file of a class outside the jars, by a name such as `java/util/List`.
    pub library: Library<'i>,
}

/// Compares two jars. An error comes with the index of its jar.
pub fn compare(input: Input<'_>, options: &Options) -> Result<Comparison, (usize, JarError)> {
    let open = |side: usize| {
        let jar = Jar::open(input.jars[side], input.jars[side].len() as u64)?;
        classes(&jar).map(|classes| (jar, classes))
    };
    let ((old_jar, old), (new_jar, mut new)) =
        (open(0).map_err(|error| (0, error))?, open(1).map_err(|error| (1, error))?);
    let mut findings = Findings { options, refusals: Vec::new(), notes: BTreeSet::new() };
    if !old.keys().any(|name| new.contains_key(name)) {
        findings.refuse(
            UnrelatedBuilds,
            None,
            "",
            "the two jars have no class in common",
            "compare two versions of one jar",
        );
        return Ok(refused(Report::default(), findings));
    }
    if !options.below.is_empty() {
        findings.refuse(
            StackMismatch,
            None,
            "",
            "a patch of a jar can't be based on another",
            "leave out --base, and apply the delta with --replace",
        );
    }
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
        let needed;
        (new, needed) = selection::select(&old, &new, &options.only);
        findings.notes.extend(
            needed.iter().map(|name| format!("{name} comes along, because the chosen classes need it")),
        );
    }
    let builds = [(&old_jar, &options.names.0), (&new_jar, &options.names.1)].map(|(jar, name)| BuildRef {
        build_id: jar.build_id(),
        name: name.clone(),
        kind: BuildKind::Jar,
        image: Range { start: 0, end: 0 },
        build_id_address: 0,
    });
    resources(&old_jar, &new_jar, options.only.is_empty(), &mut findings);
    // Companions of different patches must not share a name.
    let identity = format!(
        "{} {} {:?} {:?}",
        builds[0].build_id, builds[1].build_id, options.only, options.ignored_symbols
    );
    let suffix = format!("$$s{}", hex::encode(&Sha256::digest(identity)[..4]));
    let unwritable = |error: suture_classfile::Error| (1, JarError::Archive(error.to_string()));
    let new = numbered::renumber(&old, &new, &suffix).map_err(unwritable)?;
    let versions = Versions::new(old, new, input.library);
    shapes::check(&versions, &mut findings);
    let lowered = lower::lower(&versions, &suffix, &mut findings);
    let mut report = report::describe(&versions, &lowered, &mut findings);
    for name in lowered.hosts.keys() {
        let path = format!("/{}.class", shown(name));
        if old_jar.names().any(|own| own.starts_with("META-INF/versions/") && own.ends_with(&path)) {
            findings.refuse(
                UnreadableCode,
                Some(&versions.old[name]),
                &crate::names::class(name),
                "the jar has other versions of it for newer JVMs",
                RESTART,
            );
        }
    }
    if lowered.hosts.is_empty() && findings.refusals.is_empty() {
        findings.refuse(
            NoDifference,
            None,
            "",
            "no method of the old jar does something else in the new one",
            "check that the new jar has the fix",
        );
    }
    if !findings.refusals.is_empty() {
        return Ok(refused(report, findings));
    }
    report.verdict = Verdict::Hot;
    report.reasons = vec!["each changed class keeps its members, and gets new bodies".to_owned()];
    report.notes = findings.notes.into_iter().collect();
    let delta = emit::delta(&versions, lowered, builds, report.clone()).map_err(unwritable)?;
    Ok(Comparison { report, delta: Some(delta) })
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

fn is_class(path: &str) -> bool {
    let is_in_place =
        !["META-INF/", "BOOT-INF/", "WEB-INF/"].iter().any(|directory| path.starts_with(directory));
    path.strip_suffix(".class").is_some_and(|name| !name.ends_with("-info")) && is_in_place
}

fn classes(jar: &Jar<&[u8]>) -> Result<Classes, JarError> {
    let read = |path: &str| {
        let damaged = |why: String| JarError::Entry { name: path.to_owned(), why };
        let class = Class::read(&jar.read(path)?).map_err(|error| damaged(error.to_string()))?;
        if shown(&class.name) + ".class" == path {
            Ok((class.name.clone(), Rc::new(class)))
        } else {
            Err(damaged("it has a class of another name".to_owned()))
        }
    };
    jar.names().filter(|path| is_class(path)).map(read).collect()
}

/// The process goes on reading the old jar's other files.
fn resources(old: &Jar<&[u8]>, new: &Jar<&[u8]>, is_whole: bool, findings: &mut Findings<'_>) {
    let is_description = |path: &str| {
        let is_about_jar = path.strip_prefix("META-INF/").is_some_and(|name| {
            ABOUT_JAR.iter().any(|start| name.starts_with(start))
                || SIGNATURES.iter().any(|end| name.ends_with(end))
        });
        is_about_jar || path.ends_with("-info.class")
    };
    let paths: BTreeSet<&str> =
        old.names().chain(new.names()).filter(|path| !is_class(path) && !is_description(path)).collect();
    for path in paths.into_iter().filter(|path| old.read(path).ok() != new.read(path).ok()) {
        if is_whole {
            findings.refuse_or_leave(
                InitialiserChanged,
                None,
                path,
                "the file has changed, and the process reads the old jar",
            );
        } else {
            findings.notes.insert(format!("{path} has changed too, and is left as it is"));
        }
    }
}
