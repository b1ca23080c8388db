//! Where the code of a program comes from, by its table of functions.
//!
//! Go's debug information can't tell: it names no file for a function that is inlined anywhere.

use rustc_hash::FxHashMap;
use suture_diff::critical::{Sources, Start};
use suture_elf::debug::{FunctionInfo, Inlined, InlinedCode};

use crate::bytes::Reader;
use crate::link_map::{Id, Kind};
use crate::module::{Function, INLINE_INDEXES, INLINE_TREE};
use crate::program::Program;

/// The name and the file of an inlined function.
type Origin<'d> = (&'d str, &'d str);

impl Sources for Program<'_, '_> {
    fn files_at(&self, address: u64) -> Vec<String> {
        self.module.function(address).map(|function| function.place().0.to_owned()).into_iter().collect()
    }

    fn indirect_calls(&self) -> Vec<(u64, u64)> {
        let calls = crate::indirect::calls(self).into_iter();
        calls.map(|(caller, callee)| (self.symbol(caller).address, self.symbol(callee).address)).collect()
    }

    fn copies(&self, _: &[Start], is_wanted: &dyn Fn(&FunctionInfo) -> bool) -> Option<Inlined> {
        let (mut found, mut numbers) = (Inlined::default(), FxHashMap::default());
        for (id, symbol) in self.symbols().filter(|(_, symbol)| symbol.kind == Kind::Function) {
            let Some(function) = self.function(id) else { continue };
            for ((name, file), start, end) in self.inlined_into(&function)? {
                let number = *numbers.entry((name, file)).or_insert_with(|| {
                    let (name, unit) = (name.to_owned(), file.to_owned());
                    let function = FunctionInfo { name, unit, ..FunctionInfo::default() };
                    let number = is_wanted(&function).then_some(found.functions.len() as u32);
                    found.functions.extend(number.map(|_| function));
                    number
                });
                let [start, end] = [start, end].map(|offset| symbol.address.wrapping_add(offset.into()));
                found.copies.extend(number.map(|function| InlinedCode { function, start, end }));
            }
        }
        Some(found)
    }
}

impl<'d> Program<'_, 'd> {
    pub(crate) fn inlines(&self, function: Id, name: &str) -> bool {
        self.inlined_names(function).any(|inlined| inlined == name)
    }

    pub(crate) fn inlined_names(&self, function: Id) -> impl Iterator<Item = &'d str> {
        let copies = self.function(function).and_then(|function| self.inlined_into(&function));
        copies.into_iter().flatten().map(|((inlined, _), ..)| inlined)
    }

    /// The offsets between which each inlined function has code, an outer one before those inside it.
    fn inlined_into(&self, function: &Function<'_, 'd>) -> Option<Vec<(Origin<'d>, u32, u32)>> {
        let layout = &self.module.layout;
        let [calls, files] = [function.numbered_table(INLINE_INDEXES), function.table(layout.files)]
            .map(|table| table.steps().collect::<Vec<_>>());
        let at = |steps: &[(i32, u32)], offset| {
            steps.get(steps.partition_point(|(_, end)| *end <= offset)).map_or(-1, |(value, _)| *value)
        };
        let (mut all, mut start) = (Vec::new(), 0);
        for (_, end) in &calls {
            let (first, mut offset, mut inner) = (all.len(), start, u64::MAX);
            while let Ok(index) = u64::try_from(at(&calls, offset)) {
                // A call in the initial value of a variable has no instruction in its caller, and so the offset 0.
                if offset == 0 && index >= inner {
                    break;
                }
                // A call comes after the one that it is inlined into.
                inner = Some(index).filter(|index| *index < inner)?;
                let len = layout.inlined.len as u64;
                let call =
                    self.build.read(function.data_address(INLINE_TREE)?.wrapping_add(index * len), len)?;
                let name = self.module.name(Reader::at(call, layout.inlined.name).u32()?)?;
                all.push(((name, function.file(at(&files, offset)).unwrap_or_default()), start, *end));
                offset = Reader::at(call, layout.inlined.caller).u32()?;
            }
            all[first..].reverse();
            start = *end;
        }
        Some(all)
    }
}
