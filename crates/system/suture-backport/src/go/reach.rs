//! Finds the declarations that some functions reach, without type information.
//!
//! A name reaches its declaration. A selector reaches the methods of that name in the same package, those of reached types,
//! and all others if a reached interface has it. Startup code is reached if it uses a reached variable. So the result errs
//! towards too many. It misses a function that other code has stored in a field or a variable, and calls by reflection.
//!
//! The [near](Extent::Near) code lacks what those functions don't run themselves: the types of unused fields, the private
//! methods of other types, and the methods that only their callers use.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::code::{Item, Items, Key, Kind, Package};
use super::outline::is_exported;
use super::trees::ModulePath;

/// The standard library calls methods whose names begin like this on the values that it is given.
const CALLED_BACK: &str =
    "Close Error Len Less Marshal Read RoundTrip ServeHTTP String Swap Unmarshal Unwrap Write";

/// Declarations by their packages.
pub(super) type Keys = BTreeMap<ModulePath, BTreeSet<Key>>;

/// One version of some packages.
pub(super) trait Packages {
    /// The package with an import path, unless it is out of scope.
    fn resolve(&mut self, import: &str) -> Option<ModulePath>;
    fn load(&mut self, owner: &ModulePath) -> Rc<Package>;
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Extent {
    /// All that may belong to them. A port that equals the fixed release there needs no test.
    #[default]
    Whole,
    /// What they may run. No port may lack the fixing release's changes there.
    Near,
}

#[derive(Default)]
pub(super) struct Reach {
    extent: Extent,
    pub(super) keys: Keys,
    /// The words in the reached code, apart from types.
    pub(super) words: BTreeSet<String>,
    /// Whether it leaves out dependencies, because a release changes too many, or in a way that no patch can follow.
    pub(super) is_partial: bool,
    /// Its selectors in each package.
    selectors: BTreeMap<ModulePath, BTreeSet<String>>,
    /// The methods of its interfaces.
    required: BTreeSet<String>,
    /// The plain fields of its structs that it doesn't use so far.
    unused: Vec<(ModulePath, Item)>,
}

fn plain(name: &str) -> Key {
    Key { name: name.to_owned(), ..Key::default() }
}

impl Reach {
    pub(super) fn from(mut pending: Keys, extent: Extent, packages: &mut dyn Packages) -> Self {
        let (mut reach, mut resolved) = (Self { extent, ..Self::default() }, BTreeMap::new());
        loop {
            let is_used =
                |(_, field): &mut (_, Item)| extent == Extent::Whole || reach.words.contains(&field.key.name);
            let mut found: Vec<_> =
                reach.unused.extract_if(.., is_used).map(|(owner, field)| (owner, Rc::new(field))).collect();
            for (owner, keys) in std::mem::take(&mut pending) {
                found.extend(
                    reach
                        .add(&owner, &packages.load(&owner), &keys)
                        .into_iter()
                        .map(|item| (owner.clone(), item)),
                );
            }
            if found.is_empty() {
                let implied =
                    |owner: &ModulePath| (owner.clone(), reach.implied(owner, &packages.load(owner)));
                pending = reach.keys.keys().map(implied).filter(|(_, keys)| !keys.is_empty()).collect();
                if pending.is_empty() {
                    return reach;
                }
            }
            for (owner, item) in found {
                let (package, names) =
                    (packages.load(&owner), item.names.iter().filter(|name| !is_startup(name)));
                pending
                    .entry(owner)
                    .or_default()
                    .extend(names.map(|name| plain(name)).filter(|key| package.items.contains_key(key)));
                for (path, name) in &item.imported {
                    if let Some(other) =
                        resolved.entry(path.clone()).or_insert_with(|| packages.resolve(path))
                    {
                        pending.entry(other.clone()).or_default().insert(plain(name));
                    }
                }
            }
        }
    }

    /// Whether the code in a package uses a field or a variable with this name.
    pub(super) fn reads(&self, owner: &ModulePath, name: &str) -> bool {
        self.selectors
            .get(owner)
            .is_some_and(|all| all.contains(name) || self.keys[owner].contains(&plain(name)))
    }

    /// Returns the declarations that were not reached before.
    fn add(&mut self, owner: &ModulePath, package: &Package, keys: &BTreeSet<Key>) -> Items {
        let known = self.keys.entry(owner.clone()).or_default();
        let selectors = self.selectors.entry(owner.clone()).or_default();
        let new = keys.iter().filter(|key| known.insert((*key).clone()));
        let items: Items = new.flat_map(|key| package.get(key)).cloned().collect();
        for item in &items {
            self.required.extend(item.required.iter().cloned());
            let fields = item.members.iter().filter(|field| field.is_plain);
            self.unused.extend(fields.map(|field| (owner.clone(), field.clone())));
            if item.kind != Kind::Type {
                selectors.extend(item.selectors.iter().cloned());
                self.words.extend(item.words().cloned());
            }
        }
        items
    }

    /// The further methods and startup code of a reached package that the code so far reaches.
    pub(super) fn implied(&self, owner: &ModulePath, package: &Package) -> BTreeSet<Key> {
        let (known, selectors) = (&self.keys[owner], &self.selectors[owner]);
        let is_variable =
            |key: Key| known.contains(&key) && package.get(&key).iter().any(|item| item.kind == Kind::Value);
        let is_reached = |item: &&Rc<Item>| {
            let Key { name, receiver } = &item.key;
            if receiver.is_empty() {
                let callees = item.names.iter().flat_map(|name| package.get(&plain(name)));
                let mut names = item.names.iter().chain(callees.flat_map(|callee| &callee.names));
                return is_startup(name)
                    && item.kind == Kind::Function
                    && names.any(|name| is_variable(plain(name)));
            }
            let (is_whole, has_type) = (self.extent == Extent::Whole, known.contains(&plain(receiver)));
            let is_called =
                || self.words.contains(name) || is_called_back(name) || is_whole && !is_exported(receiver);
            // An interface of any package may have an exported method.
            selectors.contains(name) && (is_whole || has_type || is_exported(name))
                || self.required.contains(name) && self.words.contains(name)
                || is_exported(name) && has_type && is_called()
        };
        let unknown =
            package.items.iter().filter(|(key, _)| !known.contains(key)).flat_map(|(_, items)| items);
        unknown.filter(is_reached).map(|item| item.key.clone()).collect()
    }
}

pub(super) fn is_called_back(method: &str) -> bool {
    CALLED_BACK.split(' ').any(|start| method.starts_with(start))
}

/// No code can refer to these.
pub(super) fn is_startup(name: &str) -> bool {
    ["init", "_"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::super::code::parse;
    use super::*;

    /// The packages `a` and `b`.
    impl Packages for [&str; 2] {
        fn resolve(&mut self, import: &str) -> Option<ModulePath> {
            Some((import.into(), "".into()))
        }

        fn load(&mut self, (name, _): &ModulePath) -> Rc<Package> {
            Rc::new(Package::new([("".into(), parse(self[usize::from(name == "b")]))].into()))
        }
    }

    fn reached(texts: [&str; 2]) -> String {
        within(Extent::Whole, texts)
    }

    fn within(extent: Extent, mut texts: [&str; 2]) -> String {
        let reach = Reach::from([(("a".into(), "".into()), [plain("F")].into())].into(), extent, &mut texts);
        reach.keys.values().flatten().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_method_of_another_package_needs_its_type_or_an_interface() {
        let other = "type T int; func New() T; func (T) Go() { limit }; func (U) Go() {}; const limit = 1; func own() {}";
        assert_eq!(reached(["import \"b\"; func F() { b.T.Go(); own() }", other]), "F T.Go T limit");
        assert!(reached(["import \"b\"; func F(g interface{ Go() }) { g.Go(b.T) }", other]).contains("U.Go"));
    }

    #[test]
    fn startup_code_and_callbacks_are_reached_without_a_call() {
        let text = "func F() { copy(r{}, n) }; type r int; func (r) Next() {}; func (r) own() {}; var n, m int; func init() { n = 1 }";
        assert_eq!(reached([text, ""]), "F r.Next init n r");
        assert_eq!(reached([&text.replace("n = 1", "m = 1"), ""]), "F r.Next n r");
    }

    #[test]
    fn near_code_has_a_private_method_only_through_its_type_or_an_interface() {
        let text = "func F(t T) { t.a.run() }; type T struct { a A; b B }; type A int; type B int; \
                    func (A) run() {}; func (B) run() {}; type I interface { run() }";
        assert_eq!(within(Extent::Near, [text, ""]), "A F T A.run");
        assert_eq!(reached([text, ""]), "A B F T A.run B.run");
        for (old, new) in [("a A", "a I"), ("b B", "B[int]"), ("run", "Run")] {
            assert!(
                within(Extent::Near, [&text.replace(old, new), ""]).to_lowercase().contains("b.run"),
                "{new}"
            );
        }
    }

    #[test]
    #[should_panic(expected = "check")]
    fn expected_failure_a_stored_function_is_reached() {
        let text = "func F(g G) { g.test() }; func New() G { return G{check} }; func check() {}";
        assert_eq!(reached([text, ""]), "F check");
    }
}
