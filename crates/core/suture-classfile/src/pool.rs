//! The constant pool: reads constants by their content, and adds new ones.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Error, Reader, TOO_LARGE, Writer as _};

const WRONG: Error = Error("it refers to a constant of another kind, or to none");
/// Constants may refer to each other, so a small file could spell out to any size. A class may spell out to so many bytes.
const SPELLED_BYTES_MAX: usize = 64 << 20;
const NESTING_MAX: u8 = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Constant {
    /// Index 0, and the one after a number of eight bytes.
    Unused,
    Text(String),
    /// The others have their tag, and then their content.
    Short(u8, u32),
    Long(u8, u64),
    One(u8, u16),
    Two(u8, u16, u16),
    Handle(u8, u16),
}

/// A field or a method, as code names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The class in which the search begins.
    pub owner: String,
    /// Its name.
    pub name: String,
    /// Its type.
    pub descriptor: String,
    /// Whether it is a method and the owner an interface.
    pub is_of_interface: bool,
}

/// A constant that code can load.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the kinds of the specification; floating-point numbers are their bits")]
pub enum Value {
    Int(i32),
    Float(u32),
    Long(i64),
    Double(u64),
    Text(String),
    Class(String),
    MethodType(String),
    Handle(u8, Member),
    Dynamic(Box<Dynamic>),
}

/// A call or a constant that a bootstrap method links.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dynamic {
    /// Its name.
    pub name: String,
    /// Its type.
    pub descriptor: String,
    /// The handle of the bootstrap method, and then its arguments.
    pub bootstrap: Vec<Value>,
}

/// The constants of one class file.
#[derive(Debug, Clone)]
pub struct Pool {
    constants: Vec<Constant>,
    /// The content of `BootstrapMethods`: each handle with its arguments.
    pub(crate) bootstraps: Vec<Vec<u16>>,
    /// Filled when the first constant is added.
    places: BTreeMap<Constant, u16>,
    spelled: Cell<usize>,
}

impl Default for Pool {
    fn default() -> Self {
        Self {
            constants: alloc::vec![Constant::Unused],
            bootstraps: Vec::new(),
            places: BTreeMap::new(),
            spelled: Cell::new(0),
        }
    }
}

impl Pool {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let (count, mut pool) = (usize::from(reader.u16()?), Self::default());
        while pool.constants.len() < count {
            let constant = match reader.u8()? {
                1 => {
                    let len = reader.u16()?;
                    Constant::Text(reader.take(len.into())?.iter().copied().map(char::from).collect())
                }
                tag @ (3 | 4) => Constant::Short(tag, reader.u32()?),
                tag @ (5 | 6) => Constant::Long(tag, reader.u64()?),
                tag @ (7 | 8 | 16 | 19 | 20) => Constant::One(tag, reader.u16()?),
                tag @ (9..=12 | 17 | 18) => Constant::Two(tag, reader.u16()?, reader.u16()?),
                15 => Constant::Handle(reader.u8()?, reader.u16()?),
                _ => return Err(Error("it has a constant of an unknown kind")),
            };
            pool.push(constant);
        }
        if pool.constants.len() == count { Ok(pool) } else { Err(Error("its count of constants is wrong")) }
    }

    /// For a pool that comes without `BootstrapMethods`: its dynamic constants then have only a name and a type.
    pub(crate) fn without_bootstraps(mut self) -> Self {
        let used = |constant: &Constant| match *constant {
            Constant::Two(17 | 18, bootstrap, _) => usize::from(bootstrap) + 1,
            _ => 0,
        };
        self.bootstraps = alloc::vec![Vec::new(); self.constants.iter().map(used).max().unwrap_or(0)];
        self
    }

    fn push(&mut self, constant: Constant) {
        let is_long = matches!(constant, Constant::Long(..));
        self.constants.push(constant);
        self.constants.extend(is_long.then_some(Constant::Unused));
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) -> Result<(), Error> {
        out.count(self.constants.len())?;
        for constant in &self.constants {
            match *constant {
                Constant::Unused => {}
                Constant::Text(ref text) => {
                    out.push(1);
                    out.count(text.chars().count())?;
                    out.extend(text.chars().map(|byte| byte as u8));
                }
                Constant::Short(tag, number) => out.extend([tag].into_iter().chain(number.to_be_bytes())),
                Constant::Long(tag, number) => out.extend([tag].into_iter().chain(number.to_be_bytes())),
                Constant::One(tag, index) => out.extend([tag].into_iter().chain(index.to_be_bytes())),
                Constant::Two(tag, one, other) => {
                    out.extend([tag].into_iter().chain(one.to_be_bytes()).chain(other.to_be_bytes()));
                }
                Constant::Handle(kind, index) => {
                    out.extend([15, kind].into_iter().chain(index.to_be_bytes()));
                }
            }
        }
        Ok(())
    }

    fn get(&self, index: u16) -> Result<&Constant, Error> {
        let constant = self.constants.get(usize::from(index)).ok_or(WRONG)?;
        let len = if let Constant::Text(text) = constant { text.len() } else { size_of::<Value>() };
        self.spelled.set(self.spelled.get().saturating_add(len));
        if self.spelled.get() > SPELLED_BYTES_MAX {
            Err(Error("its constants spell out to more than 64 MiB"))
        } else {
            Ok(constant)
        }
    }

    /// The text at an index.
    pub fn text(&self, index: u16) -> Result<&str, Error> {
        if let Constant::Text(text) = self.get(index)? { Ok(text) } else { Err(WRONG) }
    }

    /// The name of the class at an index.
    pub fn class(&self, index: u16) -> Result<String, Error> {
        if let Constant::One(7, name) = self.get(index)? {
            self.text(*name).map(String::from)
        } else {
            Err(WRONG)
        }
    }

    /// The name of the class, module or package at an index.
    pub(crate) fn name(&self, index: u16) -> Result<&str, Error> {
        if let Constant::One(7 | 19 | 20, name) = self.get(index)? { self.text(*name) } else { Err(WRONG) }
    }

    fn name_and_type(&self, index: u16) -> Result<(String, String), Error> {
        let Constant::Two(12, name, descriptor) = *self.get(index)? else { return Err(WRONG) };
        Ok((self.text(name)?.into(), self.text(descriptor)?.into()))
    }

    pub(crate) fn member(&self, index: u16) -> Result<Member, Error> {
        let Constant::Two(tag @ 9..=11, owner, rest) = *self.get(index)? else { return Err(WRONG) };
        let (name, descriptor) = self.name_and_type(rest)?;
        Ok(Member { owner: self.class(owner)?, name, descriptor, is_of_interface: tag == 11 })
    }

    pub(crate) fn value(&self, index: u16, depth: u8) -> Result<Value, Error> {
        Ok(match *self.get(index)? {
            Constant::Short(3, number) => Value::Int(number as i32),
            Constant::Short(_, bits) => Value::Float(bits),
            Constant::Long(5, number) => Value::Long(number as i64),
            Constant::Long(_, bits) => Value::Double(bits),
            Constant::One(7, name) => Value::Class(self.text(name)?.into()),
            Constant::One(8, text) => Value::Text(self.text(text)?.into()),
            Constant::One(16, text) => Value::MethodType(self.text(text)?.into()),
            Constant::Handle(kind, member) => Value::Handle(kind, self.member(member)?),
            _ => Value::Dynamic(Box::new(self.dynamic(index, depth)?)),
        })
    }

    pub(crate) fn dynamic(&self, index: u16, depth: u8) -> Result<Dynamic, Error> {
        let Constant::Two(17 | 18, bootstrap, rest) = *self.get(index)? else { return Err(WRONG) };
        let bootstrap =
            self.bootstraps.get(usize::from(bootstrap)).filter(|_| depth < NESTING_MAX).ok_or(WRONG)?;
        let bootstrap =
            bootstrap.iter().map(|index| self.value(*index, depth + 1)).collect::<Result<_, _>>()?;
        let (name, descriptor) = self.name_and_type(rest)?;
        Ok(Dynamic { name, descriptor, bootstrap })
    }

    /// Changes each text for which `change` gives another.
    pub fn change_texts(&mut self, change: impl Fn(&str) -> Option<String>) {
        self.places.clear();
        for constant in &mut self.constants {
            if let Constant::Text(text) = constant
                && let Some(changed) = change(text)
            {
                *text = changed;
            }
        }
    }

    /// A pool that grows past its limit can't be written, so the index doesn't matter then.
    fn add(&mut self, constant: Constant) -> u16 {
        if self.places.is_empty() {
            self.places =
                self.constants.iter().enumerate().map(|(index, own)| (own.clone(), index as u16)).collect();
        }
        let next = self.constants.len();
        if let Some(index) = self.places.get(&constant) {
            return *index;
        }
        self.places.insert(constant.clone(), next as u16);
        self.push(constant);
        next as u16
    }

    /// The index of a text, which is added if need be.
    pub fn add_text(&mut self, text: &str) -> u16 {
        self.add(Constant::Text(text.into()))
    }

    fn add_named(&mut self, tag: u8, text: &str) -> u16 {
        let text = self.add_text(text);
        self.add(Constant::One(tag, text))
    }

    pub(crate) fn add_class(&mut self, name: &str) -> u16 {
        self.add_named(7, name)
    }

    fn add_name_and_type(&mut self, name: &str, descriptor: &str) -> u16 {
        let (name, descriptor) = (self.add_text(name), self.add_text(descriptor));
        self.add(Constant::Two(12, name, descriptor))
    }

    pub(crate) fn add_member(&mut self, member: &Member) -> u16 {
        let tag = if member.descriptor.starts_with('(') { 10 + u8::from(member.is_of_interface) } else { 9 };
        let (owner, rest) =
            (self.add_class(&member.owner), self.add_name_and_type(&member.name, &member.descriptor));
        self.add(Constant::Two(tag, owner, rest))
    }

    /// The index of a value, which is added if need be.
    pub fn add_value(&mut self, value: &Value) -> Result<u16, Error> {
        Ok(match value {
            Value::Int(number) => self.add(Constant::Short(3, *number as u32)),
            Value::Float(bits) => self.add(Constant::Short(4, *bits)),
            Value::Long(number) => self.add(Constant::Long(5, *number as u64)),
            Value::Double(bits) => self.add(Constant::Long(6, *bits)),
            Value::Class(name) => self.add_class(name),
            Value::Text(text) => self.add_named(8, text),
            Value::MethodType(descriptor) => self.add_named(16, descriptor),
            Value::Handle(kind, member) => {
                let member = self.add_member(member);
                self.add(Constant::Handle(*kind, member))
            }
            Value::Dynamic(dynamic) => self.add_dynamic(17, dynamic)?,
        })
    }

    pub(crate) fn add_dynamic(&mut self, tag: u8, dynamic: &Dynamic) -> Result<u16, Error> {
        let bootstrap: Vec<u16> =
            dynamic.bootstrap.iter().map(|value| self.add_value(value)).collect::<Result<_, _>>()?;
        let index = self.bootstraps.iter().position(|own| *own == bootstrap).unwrap_or_else(|| {
            self.bootstraps.push(bootstrap);
            self.bootstraps.len() - 1
        });
        let rest = self.add_name_and_type(&dynamic.name, &dynamic.descriptor);
        Ok(self.add(Constant::Two(tag, u16::try_from(index).map_err(|_| TOO_LARGE)?, rest)))
    }
}
