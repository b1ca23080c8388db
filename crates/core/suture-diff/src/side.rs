//! One of the two builds, indexed for the comparison: its functions and objects as *entities*, and
//! every address that anything refers to.

mod cfi;
mod contents;
mod labels;
mod listed;
mod symbols;

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use suture_elf::frames::{FrameError, Frames};
use suture_elf::relocations::kind;
use suture_elf::{Build, Import, SymbolKind};

use crate::fields::{self, Field, Form};
use crate::names::{self, Key};

/// Index into [`Side::entities`].
pub(crate) type EntityId = u32;

/// A function or an object, under all its names.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each says something of its own")]
pub(crate) struct Entity<'d> {
    /// The name that is shown: a global one if there is one.
    pub(crate) name: &'d str,
    /// All its linkage names, the shown one included.
    pub(crate) names: Vec<&'d str>,
    /// Source file of a local symbol.
    pub(crate) file: Option<&'d str>,
    /// Whether one of its symbols is local.
    pub(crate) local: bool,
    /// The key for matching.
    pub(crate) key: Key,
    /// Code or data.
    pub(crate) kind: EntityKind,
    /// Virtual address.
    pub(crate) address: u64,
    /// Size in bytes.
    pub(crate) size: u64,
    /// Whether a symbol says how long it is; otherwise it ends where something else begins.
    pub(crate) is_measured: bool,
    /// Whether the running program may write to it.
    pub(crate) writable: bool,
    /// Whether it is the copy of another module's object (`R_X86_64_COPY`).
    pub(crate) imported: bool,
    /// The function of which it is the rarely executed part.
    pub(crate) parent: Option<EntityId>,
}

/// The kind of an entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum EntityKind {
    /// Code.
    Function,
    /// An IFUNC resolver.
    Resolver,
    /// Data.
    Object,
}

/// A thread-local variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TlsVariable<'d> {
    pub(crate) name: &'d str,
    pub(crate) file: Option<&'d str>,
    pub(crate) offset: u64,
    pub(crate) size: u64,
}

/// One build, indexed.
pub(crate) struct Side<'b, 'd> {
    pub(crate) build: &'b Build<'d>,
    /// Ascending by address.
    pub(crate) entities: Vec<Entity<'d>>,
    /// Thread-local variables, ascending by offset.
    pub(crate) tls: Vec<TlsVariable<'d>>,
    /// Unwind rules; an error if they can't be read.
    pub(crate) frames: Result<Frames<'d>, FrameError>,
    /// For each symbol its entity.
    by_symbol: Vec<Option<EntityId>>,
    /// Fragments of each function that has any.
    fragments: FxHashMap<EntityId, Vec<EntityId>>,
    /// Every address that code or data refers to and where no entity begins, ascending.
    referenced: Vec<u64>,
    /// The addresses that are referenced through a label, ascending. Their content has no owner.
    labelled: Vec<u64>,
    /// The starts of constants that Rust offset tables list, ascending.
    listed: Vec<u64>,
    /// In a build that contains Rust, the addresses that non-Rust code or data refers to,
    /// ascending. Strings there end with a NUL.
    foreign: Vec<u64>,
    /// Whether rustc has compiled any of it: its texts do not end with a NUL.
    pub(crate) has_rust: bool,
    /// Jumps into the middle of another function, as target address and jumping function,
    /// ascending.
    entered: Vec<(u64, EntityId)>,
    /// Address, or offset of a thread-local variable, of everything that other modules can refer to
    /// by this name and version.
    exported: BTreeMap<Import<'d>, u64>,
}

impl<'b, 'd> Side<'b, 'd> {
    /// Indexes a build.
    pub(crate) fn new(build: &'b Build<'d>) -> Self {
        let mut side = Self {
            build,
            entities: Vec::new(),
            tls: symbols::tls_variables(build),
            frames: Frames::parse(build),
            by_symbol: vec![None; build.symbols().len()],
            fragments: FxHashMap::default(),
            referenced: Vec::new(),
            labelled: Vec::new(),
            listed: Vec::new(),
            foreign: Vec::new(),
            entered: Vec::new(),
            has_rust: build.symbols().iter().any(|symbol| names::is_rust(symbol.name)),
            exported: symbols::exported(build),
        };
        side.collect_entities();
        side.give_sizes();
        for (id, len) in side.cfi_entries() {
            side.entities[id as usize].size = len;
        }
        side.find_parents();
        side.collect_references();
        side
    }

    /// The entity with this id.
    pub(crate) fn entity(&self, id: EntityId) -> &Entity<'d> {
        &self.entities[id as usize]
    }

    /// The entity that a symbol names.
    pub(crate) fn of_symbol(&self, symbol: u32) -> Option<EntityId> {
        self.by_symbol.get(symbol as usize).copied().flatten()
    }

    /// The address or TLS offset of an exported symbol.
    pub(crate) fn exported(&self, symbol: Import<'_>) -> Option<u64> {
        self.exported.get(&symbol).copied()
    }

    /// The entity in which an address lies.
    pub(crate) fn at(&self, address: u64) -> Option<EntityId> {
        let next = self.entities.partition_point(|entity| entity.address <= address);
        let is_hit = |entity: &Entity<'_>| address - entity.address < entity.size.max(1);
        // A few entities may nest. Take the innermost, which starts last.
        (next.saturating_sub(4)..next).rev().find(|id| is_hit(&self.entities[*id])).map(|id| id as EntityId)
    }

    /// The last entity that begins before `address`.
    pub(crate) fn before(&self, address: u64) -> Option<EntityId> {
        self.entities
            .partition_point(|entity| entity.address < address)
            .checked_sub(1)
            .map(|id| id as EntityId)
    }

    /// The first address above `address` where something else begins: an entity, or a place that is
    /// referred to.
    pub(crate) fn next_boundary(&self, address: u64) -> Option<u64> {
        let entity = self.entities.get(self.entities.partition_point(|entity| entity.address <= address));
        let reference = self.referenced.get(self.referenced.partition_point(|other| *other <= address));
        match (entity.map(|entity| entity.address), reference.copied()) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// The first constant above `address` that a relative offset table lists.
    pub(crate) fn next_listed(&self, address: u64) -> Option<u64> {
        self.listed.get(self.listed.partition_point(|other| *other <= address)).copied()
    }

    /// Whether a text at this address ends with a NUL, and not where the next begins as those of
    /// Rust do.
    pub(crate) fn ends_with_nul(&self, address: u64) -> bool {
        !self.has_rust || self.foreign.binary_search(&address).is_ok()
    }

    /// The range of the entity or unnamed constant that contains `address`.
    pub(crate) fn area(&self, address: u64) -> std::ops::Range<u64> {
        if let Some(entity) = self.at(address).map(|id| self.entity(id)) {
            return entity.address..entity.address + entity.size.max(1);
        }
        let section = self.build.section_at(address);
        let (first, end) = section.map_or((address, address + 1), |s| (s.address, s.address + s.size));
        let before = self.before(address).map(|id| self.entity(id));
        let before = before.map_or(first, |entity| entity.address + entity.size);
        let reference = self.referenced.partition_point(|other| *other <= address).checked_sub(1);
        let reference = reference.and_then(|at| self.referenced.get(at)).copied().unwrap_or(first);
        let start = first.max(before.min(address)).max(reference);
        start..self.next_boundary(address).unwrap_or(end).min(end)
    }

    /// A function and its fragments.
    pub(crate) fn with_fragments(&self, id: EntityId) -> impl Iterator<Item = EntityId> + '_ {
        std::iter::once(id).chain(self.fragments.get(&id).into_iter().flatten().copied())
    }

    /// The parent of a fragment, or else the entity itself.
    pub(crate) fn whole(&self, id: EntityId) -> EntityId {
        self.entity(id).parent.unwrap_or(id)
    }

    /// The bytes of an entity in the file, or `None` for `.bss`.
    pub(crate) fn bytes(&self, id: EntityId) -> Option<&'d [u8]> {
        let entity = self.entity(id);
        self.build.read(entity.address, entity.size)
    }

    /// Whether the running program may write at `address`: neither read-only nor read-only after
    /// relocation.
    pub(crate) fn is_writable(&self, address: u64) -> bool {
        const PT_GNU_RELRO: u32 = 0x6474_e552;
        let Some(section) = self.build.section_at(address) else { return true };
        let relro = self.build.segments().iter().find(|segment| segment.kind == PT_GNU_RELRO);
        let protected = relro.is_some_and(|segment| address.wrapping_sub(segment.address) < segment.size);
        section.is_writable() && !protected && !section.name.starts_with(".data.rel.ro")
    }

    fn collect_entities(&mut self) {
        let build = self.build;
        let copies: Vec<u64> = build
            .dynamic_relocations()
            .iter()
            .filter(|relocation| relocation.kind == kind::COPY)
            .map(|relocation| relocation.address)
            .collect();
        for Placed { address, kind, index, .. } in symbols::placed(build) {
            let symbol = build.symbols()[index as usize];
            match self.entities.last_mut() {
                Some(last) if last.address == address && last.kind == kind => {
                    last.names.push(symbol.name);
                    last.size = last.size.max(symbol.size);
                    last.local |= symbol.local;
                    let file = symbol.file.filter(|_| symbol.local);
                    // Don't rely on symbol table order: with lld it depends on which name is
                    // referenced first.
                    if rank(file, symbol.name) < rank(last.file, last.name) {
                        (last.name, last.file, last.key) = (symbol.name, file, names::key(symbol.name));
                    }
                }
                _ => self.entities.push(Entity {
                    name: symbol.name,
                    names: vec![symbol.name],
                    file: symbol.file,
                    local: symbol.local,
                    key: names::key(symbol.name),
                    kind,
                    address,
                    size: symbol.size,
                    is_measured: true,
                    writable: false,
                    imported: copies.binary_search(&address).is_ok(),
                    parent: None,
                }),
            }
            self.by_symbol[index as usize] = Some(self.entities.len() as EntityId - 1);
        }
    }

    /// Infers the missing sizes of hand-written functions, from an entity at the same address or
    /// from the start of the next.
    fn give_sizes(&mut self) {
        for id in 0..self.entities.len() {
            let (address, size) = (self.entities[id].address, self.entities[id].size);
            self.entities[id].writable = self.is_writable(address);
            self.entities[id].names.sort_unstable();
            if size == 0 && self.entities[id].kind != EntityKind::Object {
                let begins_here = |entity: &&Entity<'_>| entity.address == address;
                let before = self.entities[..id].iter().rev().take_while(begins_here);
                let known = before.map(|entity| entity.size).max().filter(|size| *size > 0);
                let section_end = self.build.section_at(address).map_or(address, |s| s.address + s.size);
                let next = self.entities[id..].iter().find(|entity| !begins_here(entity));
                let next = next.map_or(section_end, |entity| entity.address).min(section_end);
                let between = || self.build.read(address, next - address).unwrap_or_default();
                let size = known.unwrap_or_else(|| labels::end_of_code(between(), address) - address);
                self.entities[id].size = size;
                self.entities[id].is_measured = known.is_some();
            }
        }
    }

    fn find_parents(&mut self) {
        let functions: FxHashMap<(&str, Option<&str>), EntityId> = (0..)
            .zip(&self.entities)
            .filter(|(_, entity)| entity.kind == EntityKind::Function)
            .flat_map(|(id, entity)| entity.names.iter().map(move |name| ((*name, entity.file), id)))
            .collect();
        for id in 0..self.entities.len() {
            let entity = &self.entities[id];
            let Some(parent) = names::fragment_parent(entity.name) else { continue };
            // A fragment is always local, so it has a file even if its global parent has none.
            let found = functions.get(&(parent, entity.file)).or_else(|| functions.get(&(parent, None)));
            if let Some(parent) = found.copied() {
                self.entities[id].parent = Some(parent);
                self.fragments.entry(parent).or_default().push(id as EntityId);
            }
        }
    }

    /// The start of the referent if it is a constant identified by content, or else `address`. The
    /// address may be inside the constant or at its end.
    fn beginning(&self, field: &Field, address: u64) -> u64 {
        let content = field.symbol.and_then(|symbol| self.of_symbol(symbol));
        let content = content.filter(|id| self.is_content(*id));
        field.label.or(content.map(|id| self.entity(id).address)).unwrap_or(address)
    }

    /// The address of the untyped, unsized label that `field` refers to. The label names one piece,
    /// whatever the field's offset into it.
    fn label_of(&self, field: &Field) -> Option<u64> {
        let symbol = field.symbol.filter(|symbol| self.of_symbol(*symbol).is_none())?;
        let label = self.build.symbols().get(symbol as usize)?;
        (label.section.is_some() && label.kind != SymbolKind::Tls).then_some(label.address)
    }

    fn collect_references(&mut self) {
        let (mut referenced, mut tables, mut foreign) = (Vec::new(), Vec::new(), Vec::new());
        let (mut entered, mut labelled) = (Vec::new(), Vec::new());
        for (id, entity) in (0..).zip(&self.entities) {
            if entity.kind == EntityKind::Object {
                continue;
            }
            let is_rust = names::is_rust(entity.name);
            for field in self.code_fields(id) {
                let label = self.label_of(&field);
                labelled.extend(label);
                let address = label.unwrap_or_else(|| self.beginning(&field, field.address));
                let in_data = self.build.section_at(address).is_some_and(|section| !section.is_code());
                if in_data {
                    referenced.push(address);
                    foreign.extend((self.has_rust && !is_rust).then_some(address));
                }
                if !in_data && field.form == Form::Branch && self.is_inside_another(id, field.address) {
                    entered.push((field.address, id));
                }
                if in_data && !field.accesses && is_rust && listed::may_be_table(self, address) {
                    tables.push((id, address));
                }
            }
        }
        for relocation in self.build.relocations() {
            if relocation.kind == kind::ABS64
                && self.build.section_at(relocation.address).is_some_and(|section| !section.is_code())
                && let Some(address) = fields::pointer(self.build, relocation.address)
            {
                let field = fields::of_data(self.build, relocation.address, 1, false).into_iter().next();
                let label = field.as_ref().and_then(|field| self.label_of(field));
                labelled.extend(label);
                let address =
                    label.or_else(|| field.map(|field| self.beginning(&field, address))).unwrap_or(address);
                referenced.push(address);
                foreign.extend(self.is_foreign(relocation.address).then_some(address));
            }
        }
        self.referenced = ascending(referenced);
        self.listed =
            tables.into_iter().flat_map(|(user, table)| listed::listed(self, user, table)).collect();
        self.listed.sort_unstable();
        self.foreign = ascending(foreign);
        self.entered = ascending(entered);
        self.labelled = ascending(labelled);
    }

    /// Whether an address is that of a place in the middle of another function than `own`.
    fn is_inside_another(&self, own: EntityId, address: u64) -> bool {
        let is_it = |id: EntityId| {
            let entity = self.entity(id);
            entity.kind != EntityKind::Object
                && entity.address != address
                && self.whole(id) != self.whole(own)
        };
        self.entities.binary_search_by_key(&address, |entity| entity.address).is_err()
            && self.at(address).is_some_and(is_it)
    }

    /// Places in the middle of functions to which the code of other functions refers, each with
    /// that code; ascending.
    pub(crate) fn entered(&self) -> &[(u64, EntityId)] {
        &self.entered
    }

    /// Whether something refers to an address by a label.
    pub(crate) fn is_labelled(&self, address: u64) -> bool {
        self.labelled.binary_search(&address).is_ok()
    }

    /// Addresses in `range` that something refers to and where no entity begins, ascending.
    pub(crate) fn referenced_in(&self, range: std::ops::Range<u64>) -> &[u64] {
        let from = self.referenced.partition_point(|address| *address < range.start);
        let to = self.referenced.partition_point(|address| *address < range.end);
        self.referenced.get(from..to).unwrap_or_default()
    }

    /// How many bytes at the beginning of `range` are no-operations, breakpoints or zeros.
    pub(crate) fn padding(&self, range: std::ops::Range<u64>) -> u64 {
        let bytes = self.build.read(range.start, range.end - range.start);
        bytes.map_or(0, labels::padding)
    }

    /// Where the code in `range` ends, without the padding after it.
    pub(crate) fn end_of_code(&self, range: std::ops::Range<u64>) -> u64 {
        let bytes = self.build.read(range.start, range.end - range.start);
        labels::end_of_code(bytes.unwrap_or_default(), range.start)
    }

    /// Whether control may fall through the end of a function.
    pub(crate) fn runs_on(&self, id: EntityId) -> bool {
        labels::runs_on(self.bytes(id).unwrap_or_default(), self.entity(id).address)
    }

    /// Whether the build contains Rust and the entity at `address` has a non-Rust name.
    fn is_foreign(&self, address: u64) -> bool {
        let named = self.at(address).filter(|_| self.has_rust).map(|id| self.entity(id).name);
        named.is_some_and(|name| !names::is_rust(name) && !names::is_content(name))
    }
}

/// A symbol that names a function or an object, in the order of the entities.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Placed {
    address: u64,
    /// A resolver sorts last among symbols at one address, so a lookup by address finds it.
    kind: EntityKind,
    size: std::cmp::Reverse<u64>,
    index: u32,
}

/// Sorts, deduplicates and shrinks `values`, which usually has many duplicates.
fn ascending<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    values.sort_unstable();
    values.dedup();
    values.shrink_to_fit();
    values
}

/// Ranks aliases. The lowest is displayed, and global names come first.
fn rank<'n>(file: Option<&str>, name: &'n str) -> (bool, usize, &'n str) {
    (file.is_some(), name.len(), name)
}
