//! Writes the function table of a patch (`runtime/symtab.go`), with only the functions that it has.
//!
//! The collector, stack growth, panics and profiles look each address up in it.

use rustc_hash::FxHashMap;
use suture_delta::model::{RelocationKind, Target};

use super::object::{Object, Part};
use crate::arch::Trampoline;
use crate::bytes::Reader;
use crate::error::GoError;
use crate::link_map::{Form, Id};
use crate::module::{
    Function, FunctionLayout, INLINE_INDEXES, INLINE_TREE, InlinedLayout, NONE, Table, UNSAFE,
};
use crate::program::Program;

/// The search for a function begins at the first of each such stretch of code.
const BUCKET_LEN: u64 = 4096;
const SUBBUCKETS: usize = 16;

pub(super) struct Tables {
    layout: FunctionLayout,
    names: Texts,
    files: Texts,
    units: Vec<u8>,
    values: Vec<u8>,
    /// The offset of each function in the code, ascending, and its record.
    functions: Vec<(u64, Vec<u8>)>,
}

/// The symbols of the finished tables, by the names of their fields in `moduledata`.
pub(super) struct Written {
    /// Each with the size of an element.
    pub(super) slices: [(&'static str, u32, u64); 6],
    pub(super) buckets: u32,
}

/// Texts that end with a zero byte. Offset 0 means none.
struct Texts {
    bytes: Vec<u8>,
    known: FxHashMap<String, u32>,
}

impl Texts {
    fn new() -> Self {
        Self { bytes: vec![0], known: FxHashMap::default() }
    }

    fn add(&mut self, text: &str) -> u32 {
        *self.known.entry(text.to_owned()).or_insert_with(|| {
            self.bytes.extend(text.bytes().chain([0]));
            (self.bytes.len() - text.len() - 1) as u32
        })
    }
}

fn put(bytes: &mut [u8], offset: usize, word: u32) {
    bytes[offset..offset + 4].copy_from_slice(&word.to_le_bytes());
}

impl Tables {
    pub(super) fn new(layout: FunctionLayout) -> Self {
        Self {
            layout,
            names: Texts::new(),
            files: Texts::new(),
            units: Vec::new(),
            values: vec![0],
            functions: Vec::new(),
        }
    }

    fn add_values(&mut self, table: &[u8]) -> u32 {
        self.values.extend(table);
        if table.is_empty() { 0 } else { (self.values.len() - table.len()) as u32 }
    }

    /// Adds a function whose code and data are in the object. `placed` has their symbols.
    pub(super) fn add_function(
        &mut self,
        object: &mut Object,
        new: &Program<'_, '_>,
        id: Id,
        placed: &FxHashMap<Id, u32>,
    ) -> Result<(), GoError> {
        let (layout, symbol) = (self.layout, new.symbol(id));
        let damaged = || GoError::Damaged(format!("the table of {}", symbol.name));
        let function = new.function(id).ok_or_else(damaged)?;
        let mut record = function.record.to_vec();
        put(
            &mut record,
            layout.name,
            self.names.add(new.module.name(function.word(layout.name)).ok_or_else(damaged)?),
        );
        let numbered = (0..function.tables).map(|index| layout.len() + 4 * index);
        for offset in [layout.frames, layout.lines].into_iter().chain(numbered) {
            put(&mut record, offset, self.add_values(function.table(offset).0));
        }
        // Each function is a unit of its own, with the files that it names.
        let (mut files, mut numbers) = (Vec::new(), Vec::new());
        for (number, end) in function.table(layout.files).steps() {
            let file = function.file(number).map(|file| self.files.add(file));
            files.extend(file.filter(|file| !files.contains(file)));
            numbers.push((files.iter().position(|own| Some(*own) == file).map_or(-1, |at| at as i32), end));
        }
        self.add_files(&mut record, &files, &numbers);
        for index in 0..function.data {
            let mut references = symbol.references.iter().filter(|own| own.form == Form::FunctionData);
            let data = match references.find(|own| own.offset as usize == index) {
                Some(reference) => Some(placed[&reference.target]),
                None if function.data_address(index).is_none() => None,
                None if index == INLINE_TREE => {
                    Some(self.inline_tree(object, new, &function).ok_or_else(damaged)?)
                }
                None => return Err(damaged()),
            };
            put(
                &mut record,
                layout.len() + 4 * (function.tables + index),
                data.map_or(NONE, |data| object.offset(data) as u32),
            );
        }
        self.functions.push((object.offset(placed[&id]), record));
        Ok(())
    }

    fn add_files(&mut self, record: &mut [u8], files: &[u32], numbers: &[(i32, u32)]) {
        put(record, self.layout.unit, self.units.len() as u32 / 4);
        self.units.extend(files.iter().flat_map(|file| file.to_le_bytes()));
        let table = if numbers.is_empty() { Vec::new() } else { Table::encode(numbers) };
        put(record, self.layout.files, self.add_values(&table));
    }

    /// The linker writes it, with offsets of names. A call comes after the one that it is inlined into.
    fn inline_tree(
        &mut self,
        object: &mut Object,
        new: &Program<'_, '_>,
        function: &Function<'_, '_>,
    ) -> Option<u32> {
        let InlinedLayout { len, name, .. } = self.layout.inlined;
        let size = function.numbered_table(INLINE_INDEXES).count() * len;
        let mut tree = new.build.read(function.data_address(INLINE_TREE)?, size as u64)?.to_vec();
        for call in tree.chunks_exact_mut(len) {
            put(call, name, self.names.add(new.module.name(Reader::at(call, name).u32()?)?));
        }
        Some(object.constant("inline tree", &tree))
    }

    /// A trampoline has the frames of the instructions that it repeats, so that one of them can panic. It is never preempted.
    pub(super) fn add_trampoline(
        &mut self,
        object: &Object,
        symbol: u32,
        name: &str,
        old: &Function<'_, '_>,
        trampoline: &Trampoline,
    ) {
        let frames = old.table(self.layout.frames);
        let frames: Vec<_> =
            trampoline.origins.iter().map(|(end, origin)| (frames.value(*origin), *end)).collect();
        self.add_own(object, symbol, name, old.word(self.layout.arguments), &frames, old.place());
    }

    /// Adds code that Suture has written. `frames` has each size of its frame, and where that ends.
    pub(super) fn add_own(
        &mut self,
        object: &Object,
        symbol: u32,
        name: &str,
        arguments: u32,
        frames: &[(i32, u32)],
        (file, line): (&str, u32),
    ) {
        let (layout, len) = (self.layout, object.size(symbol) as u32);
        let mut record = vec![0; layout.len() + 4];
        put(&mut record, layout.name, self.names.add(name));
        put(&mut record, layout.arguments, arguments);
        put(&mut record, layout.table_count, 1);
        for (offset, steps) in
            [(layout.frames, frames), (layout.lines, &[(line as i32, len)]), (layout.len(), &[(UNSAFE, len)])]
        {
            put(&mut record, offset, self.add_values(&Table::encode(steps)));
        }
        let file = self.files.add(file);
        self.add_files(&mut record, &[file], &[(0, len)]);
        self.functions.push((object.offset(symbol), record));
    }

    /// Entries count from `text`, the start of the old build's code.
    pub(super) fn finish(self, object: &mut Object, text: u64) -> Written {
        let (mut records, mut entries, mut fields) = (Vec::new(), Vec::new(), Vec::new());
        for (offset, record) in &self.functions {
            records.resize(records.len().next_multiple_of(8), 0);
            fields.push((*offset, records.len() as u64));
            entries.extend([0, records.len() as u32].map(u32::to_le_bytes).concat());
            records.extend(record);
        }
        entries.extend([0; 8]);
        let (records, entries) =
            (object.constant("functions", &records), object.constant("entries", &entries));
        let end = object.len(Part::Text);
        let mut entry = |symbol, field, offset: u64| {
            let addend = offset.wrapping_sub(text).cast_signed();
            object.relocate(
                symbol,
                field,
                RelocationKind::Module32,
                Target::Symbol(Part::Text as u32),
                addend,
            );
        };
        for (index, (offset, record)) in (0..).zip(&fields) {
            entry(records, *record, *offset);
            entry(entries, 8 * index, *offset);
        }
        entry(entries, 8 * fields.len() as u64, end);
        let bucket = |index: u64| {
            let first =
                fields.partition_point(|(offset, _)| *offset <= index * BUCKET_LEN).saturating_sub(1) as u32;
            first.to_le_bytes().into_iter().chain([0; SUBBUCKETS])
        };
        let buckets: Vec<u8> = (0..=end / BUCKET_LEN).flat_map(bucket).collect();
        Written {
            slices: [
                ("funcnametab", object.constant("names of functions", &self.names.bytes), 1),
                ("cutab", object.constant("files of functions", &self.units), 4),
                ("filetab", object.constant("names of files", &self.files.bytes), 1),
                ("pctab", object.constant("values of instructions", &self.values), 1),
                ("pclntable", records, 1),
                ("ftab", entries, 8),
            ],
            buckets: object.constant("buckets", &buckets),
        }
    }
}
