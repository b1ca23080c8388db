//! The impact of a delta: callers, readers of changed data, and critical functions.
//!
//! A function counts as changed if it is replaced or refers to an object that is overwritten in
//! place. Both builds are searched. New functions, including hooks, count in the new build.

use std::collections::BTreeSet;

use super::Work;
use super::emission::Emitted;
use crate::critical::{self, Reach, Start};
use crate::data::Overwritten;
use crate::equivalence::{Changed, Same};
use crate::names;
use crate::options::Options;
use crate::side::{EntityId, EntityKind, Side};
use crate::xrefs::{Found, References};
use suture_delta::report::{Readers, Report};

/// Adds to `report`:
/// - the users of changed data
/// - the callers of changed functions in the running build
/// - the marked functions on a call path with changed ones, in either build
pub(super) fn touched(
    same: &Same<'_, '_, '_>,
    work: &Work,
    emitted: Option<&Emitted>,
    options: &Options,
    report: &mut Report,
) {
    let old = Touched::of(same.old, &work.changed, &work.overwrites, |changed| changed.0, |pair| pair.0);
    let mut new = Touched::of(same.new, &work.changed, &work.overwrites, |changed| changed.1, |pair| pair.1);
    new.starts.extend(
        added_functions(same, emitted).map(|id| Start { address: same.new.entity(id).address, reads: None }),
    );
    report.readers = readers([&old, &new]);
    let old = Reach { build: same.old.build, sources: &same.debug.old, starts: &old.starts };
    let new = Reach { build: same.new.build, sources: &same.debug.new, starts: &new.starts };
    let graph = crate::impact::CallGraph::new(old.build, crate::calls::scan);
    critical::follow(&graph, [old, new], crate::calls::scan, &options.marks, report);
}

/// The functions that count as changed in one build.
struct Touched<'s, 'b, 'd> {
    side: &'s Side<'b, 'd>,
    starts: Vec<Start>,
    /// The users of each changed object.
    readers: Vec<(EntityId, Found)>,
}

impl<'s, 'b, 'd> Touched<'s, 'b, 'd> {
    fn of(
        side: &'s Side<'b, 'd>,
        changed: &[Changed],
        overwrites: &[Overwritten],
        function: impl Fn(&Changed) -> EntityId,
        object: impl Fn((EntityId, EntityId)) -> EntityId,
    ) -> Self {
        let address = |id: EntityId| side.entity(id).address;
        let changed: BTreeSet<EntityId> = changed.iter().map(function).collect();
        let mut touched = Self { side, starts: Vec::new(), readers: Vec::new() };
        touched.starts.extend(changed.iter().map(|id| Start { address: address(*id), reads: None }));
        if overwrites.is_empty() {
            return touched;
        }
        let references = References::new(side);
        for object in overwrites.iter().map(|pair| object(pair.pair())) {
            let found = references.readers_of(object);
            let name = names::demangle(side.entity(object).name);
            let unchanged = found.functions.difference(&changed);
            let start = |id: &EntityId| Start { address: address(*id), reads: Some(name.clone()) };
            touched.starts.extend(unchanged.map(start));
            touched.readers.push((object, found));
        }
        touched
    }
}

/// The new functions that the delta includes, or all new functions if there is no delta.
fn added_functions<'r>(
    same: &'r Same<'_, '_, '_>,
    emitted: Option<&'r Emitted>,
) -> impl Iterator<Item = EntityId> + 'r {
    (0..).zip(&same.new.entities).map(|(id, _)| id).filter(move |id| {
        let entity = same.new.entity(*id);
        entity.kind == EntityKind::Function
            && same.pairs.old_of(same.new.whole(*id)).is_none()
            && emitted.is_none_or(|emitted| emitted.carried.contains_key(id))
    })
}

/// The users of each changed object in either build.
fn readers(builds: [&Touched<'_, '_, '_>; 2]) -> Vec<Readers> {
    let [old, new] = builds;
    let mut all: Vec<Readers> = Vec::new();
    for ((_, before), (object, after)) in old.readers.iter().zip(&new.readers) {
        let named = [(old, before), (new, after)].into_iter().flat_map(|(touched, found)| {
            found.functions.iter().map(|id| names::demangle(touched.side.entity(*id).name))
        });
        let functions: BTreeSet<String> = named.collect();
        all.push(Readers {
            object: names::demangle(new.side.entity(*object).name),
            functions: functions.into_iter().collect(),
            complete: before.complete && after.complete,
        });
    }
    all.sort_by(|a, b| (&a.object, &a.functions).cmp(&(&b.object, &b.functions)));
    all
}
