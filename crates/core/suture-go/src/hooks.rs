//! Finds the hooks that a build declares with `hooks/go/hook`.
//!
//! Only a use makes the linker keep a function, so an `init` function declares them. It counts as no initialiser.

use std::collections::BTreeMap;

use suture_delta::go::runner;

use crate::link_map::{Form, Id, Kind, LinkMap, Symbol};
use crate::names;

pub(crate) const RUNNER: &str = ".suture_hook_runner";
/// The name that such an `init` function gets.
pub(crate) const DECLARATION: &str = "declaration of hooks";
/// The functions that declare, in the order of [`Declared::functions`].
const KINDS: [&str; 4] = ["PreApply", "PostApply", "PreRevert", "PostRevert"];

#[derive(Debug, Default)]
pub(crate) struct Declared {
    pub(crate) functions: [Option<Id>; 4],
    /// The package's variable, and its function `enter`.
    pub(crate) runner: Option<[Id; 2]>,
    /// Functions that declare hooks wrongly, and how.
    pub(crate) mistakes: Vec<(Id, &'static str)>,
}

/// Takes the declarations out of the initialisers. Those after them get the numbers that they would have had.
pub(crate) fn take(map: &mut LinkMap<'_>) -> Declared {
    let all = || (0..).zip(&map.symbols);
    let mut found = Declared::default();
    let mut declarers = BTreeMap::new();
    for (id, variable) in all().filter(|(_, own)| own.name.ends_with(RUNNER) && own.size == runner::LEN) {
        let package = &variable.name[..=variable.name.len() - RUNNER.len()];
        let functions = all().filter(|(_, own)| own.kind == Kind::Function);
        for (function, name) in functions.filter_map(|(id, own)| Some((id, own.name.strip_prefix(package)?)))
        {
            found.runner = found.runner.or((name == "enter").then_some([id, function]));
            declarers.extend(KINDS.iter().position(|kind| *kind == name).map(|kind| (function, kind)));
        }
    }
    let mut declarations = Vec::new();
    for (id, symbol) in all().filter(|_| !declarers.is_empty()) {
        if symbol.references.iter().any(|own| own.target != id && declarers.contains_key(&own.target)) {
            match found.read(map, (id, symbol), &declarers) {
                Ok(()) => declarations.push(id),
                Err(mistake) => found.mistakes.push((id, mistake)),
            }
        }
    }
    renumber(map, &declarations);
    found
}

impl Declared {
    fn read(
        &mut self,
        map: &LinkMap<'_>,
        (id, init): (Id, &Symbol<'_>),
        declarers: &BTreeMap<Id, usize>,
    ) -> Result<(), &'static str> {
        const IMPURE: &str = "only an init function that does nothing else can declare hooks";
        number_of(init).ok_or(IMPURE)?;
        let mut hook = None;
        for reference in
            init.references.iter().filter(|own| own.form != Form::FunctionData && own.target != id)
        {
            let target = &map.symbols[reference.target as usize];
            if let Some(kind) = declarers.get(&reference.target) {
                let hook = hook.take().ok_or("a hook must be a function, or a closure without captures")?;
                if self.functions[*kind].replace(hook).is_some() {
                    return Err("it declares a second hook of one kind");
                }
            } else if names::is_function_value(target.name) && hook.is_none() {
                hook = target.reference_at(0).map(|code| code.target);
            } else if !target.name.starts_with("runtime.morestack") {
                return Err(IMPURE);
            }
        }
        Ok(())
    }
}

/// The package and the number of a function that the source calls `init`.
fn number_of<'d>(symbol: &Symbol<'d>) -> Option<(&'d str, u32)> {
    let (package, number) = symbol.name.rsplit_once(".init.").filter(|_| symbol.kind == Kind::Function)?;
    (!symbol.name.contains(".map.init.")).then_some((package, number.parse().ok()?))
}

fn renumber(map: &mut LinkMap<'_>, declarations: &[Id]) {
    let mut packages = BTreeMap::<&str, BTreeMap<u32, (Id, &str)>>::new();
    for (id, symbol) in (0..).zip(&map.symbols).filter(|_| !declarations.is_empty()) {
        if let Some((package, number)) = number_of(symbol) {
            packages.entry(package).or_default().insert(number, (id, symbol.name));
        }
    }
    for inits in packages.values() {
        let mut names = inits.values().map(|(_, name)| *name);
        for (id, _) in inits.values() {
            let symbol = &mut map.symbols[*id as usize];
            if declarations.contains(id) {
                (symbol.name, symbol.is_named) = (DECLARATION, false);
            } else if let Some(name) = names.next() {
                symbol.name = name;
            }
        }
    }
}
