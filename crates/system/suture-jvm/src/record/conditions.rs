//! The conditions of patches: those that the agent has found to hold, and those about other patches.

use suture_classfile::encoded;
use suture_delta::jvm::{Condition, Fact};

use super::{Listing, OldCode, Patch, Record};
use crate::refusal::{RESTART, Refusal};

/// A condition that holds, as the record has it.
#[derive(Debug, Clone)]
pub(super) struct Held {
    patch: String,
    index: usize,
    /// How many objects it depends on. With 0, it lasts.
    objects: u64,
}

impl Held {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let [patch, index, objects] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some(Self { patch: patch.to_owned(), index: index.parse().ok()?, objects: objects.parse().ok()? })
    }
}

impl Record {
    pub(crate) fn has_old_objects(&self) -> bool {
        self.held.iter().any(|held| held.objects > 0)
    }

    /// Whether reflection may have ended the protection. Only the agent can tell.
    pub(crate) fn watches_reflection(&self) -> bool {
        let mut all =
            self.listing.patches.iter().filter(|patch| patch.is_on).flat_map(|patch| &patch.conditions);
        all.any(|condition| matches!(condition.facts[..], [Fact::Reflected(_)]))
    }

    /// One entry for each function. With the agent of an older `suture`, each condition counts.
    pub(super) fn old_results(&self, patch: &Patch) -> Vec<OldCode> {
        let mut held: Vec<_> = if self.checks_conditions {
            self.held
                .iter()
                .filter(|held| held.patch == patch.id)
                .map(|held| patch.conditions.get(held.index))
                .collect()
        } else {
            patch.conditions.iter().filter(|condition| !condition.refuses).map(Some).collect()
        };
        held.sort_by_key(|condition| condition.map(|own| (&own.function, own.is_in_loop(), own.why.len())));
        held.dedup_by_key(|condition| condition.map(|condition| &condition.function));
        let described = |own: &Condition| {
            let kind = if own.is_in_loop() { OldCode::InLoop } else { OldCode::Results };
            kind(own.function.clone(), own.why.clone())
        };
        held.into_iter()
            .filter(|_| patch.is_on)
            .map(|condition| condition.map_or(OldCode::Unknown, described))
            .collect()
    }

    /// Checks the patches that `next` switches on, as far as the agent doesn't.
    pub(crate) fn check_conditions(&self, next: &Listing) -> Result<(), Refusal> {
        let before = &self.listing.patches;
        let is_new = |patch: &Patch| before.iter().all(|known| known.id != patch.id || !known.is_on);
        let on = || next.patches.iter().filter(|patch| patch.is_on);
        let adds = |patch: &Patch, is_it: &dyn Fn(&str, &str) -> bool| {
            next.traces
                .get(&patch.id)
                .is_some_and(|trace| trace.added_methods().any(|(class, name)| is_it(class, name)))
        };
        for (patch, condition) in
            on().flat_map(|patch| patch.conditions.iter().map(move |condition| (patch, condition)))
        {
            let (code, help) = match &condition.facts[..] {
                [Fact::AddedField(class, field)] => {
                    let (companion, initial) =
                        (encoded(&format!("{class}$$s")), encoded(&format!("{field}$initial")));
                    let has_it = |other: &Patch| {
                        other.conditions.iter().any(|theirs| theirs.facts == condition.facts)
                            || adds(other, &|class, name| class.starts_with(&companion) && name == initial)
                    };
                    if !is_new(patch) || !before.iter().any(|other| other.is_on && has_it(other)) {
                        continue;
                    }
                    (
                        "foreign-data",
                        "if the values may be lost, make the delta with --ignore-symbol for the field; or restart the process with the fixed jar",
                    )
                }
                [Fact::AddedMethod(class, method)] => {
                    // An abstract method shows only in the bridges of its callers.
                    let (companion, method) = (encoded(&format!("{class}$$s")), encoded(method));
                    let is_it = |class: &str, name: &str| {
                        class.starts_with(&companion) && name == method
                            || class.ends_with("$Bridges")
                                && name.rsplit_once('$').is_some_and(|(name, _)| name == method)
                    };
                    if !on().any(|other| {
                        other.build_id != patch.build_id
                            && (is_new(patch) || is_new(other))
                            && adds(other, &is_it)
                    }) {
                        continue;
                    }
                    ("order", "restart the process with both fixed jars")
                }
                _ if condition.refuses && is_new(patch) && self.has_agent && !self.checks_conditions => {
                    let why = format!(
                        "its agent is from an older Suture, and can't check whether {} is safe to patch",
                        condition.function.escape_debug()
                    );
                    return Err(Refusal::new("unsupported", why, RESTART));
                }
                _ => continue,
            };
            return Err(Refusal::new(
                code,
                format!("{} {}", condition.function.escape_debug(), condition.why.escape_debug()),
                help,
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATCHES: &str = r#"serial 1
patches {"patches":[{"id":"ab","name":"a.jar","build_id":"01","is_on":true,"was_on":true,"changed_at":0,"by":"root","functions":[],"hosts":["a/Gate"],"conditions":[{"function":"a.Gate.<init>","why":"sets up a.Gate.limit","facts":[{"initialised":"a/Gate"},{"objects":"a/Gate"}],"refuses":false},{"function":"module-info","why":"has changed","facts":["named-module"],"refuses":true}]}],"added":{}}
"#;

    #[test]
    fn a_condition_counts_unless_an_agent_has_ruled_it_out() {
        let results = vec![OldCode::Results("a.Gate.<init>".to_owned(), "sets up a.Gate.limit".to_owned())];
        for (lines, expected) in [
            ("earlier 0 conditions\n", Vec::new()),
            ("earlier 0 conditions\nholds ab 0 2\n", results.clone()),
            ("earlier 0 conditions\nholds ab 9 0\n", vec![OldCode::Unknown]),
            ("", results),
        ] {
            let record = Record::parse(&format!("{PATCHES}{lines}")).unwrap();
            assert_eq!(record.old_code(&record.listing.patches[0]), expected, "{lines}");
        }
    }

    #[test]
    fn an_older_agent_gets_no_patch_that_needs_a_check() {
        let next = Record::parse(PATCHES).unwrap().listing;
        let check =
            |text| Record::parse(text).unwrap().check_conditions(&next).map_err(|refusal| refusal.code);
        assert_eq!(check("serial 0\npatches \n"), Err("unsupported"));
        assert_eq!(check("serial 0\npatches \nearlier 0 conditions\n"), Ok(()));
    }
}
