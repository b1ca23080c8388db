//! The modules, crates and jars that a file contains, and the parts of it that can't be identified.
//!
//! Each ecosystem has one [`identifiers::Identifier`]. The owner of a file controls all that is read here, so each read has a limit.
#![forbid(unsafe_code)]

pub mod debian;
mod elf;
mod go;
pub mod identifiers;
mod jdk;
mod maven;
mod package;
pub mod packages;
mod rust;
mod static_c;

use std::collections::BTreeSet;

use suture_classes::jar::{Jar, ReaderAt};
use suture_elf::runtime::Runtime;
use suture_fleet_api::software::{Component, Linked};

use self::elf::Elf;
use self::identifiers::{Content, Format, Identifier, Maven};
pub use self::jdk::InstalledJdk;
pub use self::maven::classifier;

/// `go.mod` requires this version of a module that exists only as a replacement.
pub const NO_VERSION: &str = "-00010101000000-000000000000";
/// The most components of one file, and the longest name or version.
const PARTS_MAX: usize = 5000;
const WORD_LEN_MAX: usize = 300;

/// What a reader has found in a file. It always has a component or an unknown part.
#[derive(Debug, Clone)]
pub struct Contents {
    components: Vec<Component>,
    unknown: Vec<Unknown>,
    linked: Option<Linked>,
}

/// A part of a file that can't be identified.
#[derive(Debug, Clone)]
pub struct Unknown {
    /// The module or Java package. `None` stands for the whole file.
    pub part: Option<String>,
    /// Why it can't be identified.
    pub reason: String,
    /// What the operator can do.
    pub remedy: Remedy,
}

/// How an unknown part can become known.
#[derive(Debug, Clone, Copy)]
pub enum Remedy {
    /// The operator can state its version.
    State(&'static dyn Identifier),
    /// No single version describes it.
    Advice(&'static str),
}

/// Whether a file is a jar, and not just any zip.
pub fn is_jar(content: &[u8]) -> bool {
    suture_classes::jar::is_one(content) && Runtime::of_file(content) == Some(Runtime::Jvm)
}

impl Contents {
    /// The reason for a file that says nothing about itself.
    pub const UNIDENTIFIED: &str = "no package and no record names its version";

    /// Reads a jar, a program or a library.
    pub fn of_file(content: &[u8], path: &str) -> Self {
        let jar = Jar::open(content, content.len() as u64).ok().filter(|_| is_jar(content));
        jar.map_or_else(|| Self::of_elf(&content, content.len() as u64), |jar| Self::of_jar(&jar, path))
    }

    /// Reads a program or a library of `len` bytes.
    pub fn of_elf(file: &dyn ReaderAt, len: u64) -> Self {
        let mut found = Self::blank();
        if let Some(elf) = Elf::parse(file, len) {
            found.read(Format::Elf(&elf));
            static_c::read(&elf, &mut found);
        }
        found.finish(Remedy::Advice(
            "install it from a package of the distribution, or accept the gap in /etc/suture/scan.toml",
        ))
    }

    /// Reads a jar, without the jars in it. Its own artifact comes first.
    pub fn of_jar(jar: &Jar<impl ReaderAt>, path: &str) -> Self {
        let mut found = Self::blank();
        found.read(Format::Jar(jar, path));
        found.finish(Remedy::State(&Maven))
    }

    /// Whether a program names a symbol or a library for the dynamic linker. `None` if it can't be read.
    pub fn has_dynamic_name(file: &dyn ReaderAt, len: u64, name: &str) -> Option<bool> {
        let mut is_found = false;
        Elf::parse(file, len)?.search(".dynstr", &[name.as_bytes()], |_| is_found = true).map(|()| is_found)
    }

    /// The components, the unknown parts, and the code that a Go program links.
    pub fn into_parts(self) -> (Vec<Component>, Vec<Unknown>, Option<Linked>) {
        (self.components, self.unknown, self.linked)
    }

    fn blank() -> Self {
        Self { components: Vec::new(), unknown: Vec::new(), linked: None }
    }

    fn read(&mut self, format: Format<'_>) {
        for identifier in identifiers::ALL {
            identifier.read(Content(format), self);
        }
    }

    fn add(&mut self, identifier: &'static dyn Identifier, name: &str, version: &str) {
        let is_word = |word: &str| {
            (1..=WORD_LEN_MAX).contains(&word.len())
                && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+~:/".contains(&byte))
        };
        if !is_word(name) || !is_word(version) {
            self.lacks(Some(name), "its recorded name or version is malformed", Remedy::State(identifier));
        } else if self.components.len() < PARTS_MAX {
            let (name, version) = (name.to_owned(), version.to_owned());
            self.components.push(Component {
                ecosystem: identifier.ecosystem(),
                name,
                version,
                source: String::new(),
            });
        }
    }

    fn lacks(&mut self, part: Option<&str>, reason: &str, remedy: Remedy) {
        let shown = |text: &str| suture_text::page::clean(&format!("{text:.WORD_LEN_MAX$}"));
        if self.unknown.len() < PARTS_MAX {
            self.unknown.push(Unknown { part: part.map(shown), reason: shown(reason), remedy });
        }
    }

    fn finish(mut self, remedy: Remedy) -> Self {
        match self.components.len().max(self.unknown.len()) {
            0 => self.lacks(None, Self::UNIDENTIFIED, remedy),
            PARTS_MAX.. => {
                self.unknown.clear();
                self.lacks(
                    None,
                    "it records too many components",
                    Remedy::Advice("check it with another scanner"),
                );
            }
            _ => {}
        }
        let mut seen = BTreeSet::new();
        self.components.retain(|component| seen.insert(component.clone()));
        self
    }

    /// `NAME VERSION` for each component, and `?PART` for each unknown part.
    #[cfg(test)]
    fn summary(&self) -> String {
        let known =
            self.components.iter().map(|component| format!("{} {}", component.name, component.version));
        let unknown =
            self.unknown.iter().map(|unknown| format!("?{}", unknown.part.as_deref().unwrap_or_default()));
        known.chain(unknown).collect::<Vec<_>>().join(", ")
    }
}
