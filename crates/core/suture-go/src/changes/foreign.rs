//! Checks that the code and the data which C compilers and the linker have made are the same. A delta can't carry them.

use std::collections::BTreeMap;
use std::ffi::CStr;

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_elf::SymbolKind;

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
                && has_same_literals([old, new], [was, is])
        };
        !before
            .get(*name)
            .is_some_and(|former| former.len() == all.len() && former.iter().zip(*all).all(is_same))
    };
    after
        .iter()
        .find(differs)
        .map(|(name, _)| refused(name, "it is C code, and it is new or has changed"))
        .or_else(|| {
            Some(refused(changed_object([old, new])?, "it is C data, and its initial value has changed"))
        })
        .unwrap_or_default()
}

type Both<'p, 'd> = [&'p Program<'p, 'd>; 2];

/// Whether two functions with equal instructions use equal strings and numbers that have no names.
fn has_same_literals(programs: Both<'_, '_>, functions: [&Symbol<'_>; 2]) -> bool {
    let [old, new] = [0, 1]
        .map(|side| arch::operand_addresses(programs[side].bytes(functions[side]), functions[side].address));
    let is_constant =
        |address| programs[0].build.section_at(address).is_some_and(|own| own.name == ".rodata");
    // A plain number that looks like an address is the same on both sides, and the constants of Go lie there.
    let is_of_go = |was, is| was == is && belongs_to_go(programs[0], was);
    old.zip(new).filter(|((was, _), _)| is_constant(*was)).all(|((was, len), (is, _))| {
        has_same_text(programs, [was, is]) && has_same_content(programs, [was, is], len) || is_of_go(was, is)
    })
}

/// A named object of C whose size or content differs.
fn changed_object<'d>(programs: Both<'_, 'd>) -> Option<&'d str> {
    let [before, after] = programs.map(|program| {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for symbol in
            program.build.symbols().iter().filter(|own| own.kind == SymbolKind::Object && is_c(own.name))
        {
            all.entry((symbol.name, symbol.file)).or_default().push(symbol);
        }
        all
    });
    let mut pairs = before.iter().filter_map(|(key, was)| Some(was.iter().zip(after.get(key)?))).flatten();
    let (symbol, _) = pairs.find(|(was, is)| {
        (was.size != is.size || !has_same_content(programs, [was.address, is.address], was.size))
            && !belongs_to_go(programs[0], was.address)
    })?;
    Some(symbol.name)
}

/// A compiler numbers the static variables of functions. The linker's own names begin with `_`.
fn is_c(name: &str) -> bool {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit()).trim_end_matches('.');
    !stem.contains(['.', ':', '$']) && (!name.starts_with('_') || name.starts_with("_Z"))
}

fn belongs_to_go(program: &Program<'_, '_>, address: u64) -> bool {
    let mut all = program.symbols().map(|(_, symbol)| symbol).filter(|symbol| symbol.kind != Kind::Foreign);
    all.any(|symbol| address.wrapping_sub(symbol.address) < symbol.size.into())
}

/// Pointers may differ, unless they lead to different text.
fn has_same_content(programs: Both<'_, '_>, addresses: [u64; 2], len: u64) -> bool {
    let [old, new] = [0, 1].map(|side| programs[side].build.read(addresses[side], len).unwrap_or_default());
    let ((old, old_rest), (new, new_rest)) = (old.as_chunks(), new.as_chunks());
    let is_pointer = |side: usize, word: u64| {
        // It may point to the end of a section.
        [word, word.wrapping_sub(1)].into_iter().any(|own| programs[side].build.section_at(own).is_some())
    };
    old_rest == new_rest
        && old.iter().zip(new).map(|(was, is)| [*was, *is].map(u64::from_le_bytes)).all(|[was, is]| {
            let are_pointers = is_pointer(0, was) && is_pointer(1, is);
            let is_same_text = !are_pointers || has_same_text(programs, [was, is]);
            if was == is {
                is_same_text || belongs_to_go(programs[0], was)
            } else {
                are_pointers && is_same_text
            }
        })
}

/// Also true if either address has no string.
fn has_same_text(programs: Both<'_, '_>, addresses: [u64; 2]) -> bool {
    let [old, new] = [0, 1].map(|side| {
        let (build, address) = (programs[side].build, addresses[side]);
        let section = build.section_at(address).filter(|own| own.name == ".rodata")?;
        let rest = build.read(address, section.size.checked_sub(address - section.address)?)?;
        // A jump table begins with a negative offset, or with an address.
        let first = rest.first_chunk().and_then(|word| build.section_at(u64::from_le_bytes(*word)));
        CStr::from_bytes_until_nul(rest)
            .ok()?
            .to_str()
            .ok()
            .filter(|_| first.is_none() && rest.get(3) != Some(&u8::MAX))
    });
    old.zip(new).is_none_or(|(old, new)| old == new)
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
