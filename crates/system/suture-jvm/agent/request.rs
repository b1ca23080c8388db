//! Reads a request, which `src/request.rs` writes.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use suture_classfile::{Class, ClassFile, Error, Reader};

pub struct Request {
    /// That of the record which `suture` has read.
    pub serial: u32,
    /// `None` only counts old frames.
    pub change: Option<Change>,
    /// Whether to search the heap again for the objects that old code has made.
    pub searches: bool,
    /// Whether only the conditions of the change are checked.
    pub is_trial: bool,
    /// With `Some`, it only asks where the classes of these packages come from.
    pub packages: Option<Vec<String>>,
}

pub struct Change {
    /// The line about the patches that the record is to have.
    pub listing: String,
    /// All patches that stay, and whether each is on. One without hosts is there already.
    pub patches: Vec<(Patch, bool)>,
    pub earlier: Earlier,
}

/// The code of earlier patches that counts as old, as in `src/record/earlier.rs`.
#[derive(Clone)]
pub struct Earlier {
    pub methods: BTreeSet<String>,
    pub classes: BTreeSet<String>,
    pub hosts: BTreeSet<String>,
}

impl Earlier {
    pub const NONE: Self =
        Self { methods: BTreeSet::new(), classes: BTreeSet::new(), hosts: BTreeSet::new() };
}

pub struct Patch {
    pub id: String,
    pub hosts: Vec<Host>,
    pub added: Vec<Added>,
    pub conditions: Vec<Condition>,
}

impl Patch {
    /// Whether a host has another shape than in the old jar.
    pub fn reshapes(&self, host: &str) -> bool {
        self.conditions.iter().any(|condition| condition.unloaded() == Some(host))
    }

    pub fn reshapes_any(&self) -> bool {
        self.conditions.iter().any(|condition| condition.unloaded().is_some())
    }
}

/// As in `suture-delta/src/jvm.rs`.
pub struct Condition {
    pub text: String,
    pub refuses: bool,
    pub facts: Vec<Fact>,
}

pub enum Fact {
    Initialised(String),
    Objects(String),
    Running(String, String),
    Proxy(String),
    NamedModule,
    SecurityManager,
    ReflectionForbidden,
    Loaded(String),
    JavaBefore(u32),
    LacksClass(String),
    LacksMember(String, String, String),
    OtherLoader(String),
    Reflected(String),
    Reverting,
    /// `suture` has ruled it out.
    OfOtherPatches,
    /// A newer `suture` has sent it.
    Unknown,
}

impl Fact {
    pub fn running(&self) -> Option<(&str, &str)> {
        if let Self::Running(class, method) = self { Some((class, method)) } else { None }
    }
}

impl Condition {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let fact = |reader: &mut Reader<'_>| {
            let mut words = reader.list(text)?.into_iter();
            let mut next = || words.next().unwrap_or_default();
            Ok(match next().as_str() {
                "initialised" => Fact::Initialised(next()),
                "objects" => Fact::Objects(next()),
                "running" => Fact::Running(next(), next()),
                "proxy" => Fact::Proxy(next()),
                "named-module" => Fact::NamedModule,
                "security-manager" => {
                    if next() == "forbids" {
                        Fact::ReflectionForbidden
                    } else {
                        Fact::SecurityManager
                    }
                }
                "loaded" => Fact::Loaded(next()),
                "java-before" => next().parse().map_or(Fact::Unknown, Fact::JavaBefore),
                "lacks-class" => Fact::LacksClass(next()),
                "lacks-member" => Fact::LacksMember(next(), next(), next()),
                "other-loader" => Fact::OtherLoader(next()),
                "reflected" => Fact::Reflected(next()),
                "reverting" => Fact::Reverting,
                "other-patches" => Fact::OfOtherPatches,
                _ => Fact::Unknown,
            })
        };
        Ok(Self { text: text(reader)?, refuses: reader.u8()? != 0, facts: reader.list(fact)? })
    }

    /// The class whose objects it asks about.
    pub fn objects(&self) -> Option<&str> {
        self.facts
            .iter()
            .find_map(|fact| if let Fact::Objects(class) = fact { Some(class.as_str()) } else { None })
    }

    /// The class and the name of the method in whose loop a thread keeps an old result.
    pub fn in_loop(&self) -> Option<(&str, &str)> {
        self.facts.iter().filter(|_| !self.refuses).find_map(Fact::running)
    }

    pub fn is_about_state(&self) -> bool {
        !self.refuses
            || self.facts.is_empty()
            || self.facts.iter().any(|fact| matches!(fact, Fact::Initialised(_) | Fact::Objects(_)))
                && !self.facts.iter().any(|fact| matches!(fact, Fact::LacksClass(_)))
    }

    /// The class and the name of the method, if it is about calls in progress.
    pub fn running(&self) -> Option<(&str, &str)> {
        match &self.facts[..] {
            [only] | [Fact::Reverting, only] => only.running(),
            _ => None,
        }
    }

    /// Whether it is checked when the patch is switched off, instead of on.
    pub fn is_for_revert(&self) -> bool {
        matches!(self.facts[..], [Fact::Reverting, ..])
    }

    /// The class that must not be loaded.
    pub fn unloaded(&self) -> Option<&str> {
        if let [Fact::Loaded(class)] = &self.facts[..] { Some(class) } else { None }
    }

    pub fn is_about_proxy(&self) -> bool {
        matches!(self.facts[..], [Fact::Proxy(_)])
    }

    pub fn is_about_reflection(&self) -> bool {
        matches!(self.facts[..], [Fact::Reflected(_)])
    }
}

pub struct Host {
    pub name: String,
    pub old: Vec<u8>,
    pub new: Vec<u8>,
    pub after_load: Vec<u32>,
    pub after_link: Vec<u32>,
}

impl Host {
    /// Whether a class file has the code of the old jar.
    pub fn is_old(&self, bytes: &[u8]) -> bool {
        bytes == self.old
            || Class::read(bytes)
                .is_ok_and(|class| Class::read(&self.old).is_ok_and(|old| class.runs_as(&old)))
    }
}

pub struct Added {
    pub name: String,
    pub content: Vec<u8>,
    pub extends_old: bool,
}

fn bytes(reader: &mut Reader<'_>) -> Result<Vec<u8>, Error> {
    let len = reader.u32()?;
    reader.take(len as usize).map(Vec::from)
}

fn text(reader: &mut Reader<'_>) -> Result<String, Error> {
    String::from_utf8(bytes(reader)?).map_err(|_| Error("it is no text"))
}

impl Request {
    pub fn read(file: &[u8]) -> Result<Self, Error> {
        let reader = &mut Reader(file);
        let serial = reader.u32()?;
        if let [] | [_] = reader.0 {
            let searches = !reader.0.is_empty();
            return Ok(Self { serial, change: None, searches, is_trial: false, packages: None });
        }
        if let Some(rest) = reader.0.strip_prefix(&(u32::MAX - 1).to_be_bytes()) {
            let packages = Some(Reader(rest).list(text)?);
            return Ok(Self { serial, change: None, searches: false, is_trial: false, packages });
        }
        let rest = reader.0.strip_prefix(&[u8::MAX; 4]);
        reader.0 = rest.unwrap_or(reader.0);
        let host = |reader: &mut Reader<'_>| {
            let (old, new) = (bytes(reader)?, bytes(reader)?);
            let (after_load, after_link) = (reader.list(Reader::u32)?, reader.list(Reader::u32)?);
            Ok(Host { name: ClassFile::read(&old)?.name()?, old, new, after_load, after_link })
        };
        let added = |reader: &mut Reader<'_>| {
            let content = bytes(reader)?;
            Ok(Added { name: ClassFile::read(&content)?.name()?, content, extends_old: reader.u8()? != 0 })
        };
        let listing = text(reader)?;
        let mut patches = reader.list(|reader| {
            Ok((
                Patch {
                    id: text(reader)?,
                    hosts: reader.list(host)?,
                    added: reader.list(added)?,
                    conditions: Vec::new(),
                },
                reader.u8()? != 0,
            ))
        })?;
        // The request of an older `suture` ends here.
        let earlier = if reader.0.is_empty() {
            Earlier::NONE
        } else {
            let mut names = || text(reader).map(|all| all.split_terminator(';').map(String::from).collect());
            Earlier { methods: names()?, classes: names()?, hosts: names()? }
        };
        if !reader.0.is_empty() {
            for (patch, _) in &mut patches {
                patch.conditions = reader.list(Condition::read)?;
            }
        }
        Ok(Self {
            serial,
            change: Some(Change { listing, patches, earlier }),
            searches: false,
            is_trial: rest.is_some(),
            packages: None,
        })
    }
}
