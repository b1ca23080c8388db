//! Reads the objects of Go's compiler and assembler (`cmd/internal/goobj/objfile.go`).
//!
//! The numbers of most kinds of symbols and relocations change between versions, so none is used but that of an address.

use object::read::archive::ArchiveFile;
use rustc_hash::FxHashMap;
use sha2::{Digest as _, Sha256};

use super::Package;
use crate::bytes::Reader;
use crate::error::GoError;
use crate::names;

/// Go 1.19 has the first, all later versions the second. What is read here is the same in both.
const MAGICS: [&[u8]; 2] = [b"\0go118ld", b"\0go120ld"];
const HEADER_END: &[u8] = b"\n!\n\0go1";
/// The offsets of the blocks follow the magic, a fingerprint and flags.
const BLOCKS_AT: usize = 20;

const PACKAGES: usize = 1;
/// Five blocks of symbols: the package's own, two with hashes, those with global names, and references by name.
const SYMBOLS: usize = 3;
const RELOCATION_INDEX: usize = 11;
const AUXILIARY_INDEX: usize = 12;
const DATA_INDEX: usize = 13;
const RELOCATIONS: usize = 14;
const AUXILIARIES: usize = 15;
const DATA: usize = 16;
const BLOCKS: usize = 19;

const SYMBOL_LEN: usize = 21;
const RELOCATION_LEN: usize = 23;
const AUXILIARY_LEN: usize = 9;

/// In place of a package: each block of symbols, and the runtime's functions and types that the compiler knows.
const BY_NAME: u32 = (1 << 31) - 1;
const HASHED_64: u32 = BY_NAME - 1;
const HASHED: u32 = BY_NAME - 2;
const BUILTIN: u32 = BY_NAME - 3;
const OWN: u32 = BY_NAME - 4;

const STATIC_ABI: u16 = u16::MAX;
const FUNCTION_INFO: u8 = 1;
const FUNCTION_DATA: u8 = 2;
const R_ADDR: u16 = 1;
const R_WEAK: u16 = 1 << 15;

/// An object, and the index of a symbol in it.
pub(super) type Place = (usize, usize);

/// The objects of all packages.
pub(super) struct Objects<'d> {
    all: Vec<Object<'d>>,
    /// The compiler's object of each package, by the prefix of its symbols.
    packages: FxHashMap<String, usize>,
    by_name: FxHashMap<&'d str, Vec<Place>>,
    pub(super) foreign_digest: [u8; 32],
}

struct Object<'d> {
    bytes: &'d [u8],
    blocks: [usize; BLOCKS],
}

/// A symbol as an object defines it.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags of the format")]
pub(super) struct Definition<'d> {
    pub(super) object: usize,
    pub(super) name: &'d str,
    pub(super) abi: u16,
    pub(super) size: u32,
    /// Its first bytes. The rest is zero.
    pub(super) data: &'d [u8],
    /// Whether only its object, or only its content, identifies it.
    pub(super) is_local: bool,
    pub(super) is_type: bool,
    pub(super) is_listed: bool,
    pub(super) is_itab: bool,
    relocations: &'d [u8],
    auxiliaries: &'d [u8],
}

/// A package's index or one of the special numbers, and a symbol's index in that.
pub(super) type Link = (u32, u32);

#[derive(Debug, Clone, Copy)]
pub(super) struct Relocation {
    pub(super) offset: u32,
    pub(super) size: u8,
    pub(super) is_address: bool,
    /// Whether the linker may leave the target out.
    pub(super) is_weak: bool,
    pub(super) addend: i64,
    /// `None` for the place of the goroutine in thread-local storage.
    pub(super) target: Option<Link>,
}

/// What an object says about the target of a relocation.
#[derive(Default)]
pub(super) struct Meant<'o, 'd> {
    pub(super) name: &'d str,
    own: Option<Definition<'d>>,
    /// Those of the same name. A common type has one in every package, so they are read only on demand.
    others: Option<(&'o Objects<'d>, &'o [Place])>,
}

impl<'d> Meant<'_, 'd> {
    /// The linker has taken one of them, or has made the symbol itself.
    pub(super) fn definitions(&self) -> impl Iterator<Item = Definition<'d>> {
        let others = self.others.into_iter();
        let others =
            others.flat_map(|(objects, places)| places.iter().filter_map(|at| objects.definition(*at)));
        self.own.into_iter().chain(others.filter(|other| other.abi != STATIC_ABI))
    }
}

impl<'d> Objects<'d> {
    pub(super) fn read(packages: &[Package<'d>]) -> Result<Self, GoError> {
        let mut objects = Self {
            all: Vec::new(),
            packages: FxHashMap::default(),
            by_name: FxHashMap::default(),
            foreign_digest: [0; 32],
        };
        let mut packages = packages.to_vec();
        packages.sort_by_key(|package| package.path);
        let mut foreign = Sha256::new();
        for package in packages {
            objects
                .add(package, &mut foreign)
                .ok_or_else(|| GoError::Damaged(format!("the archive of {}", package.path)))?;
        }
        Ok(Self { foreign_digest: foreign.finalize().into(), ..objects })
    }

    fn add(&mut self, package: Package<'d>, foreign: &mut Sha256) -> Option<()> {
        for member in ArchiveFile::parse(package.archive).ok()?.members() {
            let member = member.ok()?;
            let content = member.data(package.archive).ok()?;
            if member.name() == b"__.PKGDEF" {
                continue;
            }
            if !content.starts_with(b"go object ") {
                foreign.update(content);
                continue;
            }
            let (object, index) = (Object::read(content)?, self.all.len());
            for symbol in (0..object.first_of(1)).chain(object.first_of(3)..object.first_of(4)) {
                let (name, _) = object.head(symbol)?;
                if !name.is_empty() {
                    self.by_name.entry(name).or_default().push((index, symbol));
                }
            }
            self.packages.entry(names::prefix_of(package.path)).or_insert(index);
            self.all.push(object);
        }
        Some(())
    }

    /// The definitions that have a name.
    pub(super) fn named(&self, name: &str) -> impl Iterator<Item = Definition<'d>> {
        self.by_name.get(name).into_iter().flatten().filter_map(|place| self.definition(*place))
    }

    /// The definitions that are known by a hash of their content, if they have a `wanted` name.
    pub(super) fn hashed(&self, wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = Definition<'d>> {
        let places = self.all.iter().enumerate().flat_map(|(index, object)| {
            (object.first_of(2)..object.first_of(3)).map(move |symbol| (index, symbol))
        });
        places
            .filter(move |(index, symbol)| {
                self.all[*index].head(*symbol).is_some_and(|(name, _)| wanted(name))
            })
            .filter_map(|place| self.definition(place))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'d str> {
        self.by_name.keys().copied()
    }

    /// Follows a link in an object.
    pub(super) fn meant(&self, from: usize, (package, symbol): Link) -> Option<Meant<'_, 'd>> {
        let (object, symbol) = (self.all.get(from)?, symbol as usize);
        let place = match package {
            BUILTIN => return Some(Meant::default()),
            OWN => (from, symbol),
            HASHED_64 => (from, object.first_of(1) + symbol),
            HASHED => (from, object.first_of(2) + symbol),
            BY_NAME => {
                let index = object.first_of(3) + symbol;
                let (name, mut head) = object.head(index)?;
                let abi = head.u16()?;
                let own = self.definition((from, index));
                let others = self.by_name.get(name).filter(|_| abi != STATIC_ABI);
                return Some(Meant { name, own, others: others.map(|places| (self, &places[..])) });
            }
            _ => {
                let prefix = object.text(&mut Reader::at(object.block(PACKAGES), 8 * package as usize))?;
                (*self.packages.get(prefix)?, symbol)
            }
        };
        let definition = self.definition(place)?;
        Some(Meant { name: definition.name, own: Some(definition), others: None })
    }

    fn definition(&self, (index, symbol): Place) -> Option<Definition<'d>> {
        let object = self.all.get(index).filter(|object| symbol < object.first_of(4))?;
        let (name, mut head) = object.head(symbol)?;
        let (abi, _kind, flags, more_flags, size) =
            (head.u16()?, head.u8()?, head.u8()?, head.u8()?, head.u32()?);
        let part = |index, block, len: usize| {
            let mut ends = Reader::at(object.block(index), 4 * symbol);
            object.block(block).get(ends.u32()? as usize * len..ends.u32()? as usize * len)
        };
        Some(Definition {
            object: index,
            name,
            abi,
            size,
            data: part(DATA_INDEX, DATA, 1)?,
            is_local: abi == STATIC_ABI
                || name.is_empty()
                || (object.first_of(1)..object.first_of(3)).contains(&symbol),
            is_type: flags & 1 << 6 != 0,
            is_listed: flags & 1 << 2 != 0,
            is_itab: more_flags & 1 << 1 != 0,
            relocations: part(RELOCATION_INDEX, RELOCATIONS, RELOCATION_LEN)?,
            auxiliaries: part(AUXILIARY_INDEX, AUXILIARIES, AUXILIARY_LEN)?,
        })
    }
}

impl<'d> Object<'d> {
    fn read(content: &'d [u8]) -> Option<Self> {
        let bytes = &content[content.windows(HEADER_END.len()).position(|text| text == HEADER_END)? + 3..];
        let (mut offsets, mut blocks) = (Reader::at(bytes, BLOCKS_AT), [0; BLOCKS]);
        for block in &mut blocks {
            *block = offsets.u32()? as usize;
        }
        let is_sound = blocks.is_sorted() && blocks[BLOCKS - 1] <= bytes.len();
        (is_sound && MAGICS.iter().any(|magic| bytes.starts_with(magic))).then_some(Self { bytes, blocks })
    }

    fn block(&self, index: usize) -> &'d [u8] {
        &self.bytes[self.blocks[index]..self.blocks[index + 1]]
    }

    /// The index of the first symbol in one of the blocks of symbols.
    fn first_of(&self, block: usize) -> usize {
        (self.blocks[SYMBOLS + block] - self.blocks[SYMBOLS]) / SYMBOL_LEN
    }

    /// The name of a symbol, and the rest of its record.
    fn head(&self, symbol: usize) -> Option<(&'d str, Reader<'d>)> {
        let mut record =
            Reader::at(&self.bytes[..self.blocks[SYMBOLS + 5]], self.blocks[SYMBOLS] + symbol * SYMBOL_LEN);
        Some((self.text(&mut record)?, record))
    }

    /// A name that is not UTF-8 counts as none.
    fn text(&self, reference: &mut Reader<'d>) -> Option<&'d str> {
        let (len, offset) = (reference.u32()?, reference.u32()?);
        Some(
            std::str::from_utf8(Reader::at(self.bytes, offset as usize).take(len as usize)?)
                .unwrap_or_default(),
        )
    }
}

fn link(reader: &mut Reader<'_>) -> Option<Link> {
    Some((reader.u32()?, reader.u32()?)).filter(|link| *link != (0, 0))
}

impl Definition<'_> {
    /// Ascending. Those without a field only tell the linker what to keep, and are left out.
    pub(super) fn relocations(&self) -> Vec<Relocation> {
        let read = |bytes: &[u8; RELOCATION_LEN]| {
            let mut reader = Reader(bytes);
            let (offset, size, kind) = (reader.u32()?, reader.u8().filter(|size| *size > 0)?, reader.u16()?);
            let (is_address, is_weak) = (kind & !R_WEAK == R_ADDR, kind & R_WEAK != 0);
            let addend = reader.u64()?.cast_signed();
            Some(Relocation { offset, size, is_address, is_weak, addend, target: link(&mut reader) })
        };
        let mut all: Vec<_> =
            self.relocations.as_chunks::<RELOCATION_LEN>().0.iter().filter_map(read).collect();
        all.sort_by_key(|relocation| relocation.offset);
        all
    }

    /// The targets and addends of the relocations without a field.
    pub(super) fn markers(&self) -> impl Iterator<Item = (Link, u64)> {
        self.relocations.as_chunks::<RELOCATION_LEN>().0.iter().filter_map(|bytes| {
            let mut reader = Reader::at(bytes, 4);
            let (_size, _kind, addend) =
                (reader.u8().filter(|size| *size == 0)?, reader.u16()?, reader.u64()?);
            Some((link(&mut reader)?, addend))
        })
    }

    pub(super) fn is_function(&self) -> bool {
        self.auxiliaries.as_chunks::<AUXILIARY_LEN>().0.iter().any(|entry| entry[0] == FUNCTION_INFO)
    }

    /// A function's data by index.
    pub(super) fn function_data(&self) -> impl Iterator<Item = Option<Link>> {
        let data =
            self.auxiliaries.as_chunks::<AUXILIARY_LEN>().0.iter().filter(|entry| entry[0] == FUNCTION_DATA);
        data.map(|entry| link(&mut Reader::at(entry, 1)))
    }
}
