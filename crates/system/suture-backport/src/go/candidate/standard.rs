//! Candidates that take single declarations from the point releases of Go.
//!
//! Go maintains two lines, so an older program gets its fixes from later ones. Point releases also repair the regressions
//! of earlier fixes, and later fixes build on those repairs. Each declaration is therefore taken as the last release has it.

use std::collections::BTreeSet;
use std::fs;

use semver::Version;
use suture_advisory::incoming::FixLocation;

use super::super::merge::declarations::with_imports;
use super::super::outline::{Declaration, Outline, connected, is_exported, reached, select};
use super::super::trees::{ModulePath, Trees, Versions};
use super::{Candidate, Compared, FileChange, Method};
use suture_builder::BuildError;
use suture_builder::go::files::{go_files, is_go};
use suture_builder::go::modules::{STANDARD, number};

/// The point releases of one line of Go that have the fixes of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Span {
    /// The release before the first of them.
    from: Version,
    pub(super) to: Version,
}

impl Span {
    /// The span in the line of a fix. It ends before a release whose change of the same package a recipe has rewritten.
    pub(super) fn of(fix: &FixLocation, all: &[(String, FixLocation)]) -> Option<Self> {
        let own = number(STANDARD, &fix.version).ok()?;
        let before =
            |version: &Version| Version::new(version.major, version.minor, version.patch.saturating_sub(1));
        let standard = all.iter().filter(|(module, _)| module == "stdlib").map(|(_, other)| other);
        let in_line = standard
            .filter_map(|other| Some((other, number(STANDARD, &other.version).ok()?)))
            .filter(|(_, version)| version.minor == own.minor);
        let is_rewritten = |(other, version): &(&FixLocation, Version)| {
            *version > own
                && !other.packages.is_disjoint(&fix.packages)
                && other.recipe.as_ref().is_some_and(|recipe| !recipe.edits.is_empty())
        };
        let limit = in_line.clone().filter(is_rewritten).map(|(_, version)| before(&version)).min();
        let versions = in_line.map(|(_, version)| version);
        Some(Self { from: before(&versions.clone().min()?), to: limit.or(versions.max())? })
    }
}

/// The candidates with all declarations that the fixing release changes, and with those of the advisory alone.
/// Each comes with later repairs, and then without.
pub(super) fn ports(
    trees: &mut Trees<'_>,
    compared: &mut Compared,
    fix: &FixLocation,
    span: &Span,
) -> Result<[Vec<Candidate>; 2], BuildError> {
    let running = number(STANDARD, &trees.running(STANDARD)?)?;
    let Some(release) = fix.release.as_ref().map(|release| number(STANDARD, release)).transpose()? else {
        return Ok(Default::default());
    };
    let Some(before) = release.patch.checked_sub(1).map(|patch| Version { patch, ..release.clone() }) else {
        return Ok(Default::default());
    };
    let is_of_later_line = release.minor != running.minor;
    let from = if is_of_later_line { span.from.clone().min(before.clone()) } else { running };
    let mut whole = Candidate::between(trees, compared, STANDARD, Some(&before), &release, &fix.packages)?;
    let narrow = narrowed(&whole, fix);
    if !whole.has_fix(fix) {
        if release.minor != from.minor || !is_called(&whole, fix) {
            return Ok(Default::default());
        }
        // Nothing shows which change is the fix, so those of earlier releases are taken too.
        whole = Candidate::between(trees, compared, STANDARD, Some(&from), &release, &fix.packages)?;
    }
    let mut single: Vec<_> = [whole].into_iter().chain(narrow).collect();
    let mut repaired = Vec::new();
    if release.minor == span.to.minor {
        let all = Candidate::between(trees, compared, STANDARD, Some(&from), &span.to, &fix.packages)?;
        repaired.extend(single.iter().map(|port| with_repairs(port, &all)));
    }
    let root = trees.tree(STANDARD, &Versions::new())?;
    let running = |file: &FileChange| -> Vec<_> {
        go_files(&root.join(&file.owner.1)).flat_map(fs::read_to_string).collect()
    };
    for file in repaired.iter_mut().chain(&mut single).flat_map(|port| &mut port.files) {
        file.leave_out_later_api(&running(file));
    }
    // It comes last, because the port of another fix may bring the same constants.
    if let Some(port) = repaired.last().or(single.last()).filter(|_| is_of_later_line) {
        let mut completed = port.clone();
        for file in completed.files.iter_mut().filter(|file| is_go(&file.path) && file.new.is_some()) {
            let [old, new] = file.texts();
            let constants = later_constants([&old, &new], &running(file), &file.package());
            file.new = Some((new + &constants).into_bytes().into());
        }
        single.extend(Some(completed).filter(|completed| completed != port));
    }
    Ok([repaired, single])
}

/// The declarations of the constants that a change begins to use and the `running` package lacks, with their types.
/// The `release` has had them before the change. They have no state, so they mean the same in an older line of Go.
fn later_constants([old, new]: [&str; 2], running: &[String], release: &[String]) -> String {
    let [old, new] = [old, new].map(Outline::of);
    let gained = |one: &Declaration<'_>| &one.uses() - &old.get(one).map_or_default(Declaration::uses);
    let wanted: BTreeSet<_> = new.unlike(&old).flat_map(gained).collect();
    let [running, release] =
        [running, release].map(|texts| texts.iter().map(|text| Outline::of(text)).collect::<Vec<_>>());
    let present = running.iter().flat_map(|file| &file.declarations);
    let present = names(&present.chain(new.unlike(&old)).collect::<Vec<_>>());
    let lacking = release.iter().flat_map(|file| &file.declarations).filter(|one| !one.is_among(&present));
    let constants: Vec<_> =
        lacking.clone().filter(|one| one.head.starts_with("const ") && one.is_among(&wanted)).collect();
    let used = constants.iter().flat_map(|one| one.uses()).collect();
    let types = lacking.filter(|one| one.head.starts_with("type ") && one.is_among(&used));
    types.chain(constants).flat_map(|one| ["\n", one.text]).collect()
}

/// The old and the new text of each Go file that the candidate edits in a package.
pub(super) fn texts(port: &Candidate, owner: &ModulePath) -> Vec<[String; 2]> {
    port.files
        .iter()
        .filter(|file| file.owner == *owner && is_go(&file.path))
        .map(FileChange::texts)
        .collect()
}

pub(super) fn outlines(texts: &[[String; 2]]) -> Vec<[Outline<'_>; 2]> {
    texts.iter().map(|sides| sides.each_ref().map(|text| Outline::of(text))).collect()
}

/// Both versions of each changed declaration.
pub(super) fn changed<'o, 'a>(files: &'o [[Outline<'a>; 2]]) -> Vec<&'o Declaration<'a>> {
    files.iter().flat_map(|[old, new]| old.unlike(new).chain(new.unlike(old))).collect()
}

pub(super) fn names(declarations: &[&Declaration<'_>]) -> BTreeSet<String> {
    declarations.iter().flat_map(|one| &one.names).map(|name| (*name).to_owned()).collect()
}

/// Whether the functions of the advisory lead to a change. Some advisories name only the callers of the fixed code.
pub(super) fn is_called(whole: &Candidate, fix: &FixLocation) -> bool {
    whole.files.iter().filter(|file| fix.packages.contains(&file.package)).any(|file| {
        let sources = file.package();
        let all: Vec<_> = sources.iter().map(|text| Outline::of(text)).collect();
        let names = reached(fix.functions.clone(), all.iter().flat_map(|file| &file.declarations));
        file.declarations.keys().any(|name| names.contains(name))
    })
}

/// Without the declarations that belong to other changes of the release.
///
/// Go's advisories name the functions that the commit of a fix changes, and their exported callers. Some name other
/// functions instead, so the list counts only if it has unexported functions, and the release changes each of them.
fn narrowed(whole: &Candidate, fix: &FixLocation) -> Option<Candidate> {
    let is_named = |file: &&FileChange| fix.packages.contains(&file.package);
    let mut private = fix.functions.iter().filter(|name| !is_exported(name)).peekable();
    private.peek()?;
    let is_changed =
        |name| whole.files.iter().filter(is_named).any(|file| file.declarations.contains_key(name));
    if !private.all(is_changed) {
        return None;
    }
    let (mut narrow, mut seen, mut used) = (whole.clone(), BTreeSet::new(), BTreeSet::new());
    for file in whole.files.iter().filter(is_named).filter(|file| seen.insert(&file.owner)) {
        let (texts, sources) = (texts(whole, &file.owner), file.package());
        let (files, all) =
            (outlines(&texts), sources.iter().map(|text| Outline::of(text)).collect::<Vec<_>>());
        let changed = changed(&files);
        // The fix may continue in a helper of an unchanged helper. Exported functions would lead to the whole package.
        let helpers = all.iter().flat_map(|file| &file.declarations);
        let helpers =
            helpers.filter(|one| one.is_function() && !one.names.iter().any(|name| is_exported(name)));
        let roots =
            connected(&(&(&fix.functions & &names(&changed)) | &["init".to_owned()].into()), &changed);
        let near = reached(roots, helpers.chain(changed.iter().copied()));
        let kept = connected(&near, &changed);
        used.extend(near);
        narrow.keep(&file.owner, &kept);
    }
    let is_used = |file: &FileChange| file.package.rsplit('/').next().is_some_and(|name| used.contains(name));
    // One internal package may pass the change of another on.
    if !whole.files.iter().filter(|file| !is_named(file)).any(is_used) {
        narrow.files.retain(|file| is_named(&file));
    }
    (narrow.size() < whole.size()).then_some(narrow)
}

/// The declarations of a port as `all` changes them, with the changed declarations that depend on those or that they need.
fn with_repairs(port: &Candidate, all: &Candidate) -> Candidate {
    let mut repaired = Candidate { method: Method::Backport, has_repairs: true, ..all.clone() };
    let owners: BTreeSet<_> = port.files.iter().map(|file| &file.owner).collect();
    repaired.files.retain(|file| owners.contains(&file.owner));
    for owner in owners {
        let [own, later] = [port, all].map(|side| texts(side, owner));
        let wanted = names(&changed(&outlines(&own)));
        repaired.keep(owner, &connected(&wanted, &changed(&outlines(&later))));
    }
    repaired
}

impl Candidate {
    /// Keeps only the declarations with these names of the changes in a package, and the files that aren't Go.
    pub(super) fn keep(&mut self, owner: &ModulePath, names: &BTreeSet<String>) {
        self.files.retain_mut(|file| {
            if file.owner != *owner || !is_go(&file.path) {
                return true;
            }
            let texts = file.texts();
            let [old, new] = texts.each_ref().map(|text| Outline::of(text));
            let is_kept = old.unlike(&new).chain(new.unlike(&old)).any(|one| one.is_among(names))
                || !old.constraints().eq(new.constraints());
            file.select(&|one| one.is_among(names));
            is_kept
        });
    }
}

impl FileChange {
    pub(in super::super) fn texts(&self) -> [String; 2] {
        [&self.old, &self.new]
            .map(|side| String::from_utf8_lossy(side.as_deref().unwrap_or_default()).into_owned())
    }

    /// A file that is added or removed stays whole.
    pub(super) fn select(&mut self, is_taken: &dyn Fn(&Declaration<'_>) -> bool) {
        if self.old.is_some() && self.new.is_some() && is_go(&self.path) {
            self.take(is_taken);
        }
    }

    /// Keeps only the changes of these declarations.
    pub(super) fn take(&mut self, is_taken: &dyn Fn(&Declaration<'_>) -> bool) {
        let [old, new] = self.texts();
        let text = select(&Outline::of(&old), &Outline::of(&new), is_taken);
        let text = with_imports(&text, [&old, &old, &new]);
        self.declarations = super::source::changed_declarations(&old, &text);
        self.new = Some(text.into_bytes().into());
    }

    /// Leaves out the edits of declarations that the `running` package lacks, if that can't hide a part of the fix:
    /// an exported function that its package doesn't use, and a group that only gains members.
    fn leave_out_later_api(&mut self, running: &[String]) {
        let texts = self.texts();
        let [old, new] = texts.each_ref().map(|text| Outline::of(text));
        let lacks = |name: &&str| {
            !running.iter().any(|text| super::source::uses(text, name) || text.contains(&format!(" {name}(")))
        };
        let is_later = |after: &&Declaration<'_>| {
            let Some(before) = old.get(after).filter(|before| before.names.iter().all(lacks)) else {
                return false;
            };
            if after.is_function() {
                let is_unused =
                    |name: &&str| !self.package().iter().any(|text| super::source::uses(text, name));
                after.names.iter().all(|name| is_exported(name) && is_unused(name))
            } else {
                let lines = |text: &str| -> BTreeSet<String> {
                    text.lines().map(|line| line.split_whitespace().collect()).collect()
                };
                after.head == "var (" && lines(before.text).is_subset(&lines(after.text))
            }
        };
        let later: BTreeSet<_> = new.unlike(&old).filter(is_later).map(|one| one.key.clone()).collect();
        if !later.is_empty() {
            self.select(&|one| !later.contains(&one.key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_brings_only_the_constants_that_its_change_needs() {
        let [old, new] =
            ["func f() { unchanged }\n", "func f() { unchanged; inner; known; own; state }\nconst own = 1\n"];
        let group = "type kind uint8\n\nconst (\n\touter kind = iota\n\tinner\n)\n";
        let rest = "const known = 2\nconst unchanged = 3\nvar state = 4\n";
        let release = [new, group, rest].map(str::to_owned);
        let found = later_constants([old, new], &["const known = 1\n".to_owned()], &release);
        assert!(found.split_whitespace().eq(group.split_whitespace()), "{found}");
    }
}
