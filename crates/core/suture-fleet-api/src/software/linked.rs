//! The platform, packages and functions of a Go program, small enough for a node's report.

use serde::{Deserialize, Serialize};
use suture_trust::Digest;
use utoipa::ToSchema;

/// With 24 bits for each name, one absent name in 100,000 counts as present.
const DIGITS_PER_NAME: usize = 6;
const PROBES: u64 = 16;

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

impl Linked {
    /// Takes pairs of an import path and a symbol as Go's advisories write it, such as `Reader.Next`.
    /// A symbol with an empty path may be of any of the packages.
    pub fn new<S: AsRef<str>>(os: &str, arch: &str, symbols: &[(S, S)]) -> Self {
        let pairs = symbols.iter().map(|(package, symbol)| (package.as_ref(), symbol.as_ref()));
        let mut names: Vec<_> = pairs.flat_map(|pair| [pair, (pair.0, "")]).collect();
        names.sort_unstable();
        names.dedup();
        let mut digits = vec![0; names.len() * DIGITS_PER_NAME];
        for (package, symbol) in names {
            for (at, bit) in probes(package, symbol, digits.len()) {
                digits[at] |= bit;
            }
        }
        let filter = digits.into_iter().filter_map(|digit| char::from_digit(digit, 16)).collect();
        Self { os: os.to_owned(), arch: arch.to_owned(), filter }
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
            || probes(package, symbol, digits.len())
                .all(|(at, bit)| char::from(digits[at]).to_digit(16).is_none_or(|digit| digit & bit != 0))
    }
}

/// The digits of a name, each with its bit.
fn probes(package: &str, symbol: &str, digits: usize) -> impl Iterator<Item = (usize, u32)> + use<> {
    let digest = Digest::of(format!("{package} {symbol}").as_bytes());
    let words = digest.as_bytes().as_chunks().0;
    let [first, step] = [words[0], words[1]].map(u64::from_le_bytes);
    (0..PROBES).map(move |index| {
        let hash = first.wrapping_add(index.wrapping_mul(step));
        ((hash % digits as u64) as usize, 1 << (hash >> 62))
    })
}
