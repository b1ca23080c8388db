//! Matches old and new compilation units that share a file name.
//!
//! A recursive make compiles `a/util.c` and `b/util.c` both as `util.c`, generators give all
//! projects one `lexer.c`, and `-ffile-prefix-map` takes the directories away. Units are told apart
//! by the directory in which the compiler ran, and by the functions and variables that only one of
//! them has. If the two contradict each other, nothing is decided.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};

use suture_elf::debug::DebugInfo;

use crate::debug_pair::Debug;
use crate::side::{EntityId, EntityKind, Side};

/// Pairs of units that share their file name with others. Units of other names are not in it.
#[derive(Debug, Default)]
pub struct Units {
    olds: HashMap<u32, u32>,
    news: HashMap<u32, u32>,
}

/// Units of one file name, in both builds.
#[derive(Debug, Default)]
struct Group {
    olds: Vec<u32>,
    news: Vec<u32>,
}

/// Directories and file name of a unit.
type Path = Vec<String>;

/// Maximum number of units whose paths are compared pairwise.
const ALIKE_MAX: usize = 256;

/// How many functions and variables are in both of two units, the old one and the new one.
#[derive(Debug, Default)]
struct Common {
    counts: HashMap<(u32, u32), usize>,
    /// For each unit the highest count, and how many others share it.
    old_most: HashMap<u32, (usize, usize)>,
    new_most: HashMap<u32, (usize, usize)>,
}

impl Common {
    fn new(counts: HashMap<(u32, u32), usize>) -> Self {
        let mut common = Self::default();
        for ((a, b), count) in &counts {
            for most in [common.old_most.entry(*a).or_default(), common.new_most.entry(*b).or_default()] {
                *most = match most.0.cmp(count) {
                    Ordering::Less => (*count, 1),
                    Ordering::Equal => (most.0, most.1 + 1),
                    Ordering::Greater => *most,
                };
            }
        }
        Self { counts, ..common }
    }

    /// Whether either unit shares more entities with some other unit.
    fn is_against(&self, (a, b): (u32, u32)) -> bool {
        let count = self.counts.get(&(a, b)).copied().unwrap_or_default();
        let is_less = |most: Option<&(usize, usize)>| most.is_some_and(|(most, _)| count < *most);
        is_less(self.old_most.get(&a)) || is_less(self.new_most.get(&b))
    }

    /// Whether the two have more in common than either has with any other.
    fn is_for(&self, (a, b): (u32, u32)) -> bool {
        let is_single = |most: Option<&(usize, usize)>| most.is_some_and(|(_, units)| *units == 1);
        !self.is_against((a, b)) && is_single(self.old_most.get(&a)) && is_single(self.new_most.get(&b))
    }
}

impl Units {
    /// Compares the units of two builds.
    pub(crate) fn find((old, new): (&Side<'_, '_>, &Side<'_, '_>), debug: Debug<'_, '_>) -> Self {
        let Debug { old: Some(before), new: Some(after) } = debug else { return Self::default() };
        let groups = groups(before, after);
        if groups.is_empty() {
            return Self::default();
        }
        let common = common((old, before), (new, after), &groups);
        let mut units = Self::default();
        for group in &groups {
            for (a, b) in joined(group, (before, after), &common) {
                let number = units.olds.len() as u32;
                units.olds.insert(a, number);
                units.news.insert(b, number);
            }
        }
        units
    }

    /// The comparison key of an old unit: the number of its pair, or else `name`.
    pub(crate) fn name_of_old(&self, unit: u32, name: &str) -> String {
        named(&self.olds, unit, name)
    }

    /// The comparison key of a new unit.
    pub(crate) fn name_of_new(&self, unit: u32, name: &str) -> String {
        named(&self.news, unit, name)
    }

    /// Whether two entities are known to be in different units.
    pub(crate) fn are_apart(
        &self,
        (old, a): (&Side<'_, '_>, EntityId),
        (new, b): (&Side<'_, '_>, EntityId),
        debug: Debug<'_, '_>,
    ) -> bool {
        let number = |side, debug: Option<&DebugInfo<'_>>, id, units: &HashMap<u32, u32>| {
            units.get(&unit_of(side, debug?, id)?).copied()
        };
        // Only what is local to its file can have a namesake.
        let may_be = !self.olds.is_empty() && old.entity(a).local && new.entity(b).local;
        let apart = || {
            let was = number(old, debug.old, a, &self.olds)?;
            Some(was != number(new, debug.new, b, &self.news)?)
        };
        may_be && apart().unwrap_or(false)
    }
}

/// The key of a unit. The leading NUL keeps pair numbers distinct from paths.
fn named(units: &HashMap<u32, u32>, unit: u32, name: &str) -> String {
    units.get(&unit).map_or_else(|| name.to_owned(), |number| format!("\0{number}"))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Whether it is a partition that link-time optimisation has made, and no file.
fn is_partition(name: &str) -> bool {
    name.is_empty() || name.starts_with('<')
}

/// File names that several units of a build have.
fn groups(old: &DebugInfo<'_>, new: &DebugInfo<'_>) -> Vec<Group> {
    let mut groups: BTreeMap<String, Group> = BTreeMap::new();
    let mut add = |debug: &DebugInfo<'_>, list: fn(&mut Group) -> &mut Vec<u32>| {
        for unit in 0..debug.units() {
            if let Some(name) = debug.unit_name(unit).filter(|name| !is_partition(name)) {
                list(groups.entry(file_name(&name).to_owned()).or_default()).push(unit);
            }
        }
    };
    add(old, |group| &mut group.olds);
    add(new, |group| &mut group.news);
    let is_shared = |group: &Group| {
        group.olds.len().max(group.news.len()) > 1 && !group.olds.is_empty() && !group.news.is_empty()
    };
    groups.into_values().filter(is_shared).collect()
}

/// The unit in which an entity was written.
fn unit_of(side: &Side<'_, '_>, debug: &DebugInfo<'_>, id: EntityId) -> Option<u32> {
    let entity = side.entity(id);
    match entity.kind {
        EntityKind::Object => debug.unit_of_variable(entity.address),
        EntityKind::Function | EntityKind::Resolver => debug.unit_of_function(entity.address),
    }
}

/// Counts the uniquely named entities that each pair of units shares.
fn common(
    (old, before): (&Side<'_, '_>, &DebugInfo<'_>),
    (new, after): (&Side<'_, '_>, &DebugInfo<'_>),
    groups: &[Group],
) -> Common {
    let shared =
        |list: fn(&Group) -> &Vec<u32>| groups.iter().flat_map(list).copied().collect::<HashSet<_>>();
    let (olds, news) = (shared(|group| &group.olds), shared(|group| &group.news));
    let partners = single(new);
    let mut counts = HashMap::new();
    for (name, a) in single(old) {
        let Some(b) = partners.get(name).filter(|_| may_be_in(old, before, a, &olds)) else { continue };
        let units = unit_of(old, before, a).zip(unit_of(new, after, *b));
        if let Some((a, b)) = units.filter(|(a, b)| olds.contains(a) && news.contains(b)) {
            *counts.entry((a, b)).or_default() += 1;
        }
    }
    Common::new(counts)
}

/// A quick filter that avoids parsing irrelevant units.
fn may_be_in(side: &Side<'_, '_>, debug: &DebugInfo<'_>, id: EntityId, units: &HashSet<u32>) -> bool {
    let entity = side.entity(id);
    let unit = debug.unit_at(entity.address).filter(|_| entity.kind != EntityKind::Object);
    unit.is_none_or(|unit| units.contains(&unit) || is_partition(&debug.unit_name(unit).unwrap_or_default()))
}

/// The entities whose base name is unique in the build.
fn single<'s>(side: &'s Side<'_, '_>) -> HashMap<&'s str, EntityId> {
    let mut found: HashMap<&str, Option<EntityId>> = HashMap::new();
    for (id, entity) in (0..).zip(&side.entities) {
        let is_first = !found.contains_key(entity.key.base.as_str());
        found.insert(&entity.key.base, is_first.then_some(id));
    }
    found.into_iter().filter_map(|(name, id)| Some((name, id?))).collect()
}

/// Matches the units of a group by path, then by shared entities, then by path suffix. Suffixes
/// help when the builds were made in different directories.
fn joined(
    group: &Group,
    (before, after): (&DebugInfo<'_>, &DebugInfo<'_>),
    common: &Common,
) -> Vec<(u32, u32)> {
    let paths = |debug: &DebugInfo<'_>, units: &[u32]| {
        units.iter().map(|unit| (*unit, path(debug, *unit))).collect::<Vec<_>>()
    };
    let (mut olds, mut news) = (paths(before, &group.olds), paths(after, &group.news));
    let mut found = same_paths(&olds, &news);
    found.retain(|pair| !common.is_against(*pair));
    leave_out(&mut olds, &mut news, &found);
    let is_open = |units: &[(u32, Path)], unit: u32| units.iter().any(|(open, _)| *open == unit);
    let by_content = common
        .counts
        .keys()
        .copied()
        .filter(|(a, b)| common.is_for((*a, *b)) && is_open(&olds, *a) && is_open(&news, *b));
    let by_content: Vec<_> = by_content.collect();
    leave_out(&mut olds, &mut news, &by_content);
    found.extend(by_content);
    if olds.len().max(news.len()) <= ALIKE_MAX {
        found.extend(alike_paths(&olds, &news).into_iter().filter(|pair| !common.is_against(*pair)));
    }
    found.sort_unstable();
    found
}

fn leave_out(olds: &mut Vec<(u32, Path)>, news: &mut Vec<(u32, Path)>, found: &[(u32, u32)]) {
    let (a, b): (HashSet<u32>, HashSet<u32>) = found.iter().copied().unzip();
    olds.retain(|(unit, _)| !a.contains(unit));
    news.retain(|(unit, _)| !b.contains(unit));
}

/// Pairs with one path, which no other unit of either build has.
fn same_paths(olds: &[(u32, Path)], news: &[(u32, Path)]) -> Vec<(u32, u32)> {
    let mut by_path: HashMap<&Path, (Vec<u32>, Vec<u32>)> = HashMap::new();
    for (unit, path) in olds {
        by_path.entry(path).or_default().0.push(*unit);
    }
    for (unit, path) in news {
        by_path.entry(path).or_default().1.push(*unit);
    }
    let pairs = by_path.into_values().filter_map(|(olds, news)| match (olds.as_slice(), news.as_slice()) {
        ([a], [b]) => Some((*a, *b)),
        _ => None,
    });
    pairs.collect()
}

/// Pairs whose paths have more directories before the file name in common than either has with any
/// other.
fn alike_paths(olds: &[(u32, Path)], news: &[(u32, Path)]) -> Vec<(u32, u32)> {
    let common = |(_, a): &(u32, Path), (_, b): &(u32, Path)| {
        a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count().saturating_sub(1)
    };
    let mut found = Vec::new();
    for a in olds {
        let Some(b) = news.iter().max_by_key(|b| common(a, b)) else { continue };
        let most = common(a, b);
        let is_single = news.iter().filter(|other| common(a, other) == most).count() == 1
            && olds.iter().filter(|other| common(other, b) >= most).count() == 1;
        found.extend((most > 0 && is_single).then_some((a.0, b.0)));
    }
    found
}

/// The directories and the file name of a unit, without `.` and with `..` resolved.
fn path(debug: &DebugInfo<'_>, unit: u32) -> Path {
    let (directory, name) = (debug.unit_directory(unit).unwrap_or_default(), debug.unit_name(unit));
    let name = name.unwrap_or_default();
    let whole = if name.starts_with('/') { name } else { format!("{directory}/{name}") };
    let mut parts: Vec<String> = Vec::new();
    for part in whole.split('/').filter(|part| !part.is_empty() && *part != ".") {
        if part == ".." && parts.last().is_some_and(|last| last != "..") {
            parts.pop();
        } else {
            parts.push(part.to_owned());
        }
    }
    parts
}
