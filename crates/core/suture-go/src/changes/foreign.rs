//! Checks that the code which C compilers and the linker have made is the same. A delta can't carry it.

use std::collections::BTreeMap;

use suture_delta::refusal::{Refusal, RefusalCode};

use super::RESTART;
use crate::arch;
use crate::link_map::{Kind, Symbol};
use crate::program::{Program, refusal};

pub(super) fn compare(old: &Program<'_, '_>, new: &Program<'_, '_>) -> Vec<Refusal> {
    let refused = |name: &str, message| {
        vec![refusal(
            name,
            RefusalCode::UnsupportedRuntime,
            message,
            &format!("change only Go code and assembly, or {RESTART}"),
        )]
    };
    if old.map.foreign_digest != new.map.foreign_digest {
        return refused("", "the C code of a package has changed, or a file of Go that imports \"C\"");
    }
    let is_address = |value: u64| [old, new].iter().any(|program| program.build.section_at(value).is_some());
    let (before, after) = (functions(old), functions(new));
    let differs = |(name, all): &(&&str, &Vec<&Symbol<'_>>)| {
        let is_same = |(was, is): (&&Symbol<'_>, &&Symbol<'_>)| {
            arch::are_alike((old.bytes(was), was.address), (new.bytes(is), is.address), is_address)
        };
        !before
            .get(*name)
            .is_some_and(|former| former.len() == all.len() && former.iter().zip(*all).all(is_same))
    };
    after
        .iter()
        .find(differs)
        .map(|(name, _)| refused(name, "it is C code, and it is new or has changed"))
        .unwrap_or_default()
}

/// Local functions of C may share a name.
fn functions<'p, 'd>(program: &'p Program<'_, 'd>) -> BTreeMap<&'d str, Vec<&'p Symbol<'d>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (_, symbol) in program.symbols().filter(|(_, symbol)| symbol.kind == Kind::Foreign && symbol.size > 0)
    {
        let is_code = program.build.section_at(symbol.address).is_some_and(suture_elf::Section::is_code);
        // The linker puts the id of the build among the code.
        if is_code && !["go.buildid", "go:buildid"].contains(&symbol.name) {
            all.entry(symbol.name).or_default().push(symbol);
        }
    }
    for namesakes in all.values_mut() {
        namesakes.sort_by_key(|symbol| symbol.address);
    }
    all
}
