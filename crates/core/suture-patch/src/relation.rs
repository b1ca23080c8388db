//! Computes what one patch means for another patch of the same build.

use crate::fix::{Footprint, Part};

/// What a patch means for another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Relation {
    /// It is built on the other, which has to run too.
    BasedOn,
    /// The other is built on it.
    BaseOf,
    /// It has the other's whole fix, and can take its place. This may hold in both directions.
    Contains,
    /// The other has its whole fix, and more.
    ContainedIn,
    /// They touch different things, so both can run.
    Independent,
    /// Only one can run, and neither has the other's fix. The text says where they meet.
    Overlaps(String),
}

impl Relation {
    /// Whether a process can have only one of the two.
    pub fn excludes(&self) -> bool {
        matches!(self, Self::Contains | Self::ContainedIn | Self::Overlaps(_))
    }
}

/// What `one` means for `other`. `known` has the patches that either may be stacked with.
pub fn relate(one: &Part, other: &Part, known: &[&Part]) -> Relation {
    if one.bases.contains(&other.id) {
        Relation::BasedOn
    } else if other.bases.contains(&one.id) {
        Relation::BaseOf
    } else if contains(one, other, known) {
        Relation::Contains
    } else if contains(other, one, known) {
        Relation::ContainedIn
    } else {
        // A patch takes its bases along, so those must get on too.
        let mut pairs = stack(one, other, known)
            .flat_map(|own| stack(other, one, known).map(move |theirs| (own, theirs)));
        let overlap = pairs.find_map(|(own, theirs)| overlap(&own.footprint, &theirs.footprint));
        overlap.map_or(Relation::Independent, Relation::Overlaps)
    }
}

/// A patch, and those of its bases that `other` doesn't share.
fn stack<'a>(top: &'a Part, other: &'a Part, known: &'a [&Part]) -> impl Iterator<Item = &'a Part> {
    let is_own_base = |part: &&Part| top.bases.contains(&part.id) && !other.bases.contains(&part.id);
    std::iter::once(top).chain(known.iter().copied().filter(is_own_base))
}

fn contains(one: &Part, other: &Part, known: &[&Part]) -> bool {
    let (own, theirs) = (&one.footprint, &other.footprint);
    if one.id == other.id {
        return true;
    }
    if theirs.changes.is_empty() || !theirs.changes.keys().all(|key| own.changes.contains_key(key)) {
        return false;
    }
    // Other code may be a better fix, or none. Only the signed dossier tells.
    let is_declared = !theirs.closes.is_empty() && theirs.closes.is_subset(&own.closes);
    // A stacked patch is built from a source with the fix of its base, and may change the same function again.
    let above = known.iter().filter(|above| above.bases.contains(&other.id));
    is_declared
        || theirs.changes.iter().all(|(key, change)| {
            let mut versions = above.clone().filter_map(|above| above.footprint.changes.get(key));
            own.changes[key].digest == change.digest
                || versions.any(|version| own.changes[key].digest == version.digest)
        })
}

fn overlap(one: &Footprint, other: &Footprint) -> Option<String> {
    if one.changes.is_empty() || other.changes.is_empty() {
        return Some("it is not known what both change".to_owned());
    }
    if let Some((_, change)) = one.changes.iter().find(|(key, _)| other.changes.contains_key(*key)) {
        return Some(format!("both change {}", change.name));
    }
    if one.has_hooks || other.has_hooks {
        return Some("one has hooks, whose changes the other doesn't know".to_owned());
    }
    let mut relied_on =
        one.affects.intersection(&other.relies_on).chain(other.affects.intersection(&one.relies_on));
    relied_on.next().map(|name| format!("one changes {name}, and the other relies on it as it was"))
}

#[cfg(test)]
mod tests {
    use super::Relation::{BaseOf, BasedOn, ContainedIn, Contains, Independent, Overlaps};
    use super::*;
    use crate::fix::Change;

    /// `changes` are such as `f=1`: version 1 of the function `f`.
    fn part(id: &str, changes: &str) -> Part {
        let mut footprint = Footprint::default();
        for (name, version) in changes.split_whitespace().filter_map(|change| change.split_once('=')) {
            footprint.changes.insert(name.into(), Change { name: name.into(), digest: version.into() });
            footprint.affects.insert(name.into());
        }
        Part { id: id.into(), footprint, ..Part::default() }
    }

    fn stacked(base: &Part, id: &str, changes: &str) -> Part {
        Part { bases: vec![base.id.clone()], ..part(id, changes) }
    }

    fn closing(ids: &str, mut part: Part) -> Part {
        part.footprint.closes = ids.split_whitespace().map(str::to_owned).collect();
        part
    }

    fn both(one: &Part, other: &Part, known: &[&Part]) -> [Relation; 2] {
        [relate(one, other, known), relate(other, one, known)]
    }

    fn overlap_of(one: &Part, other: &Part, known: &[&Part]) -> String {
        let [Overlaps(why), Overlaps(_)] = both(one, other, known) else { panic!("they don't overlap") };
        why
    }

    #[test]
    fn a_patch_contains_another_only_with_all_of_its_code() {
        let first = part("a", "f=1 g=1");
        assert_eq!(both(&part("b", "f=1 g=1 h=1"), &first, &[]), [Contains, ContainedIn]);
        assert_eq!(both(&part("b", "f=1 g=1"), &first, &[]), [Contains, Contains]);
        assert_eq!(both(&part("b", "h=1"), &first, &[]), [Independent, Independent]);
        assert_eq!(overlap_of(&part("b", "f=1 g=2"), &first, &[]), "both change f");
        assert_eq!(overlap_of(&part("b", "g=1 h=1"), &first, &[]), "both change g");
    }

    #[test]
    fn other_code_counts_only_if_the_dossier_names_the_same_holes_and_no_function_is_left_out() {
        let first = closing("CVE-1 CVE-2", part("a", "f=1 g=1"));
        let second = |ids, changes| relate(&closing(ids, part("b", changes)), &first, &[]);
        assert_eq!(second("CVE-1 CVE-2 CVE-3", "f=2 g=2"), Contains);
        assert!(matches!(second("CVE-1 CVE-3", "f=2 g=2"), Overlaps(_)));
        assert!(matches!(second("CVE-1 CVE-2 CVE-3", "f=2 h=2"), Overlaps(_)));
    }

    #[test]
    fn patches_of_different_functions_overlap_if_one_may_depend_on_the_other() {
        let (first, mut second) = (part("a", "f=1"), part("b", "g=1"));
        second.footprint.relies_on.insert("f".into());
        assert!(overlap_of(&first, &second, &[]).starts_with("one changes f,"));
        second = part("b", "g=1");
        second.footprint.has_hooks = true;
        assert!(overlap_of(&first, &second, &[]).contains("hooks"));
        assert!(overlap_of(&first, &part("b", ""), &[]).contains("not known"));
    }

    #[test]
    fn a_stack_counts_as_a_whole() {
        let base = part("a", "f=1");
        let (top, sibling) = (stacked(&base, "b", "f=2 g=1"), stacked(&base, "c", "h=1"));
        let known = [&base, &top, &sibling];
        assert_eq!(both(&top, &base, &known), [BasedOn, BaseOf]);
        assert_eq!(both(&top, &sibling, &known), [Independent, Independent]);
        let whole = part("d", "f=2 g=1");
        assert_eq!([&base, &top].map(|part| relate(&whole, part, &known)), [Contains, Contains]);
        // It would replace the base under the sibling.
        assert_eq!(overlap_of(&whole, &sibling, &known), "both change f");
    }
}
