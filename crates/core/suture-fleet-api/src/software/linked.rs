//! The platform, packages and functions of a Go program, small enough for a node's report.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use suture_trust::Digest;
use utoipa::ToSchema;

/// With 24 bits for each name, one absent name in 100,000 counts as present.
const DIGITS_PER_NAME: usize = 6;
const PROBES: u64 = 16;
/// No symbol has this name.
const FOLDED: &str = "*";

/// What a Go program links. It may take absent code for present, but never the reverse.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Linked {
    /// Its `GOOS`.
    pub os: String,
    /// Its `GOARCH`.
    pub arch: String,
    /// A Bloom filter of its packages and functions, in hexadecimal digits.
    filter: String,
}

/// Collects the names for a [`Linked`]. It keeps only their digests, since a program has many.
#[derive(Debug, Default)]
pub struct LinkedNames {
    digests: Vec<[u64; 2]>,
    packages: BTreeSet<String>,
}

impl LinkedNames {
    /// Takes an import path and a symbol as Go's advisories write it, such as `Reader.Next`.
    /// A symbol with an empty path may be of any of the packages.
    pub fn add(&mut self, package: &str, symbol: &str) {
        self.digests.push(digest(package, symbol));
        if !self.packages.contains(package) {
            self.packages.insert(package.to_owned());
            self.digests.push(digest(package, ""));
        }
    }

    /// Notes a module that the program imports, after all names were added.
    pub fn add_module(&mut self, module: &str) {
        let prefix = format!("{module}/");
        let next = self.packages.range(prefix.clone()..).next();
        if !self.packages.contains(module) && !next.is_some_and(|package| package.starts_with(&prefix)) {
            self.add_unknown(module);
        }
    }

    /// Notes a module of which the program may have any code.
    pub fn add_unknown(&mut self, module: &str) {
        self.digests.push(digest(module, FOLDED));
    }

    /// How many names were added.
    pub fn count(&self) -> usize {
        self.digests.len()
    }

    /// Builds the filter.
    pub fn finish(mut self, os: &str, arch: &str) -> Linked {
        self.digests.sort_unstable();
        self.digests.dedup();
        let mut digits = vec![0_u8; self.digests.len() * DIGITS_PER_NAME];
        for digest in self.digests {
            for (at, bit) in probes(digest, digits.len()) {
                digits[at] |= bit as u8;
            }
        }
        let filter = digits.into_iter().filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
        Linked { os: os.to_owned(), arch: arch.to_owned(), filter }
    }
}

impl Linked {
    /// Takes the pairs of [`LinkedNames::add`].
    pub fn new<S: AsRef<str>>(os: &str, arch: &str, symbols: &[(S, S)]) -> Self {
        let mut names = LinkedNames::default();
        for (package, symbol) in symbols {
            names.add(package.as_ref(), symbol.as_ref());
        }
        names.finish(os, arch)
    }

    /// Whether the program imports a module, and yet names none of its code.
    /// The compiler may have folded that code into its callers.
    pub fn has_folded(&self, module: &str) -> bool {
        self.has(module, FOLDED)
    }

    /// Whether it may have code of a package.
    pub fn has_package(&self, package: &str) -> bool {
        self.has_symbol(package, "")
    }

    /// Whether it may have a function or a method, inlined or not. An empty or malformed filter excludes nothing.
    pub fn has_symbol(&self, package: &str, symbol: &str) -> bool {
        self.has(package, symbol) || self.has(package, "") && self.has("", symbol)
    }

    fn has(&self, package: &str, symbol: &str) -> bool {
        let digits = self.filter.as_bytes();
        digits.is_empty()
            || probes(digest(package, symbol), digits.len())
                .all(|(at, bit)| char::from(digits[at]).to_digit(16).is_none_or(|digit| digit & bit != 0))
    }
}

fn digest(package: &str, symbol: &str) -> [u64; 2] {
    let digest = Digest::of(format!("{package} {symbol}").as_bytes());
    let words = digest.as_bytes().as_chunks().0;
    [words[0], words[1]].map(u64::from_le_bytes)
}

/// The digits of a name, each with its bit.
fn probes([first, step]: [u64; 2], digits: usize) -> impl Iterator<Item = (usize, u32)> {
    (0..PROBES).map(move |index| {
        let hash = first.wrapping_add(index.wrapping_mul(step));
        ((hash % digits as u64) as usize, 1 << (hash >> 62))
    })
}
