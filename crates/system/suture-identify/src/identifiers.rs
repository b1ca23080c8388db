//! How each ecosystem identifies its components. This is the part of an ecosystem's interface that runs on every node.

use std::fmt::Debug;

use suture_fleet_api::software::{Component, Ecosystem};

use super::elf::Elf;
use super::maven::JarFiles;
use super::{Contents, go, maven, rust};

/// The packages of Debian and its derivatives.
#[derive(Debug)]
pub struct Debian;

/// RPM packages.
#[derive(Debug)]
pub struct Rpm;

/// The packages of Alpine and Wolfi.
#[derive(Debug)]
pub struct Apk;

/// Go modules and the standard library.
#[derive(Debug)]
pub struct Go;

/// Jars from Maven repositories.
#[derive(Debug)]
pub struct Maven;

/// Rust crates.
#[derive(Debug)]
pub struct Crates;

impl Crates {
    /// The name of the standard library, as in the `RustSec` database.
    pub const STANDARD: &str = "std";
    /// The version of a crate of which the program records only the name. It has no order among versions.
    pub const UNRECORDED: &str = "unrecorded";
}

/// JDKs outside the distribution. [`InstalledJdk`](crate::InstalledJdk) identifies all files of one together.
#[derive(Debug)]
pub struct Jdk;

impl Jdk {
    /// The name by which advisories know the JDKs of all vendors.
    pub const PACKAGE: &str = "java";
}

/// Every ecosystem that reads the content of a file, in order. A [`Database`](crate::packages::Database) finds packages.
pub(super) const ALL: [&dyn Identifier; 3] = [&Go, &Crates, &Maven];

/// The content of a file.
#[derive(Clone, Copy)]
pub struct Content<'a>(pub(super) Format<'a>);

#[derive(Clone, Copy)]
pub(super) enum Format<'a> {
    Elf(&'a Elf<'a>),
    /// With its path.
    Jar(&'a dyn JarFiles, &'a str),
}

/// Finds the components of one ecosystem in a file.
pub trait Identifier: Debug + Sync {
    /// The ecosystem of its components.
    fn ecosystem(&self) -> Ecosystem;

    /// Adds the components that the content records, and the parts whose version it doesn't record.
    fn read(&self, _content: Content<'_>, _found: &mut Contents) {}

    /// The version that an operator has stated, as this ecosystem writes it. `None` if the name is not of its form.
    fn stated_version(&self, _name: &str, _version: &str) -> Option<String> {
        None
    }

    /// The keys of `scan.toml` that name an unknown part, or else the whole file.
    fn stated_keys(&self, part: Option<&str>) -> String {
        format!("`name = {:?}`", part.unwrap_or("NAME"))
    }

    /// Puts stated components in the place of what [`Self::read`] has guessed for that part.
    fn replace_guess(&self, components: &mut Vec<Component>, part: Option<&str>, stated: Vec<Component>) {
        components.retain(|known| Some(known.name.as_str()) != part);
        components.splice(..0, stated);
    }
}

impl Identifier for Go {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Go
    }

    fn read(&self, content: Content<'_>, found: &mut Contents) {
        if let Format::Elf(elf) = content.0 {
            go::read(elf, found);
        }
    }

    fn stated_version(&self, name: &str, version: &str) -> Option<String> {
        (!name.contains(':')).then(|| format!("v{}", version.trim_start_matches('v')))
    }
}

impl Identifier for Crates {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Cargo
    }

    fn read(&self, content: Content<'_>, found: &mut Contents) {
        if let Format::Elf(elf) = content.0 {
            rust::read(elf, found);
        }
    }

    fn stated_version(&self, name: &str, version: &str) -> Option<String> {
        (!name.contains(':')).then(|| version.trim_start_matches('v').to_owned())
    }
}

impl Identifier for Maven {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Maven
    }

    fn read(&self, content: Content<'_>, found: &mut Contents) {
        if let Format::Jar(jar, path) = content.0 {
            maven::read(jar, path, found);
        }
    }

    fn stated_version(&self, name: &str, version: &str) -> Option<String> {
        (name.matches(':').count() == 1).then(|| version.trim_start_matches('v').to_owned())
    }

    fn stated_keys(&self, part: Option<&str>) -> String {
        match part {
            Some(name) if name.contains(':') => format!("`name = {name:?}`"),
            Some(package) => format!("`package = {package:?}`, `name = \"GROUP:ARTIFACT\"`"),
            None => "`name = \"GROUP:ARTIFACT\"`".to_owned(),
        }
    }

    /// The jar's own artifact stays the first.
    fn replace_guess(&self, components: &mut Vec<Component>, part: Option<&str>, stated: Vec<Component>) {
        components.retain(|known| part.map_or(!known.name.starts_with(':'), |part| part != known.name));
        let at = part.map_or(0, |_| components.len());
        components.splice(at..at, stated);
    }
}

impl Identifier for Jdk {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Jdk
    }
}

impl Identifier for Debian {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Debian
    }
}

impl Identifier for Rpm {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Rpm
    }
}

impl Identifier for Apk {
    fn ecosystem(&self) -> Ecosystem {
        Ecosystem::Apk
    }
}
