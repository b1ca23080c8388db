//! Lists the changed packages of a program that can load plugins. A plugin has its own copies of their code and constants.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::go::Plugins;

use crate::changes::Changes;
use crate::error::GoError;
use crate::names;
use crate::program::Program;

pub(super) fn describe(changes: &Changes<'_, '_>) -> Result<Option<Plugins>, GoError> {
    let (old, new) = (changes.pairs.old, changes.pairs.new);
    if old.find("plugin.lastmoduleinit", false).is_none() {
        return Ok(None);
    }
    let [before, after] = [old, new].map(fingerprints);
    let exported = before
        .iter()
        .filter(|(package, hash)| after.get(*package) != Some(hash))
        .map(|(package, _)| *package);
    let replaced = changes.replaced.iter().map(|(id, ..)| names::package(old.symbol(*id).name));
    let packages: BTreeSet<_> = exported
        .chain(replaced)
        .filter(|package| !["main", ""].contains(package))
        .map(|package| package.replace("%2e", "."))
        .collect();
    let hashes = old.facts.offset("moduledata", "pkghashes")?;
    Ok((!packages.is_empty()).then_some(Plugins { hashes, packages }))
}

/// The hash of the constants, types and inlinable functions of each package (`cmd/link/internal/ld/symtab.go`).
fn fingerprints<'p>(program: &'p Program<'_, '_>) -> BTreeMap<&'p str, Option<&'p [u8]>> {
    let all = program.build.symbols().iter().filter_map(|symbol| {
        let package = symbol.name.get("go:".len()..)?.strip_prefix("link.pkghashbytes.")?;
        Some((package, program.build.read(symbol.address, 8)))
    });
    all.collect()
}
