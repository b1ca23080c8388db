//! Rates how well a changed Go file explains a complaint.

use std::collections::BTreeSet;
use std::ffi::OsStr;

use super::candidate::{Candidate, FileChange};
use super::source::{imports, words};
use crate::blame::{Match, Place};
use suture_builder::go::files::is_go;
use suture_builder::go::modules::STANDARD;

pub(super) fn rate(place: &Place, file: &FileChange) -> Match {
    let is_exact = match place {
        Place::Symbol(symbol) if is_of_package(symbol, &file.package) => edits(symbol, file).next().is_some(),
        // A missing import is reported before any package is compiled.
        Place::File { package, name } if package.is_empty() || file.package == "main" => {
            return if file.path.ends_with(name) { Match::Exact } else { Match::None };
        }
        Place::File { package, name } if *package == file.package => file.path.ends_with(name),
        Place::Requirements if file.owner.0 != STANDARD => false,
        Place::CCode if has_c(file) => true,
        _ => return Match::None,
    };
    if is_exact { Match::Exact } else { Match::Package }
}

/// Whether the C compiler gets a part of a file.
fn has_c(file: &FileChange) -> bool {
    let is_source = |end| ["c", "cc", "cpp", "cxx", "h", "hh", "hpp", "hxx"].map(OsStr::new).contains(&end);
    let imports_c = |text: &String| imports(text.as_bytes()).iter().any(|path| path == "C");
    file.path.extension().is_some_and(is_source) || is_go(&file.path) && file.texts().iter().any(imports_c)
}

/// The digests of the edits that a file makes to the declarations in the name of a symbol.
pub(super) fn edits(symbol: &str, file: &FileChange) -> impl Iterator<Item = u64> {
    let name = symbol.split('[').next().filter(|_| is_of_package(symbol, &file.package)).unwrap_or_default();
    let method = symbol.rsplit_once(']').filter(|_| !name.is_empty()).unwrap_or_default().1;
    let names = words(name.rsplit('/').next().unwrap_or_default()).skip(1).chain(words(method));
    names.filter_map(|word| file.declarations.get(word).copied())
}

/// The candidates that must be refused too, if `cause` is refused for a symbol and its partners.
///
/// Work may move between two functions, so a port can do without a partner only if an earlier release has changed that.
pub(super) fn repeating(
    all: &[Candidate],
    cause: &Candidate,
    symbol: &str,
    partners: &[String],
) -> BTreeSet<usize> {
    let last: Vec<_> =
        all.iter().filter(|one| one.is_of_last_release(cause)).flat_map(|one| &one.files).collect();
    let mut earlier = partners.to_vec();
    earlier.retain(|name| !last.is_empty() && last.iter().all(|file| edits(name, file).next().is_none()));
    (0..all.len()).filter(|other| repeats(&all[*other], cause, symbol, &earlier)).collect()
}

fn repeats(other: &Candidate, cause: &Candidate, symbol: &str, partners: &[String]) -> bool {
    let both = |symbol: &str| {
        [other, cause].map(|one| one.files.iter().flat_map(|file| edits(symbol, file)).collect::<Vec<_>>())
    };
    let [theirs, refused] = both(symbol);
    let is_alike = |partner: &String| matches!(both(partner), [theirs, refused] if refused.is_empty() || theirs == refused);
    (&other.options, &other.hook) == (&cause.options, &cause.hook)
        && (!refused.is_empty() && theirs == refused && partners.iter().all(is_alike)
            || other.contains(cause))
}

pub(super) fn is_of_package(symbol: &str, package: &str) -> bool {
    let name = symbol.trim_start_matches("type:").trim_start_matches('*').replace("%2e", ".");
    name.strip_prefix(package).is_some_and(|rest| rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symbol_is_of_one_package() {
        assert!(is_of_package("type:*example.org/yaml%2ev3.Node", "example.org/yaml.v3"));
        assert!(!is_of_package("net/url.Parse", "net"));
    }
}
