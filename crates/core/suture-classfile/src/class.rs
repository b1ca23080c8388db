//! A class by its content: no order of its pool and no encoding of its code shows.

use alloc::string::String;
use alloc::vec::Vec;

use crate::attribute::Attribute;
use crate::bytes::{Error, Reader};
use crate::code::{Code, Frame};
use crate::file::{ClassFile, Entry};
use crate::pool::Value;
use crate::{access, annotations};

/// A class or an interface.
#[derive(Debug, Clone)]
pub struct Class {
    /// The file, whose fields and methods have the same order.
    pub file: ClassFile,
    /// Such as `java/lang/String`.
    pub name: String,
    /// Its superclass. Only `Object` has none.
    pub parent: Option<String>,
    /// Its direct interfaces.
    pub interfaces: Vec<String>,
    /// Its fields.
    pub fields: Vec<Field>,
    /// Its methods.
    pub methods: Vec<Method>,
    /// The file name of its source.
    pub source: Option<String>,
    /// The class with whose nest it shares private members.
    pub nest_host: Option<String>,
    /// Those that reflection sees.
    pub annotations: Vec<String>,
}

/// A field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    /// Its flags.
    pub access: u16,
    /// Its name.
    pub name: String,
    /// Its type.
    pub descriptor: String,
    /// Its value, if it is a constant.
    pub constant: Option<Value>,
    /// Those that reflection sees.
    pub annotations: Vec<String>,
}

/// A method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Method {
    /// Its flags.
    pub access: u16,
    /// Its name.
    pub name: String,
    /// Its type.
    pub descriptor: String,
    /// Its code, unless it is abstract or native.
    pub code: Option<Code>,
    /// Those that reflection sees.
    pub annotations: Vec<String>,
}

impl Class {
    /// Reads a class file with all its code.
    pub fn read(bytes: &[u8]) -> Result<Self, Error> {
        Self::of(ClassFile::read(bytes)?)
    }

    /// The content of a file.
    pub fn of(file: ClassFile) -> Result<Self, Error> {
        let (pool, name) = (&file.pool, file.name()?);
        let index =
            |attributes, name| Attribute::find(attributes, pool, name).as_mut().map(Reader::u16).transpose();
        let field = |own| {
            let &Entry { access, name, descriptor, ref attributes } = own;
            Ok(Field {
                access,
                name: pool.text(name)?.into(),
                descriptor: pool.text(descriptor)?.into(),
                constant: index(attributes, "ConstantValue")?
                    .map(|index| pool.value(index, 0))
                    .transpose()?,
                annotations: annotations::of(attributes, pool)?,
            })
        };
        let method = |own: &Entry| {
            let (own_name, descriptor) = (pool.text(own.name)?, pool.text(own.descriptor)?);
            let this = (own.access & access::STATIC == 0).then_some(name.as_str());
            let code = Attribute::find(&own.attributes, pool, "Code")
                .map(|reader| Code::decode(reader, pool, Frame::at_entry(this, own_name, descriptor)));
            Ok(Method {
                access: own.access,
                name: own_name.into(),
                descriptor: descriptor.into(),
                code: code.transpose()?,
                annotations: annotations::of(&own.attributes, pool)?,
            })
        };
        Ok(Self {
            parent: (file.parent != 0).then(|| pool.class(file.parent)).transpose()?,
            interfaces: file.interfaces.iter().map(|index| pool.class(*index)).collect::<Result<_, _>>()?,
            fields: file.fields.iter().map(field).collect::<Result<_, Error>>()?,
            methods: file.methods.iter().map(method).collect::<Result<_, Error>>()?,
            source: index(&file.attributes, "SourceFile")?
                .map(|index| pool.text(index).map(String::from))
                .transpose()?,
            nest_host: index(&file.attributes, "NestHost")?.map(|index| pool.class(index)).transpose()?,
            annotations: annotations::of(&file.attributes, pool)?,
            name,
            file,
        })
    }

    /// Whether it is an interface.
    pub fn is_interface(&self) -> bool {
        self.file.access & access::INTERFACE != 0
    }

    /// Its direct supertypes, the superclass first.
    pub fn supertypes(&self) -> impl Iterator<Item = &String> {
        self.parent.iter().chain(&self.interfaces)
    }

    /// One of its own methods.
    pub fn method(&self, name: &str, descriptor: &str) -> Option<&Method> {
        self.methods.iter().find(|own| own.name == name && own.descriptor == descriptor)
    }

    /// One of its own fields.
    pub fn field(&self, name: &str, descriptor: &str) -> Option<&Field> {
        self.fields.iter().find(|own| own.name == name && own.descriptor == descriptor)
    }

    /// The flags of one of its own fields or methods.
    pub fn access_of(&self, name: &str, descriptor: &str) -> Option<u16> {
        let field = || self.field(name, descriptor).map(|own| own.access);
        self.method(name, descriptor).map(|own| own.access).or_else(field)
    }

    /// Whether both have the same supertypes, members and code. The bytes that a JVM makes of a loaded class
    /// have another order, and may lack all that doesn't run.
    pub fn runs_as(&self, other: &Self) -> bool {
        let has_method = |own: &Method| {
            other.method(&own.name, &own.descriptor).is_some_and(|theirs| theirs.code == own.code)
        };
        self.name == other.name
            && self.supertypes().eq(other.supertypes())
            && (self.fields.len(), self.methods.len()) == (other.fields.len(), other.methods.len())
            && self.fields.iter().all(|own| other.field(&own.name, &own.descriptor).is_some())
            && self.methods.iter().all(has_method)
    }
}
