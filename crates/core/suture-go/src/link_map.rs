//! The link map of a build: each symbol that Go's linker has placed, with its references.
//!
//! It is to Go what `--emit-relocs` is to C. [`add`] makes it from the packages that a build was
//! linked from, and appends it as the section `.suture.go`, which is not loaded.

mod archive;
mod interfaces;
mod section;
mod trace;

use rustc_hash::FxHashSet;
use suture_elf::Build;

use crate::arch::aarch64;
use crate::bytes::Reader;
use crate::debug::Facts;
use crate::error::GoError;
use crate::module::{Module, NONE, pointer};

/// The name of the section.
pub const SECTION: &str = ".suture.go";
const MAGIC: &[u8] = b"suture-go 2\n";
/// The maps in builds that an earlier release has kept. They have no conversions.
const FIRST_MAGIC: &[u8] = b"suture-go 1\n";

/// How the names of the functions begin whose calls only keep code in a partial twin. No comparison sees them.
pub const ROOTS: &str = "sutureRoots";

/// The index of a symbol in its map.
pub(crate) type Id = u32;

/// All symbols of a build.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LinkMap<'d> {
    /// SHA-256 of the objects that a C compiler has made for its packages.
    pub(crate) foreign_digest: [u8; 32],
    pub(crate) symbols: Vec<Symbol<'d>>,
    pub(crate) interfaces: Vec<Interface<'d>>,
    /// Each symbol that puts a type into an interface, with that type or its itab. Only such types keep their methods.
    pub(crate) conversions: Vec<[Id; 2]>,
}

/// An interface through which functions call. The build may lack its type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Interface<'d> {
    pub(crate) name: &'d str,
    /// The name of each method, that of its type, and the functions that call it.
    pub(crate) methods: Vec<(&'d str, &'d str, Vec<Id>)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Symbol<'d> {
    pub(crate) name: &'d str,
    pub(crate) address: u64,
    pub(crate) size: u32,
    pub(crate) kind: Kind,
    /// Whether its name means the same in another build. Otherwise only its content and its users tell what it is.
    pub(crate) is_named: bool,
    /// Whether it is a function with the calling convention of assembly. Another may have the same name.
    pub(crate) is_abi0: bool,
    /// Whether it is a type that reflection looks up before it makes an equal one.
    pub(crate) is_listed: bool,
    /// Ascending by offset, followed by a function's data.
    pub(crate) references: Vec<Reference>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Function,
    Variable,
    Constant,
    Type,
    /// The methods of one type for one interface.
    Itab,
    /// What C or the linker has made. Only its name and place are known.
    Foreign,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) offset: u32,
    pub(crate) form: Form,
    pub(crate) target: Id,
    pub(crate) addend: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Address,
    Address32,
    /// From the end of the field.
    Relative,
    /// From the start of the module's code, types or constants.
    FromText,
    FromTypes,
    FromConstants,
    /// No field: `offset` is the index of one of a function's data, such as a stack map.
    FunctionData,
    /// On aarch64: a call or a jump, and two instructions with a page and an offset in it.
    Branch,
    Page,
}

const KINDS: [Kind; 6] =
    [Kind::Function, Kind::Variable, Kind::Constant, Kind::Type, Kind::Itab, Kind::Foreign];
const FORMS: [Form; 9] = [
    Form::Address,
    Form::Address32,
    Form::Relative,
    Form::FromText,
    Form::FromTypes,
    Form::FromConstants,
    Form::FunctionData,
    Form::Branch,
    Form::Page,
];

impl Reference {
    /// Where its field begins and ends.
    pub(crate) fn field(&self) -> Option<(usize, usize)> {
        let len = match self.form {
            Form::FunctionData => return None,
            Form::Address | Form::Page => 8,
            _ => 4,
        };
        Some((self.offset as usize, self.offset as usize + len))
    }
}

impl Symbol<'_> {
    /// The reference in the field at an offset.
    pub(crate) fn reference_at(&self, offset: usize) -> Option<&Reference> {
        let at = self.references.partition_point(|own| own.field().is_some_and(|(start, _)| start < offset));
        self.references.get(at).filter(|own| own.field().is_some_and(|(start, _)| start == offset))
    }
}

/// The archive of one package, as the linker has got it.
#[derive(Debug, Clone, Copy)]
pub struct Package<'d> {
    /// Its import path.
    pub path: &'d str,
    /// The content of the file.
    pub archive: &'d [u8],
}

/// Returns the build `file` with its link map. If it was linked with `-s` or `-w`, `whole` is a link without them.
pub fn add(file: &[u8], whole: Option<&[u8]>, packages: &[Package<'_>]) -> Result<Vec<u8>, GoError> {
    let damaged = || GoError::damaged("the file");
    let lacking = |whole| section::lacking(&Build::parse_any_cpu(file).ok()?, whole);
    let lacking = whole.map_or(Some(Vec::new()), lacking).ok_or_else(damaged)?;
    let file = section::append(file, lacking).ok_or_else(damaged)?;
    let build = Build::parse_any_cpu(&file).map_err(|_| damaged())?;
    let module = Module::read(&build, &Facts::read(&build)?)?;
    let map = trace::trace(&build, &module, &archive::Objects::read(packages)?)?;
    with_section(&file, SECTION, map.encode()).ok_or_else(damaged)
}

/// The file with one more section, which is not loaded.
pub(crate) fn with_section(file: &[u8], name: &str, content: Vec<u8>) -> Option<Vec<u8>> {
    section::append(file, vec![section::Added::new(name, content)])
}

/// The functions of these packages that Go code can call by their names. The body of an inlined loop may have no code.
pub fn callable<'d>(packages: &[Package<'d>]) -> Result<Vec<&'d str>, GoError> {
    let objects = archive::Objects::read(packages)?;
    let is_callable =
        |name: &&str| objects.named(name).any(|own| own.is_function() && own.abi == 1 && own.size > 0);
    Ok(objects.names().filter(is_callable).collect())
}

impl Module<'_> {
    /// The address that a field leads to, with its addend. `None` if the linker has left the target out.
    pub(crate) fn linked(&self, build: &Build<'_>, field: u64, form: Form) -> Option<u64> {
        let word = || Reader(build.read(field, 4)?).u32();
        let offset = || word().filter(|word| *word != NONE).map(u64::from);
        Some(match form {
            Form::Address => pointer(build, field)?,
            Form::Address32 | Form::FunctionData => word()?.into(),
            Form::Relative => (field + 4).wrapping_add_signed(word()?.cast_signed().into()),
            Form::Branch => aarch64::target(build.read(field, 4)?, field)?,
            Form::Page => aarch64::target(build.read(field, 8)?, field)?,
            Form::FromText => self.text.wrapping_add(offset()?),
            Form::FromTypes => self.types.start.wrapping_add(offset()?),
            Form::FromConstants => self.constants.wrapping_add(offset()?),
        })
    }
}

impl<'d> LinkMap<'d> {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = [MAGIC, &self.foreign_digest].concat();
        let count = |bytes: &mut Vec<u8>, count: usize| bytes.extend((count as u32).to_le_bytes());
        let text = |bytes: &mut Vec<u8>, text: &str| {
            count(bytes, text.len());
            bytes.extend(text.as_bytes());
        };
        count(&mut bytes, self.interfaces.len());
        for Interface { name, methods } in &self.interfaces {
            text(&mut bytes, name);
            count(&mut bytes, methods.len());
            for (name, signature, callers) in methods {
                text(&mut bytes, name);
                text(&mut bytes, signature);
                count(&mut bytes, callers.len());
                bytes.extend(callers.iter().flat_map(|id| id.to_le_bytes()));
            }
        }
        count(&mut bytes, self.conversions.len());
        bytes.extend(self.conversions.iter().flatten().flat_map(|id| id.to_le_bytes()));
        for symbol in &self.symbols {
            let flags =
                u8::from(symbol.is_named) | u8::from(symbol.is_abi0) << 1 | u8::from(symbol.is_listed) << 2;
            bytes.extend(symbol.address.to_le_bytes());
            bytes.extend(symbol.size.to_le_bytes());
            bytes.extend([symbol.kind as u8, flags]);
            text(&mut bytes, symbol.name);
            count(&mut bytes, symbol.references.len());
            for reference in &symbol.references {
                bytes.extend(reference.offset.to_le_bytes());
                bytes.push(reference.form as u8);
                bytes.extend(reference.target.to_le_bytes());
                bytes.extend(reference.addend.to_le_bytes());
            }
        }
        bytes
    }

    /// Hides the functions of [`ROOTS`], which never run. Returns the functions that they keep.
    pub(crate) fn hide_roots(&mut self) -> FxHashSet<Id> {
        let is_root = |symbol: &&mut Symbol<'_>| {
            symbol.name.strip_prefix("main.").is_some_and(|rest| rest.starts_with(ROOTS))
        };
        let mut kept = FxHashSet::default();
        for symbol in self.symbols.iter_mut().filter(is_root) {
            (symbol.kind, symbol.size) = (Kind::Foreign, 0);
            kept.extend(symbol.references.drain(..).map(|reference| reference.target));
        }
        kept
    }

    /// Reads a map in which each reference lies inside its symbol, and leads to a symbol.
    pub(crate) fn decode(bytes: &'d [u8]) -> Option<Self> {
        let mut reader = Reader(bytes.strip_prefix(MAGIC).or(bytes.strip_prefix(FIRST_MAGIC))?);
        let foreign_digest = reader.take(32)?.try_into().ok()?;
        let mut map = Self { foreign_digest, interfaces: list(&mut reader, interface)?, ..Self::default() };
        if bytes.starts_with(MAGIC) {
            map.conversions = list(&mut reader, |reader| Some([reader.u32()?, reader.u32()?]))?;
        }
        while !reader.0.is_empty() {
            map.symbols.push(symbol(&mut reader)?);
        }
        let targets = map.symbols.iter().flat_map(|symbol| &symbol.references).map(|own| &own.target);
        let callers = map.interfaces.iter().flat_map(|own| &own.methods).flat_map(|(.., callers)| callers);
        targets
            .chain(callers)
            .chain(map.conversions.iter().flatten())
            .all(|id| (*id as usize) < map.symbols.len())
            .then_some(map)
    }
}

fn list<'d, T>(reader: &mut Reader<'d>, item: impl Fn(&mut Reader<'d>) -> Option<T>) -> Option<Vec<T>> {
    (0..reader.u32()?).map(|_| item(reader)).collect()
}

fn text<'d>(reader: &mut Reader<'d>) -> Option<&'d str> {
    let len = reader.u32()?;
    std::str::from_utf8(reader.take(len as usize)?).ok()
}

fn interface<'d>(reader: &mut Reader<'d>) -> Option<Interface<'d>> {
    let method = |reader: &mut Reader<'d>| Some((text(reader)?, text(reader)?, list(reader, Reader::u32)?));
    Some(Interface { name: text(reader)?, methods: list(reader, method)? })
}

fn symbol<'d>(reader: &mut Reader<'d>) -> Option<Symbol<'d>> {
    let (address, size) = (reader.u64().filter(|address| *address < 1 << 47)?, reader.u32()?);
    let (kind, flags) = (*KINDS.get(usize::from(reader.u8()?))?, reader.u8()?);
    let name = text(reader)?;
    let (mut references, mut free) = (Vec::new(), 0);
    for _ in 0..reader.u32()? {
        let (offset, form) = (reader.u32()?, *FORMS.get(usize::from(reader.u8()?))?);
        let reference =
            Reference { offset, form, target: reader.u32()?, addend: reader.u64()?.cast_signed() };
        free = match reference.field() {
            Some((start, end)) => (free <= start && end <= size as usize).then_some(end)?,
            None => usize::MAX,
        };
        references.push(reference);
    }
    let [is_named, is_abi0, is_listed] = [1, 2, 4].map(|flag| flags & flag != 0);
    Some(Symbol { name, address, size, kind, is_named, is_abi0, is_listed, references })
}
