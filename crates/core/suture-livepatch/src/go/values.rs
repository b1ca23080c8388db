//! Counts the values that lead to the code of a former patch: functions, closures without captures, and interfaces.
//!
//! Each points to data of that patch, or to an itab of one of its types. No record has the types of the program's
//! memory, so each word counts that looks like such a pointer.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use suture_delta::go::runner::ENTER;
use suture_delta::go::{GoModule, OldCode};
use suture_delta::model::Range;

use super::Runtime;
use super::register::{ITAB_TYPE, TABLE_ENTRIES};
use crate::image::Record;
use crate::memory::{MemoryError, PAGE, Paged};

/// The most bytes of one read.
const PIECE: u64 = 1 << 20;

/// Data that leads to old code: by its start, its end and the index of one such function.
#[derive(Default)]
struct Leads(BTreeMap<u64, (u64, usize)>);

impl Leads {
    fn function(&self, address: u64) -> Option<usize> {
        let (_, (end, function)) = self.0.range(..=address).next_back()?;
        (address < *end).then_some(*function)
    }
}

impl Runtime<'_> {
    /// For each function, how many words of the heap, the stacks and `variables` lead to it through data of `former`.
    pub fn values(
        &self,
        former: &[&Record],
        old_code: &[OldCode],
        variables: &[Range],
    ) -> Result<Vec<u64>, MemoryError> {
        let (mut counts, mut leads) = (vec![0; old_code.len()], self.leads(former, old_code)?);
        if leads.0.is_empty() {
            return Ok(counts);
        }
        let start = self.word(self.at(self.layout.itab_table), 0)?;
        let itabs = self.words(start.wrapping_add(TABLE_ENTRIES), self.word(start, 0)?)?;
        let table = Range { start, end: start.saturating_add(TABLE_ENTRIES + 8 * itabs.len() as u64) };
        for itab in itabs.into_iter().filter(|itab| *itab != 0) {
            if let Some(function) = leads.function(self.word(itab, ITAB_TYPE)?) {
                leads.0.entry(itab).or_insert((itab.saturating_add(1), function));
            }
        }
        let pointers = |range: Range| {
            let mut found = Vec::new();
            for start in (range.start & !7..range.end).step_by(PIECE as usize) {
                let words = self.words(start, PIECE.min(range.end - start) / 8)?;
                let words =
                    (start..).step_by(8).zip(words).filter(|(at, word)| *word != 0 && !table.contains(*at));
                found.extend(words.filter_map(|(at, word)| Some((at, leads.function(word)?))));
            }
            Ok::<_, MemoryError>(found)
        };
        for range in variables.iter().copied().chain(self.stacks()?) {
            pointers(range)?.into_iter().for_each(|(_, function)| counts[function] += 1);
        }
        for span in self.spans()? {
            for (at, function) in pointers(span.range)? {
                counts[function] += u64::from(self.is_allocated(&span, at)?);
            }
        }
        Ok(counts)
    }

    fn leads(&self, former: &[&Record], old_code: &[OldCode]) -> Result<Leads, MemoryError> {
        // The compiler writes the functions that compare and hash a type.
        let is_written =
            |code: &OldCode| !code.name.starts_with("type:.") && !code.name.starts_with("type..");
        let mut entries: HashMap<u64, usize> = (old_code.iter().zip(0..))
            .filter(|(code, _)| is_written(code))
            .map(|(code, index)| (self.at(code.range.start), index))
            .filter(|(entry, _)| former.iter().any(|record| record.text.contains(*entry)))
            .collect();
        // The package that starts hooks has no fix, and leaves pointers on the stacks that it has used.
        for runner in former.iter().filter_map(|record| record.go.as_ref()?.runner) {
            let enter = entries.get(&self.word(runner.variable, ENTER.into())?);
            if let Some(package) = enter.and_then(|index| old_code[*index].name.strip_suffix("enter")) {
                entries.retain(|_, index| !old_code[*index].name.starts_with(package));
            }
        }
        let paged = Paged::new(self.memory);
        let (runtime, mut open) = (Runtime { memory: &paged, ..*self }, Vec::new());
        for (record, module) in former.iter().filter_map(|record| Some((record, record.go.as_ref()?))) {
            for range in runtime.data(record, module)? {
                open.push((range, runtime.words(range.start, (range.end - range.start) / 8)?));
            }
        }
        let (mut leads, text) = (Leads::default(), self.at(self.layout.text.start));
        loop {
            let known = leads.0.len();
            open.retain(|(range, words)| {
                let found = words.iter().find_map(|word| {
                    // A type names its methods by offsets of four bytes.
                    let methods = [word & u64::from(u32::MAX), word >> 32].map(|own| text.wrapping_add(own));
                    let direct = methods.iter().chain([word]).find_map(|own| entries.get(own).copied());
                    direct.or_else(|| leads.function(*word))
                });
                leads.0.extend(found.map(|function| (range.start, (range.end, function))));
                found.is_none()
            });
            if leads.0.len() == known {
                return Ok(leads);
            }
        }
    }

    /// The constants and variables of a patch, without the runtime's tables, which name all of its functions.
    fn data(&self, record: &Record, module: &GoModule<u64>) -> Result<Vec<Range>, MemoryError> {
        let layout = self.layout.module;
        let mut tables = vec![module.descriptor];
        tables.extend(module.module_list.into_iter().chain(module.itab_table));
        tables.extend(module.runner.map(|own| own.variable));
        for field in [layout.records, layout.entries] {
            tables.push(self.word(module.descriptor, field)?);
        }
        let all = Range { start: record.text.end, end: record.call_stack.start.saturating_sub(PAGE) };
        // These symbols can lie inside another.
        let labels: BTreeSet<_> = module.itabs.iter().flat_map(|itab| &itab.uses).collect();
        let starts = record.symbols.iter().filter(|start| all.contains(**start) && !labels.contains(start));
        let starts: BTreeSet<u64> = starts.copied().collect();
        let ranges = starts.iter().zip(starts.iter().skip(1).chain([&all.end]));
        let ranges = ranges.filter(|(start, _)| start.is_multiple_of(8) && !tables.contains(start));
        Ok(ranges.map(|(start, end)| Range { start: *start, end: *end }).collect())
    }
}
