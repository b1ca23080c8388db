//! A class file as it is stored, with indices into its pool.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::attribute::Attribute;
use crate::bytes::{Error, Reader, Writer as _};
use crate::code::Code;
use crate::pool::Pool;

const MAGIC: u32 = 0xcafe_babe;
const BOOTSTRAPS: &str = "BootstrapMethods";

/// A class file.
#[derive(Debug, Clone, Default)]
pub struct ClassFile {
    /// The version of the format: major, and minor.
    pub version: (u16, u16),
    /// Its constants.
    pub pool: Pool,
    /// Its flags.
    pub access: u16,
    pub(crate) this: u16,
    pub(crate) parent: u16,
    pub(crate) interfaces: Vec<u16>,
    /// Its fields.
    pub fields: Vec<Entry>,
    /// Its methods.
    pub methods: Vec<Entry>,
    /// Its attributes.
    pub attributes: Vec<Attribute>,
}

/// A field or a method of a class file.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Its flags.
    pub access: u16,
    /// The index of its name.
    pub name: u16,
    pub(crate) descriptor: u16,
    /// Its attributes.
    pub attributes: Vec<Attribute>,
}

impl Entry {
    /// One without attributes.
    pub fn new(pool: &mut Pool, access: u16, name: &str, descriptor: &str) -> Self {
        Self {
            access,
            name: pool.add_text(name),
            descriptor: pool.add_text(descriptor),
            attributes: Vec::new(),
        }
    }

    /// Gives a method this code.
    pub fn set_code(&mut self, pool: &mut Pool, code: &Code) -> Result<(), Error> {
        let attribute = Attribute { content: code.encode(pool)?, name: pool.add_text("Code") };
        Attribute::set(&mut self.attributes, attribute, pool);
        Ok(())
    }
}

/// Whether the pool of a class file has one of these texts. This is much faster than reading the file.
pub fn has_text(file: &[u8], texts: &BTreeSet<Vec<u8>>) -> bool {
    let reader = &mut Reader(file);
    let mut search = || {
        let mut left = reader.take(8).and_then(|_| reader.u16())?;
        while left > 1 {
            let tag = reader.u8()?;
            let len = match tag {
                1 => reader.u16()?,
                7 | 8 | 16 | 19 | 20 => 2,
                15 => 3,
                5 | 6 => 8,
                _ => 4,
            };
            if texts.contains(reader.take(len.into())?) && tag == 1 {
                return Ok(true);
            }
            left -= if matches!(tag, 5 | 6) { 2 } else { 1 };
        }
        Ok::<_, Error>(false)
    };
    search().unwrap_or(false)
}

impl ClassFile {
    /// A class without members, directly below `Object`.
    pub fn new(major: u16, access: u16, name: &str, source: Option<&str>) -> Self {
        let mut file = Self { version: (major, 0), access, ..Self::default() };
        (file.this, file.parent) = (file.pool.add_class(name), file.pool.add_class("java/lang/Object"));
        if let Some(source) = source {
            let content = file.pool.add_text(source).to_be_bytes().into();
            file.attributes.push(Attribute { name: file.pool.add_text("SourceFile"), content });
        }
        file
    }

    /// Reads one, without looking into its code.
    pub fn read(bytes: &[u8]) -> Result<Self, Error> {
        let reader = &mut Reader(bytes);
        if reader.u32()? != MAGIC {
            return Err(Error("it is no class file"));
        }
        let entry = |reader: &mut Reader<'_>| {
            let (access, name, descriptor) = (reader.u16()?, reader.u16()?, reader.u16()?);
            Ok(Entry { access, name, descriptor, attributes: Attribute::read_all(reader)? })
        };
        let (minor, major) = (reader.u16()?, reader.u16()?);
        let mut file = Self {
            version: (major, minor),
            pool: Pool::read(reader)?,
            access: reader.u16()?,
            this: reader.u16()?,
            parent: reader.u16()?,
            interfaces: reader.list(Reader::u16)?,
            fields: reader.list(entry)?,
            methods: reader.list(entry)?,
            attributes: Attribute::read_all(reader)?,
        };
        if let Some(mut all) = Attribute::find(&file.attributes, &file.pool, BOOTSTRAPS) {
            file.pool.bootstraps = all
                .list(|reader| Ok([reader.u16()?].into_iter().chain(reader.list(Reader::u16)?).collect()))?;
        }
        if reader.0.is_empty() { Ok(file) } else { Err(Error("it has bytes after its end")) }
    }

    /// Its name.
    pub fn name(&self) -> Result<String, Error> {
        self.pool.class(self.this)
    }

    /// Its bytes.
    pub fn write(mut self) -> Result<Vec<u8>, Error> {
        if !self.pool.bootstraps.is_empty() {
            let mut content = Vec::new();
            content.count(self.pool.bootstraps.len())?;
            for (handle, arguments) in self.pool.bootstraps.iter().filter_map(|own| own.split_first()) {
                content.u16(*handle);
                content.count(arguments.len())?;
                content.extend(arguments.iter().flat_map(|index| index.to_be_bytes()));
            }
            let attribute = Attribute { name: self.pool.add_text(BOOTSTRAPS), content };
            Attribute::set(&mut self.attributes, attribute, &self.pool);
        }
        let mut out = Vec::new();
        out.u32(MAGIC);
        out.u16(self.version.1);
        out.u16(self.version.0);
        self.pool.write(&mut out)?;
        out.extend([self.access, self.this, self.parent].into_iter().flat_map(u16::to_be_bytes));
        out.count(self.interfaces.len())?;
        out.extend(self.interfaces.iter().flat_map(|index| index.to_be_bytes()));
        for entries in [&self.fields, &self.methods] {
            out.count(entries.len())?;
            for entry in entries {
                out.extend(
                    [entry.access, entry.name, entry.descriptor].into_iter().flat_map(u16::to_be_bytes),
                );
                Attribute::write_all(&entry.attributes, &mut out)?;
            }
        }
        Attribute::write_all(&self.attributes, &mut out)?;
        Ok(out)
    }
}
