//! How each ecosystem identifies its components. This is the part of an ecosystem's interface that runs on every node.

use std::fmt::Debug;

use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile};

use super::elf::Elf;
use super::maven::JarFiles;
use super::{Contents, go, maven, rust};
use crate::debian::{Database, Ownership, Replaced};

/// The packages of Debian and its derivatives.
#[derive(Debug)]
pub struct Debian;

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

/// Every ecosystem that identifies single files, in the order in which it sees a file.
pub(super) const ALL: [&dyn Identifier; 4] = [&Go, &Crates, &Maven, &Debian];

/// The content of a file.
#[derive(Clone, Copy)]
pub struct Content<'a>(pub(super) Format<'a>);

#[derive(Clone, Copy)]
pub(super) enum Format<'a> {
    Elf(&'a Elf<'a>),
    /// With its path.
    Jar(&'a dyn JarFiles, &'a str),
}

/// A loaded file as the package manager of its system knows it.
pub struct Installation<'a> {
    /// The packages of that system.
    pub database: &'a Database,
    /// Gives the MD5 digest of the content.
    pub md5: &'a mut dyn FnMut() -> Option<String>,
    /// When the file was removed from its path, if it was.
    pub replaced: Option<Replaced>,
}

/// Finds the components of one ecosystem in a file.
pub trait Identifier: Debug + Sync {
    /// The ecosystem of its components.
    fn ecosystem(&self) -> Ecosystem;

    /// Adds the components that the content records, and the parts whose version it doesn't record.
    fn read(&self, _content: Content<'_>, _found: &mut Contents) {}

    /// Adds the installed package of a file, or the gap if it has another content. False if no package lists the file.
    fn claim(&self, _installation: &mut Installation<'_>, _file: &mut LoadedFile) -> bool {
        false
    }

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

    fn claim(&self, installation: &mut Installation<'_>, file: &mut LoadedFile) -> bool {
        let Installation { database, md5, replaced } = installation;
        let mismatch = match database.identify(&file.path, md5, *replaced) {
            Ownership::Unpackaged => return false,
            Ownership::Packaged { package, source_version, replaced_by } => {
                file.built_using = database.built_using(&package);
                file.components.insert(0, package);
                (file.source_version, file.replaced_by) = (source_version, replaced_by);
                None
            }
            Ownership::Unverified(package) if replaced.is_some() => Some((
                format!(
                    "the file was replaced, and dpkg's log doesn't show which version of {package} still runs"
                ),
                "restart the process".to_owned(),
            )),
            Ownership::Unverified(package) => Some((
                format!("its content doesn't match dpkg's digest for the installed {package}"),
                format!("remove any diversion, run `apt-get reinstall {package}`, and restart the process"),
            )),
        };
        // The package is all that there is to know about a file without other components.
        file.gaps.retain(|gap| gap.reason != Contents::UNIDENTIFIED);
        file.gaps.extend(mismatch.map(|(reason, remedy)| Gap::new(&file.path, reason, remedy)));
        true
    }
}

impl Installation<'_> {
    /// Lets each ecosystem claim a file, until one does.
    pub fn attribute(mut self, file: &mut LoadedFile) -> bool {
        ALL.iter().any(|identifier| identifier.claim(&mut self, file))
    }
}
