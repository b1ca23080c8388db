//! Tracks which processes a patch of `suture fix` is for, as commands add and remove daemons.

use std::collections::BTreeSet;

use serde::Deserialize;
use suture_agent::Identity;
use toml::{Table, Value};

use crate::machine::daemons;

/// The keys of a `[[patch]]` that choose processes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Audience {
    pub(super) names: BTreeSet<String>,
    /// A name without an entry means all its processes.
    only: Vec<Identity>,
}

impl Audience {
    pub(super) fn new(names: BTreeSet<String>, only: &[Identity]) -> Self {
        Self { only: only.iter().filter(|daemon| names.contains(&daemon.name)).cloned().collect(), names }
    }

    pub(super) fn of(rule: &Table) -> Self {
        rule.clone().try_into().unwrap_or_default()
    }

    pub(super) fn write(&self, rule: &mut Table) {
        rule.insert("names".to_owned(), self.names.iter().cloned().collect::<Vec<_>>().into());
        rule.remove("only");
        rule.extend(
            Value::try_from(&self.only)
                .ok()
                .filter(|_| !self.only.is_empty())
                .map(|only| ("only".to_owned(), only)),
        );
    }

    pub(super) fn has(&self, pid: i32) -> bool {
        self.names.contains(&suture_host::software::name(pid))
            && Identity::admit(&self.only, &daemons::snapshot(pid))
    }

    fn has_all(&self, name: &str) -> bool {
        self.names.contains(name) && self.only.iter().all(|daemon| daemon.name != name)
    }

    pub(super) fn union(&self, other: &Self) -> Self {
        let is_narrow = |daemon: &&Identity| !self.has_all(&daemon.name) && !other.has_all(&daemon.name);
        let only: BTreeSet<_> = self.only.iter().chain(&other.only).filter(is_narrow).cloned().collect();
        Self { names: &self.names | &other.names, only: only.into_iter().collect() }
    }

    /// Splits it into the daemons that `is_meant` chooses, and the rest.
    pub(super) fn split(&self, is_meant: impl Fn(&Identity) -> bool) -> [Self; 2] {
        let (meant, rest): (Vec<_>, Vec<_>) = self.only.iter().cloned().partition(is_meant);
        let names =
            |only: &[Identity]| only.iter().map(|daemon| daemon.name.clone()).collect::<BTreeSet<_>>();
        let others = &(&self.names - &names(&meant)) | &names(&rest);
        [Self { names: names(&meant), only: meant }, Self { names: others, only: rest }]
    }

    /// Whether it has a process by its name alone.
    pub(super) fn has_by_name(&self, pid: i32) -> bool {
        self.has_all(&suture_host::software::name(pid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_takes_in_its_daemons_and_a_daemon_leaves_by_itself() {
        let java =
            |main: &str| Identity { name: "java".into(), main: Some(main.into()), ..Identity::default() };
        let of = |only: &[Identity]| Audience::new(["java".to_owned()].into(), only);
        let (first, second, all) = (of(&[java("A")]), of(&[java("B")]), of(&[]));
        let both = first.union(&second);
        assert_eq!([both.union(&all), all.union(&first)], [all.clone(), all]);
        let mut rule = Table::new();
        both.write(&mut rule);
        assert_eq!(Audience::of(&rule), both);
        assert_eq!(first.split(|_| true), [first.clone(), Audience::default()]);
        assert_eq!(both.split(|daemon| *daemon == java("A")), [first, second]);
    }
}
