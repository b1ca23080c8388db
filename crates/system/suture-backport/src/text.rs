//! Merges and selects the changes of one source file.

pub(crate) mod statements;

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use suture_builder::BuildError;
use suture_builder::changes::Content;
use suture_builder::patch;

/// Remembers each three-way merge, since most trials repeat it. A conflict has no content.
#[derive(Default)]
pub(crate) struct Merges(BTreeMap<[Content; 3], Content>);

impl Merges {
    /// The same as [`Self::merge`], but in Java another layout is no conflict.
    pub(crate) fn merge_file(
        &mut self,
        file: &Path,
        sides: [&Content; 3],
    ) -> Result<Option<Content>, BuildError> {
        self.merge(sides)?.map_or_else(|| statements::merge(file, sides), |merged| Ok(Some(merged)))
    }

    /// Merges the change from the second file to the third into the first. `None` if they conflict.
    pub(crate) fn merge(
        &mut self,
        sides @ [ours, old, new]: [&Content; 3],
    ) -> Result<Option<Content>, BuildError> {
        if ours == old || ours == new {
            return Ok(Some(new.clone()));
        } else if old == new {
            return Ok(Some(ours.clone()));
        }
        let sides = sides.map(Clone::clone);
        if let [Some(ours), Some(old), Some(new)] = &sides
            && !self.0.contains_key(&sides)
        {
            self.0.insert(sides.clone(), patch::merge([ours, old, new])?.map(Into::into));
        }
        Ok(self.0.get(&sides).cloned().filter(Option::is_some))
    }
}

/// Whether the first file has the lines of code that the third adds to the second, and lacks those that it removes.
pub(crate) fn keeps_code(sides: [&Content; 3]) -> bool {
    let mut counts = BTreeMap::<_, [usize; 3]>::new();
    for (side, text) in sides.into_iter().enumerate() {
        let lines = text.as_deref().unwrap_or_default().split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        for line in
            lines.filter(|line| !line.starts_with(b"//") && line.iter().any(u8::is_ascii_alphanumeric))
        {
            counts.entry(line).or_default()[side] += 1;
        }
    }
    counts.retain(|_, [_, old, new]| old != new);
    !counts.is_empty()
        && counts.values().all(|[later, old, new]| if new > old { later >= new } else { later <= new })
}

/// The old text with the hunks that touch these lines of the new one. The inner error is a range that touches none.
///
/// A deletion touches the line above it, which is also how `diff -U0` numbers it.
pub(crate) fn with_hunks(
    sides: [&[u8]; 2],
    wanted: &[RangeInclusive<usize>],
) -> Result<Result<Vec<u8>, usize>, BuildError> {
    let hunks = patch::hunks(sides)?;
    let touches = |added: &Range<usize>, range: &RangeInclusive<usize>| {
        (added.start + 1).min(added.end) <= *range.end() && *range.start() <= added.end
    };
    if let Some(idle) = wanted.iter().find(|range| !hunks.iter().any(|[_, added]| touches(added, range))) {
        return Ok(Err(*idle.start()));
    }
    let [mut lines, new] = sides.map(|text| text.split_inclusive(|byte| *byte == b'\n').collect::<Vec<_>>());
    for [removed, added] in hunks.into_iter().rev() {
        if wanted.iter().any(|range| touches(&added, range)) {
            lines.splice(removed, new[added].iter().copied());
        }
    }
    Ok(Ok(lines.concat()))
}

/// The old text with a release's form of the places that a commit changes. `None` if it has the old form of one.
pub(crate) fn as_reworked(sides: [&Content; 3]) -> Result<Option<Content>, BuildError> {
    let [Some(old), Some(new), Some(released)] = sides else { return Ok(None) };
    let (own, mut later) = (patch::hunks([old, new])?, patch::hunks([old, released])?);
    let meet = |[one, _]: &[Range<usize>; 2], [other, _]: &[Range<usize>; 2]| {
        one.start <= other.end && other.start <= one.end
    };
    if !own.iter().all(|hunk| later.iter().any(|other| meet(hunk, other))) {
        return Ok(None);
    }
    later.retain(|hunk| own.iter().any(|other| meet(hunk, other)));
    let [mut lines, released] =
        [old, released].map(|text| text.split_inclusive(|byte| *byte == b'\n').collect::<Vec<_>>());
    for [removed, added] in later.into_iter().rev() {
        lines.splice(removed, released[added].iter().copied());
    }
    Ok(Some(Some(lines.concat().into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_edit_may_add_code_but_not_undo_any() {
        let keeps = |later: &str| {
            keeps_code(
                [later, "// a\nweak", "// b\ncheck"].map(|text| Some(text.as_bytes().into())).each_ref(),
            )
        };
        assert_eq!(["// c\nmore\ncheck", "more", "weak\ncheck"].map(keeps), [true, false, false]);
    }

    #[test]
    fn a_reworked_change_is_taken_without_the_rest_of_its_release() {
        let taken = |released: &str| {
            let sides = ["a\nb\nc\nd\n", "a\nb\nc\nD\n", released].map(|text| Some(text.as_bytes().into()));
            as_reworked(sides.each_ref()).unwrap().flatten().map(|text| text.to_vec())
        };
        assert_eq!(taken("A\nb\nc\nDD\n").unwrap(), b"a\nb\nc\nDD\n");
        assert_eq!(taken("A\nb\nc\nd\n"), None);
    }

    #[test]
    fn a_hunk_is_taken_whole_or_not_at_all() {
        let taken = |range| with_hunks([b"a\nb\nc\nd\ne", b"x\ny\na\nB\nc\ne"], &[range]).unwrap();
        assert_eq!(taken(2..=2).unwrap(), b"x\ny\na\nb\nc\nd\ne");
        assert_eq!(taken(4..=5).unwrap(), b"a\nB\nc\ne");
        assert_eq!(taken(3..=3), Err(3));
    }
}
