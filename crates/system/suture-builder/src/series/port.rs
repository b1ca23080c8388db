//! Makes a series from an update that is none, such as another upstream release.
//!
//! Upstream's commits only say where a fix is. Each patch consists of hunks of the update itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::owners::patches_of;
use super::search::is_among;
use super::{Part, Patch, Series};
use crate::changes::{Changes, Content};
use crate::coverage::{FileKind, is_among_tests};
use crate::error::BuildError;
use crate::patch;

const HEADERS: [&str; 7] = [".h", ".hh", ".hpp", ".hxx", ".h.in", ".inl", ".def"];

/// A commit of a fix.
pub struct Commit {
    /// Its address.
    pub name: String,
    /// The first line of its message, which its copies on other branches share.
    pub subject: String,
    /// Its changes, by their paths in the repository.
    pub changes: Changes,
}

/// The difference between two sources of a package.
#[derive(Default)]
pub(crate) struct Difference {
    /// The diff of each file that differs.
    pub(crate) diffs: BTreeMap<String, Vec<u8>>,
    pub(crate) unchanged: BTreeSet<String>,
}

/// Files, each with the number of a hunk.
type Hunks<'d> = BTreeSet<(&'d str, usize)>;
/// Lines of code, each with whether it is added.
type Lines<'t> = BTreeSet<(bool, &'t [u8])>;

/// The place of a commit in an update.
#[derive(Default)]
struct Place<'d> {
    hunks: Hunks<'d>,
    /// The hunks of its tests. A binary file has none, and stands here with the number 0.
    tests: Hunks<'d>,
    /// Whether the update has some of its changes in another form, so that whole files stand in for them.
    is_reworked: bool,
    /// A file with code that the source lacks. It may have another name there.
    missing: Option<String>,
}

impl Difference {
    pub(crate) fn text(&self) -> Vec<u8> {
        self.diffs.values().flatten().copied().collect()
    }

    fn place(&self, commit: &Commit) -> Result<Place<'_>, BuildError> {
        let mut place = Place::default();
        for (path, sides) in &commit.changes {
            let name = path.to_string_lossy();
            let is_it = |file: &&String| path.ends_with(file) || Path::new(file).ends_with(path);
            let files = self.diffs.keys().chain(&self.unchanged).filter(is_it);
            let file = files.min_by_key(|file| file.len().abs_diff(name.len()));
            match (FileKind::of(&name), file) {
                (FileKind::Compiled, None) => place.missing = Some(name.into_owned()),
                (_, None) => {}
                (FileKind::Inert, _) if !is_among_tests(&name) => {}
                (kind, Some(file)) => {
                    let Some((file, diff)) = self.diffs.get_key_value(file) else { continue };
                    let hunks = pieces(diff).1;
                    let found = matching(sides, &hunks)?;
                    let (own, count) = if kind == FileKind::Inert {
                        (&mut place.tests, hunks.len().max(1))
                    } else {
                        place.is_reworked |= found.is_none();
                        (&mut place.hunks, hunks.len())
                    };
                    let found = found.filter(|_| !hunks.is_empty()).unwrap_or_else(|| (0..count).collect());
                    own.extend(found.into_iter().map(|at| (file.as_str(), at)));
                }
            }
        }
        Ok(place)
    }

    /// The hunks of one fix and those of its tests, or why they are not known.
    fn locate(&self, commits: &[Commit]) -> Result<Result<[Hunks<'_>; 2], String>, BuildError> {
        let places = commits.iter().map(|commit| self.place(commit)).collect::<Result<Vec<_>, _>>()?;
        let is_exact = |place: &Place<'_>| !place.is_reworked && place.missing.is_none();
        let [mut hunks, mut tests] = [Hunks::new(), Hunks::new()];
        for (commit, place) in commits.iter().zip(&places) {
            let is_original = |(other, there): (&Commit, &Place<'_>)| {
                other.subject == commit.subject && is_exact(there) && !there.hunks.is_disjoint(&place.hunks)
            };
            if !is_exact(place) && commits.iter().zip(&places).any(is_original) {
                continue;
            }
            if let Some(file) = &place.missing {
                return Ok(Err(format!(
                    "its commit {} changes {file}, which the package lacks",
                    commit.name
                )));
            }
            hunks.extend(&place.hunks);
            tests.extend(&place.tests);
        }
        Ok(if hunks.is_empty() {
            Err("the update has no change of its commits".to_owned())
        } else {
            Ok([hunks, tests])
        })
    }

    /// The diff of one file with some of its hunks. `None` if it lacks one.
    fn selected(&self, file: &str, numbers: impl IntoIterator<Item = usize>) -> Option<Vec<u8>> {
        let (mut text, hunks) = pieces(self.diffs.get(file)?);
        for at in numbers {
            text.extend(hunks.get(at)?);
        }
        Some(text)
    }
}

/// The head of the diff of one file, and its hunks.
fn pieces(diff: &[u8]) -> (Vec<u8>, Vec<Vec<u8>>) {
    let (mut head, mut hunks) = (Vec::new(), Vec::<Vec<u8>>::new());
    for line in diff.split_inclusive(|byte| *byte == b'\n') {
        hunks.extend(line.starts_with(b"@@ ").then(Vec::new));
        hunks.last_mut().unwrap_or(&mut head).extend(line);
    }
    (head, hunks)
}

pub(super) fn is_header(file: &str) -> bool {
    HEADERS.iter().any(|end| file.ends_with(end))
}

/// A line without its indentation, unless it is a comment or only punctuation.
pub(super) fn code(line: &[u8]) -> Option<&[u8]> {
    let line = line.trim_ascii();
    let is_comment = [&b"//"[..], b"/*", b"* "].iter().any(|mark| line.starts_with(mark));
    (!is_comment && line.iter().any(u8::is_ascii_alphanumeric)).then_some(line)
}

/// The hunks that have most lines of some change of a commit. `None` if a change is in none.
fn matching(sides: &[Content; 2], hunks: &[Vec<u8>]) -> Result<Option<BTreeSet<usize>>, BuildError> {
    fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
        text.split(|byte| *byte == b'\n')
    }
    fn changed(hunk: &[u8]) -> Lines<'_> {
        let marked = lines(hunk).filter_map(<[u8]>::split_first).filter(|(mark, _)| b"+-".contains(mark));
        marked.filter_map(|(mark, line)| Some((*mark == b'+', code(line)?))).collect()
    }
    let texts = sides.each_ref().map(|side| side.as_deref().unwrap_or_default());
    let (own, mut found) = (texts.map(|text| lines(text).collect::<Vec<_>>()), BTreeSet::new());
    let hunks: Vec<_> = hunks.iter().map(|hunk| changed(hunk)).collect();
    for ranges in patch::hunks(texts)? {
        let side = |at: usize| {
            let lines = own[at].get(ranges[at].clone()).unwrap_or_default();
            lines.iter().filter_map(move |line| Some((at == 1, code(line)?)))
        };
        let wanted: Lines<'_> = side(0).chain(side(1)).collect();
        let has_most = |at: &usize| 2 * hunks[*at].intersection(&wanted).count() > wanted.len();
        let here: Vec<_> = (0..hunks.len()).filter(has_most).collect();
        if here.is_empty() && !wanted.is_empty() {
            return Ok(None);
        }
        found.extend(here);
    }
    Ok(Some(found))
}

impl Patch {
    /// Each side of a file has only the lines of the hunks.
    fn as_commit(&self) -> Commit {
        let mut changes = BTreeMap::<_, [Vec<u8>; 2]>::new();
        for (file, section) in self.sections() {
            for (side, marks) in changes.entry(file.into()).or_default().iter_mut().zip([b" -", b" +"]) {
                side.extend(section.lines(marks).flatten());
            }
        }
        let changes = changes.into_iter().map(|(file, sides)| (file, sides.map(|side| Some(side.into()))));
        Commit { name: self.name.clone(), subject: self.name.clone(), changes: changes.collect() }
    }
}

impl Series {
    /// Gives up its patches, because the update also changes the `altered` ones. They still show where their fixes are,
    /// unless an altered one may have another part.
    pub(crate) fn unsplit(&mut self, why: String, altered: &[Patch]) {
        let named = |patch: &Patch| {
            let text = String::from_utf8_lossy(&patch.text);
            let in_text =
                Vec::from_iter(text.lines().chain([&*patch.name]).flat_map(|line| self.aliases.ids(line)));
            patch.ids_in(&self.news, &self.aliases).into_iter().chain(in_text)
        };
        let shared: BTreeSet<_> = altered.iter().flat_map(named).collect();
        let (patches, mut ids) = (std::mem::take(&mut self.patches), BTreeSet::new());
        ids.extend(patches.iter().flat_map(|patch| &patch.cves - &shared));
        for id in ids {
            let commits = patches_of(&patches, &id).into_iter().map(|at| patches[at].as_commit()).collect();
            self.own_commits.insert(id, commits);
        }
        self.unsplit = Some(why);
    }

    /// Whether the update has a new patch that locates a fix.
    pub fn has_own_patch(&self, id: &str) -> bool {
        self.own_commits.contains_key(id)
    }

    /// Whether the update is more than new patches, so that only upstream's commits can split it.
    pub fn needs_commits(&self) -> bool {
        self.unsplit.is_some()
    }

    /// Whether its patches come from [`Self::port`]. The whole update then has to confirm each part.
    pub fn is_ported(&self) -> bool {
        self.needs_commits() && !self.patches.is_empty()
    }

    /// The old lines at which some ports change a source file, as debug information names it.
    pub fn lines(&self, part: &Part, file: &str) -> Vec<u32> {
        let (mut found, mut number) = (Vec::new(), 0);
        for patch in part.iter().map(|at| &self.patches[*at]).filter(|patch| is_among(file, &patch.files)) {
            for line in String::from_utf8_lossy(&pieces(&patch.text).1.concat()).lines() {
                if line.starts_with("@@") {
                    number = line
                        .split('-')
                        .nth(1)
                        .and_then(|rest| rest.split([',', ' ']).next()?.parse().ok())
                        .unwrap_or(0);
                }
                found.extend(line.starts_with(['+', '-']).then_some(number));
                number += u32::from(line.starts_with([' ', '-']));
            }
        }
        found
    }

    /// Why no fix could be found in the update, for each vulnerability.
    pub fn unlocated(&self) -> &BTreeMap<String, String> {
        &self.unlocated
    }

    /// Makes the patches of each vulnerability from its commits. An error says why there are none.
    pub fn port(
        &mut self,
        mut fixes: BTreeMap<String, Result<Vec<Commit>, String>>,
    ) -> Result<(), BuildError> {
        let mut owners = BTreeMap::<_, BTreeSet<String>>::new();
        for (id, own) in std::mem::take(&mut self.own_commits) {
            if let Ok(commits) = fixes.entry(id).or_insert(Ok(Vec::new())) {
                commits.extend(own);
            }
        }
        for (id, commits) in fixes {
            match commits.map_or_else(|why| Ok(Err(why)), |commits| self.difference.locate(&commits))? {
                Ok([hunks, tests]) => {
                    // A diff can't bring a binary file, without which the other tests may fail.
                    if tests.iter().all(|(file, at)| self.difference.selected(file, [*at]).is_some()) {
                        self.tests
                            .extend(tests.into_iter().map(|(file, at)| (id.clone(), file.to_owned(), at)));
                    }
                    for hunk in hunks {
                        owners.entry(hunk).or_default().insert(id.clone());
                    }
                }
                Err(why) => _ = self.unlocated.insert(id.clone(), why),
            }
            self.named.insert(id);
        }
        // Fixes may share a hunk, and each hunk must be in one patch only.
        let mut groups = BTreeMap::<_, Vec<usize>>::new();
        for ((file, at), cves) in owners {
            groups.entry((cves, file)).or_default().push(at);
        }
        for ((cves, file), numbers) in groups {
            let text = self.difference.selected(file, numbers).unwrap_or_default();
            let name = format!("{file} for {}", Vec::from_iter(cves.clone()).join(" and "));
            self.patches.push(Patch { name, text, cves, files: [file.to_owned()].into() });
        }
        Ok(())
    }

    /// The vulnerabilities that one port belongs to.
    pub fn cves_of(&self, port: usize) -> &BTreeSet<String> {
        &self.patches[port].cves
    }

    /// The ports of one vulnerability.
    pub fn ports_of(&self, id: &str) -> Part {
        patches_of(&self.patches, id)
    }

    /// A diff with the update's changes of the tests that come with these fixes. It is empty if there are none.
    pub fn tests_of(&self, ids: &BTreeSet<String>) -> Vec<u8> {
        let mut files = BTreeMap::<_, BTreeSet<_>>::new();
        for (_, file, at) in self.tests.iter().filter(|(id, ..)| ids.contains(id)) {
            files.entry(file).or_default().insert(*at);
        }
        files
            .into_iter()
            .filter_map(|(file, numbers)| self.difference.selected(file, numbers))
            .flatten()
            .collect()
    }

    /// The changed files that most likely make a function of some `file` differ, although a port takes those in `whole`.
    pub fn lacked(&self, file: &str, whole: &BTreeSet<String>) -> BTreeSet<String> {
        self.affecting(
            file,
            &self.difference.diffs.keys().filter(|own| !whole.contains(*own)).cloned().collect(),
        )
    }

    /// Those of some `files` that can change the code in a `file`: itself, or else the nearest that it includes.
    pub fn affecting(&self, file: &str, files: &BTreeSet<String>) -> BTreeSet<String> {
        let own =
            BTreeSet::from_iter(files.iter().filter(|own| is_among(own, &[file.to_owned()].into())).cloned());
        if own.is_empty() { self.includes.nearest(file, &Vec::from_iter(files)) } else { own }
    }

    /// The files to take next if nothing says what a port lacks: its own, and then all changed headers.
    pub fn guessed(&self, part: &Part) -> [BTreeSet<String>; 2] {
        let headers = self
            .difference
            .diffs
            .keys()
            .filter(|file| is_header(file) && FileKind::of(file) == FileKind::Compiled);
        [self.files(part), headers.cloned().collect()]
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// A file of `web.c`'s kind, whose three functions are far apart.
    fn text([one, two, three]: [&str; 3]) -> String {
        [one, two, three].map(|body| format!("{body}\n{}", "\n".repeat(8))).concat()
    }

    const OLD: [&str; 3] = ["one();", "two();", "three();"];
    const NEW: [&str; 3] = ["one(checked);", "two(checked);", "three(faster);"];

    fn commit(subject: &str, file: &str, new: [&str; 3]) -> Commit {
        let sides = [OLD, new].map(|bodies| Some(text(bodies).into_bytes().into()));
        Commit { name: "c".into(), subject: subject.into(), changes: [(file.into(), sides)].into() }
    }

    fn ported(fixes: Vec<Vec<Commit>>) -> Series {
        let [old, new] = [OLD, NEW].map(|bodies| {
            let tree = tempfile::tempdir().unwrap();
            fs::write(tree.path().join("web.c"), text(bodies)).unwrap();
            tree
        });
        let diff = patch::between("web.c", &[&old, &new].map(|tree| tree.path().join("web.c"))).unwrap();
        let difference =
            Difference { diffs: [("web.c".into(), diff)].into(), unchanged: ["same.c".into()].into() };
        let mut series = Series::new(old.path(), Vec::new()).unwrap();
        series.unsplit = Some(String::new());
        series.set_difference(difference, old.path()).unwrap();
        series.port((0..).map(|at: usize| at.to_string()).zip(fixes.into_iter().map(Ok)).collect()).unwrap();
        series
    }

    fn added(series: &Series, whole: &[&str]) -> String {
        let fix =
            series.fix_with(&series.whole(), &whole.iter().map(|file| (*file).to_owned()).collect()).unwrap();
        String::from_utf8(fix).unwrap().lines().skip(2).filter_map(|line| line.strip_prefix('+')).collect()
    }

    #[test]
    fn a_fix_is_the_hunks_of_the_update_that_its_commits_have() {
        let first = || commit("Check", "top/web.c", [NEW[0], OLD[1], OLD[2]]);
        let both = commit("Check more", "web.c", [NEW[0], NEW[1], OLD[2]]);
        assert_eq!(added(&ported(vec![vec![first()]]), &[]), NEW[0]);
        let series = ported(vec![vec![first()], vec![both]]);
        assert_eq!((added(&series, &[]), series.patches.len()), (NEW[..2].concat(), 2));
        assert_eq!(series.lines(&series.whole(), "/build/web.c"), [1, 2, 10, 11]);
        assert_eq!(added(&series, &["web.c"]), NEW.concat());
    }

    #[test]
    fn a_reworked_commit_takes_its_whole_file_unless_it_has_an_exact_copy() {
        let other_branch = |subject| commit(subject, "web.c", [NEW[0], "two(tested);", OLD[2]]);
        let copy = || commit("Check", "web.c", [NEW[0], NEW[1], OLD[2]]);
        assert_eq!(added(&ported(vec![vec![other_branch("Check"), copy()]]), &[]), NEW[..2].concat());
        assert_eq!(added(&ported(vec![vec![other_branch("Test"), copy()]]), &[]), NEW.concat());
    }

    #[test]
    fn a_fix_has_the_tests_of_its_commits_unless_one_is_binary() {
        let mut series = ported(Vec::new());
        let web = series.difference.diffs["web.c"].clone();
        series.difference.diffs.extend([
            ("tests/web.sh".into(), web.clone()),
            ("manual/web.txt".into(), web),
            ("tests/web.der".into(), b"Binary files differ\n".to_vec()),
        ]);
        let fix = |files: &[&str]| {
            let files = ["web.c"].iter().chain(files);
            Ok(files.map(|file| commit("Check", file, [NEW[0], OLD[1], OLD[2]])).collect())
        };
        let fixes =
            [fix(&["tests/web.sh"]), fix(&["manual/web.txt"]), fix(&["tests/web.sh", "tests/web.der"])];
        series.port((0..).map(|at: usize| at.to_string()).zip(fixes).collect()).unwrap();
        let [tested, documented, binary] =
            ["0", "1", "2"].map(|id| String::from_utf8(series.tests_of(&[id.into()].into())).unwrap());
        assert!(tested.contains(NEW[0]) && !tested.contains(NEW[1]), "{tested}");
        assert_eq!([documented, binary], ["", ""]);
        assert_eq!(series.files(&series.whole()), ["web.c".to_owned()].into());
    }

    #[test]
    fn a_commit_that_the_update_lacks_locates_nothing() {
        let with = |file| vec![commit("Other", file, NEW)];
        let half = with("web.c").into_iter().chain(with("renamed.c")).collect();
        let series = ported(vec![with("same.c"), half]);
        assert!(series.patches.is_empty());
        assert!(series.unlocated["0"].contains("no change") && series.unlocated["1"].contains("renamed.c"));
    }
}
