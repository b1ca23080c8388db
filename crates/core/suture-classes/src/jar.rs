//! Reads jars, and names each by a build-id.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::ops::Range;

pub use rawzip::ReaderAt;
use rawzip::{CompressionMethod, ZipArchive, ZipArchiveEntryWayfinder, ZipLocator};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

/// The most that a jar may unpack to, in bytes.
pub const UNPACKED_BYTES_MAX: u64 = 1 << 30;
const ENTRIES_MAX: usize = 1 << 20;
/// The limit of the JDK.
const MANIFEST_BYTES_MAX: u64 = 16_000_000;
const ID_BYTES: usize = 20;

/// The files in `META-INF` that describe a jar, by the beginning of their names, and those that sign it, by the end.
const ABOUT_JAR: [&str; 9] = [
    "MANIFEST.MF",
    "INDEX.LIST",
    "maven/",
    "LICENSE",
    "NOTICE",
    "DEPENDENCIES",
    "io.netty.versions.properties",
    "native-image/",
    "proguard/",
];
const SIGNATURES: [&str; 4] = [".SF", ".RSA", ".DSA", ".EC"];

/// Why a jar can't be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum JarError {
    /// It is no sound archive.
    #[error("it is no sound jar: {0}")]
    Archive(String),
    /// It is past a limit.
    #[error("it unpacks to more than 1 GiB, or has more than a million entries")]
    TooLarge,
    /// One of its files is damaged.
    #[error("its file {} can't be read: {why}", name.escape_debug())]
    Entry {
        /// The path in the jar.
        name: String,
        /// The reason.
        why: String,
    },
}

/// A jar whose directory has been read.
pub struct Jar<R> {
    archive: ZipArchive<R>,
    entries: BTreeMap<String, Entry>,
}

struct Entry {
    place: ZipArchiveEntryWayfinder,
    is_stored: bool,
    checksum: u32,
}

/// Whether a file begins like a jar.
pub fn is_one(content: &[u8]) -> bool {
    content.starts_with(b"PK\x03\x04")
}

impl<R: ReaderAt> Jar<R> {
    /// Reads the directory of a jar of `len` bytes.
    pub fn open(reader: R, len: u64) -> Result<Self, JarError> {
        let damaged = |error: rawzip::Error| JarError::Archive(error.to_string());
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let archive = ZipLocator::new()
            .locate_in_reader(reader, &mut buffer, len)
            .map_err(|(_, error)| damaged(error))?;
        let (mut entries, mut bytes) = (BTreeMap::new(), 0_u64);
        let mut directory = archive.entries(&mut buffer);
        while let Some(record) = directory.next_entry().map_err(damaged)? {
            bytes = bytes
                .saturating_add(record.uncompressed_size_hint())
                .saturating_add(record.file_path().as_ref().len() as u64);
            if bytes > UNPACKED_BYTES_MAX || entries.len() == ENTRIES_MAX {
                return Err(JarError::TooLarge);
            }
            if !record.is_dir() {
                let is_stored = record.compression_method() == CompressionMethod::STORE;
                let entry = Entry { place: record.wayfinder(), is_stored, checksum: record.crc32() };
                entries.insert(String::from_utf8_lossy(record.file_path().as_ref()).into_owned(), entry);
            }
        }
        Ok(Self { archive, entries })
    }

    /// A digest of the names, sizes and checksums of its files. Dates and compression don't count.
    pub fn build_id(&self) -> String {
        let mut digest = Sha256::new();
        for (name, entry) in &self.entries {
            digest.update(format!("{name}\0{} {}\n", entry.place.uncompressed_size_hint(), entry.checksum));
        }
        hex::encode(&digest.finalize()[..ID_BYTES])
    }

    /// The first file in which it differs from another jar. Those that only describe a jar don't count.
    pub fn difference<'j>(&'j self, other: &'j Self) -> Option<&'j str> {
        let mut paths = self.names().chain(other.names()).filter(|path| !is_description(path));
        paths.find(|path| self.read(path).ok() != other.read(path).ok())
    }

    /// The paths of its files, ascending.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(String::as_str)
    }

    /// The length and the CRC-32 of one of its files.
    pub fn summary(&self, name: &str) -> Option<(u64, u32)> {
        self.entries.get(name).map(|entry| (entry.place.uncompressed_size_hint(), entry.checksum))
    }

    /// The main attributes of its manifest, by their names in lower case.
    pub fn manifest(&self) -> Result<BTreeMap<String, String>, JarError> {
        let name = self.names().find(|name| name.eq_ignore_ascii_case("META-INF/MANIFEST.MF"));
        let Some(name) = name else { return Ok(BTreeMap::new()) };
        if self.summary(name).is_some_and(|(len, _)| len > MANIFEST_BYTES_MAX) {
            return Err(JarError::Entry { name: name.to_owned(), why: "it is too long".to_owned() });
        }
        let text = String::from_utf8_lossy(&self.read(name)?).replace("\r\n", "\n").replace('\r', "\n");
        let main = text.split("\n\n").next().unwrap_or_default().replace("\n ", "");
        let attributes = main.lines().filter_map(|line| line.split_once(':'));
        Ok(attributes.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned())).collect())
    }

    /// The version in the descriptor of its module, which a multi-release jar has below `META-INF/versions`.
    pub fn module_version(&self) -> Option<String> {
        let name = self.names().find(|name| name.rsplit('/').next() == Some("module-info.class"))?;
        let file = suture_classfile::ClassFile::read(&self.read(name).ok()?).ok()?;
        let module =
            file.attributes.iter().find(|own| file.pool.text(own.name).is_ok_and(|name| name == "Module"))?;
        // It follows the name and the flags.
        let index = u16::from_be_bytes(*module.content.get(4..)?.first_chunk()?);
        file.pool.text(index).ok().map(str::to_owned)
    }

    /// The name and the version that Maven has written into it, unless it has merged several jars.
    pub fn maven_record(&self) -> Option<BTreeMap<String, String>> {
        let mut records = self
            .names()
            .filter(|path| path.starts_with("META-INF/maven/") && path.ends_with("/pom.properties"));
        let only = records.next().filter(|_| records.next().is_none())?;
        self.read(only).ok().map(|text| suture_text::properties::parse(&text))
    }

    /// Where the bytes of the jars in it lie. Spring Boot loads such jars, which are not compressed.
    pub fn nested(&self) -> impl Iterator<Item = (&str, Range<u64>)> {
        let jars = self
            .entries
            .iter()
            .filter(|(name, entry)| entry.is_stored && name.strip_suffix(".jar").is_some());
        jars.filter_map(|(name, entry)| {
            let (start, end) = self.archive.get_entry(entry.place).ok()?.compressed_data_range();
            Some((name.as_str(), start..end))
        })
    }

    /// The content of one of its files.
    pub fn read(&self, name: &str) -> Result<Vec<u8>, JarError> {
        let damaged = |why: &dyn ToString| JarError::Entry { name: name.to_owned(), why: why.to_string() };
        let entry = self.entries.get(name).ok_or_else(|| damaged(&"it is missing"))?;
        let stored = self.archive.get_entry(entry.place).map_err(|error| damaged(&error))?;
        let unpacked: Box<dyn std::io::Read> = if entry.is_stored {
            Box::new(stored.reader())
        } else {
            Box::new(flate2::read::DeflateDecoder::new(stored.reader()))
        };
        let (len, mut content, mut checksum) =
            (entry.place.uncompressed_size_hint(), Vec::new(), flate2::Crc::new());
        unpacked.take(len + 1).read_to_end(&mut content).map_err(|error| damaged(&error))?;
        checksum.update(&content);
        if (content.len() as u64, checksum.sum()) == (len, entry.checksum) {
            Ok(content)
        } else {
            Err(damaged(&"its checksum is wrong"))
        }
    }
}

/// Whether a path is that of a class which a loader takes from the jar.
pub(crate) fn is_class(path: &str) -> bool {
    let path = on_class_path(path);
    let is_in_place =
        !["META-INF/", "BOOT-INF/", "WEB-INF/"].iter().any(|directory| path.starts_with(directory));
    path.strip_suffix(".class").is_some_and(|name| !name.ends_with("-info")) && is_in_place
}

/// A path without the directory in which Spring Boot or a web archive has its own classes.
pub(crate) fn on_class_path(path: &str) -> &str {
    ["BOOT-INF/classes/", "WEB-INF/classes/"]
        .iter()
        .find_map(|directory| path.strip_prefix(directory))
        .unwrap_or(path)
}

pub(crate) fn is_signature(path: &str) -> bool {
    path.starts_with("META-INF/") && SIGNATURES.iter().any(|end| path.ends_with(end))
}

/// Where a jar that was joined with its siblings has their old jars.
pub(crate) const SIBLINGS: &str = "META-INF/suture/siblings/";

/// Whether a file only describes or signs its jar.
pub fn is_description(path: &str) -> bool {
    let is_about_jar = path
        .strip_prefix("META-INF/")
        .is_some_and(|name| ABOUT_JAR.iter().any(|start| name.starts_with(start)));
    is_about_jar || path.starts_with(SIBLINGS) || is_signature(path) || path.ends_with("-info.class")
}
