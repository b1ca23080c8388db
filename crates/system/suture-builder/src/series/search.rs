//! Gives the patches of a series to the search, and derives a verdict for each CVE. It has no I/O of its own.
//!
//! The patches of one CVE go in together or not at all. All are tried together. Those that a refusal points to
//! are halved until one is left. If it points to none, all are suspects.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use suture_search::{Failure, Obstacle, Search, Set};

use super::owners::patches_of;
use super::{Part, Patch, Series};
use crate::coverage::FileKind;

/// What a build with some patches has shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trial {
    /// It can go live.
    Live {
        /// The source files of the functions that differ.
        files: BTreeSet<String>,
        /// Whether a library of the same package differs too.
        changes_library: bool,
    },
    /// The program is the same.
    Same,
    /// The comparison refuses it. There is at least one reason, and the most important comes first.
    Refused(Vec<Objection>),
    /// The patches don't apply or compile without others.
    Unbuildable,
}

/// One reason why a build can't go live.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Objection {
    /// The reason, for people.
    pub why: String,
    /// The source file that it concerns. Empty if that is unknown.
    pub file: String,
    /// The function, variable or type.
    pub symbol: String,
    /// The patches that are known to cause it. Otherwise the file and the symbol may show one.
    pub causes: Part,
}

/// What becomes of one vulnerability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The delta has all of its patches.
    Live,
    /// The same, but a library may need a delta for it too.
    LiveInPart,
    /// Only the full update closes it.
    NeedsRestart,
    /// Its patches don't change this program.
    NotInProgram,
}

/// One vulnerability of a series, or one patch that names none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The CVE, if there is one.
    pub id: Option<String>,
    /// What becomes of it.
    pub state: State,
    /// Why it needs a restart.
    pub why: Option<String>,
    /// The names of its patches.
    pub patches: Vec<String>,
}

/// The CVEs that a delta closes, and those that it leaves open. One whose fix may reach into a library
/// is closed only if each changed library has a delta too.
pub fn closed_and_open(verdicts: &[Verdict], has_libraries: bool) -> [Vec<String>; 2] {
    let is_closed = |verdict: &Verdict| match verdict.state {
        State::Live => Some(true),
        State::LiveInPart => Some(has_libraries),
        State::NeedsRestart => Some(false),
        State::NotInProgram => None,
    };
    [true, false].map(|closed| {
        verdicts
            .iter()
            .filter(|own| is_closed(own) == Some(closed))
            .filter_map(|own| own.id.clone())
            .collect()
    })
}

/// The result of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// The patches of the delta; `None` if there is none.
    pub live: Option<Part>,
    /// The CVEs in the order of their patches, and the patches without one.
    pub verdicts: Vec<Verdict>,
}

/// Patches that go in together.
struct Unit {
    id: Option<String>,
    own: Part,
    /// With those that they need.
    all: Part,
}

struct Trials<'a, E> {
    try_part: &'a mut dyn FnMut(&Part) -> Result<Trial, E>,
    results: BTreeMap<Part, Trial>,
    live: Part,
}

pub(super) fn split<E>(
    series: &Series,
    needs: &[Part],
    whole: &Trial,
    try_part: &mut dyn FnMut(&Part) -> Result<Trial, E>,
) -> Result<Split, E> {
    let units = units(&series.patches, needs);
    let mut results = BTreeMap::from([(Part::new(), Trial::Same)]);
    // All ports together are still less than their update.
    if !series.is_ported() {
        results.insert(series.whole(), whole.clone());
    }
    let mut tried = Trials { try_part, results, live: Part::new() };
    let mut search = Search::new((0..units.len()).map(|at| vec![at]).collect());
    let found = if matches!(whole, Trial::Refused(_)) {
        tried.run(&mut search, &series.patches, &units)?;
        tried.trial(&tried.live.clone())?
    } else {
        tried.live = series.whole();
        whole.clone()
    };
    let absent = tried.absent(series, &units, &found)?;
    let mut verdicts = Vec::new();
    for (at, unit) in units.iter().enumerate() {
        let (state, why) = match &found {
            _ if !unit.all.is_subset(&tried.live) => {
                let refusal = search.result(at).err().and_then(|mut all| all.pop());
                let needs_others = !(&unit.all - &tried.live).is_subset(&unit.own);
                let why = refusal.map(|refusal| match refusal.obstacle {
                    Obstacle::Comparison if needs_others => {
                        format!("with the patches that it needs: {}", refusal.why)
                    }
                    _ => refusal.why.clone(),
                });
                (State::NeedsRestart, why)
            }
            Trial::Live { files, changes_library } if !absent.contains(&at) => {
                let is_code = |file: &&String| {
                    FileKind::of(file) == FileKind::Compiled
                        && Path::new(file)
                            .extension()
                            .is_some_and(|end| ["c", "cc", "cpp", "cxx", "rs"].iter().any(|own| end == *own))
                };
                let is_elsewhere =
                    files_of(series, &unit.own).filter(is_code).any(|file| !is_among(file, files));
                (if *changes_library && is_elsewhere { State::LiveInPart } else { State::Live }, None)
            }
            _ => (State::NotInProgram, None),
        };
        verdicts.push(Verdict { id: unit.id.clone(), state, why, patches: series.names(&unit.own) });
    }
    for id in series.named.iter().filter(|id| units.iter().all(|unit| unit.id.as_ref() != Some(id))) {
        let unknown = series.unlocated.get(id).or(series.unsplit.as_ref());
        let unknown = unknown.map_or("no patch of the update names it", String::as_str);
        let (state, why) = match &whole {
            Trial::Live { changes_library: false, .. } => (State::Live, None),
            Trial::Live { .. } => (State::LiveInPart, None),
            Trial::Same => (State::NotInProgram, None),
            Trial::Refused(objections) => {
                let why = first(objections);
                (State::NeedsRestart, Some(format!("{unknown}, and the whole update can't go live: {why}")))
            }
            Trial::Unbuildable => {
                (State::NeedsRestart, Some(format!("{unknown}, and the whole update doesn't build")))
            }
        };
        verdicts.push(Verdict { id: Some(id.clone()), state, why, patches: Vec::new() });
    }
    Ok(Split { live: matches!(found, Trial::Live { .. }).then_some(tried.live), verdicts })
}

fn units(patches: &[Patch], needs: &[Part]) -> Vec<Unit> {
    let unit = |id: Option<&String>, own: Part| Unit {
        id: id.cloned(),
        all: own.iter().flat_map(|at| &needs[*at]).copied().collect(),
        own,
    };
    let ids: BTreeSet<&String> = patches.iter().flat_map(|patch| &patch.cves).collect();
    let mut units: Vec<_> = ids.into_iter().map(|id| unit(Some(id), patches_of(patches, id))).collect();
    units.sort_by_key(|unit| unit.own.last().copied());
    let rest: Vec<_> =
        (0..patches.len()).filter(|at| units.iter().all(|unit| !unit.own.contains(at))).collect();
    units.extend(rest.into_iter().map(|at| unit(None, [at].into())));
    units
}

fn first(objections: &[Objection]) -> &str {
    objections.first().map_or("", |first| &first.why)
}

impl Objection {
    /// The patches of a `part` that change its file. Those among them that name its symbol, if any do.
    fn suspects(&self, patches: &[Patch], part: &Part) -> Part {
        let name = self.symbol.rsplit([' ', ':']).next().unwrap_or_default();
        let has_name = |at: &usize| {
            let text = String::from_utf8_lossy(&patches[*at].text);
            !name.is_empty()
                && text.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == name)
        };
        let near: Part =
            part.iter().copied().filter(|at| is_among(&self.file, &patches[*at].files)).collect();
        if near.iter().any(has_name) { near.into_iter().filter(has_name).collect() } else { near }
    }
}

/// Debug information and patches name a file from different directories.
pub(super) fn is_among(file: &str, files: &BTreeSet<String>) -> bool {
    let path = |name: &'_ str| {
        Path::new(name.rsplit("../").next().unwrap_or_default().trim_start_matches("./")).to_owned()
    };
    !file.is_empty()
        && files
            .iter()
            .filter(|other| !other.is_empty())
            .any(|other| path(other).ends_with(path(file)) || path(file).ends_with(path(other)))
}

fn files_of<'a>(series: &'a Series, part: &'a Part) -> impl Iterator<Item = &'a String> {
    part.iter().flat_map(|at| &series.patches[*at].files)
}

fn union<'a>(units: &[Unit], chosen: impl IntoIterator<Item = &'a usize>) -> Part {
    chosen.into_iter().flat_map(|at| &units[*at].all).copied().collect()
}

impl<E> Trials<'_, E> {
    fn trial(&mut self, part: &Part) -> Result<Trial, E> {
        if !self.results.contains_key(part) {
            self.results.insert(part.clone(), (self.try_part)(part)?);
        }
        Ok(self.results[part].clone())
    }

    fn run(&mut self, search: &mut Search, patches: &[Patch], units: &[Unit]) -> Result<(), E> {
        loop {
            while let Some(trial) = search.next(&mut |_| Ok(())) {
                let (part, untried) = (union(units, &trial), search.untried(&trial));
                let failure = |suspects: &Set, refusal| Failure {
                    suspects: suspects.iter().map(|at| (*at, Set::new())).collect(),
                    refusal,
                };
                let mut failures = Vec::new();
                match self.trial(&part)? {
                    Trial::Live { .. } | Trial::Same => {}
                    Trial::Refused(objections) => {
                        let added = &part - &union(units, search.accepted());
                        let with = |some: &Part| -> Set {
                            let some = some & &added;
                            untried.iter().copied().filter(|at| !units[*at].all.is_disjoint(&some)).collect()
                        };
                        for objection in &objections {
                            let suspects = objection.suspects(patches, &part);
                            // All users of a certain cause fail, but only one of several suspects need do so.
                            let groups = match (objection.causes.is_empty(), suspects.len()) {
                                (true, 2..) => vec![with(&suspects)],
                                (is_open, _) => {
                                    let causes = if is_open { &suspects } else { &objection.causes };
                                    with(causes).into_iter().map(|at| [at].into()).collect()
                                }
                            };
                            let refusal = Obstacle::Comparison.because(&objection.why);
                            failures.extend(
                                groups
                                    .iter()
                                    .filter(|own| !own.is_empty())
                                    .map(|own| failure(own, refusal.clone())),
                            );
                        }
                        if failures.is_empty() {
                            failures
                                .push(failure(&untried, Obstacle::Comparison.because(first(&objections))));
                        }
                    }
                    Trial::Unbuildable => {
                        let why = "it doesn't build without patches that can't go live";
                        failures.push(failure(&untried, Obstacle::Build.because(why)));
                    }
                }
                search.report(&trial, failures);
            }
            let accepted = search.accepted().clone();
            // One that didn't compile may have lacked a patch that has come in since, or that comes only with it.
            if search.retry(&accepted, &|obstacle| *obstacle == Obstacle::Build).is_empty() {
                self.live = union(units, &accepted);
                return Ok(());
            }
        }
    }

    /// The live units that don't change the program. Those with a changed function in their files do.
    fn absent(&mut self, series: &Series, units: &[Unit], found: &Trial) -> Result<BTreeSet<usize>, E> {
        let Trial::Live { files, .. } = found else { return Ok(BTreeSet::new()) };
        let is_doubtful = |at: &usize| {
            units[*at].all.is_subset(&self.live)
                && !files_of(series, &units[*at].own).any(|file| is_among(file, files))
        };
        let (mut open, mut absent) =
            (vec![(0..units.len()).filter(is_doubtful).collect::<Vec<_>>()], BTreeSet::new());
        while let Some(some) = open.pop() {
            if self.trial(&union(units, &some))? == Trial::Same {
                absent.extend(some);
            } else if some.len() > 1 {
                open.extend(some.chunks(some.len().div_ceil(2)).map(<[_]>::to_vec));
            }
        }
        Ok(absent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Patch `n` changes `n.c` for `CVE-n`, unless `cves` has another number for it.
    fn series(cves: &[usize]) -> Series {
        let patch = |(at, cve): (usize, &usize)| Patch {
            name: at.to_string(),
            cves: [format!("CVE-{cve}")].into(),
            files: [format!("{at}.c")].into(),
            ..Patch::default()
        };
        let mut series = Series::new(Path::new("/"), Vec::new()).unwrap();
        series.patches = cves.iter().enumerate().map(patch).collect();
        series
    }

    /// Returns the result, and the number of builds. `calls` are the pairs of a patch and one that it needs to compile.
    fn search(series: &Series, bad: &Part, calls: &[(usize, usize)], is_named: bool) -> (Split, usize) {
        let trial = |part: &Part| match part.intersection(bad).collect::<Vec<_>>() {
            _ if calls.iter().any(|(one, other)| part.contains(one) && !part.contains(other)) => {
                Trial::Unbuildable
            }
            bad if bad.is_empty() => Trial::Live {
                files: part.iter().map(|at| format!("/build/{at}.c")).collect(),
                changes_library: false,
            },
            bad => {
                let objection = |at| Objection {
                    why: format!("[{at}]"),
                    file: if is_named { format!("{at}.c") } else { String::new() },
                    ..Objection::default()
                };
                Trial::Refused(bad.into_iter().map(objection).collect())
            }
        };
        let (needs, mut builds): (Vec<Part>, _) =
            ((0..series.patches.len()).map(|at| [at].into()).collect(), 1);
        let mut counted = |part: &Part| {
            builds += 1;
            Ok::<_, ()>(trial(part))
        };
        (split(series, &needs, &trial(&series.whole()), &mut counted).unwrap(), builds)
    }

    #[test]
    fn every_set_of_bad_patches_is_found_exactly() {
        let series = series(&[0, 1, 2, 3, 4, 5]);
        for (set, is_named) in (0..64).flat_map(|set| [(set, true), (set, false)]) {
            let bad: Part = (0..6).filter(|at| set >> at & 1 == 1).collect();
            let (split, builds) = search(&series, &bad, &[], is_named);
            assert_eq!(split.live.unwrap_or_default(), &series.whole() - &bad);
            for at in &bad {
                assert_eq!(split.verdicts[*at].why, Some(format!("[{at}]")));
            }
            assert!(if is_named { builds <= 2 } else { bad.len() != 1 || builds <= 7 }, "{bad:?}: {builds}");
        }
    }

    #[test]
    fn a_refusal_points_to_the_patches_of_its_file_and_its_symbol() {
        let patch = |file: &str, text: &str| Patch {
            files: [file.to_owned()].into(),
            text: text.into(),
            ..Patch::default()
        };
        let patches =
            [patch("a.c", "parse()"), patch("a.c", "parse_more(), send()"), patch("b.c", "send(), wait()")];
        let causes = |file: &str, symbol: &str, part: &[usize]| {
            let objection =
                Objection { file: file.to_owned(), symbol: symbol.to_owned(), ..Objection::default() };
            Vec::from_iter(objection.suspects(&patches, &part.iter().copied().collect()))
        };
        assert_eq!(causes("../a.c", "parse", &[0, 1, 2]), [0]);
        assert_eq!(causes("a.c", "Peer::send", &[0, 1, 2]), [1]);
        assert_eq!(causes("a.c", "wait", &[1, 2]), [1]);
        assert_eq!([causes("a.c", "wait", &[0, 1, 2]), causes("a.c", "", &[0, 1, 2])], [[0, 1]; 2]);
        for (file, symbol) in [("c.c", "parse"), ("", "parse")] {
            assert_eq!(causes(file, symbol, &[0, 1, 2]), [0; 0], "{file} {symbol}");
        }
    }

    #[test]
    fn only_the_patches_of_a_refused_file_are_halved() {
        let mut series = series(&Vec::from_iter(0..16));
        for (bad, other) in [(3, 11), (11, 3)] {
            for at in [bad, other] {
                series.patches[at].files = [format!("{bad}.c")].into();
            }
            let (split, builds) = search(&series, &[bad].into(), &[], true);
            assert_eq!(split.live, Some(&series.whole() - &[bad].into()));
            assert!(builds <= 4, "{builds}");
        }
    }

    #[test]
    fn a_cve_goes_in_with_all_of_its_patches_or_with_none() {
        let (split, _) = search(&series(&[7, 8, 7]), &[2].into(), &[], true);
        assert_eq!(split.live, Some([1].into()));
        assert_eq!((split.verdicts[1].state, split.verdicts[1].patches.len()), (State::NeedsRestart, 2));
    }

    #[test]
    fn a_patch_comes_with_what_it_needs_to_compile_or_stays_out() {
        let series = series(&[0, 1, 2, 3]);
        assert_eq!(search(&series, &[3].into(), &[(0, 2)], false).0.live, Some([0, 1, 2].into()));
        let (split, _) = search(&series, &[0].into(), &[(2, 0)], true);
        assert_eq!(split.live, Some([1, 3].into()));
        assert!(split.verdicts[2].why.as_ref().unwrap().contains("doesn't build"));
    }

    #[test]
    fn a_patch_without_a_cve_counts_to_the_fix_in_its_files() {
        let mut series = series(&[0, 1, 2]);
        series.patches[2] =
            Patch { name: "2".to_owned(), files: ["0.c".to_owned()].into(), ..Patch::default() };
        assert_eq!(search(&series, &[2].into(), &[], false).0.live, Some([1].into()));
    }

    #[test]
    fn a_fix_that_reaches_into_a_library_is_open_without_a_delta_for_that() {
        let verdict = |(id, state): (&str, State)| Verdict {
            id: Some(id.to_owned()),
            state,
            why: None,
            patches: Vec::new(),
        };
        let verdicts = [
            ("a", State::Live),
            ("b", State::LiveInPart),
            ("c", State::NeedsRestart),
            ("d", State::NotInProgram),
        ]
        .map(verdict);
        assert_eq!(closed_and_open(&verdicts, false).map(|ids| ids.concat()), ["a", "bc"]);
        assert_eq!(closed_and_open(&verdicts, true).map(|ids| ids.concat()), ["ab", "c"]);
    }
}
