//! Finds the loaded classes that no known jar has, as after a class loader has closed its jar.
//!
//! `HotSpot` describes its structures for debuggers (`vmStructs.cpp`). They are read while the JVM runs, without attaching to it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object as _, ObjectSymbol as _, ReadCache};

use crate::jars::package;
use crate::process::Jvm;

const FIELDS_MAX: u64 = 10_000;
/// The most loaders and classes. A list that is changed while it is read could have a cycle.
const ITEMS_MAX: usize = 2_000_000;
const PACKAGES_MAX: usize = 100_000;
/// The JVM may unload a class while it is read.
const ATTEMPTS: usize = 3;
/// The beginnings of arrays, of the runtime's classes, and of compiled JSPs.
const NOT_OF_JARS: &str =
    "[ java/ javax/ jdk/ sun/ com/sun/ org/ietf/ org/jcp/ org/w3c/ org/xml/ org/apache/jsp/";
/// Parts of the names of proxies, lambdas and hidden classes.
const GENERATED: [&str; 4] = ["$$", "$Proxy", "$ByteBuddy$", "+0x"];
/// The first is static, and has an address. The others have offsets.
const FIELDS: [(&str, &str); 7] = [
    ("ClassLoaderDataGraph", "_head"),
    ("ClassLoaderData", "_next"),
    ("ClassLoaderData", "_klasses"),
    ("Klass", "_next_link"),
    ("Klass", "_name"),
    ("Symbol", "_length"),
    ("Symbol", "_body"),
];

struct Memory(File);

impl Memory {
    fn bytes<const LEN: usize>(&self, address: u64, offset: u64) -> io::Result<[u8; LEN]> {
        let mut bytes = [0; LEN];
        self.0.read_exact_at(&mut bytes, address.wrapping_add(offset)).map(|()| bytes)
    }

    fn word(&self, address: u64, offset: u64) -> io::Result<u64> {
        self.bytes(address, offset).map(u64::from_le_bytes)
    }

    /// The C string at an address. It is empty if it is longer than any name in [`FIELDS`].
    fn name(&self, address: u64) -> String {
        let bytes = self.bytes::<32>(address, 0).unwrap_or_default();
        CStr::from_bytes_until_nul(&bytes).unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The values of [`FIELDS`]. `None` if the JVM doesn't describe them, as Java 8 and `OpenJ9` don't.
    fn layout(&self, exports: &BTreeMap<String, u64>) -> io::Result<Option<[u64; 7]>> {
        let names = [
            "s",
            "EntryArrayStride",
            "EntryTypeNameOffset",
            "EntryFieldNameOffset",
            "EntryAddressOffset",
            "EntryOffsetOffset",
        ];
        let mut values = [0; 6];
        for (value, name) in values.iter_mut().zip(names) {
            let Some(address) = exports.get(name) else { return Ok(None) };
            *value = self.word(*address, 0)?;
        }
        let [table, stride, type_name, field_name, address, offset] = values;
        let mut layout = [None; 7];
        for index in (0..FIELDS_MAX).take_while(|_| table != 0) {
            let entry = table.wrapping_add(index.wrapping_mul(stride));
            let (owner, field) = (self.word(entry, type_name)?, self.word(entry, field_name)?);
            if owner == 0 {
                break;
            }
            let (owner, field) = (self.name(owner), self.name(field));
            if let Some(at) = FIELDS.iter().position(|wanted| *wanted == (owner.as_str(), field.as_str())) {
                layout[at] = Some(self.word(entry, if at == 0 { address } else { offset })?);
            }
        }
        Ok(layout.into_iter().collect::<Option<Vec<_>>>().and_then(|layout| layout.try_into().ok()))
    }

    /// The packages of the classes that have come from files, such as `org/example`.
    fn packages(
        &self,
        [head, next, classes, next_class, name, length, body]: [u64; 7],
    ) -> io::Result<BTreeSet<String>> {
        let (mut packages, mut count) = (BTreeSet::new(), 0);
        let mut follow = |address, offset, found: usize| {
            count += 1;
            if count > ITEMS_MAX || found > PACKAGES_MAX {
                return Err(io::Error::other("it has too many classes"));
            }
            self.word(address, offset)
        };
        let mut loader = self.word(head, 0)?;
        while loader != 0 {
            let mut class = self.word(loader, classes)?;
            while class != 0 {
                let symbol = self.word(class, name)?;
                let mut text = vec![0; u16::from_le_bytes(self.bytes(symbol, length)?).min(1000).into()];
                self.0.read_exact_at(&mut text, symbol.wrapping_add(body))?;
                let text = String::from_utf8_lossy(&text);
                if !NOT_OF_JARS.split(' ').any(|start| text.starts_with(start))
                    && !GENERATED.iter().any(|part| text.contains(part))
                {
                    packages.insert(package(&text).to_owned());
                }
                class = follow(class, next_class, packages.len())?;
            }
            loader = follow(loader, next, packages.len())?;
        }
        Ok(packages)
    }
}

/// The addresses of the variables `gHotSpotVMStruct*`, by the rest of their names.
fn exports(library: File, bias: u64) -> io::Result<BTreeMap<String, u64>> {
    let content = ReadCache::new(library);
    let library =
        ElfFile64::<LittleEndian, _>::parse(&content).map_err(|error| io::Error::other(error.to_string()))?;
    let named = library.dynamic_symbols().filter_map(|symbol| {
        let rest = symbol.name().ok()?.strip_prefix("gHotSpotVMStruct")?;
        Some((rest.to_owned(), bias.wrapping_add(symbol.address())))
    });
    Ok(named.collect())
}

impl Jvm {
    /// The packages of which it has loaded classes, and which are in none of its [`Self::sources`].
    ///
    /// `library` is its `libjvm.so`, which is loaded with this `bias`.
    pub fn packages_without_source(&self, library: File, bias: u64) -> io::Result<BTreeSet<String>> {
        let memory = Memory(File::open(self.path("mem"))?);
        let Some(layout) = memory.layout(&exports(library, bias)?)? else { return Ok(BTreeSet::new()) };
        let mut loaded = (1..ATTEMPTS)
            .fold(memory.packages(layout), |last, _| last.or_else(|_| memory.packages(layout)))?;
        let (of_jars, directories) = (self.packages_of_jars(), self.sources().directories);
        loaded.retain(|package| {
            !of_jars.contains(package) && !directories.iter().any(|directory| directory.has_package(package))
        });
        Ok(loaded)
    }
}
