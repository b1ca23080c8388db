//! Rates how well a changed Go file explains a complaint.

use super::candidate::FileChange;
use super::source::words;
use crate::go::modules::STANDARD;
use crate::ports::blame::{Match, Place};

pub(super) fn rate(place: &Place, file: &FileChange) -> Match {
    let is_exact = match place {
        Place::Symbol(symbol) if is_of_package(symbol, &file.package) => {
            words(symbol.rsplit('/').next().unwrap_or_default())
                .skip(1)
                .any(|word| file.declarations.contains(word))
        }
        // A missing import is reported before any package is compiled.
        Place::File { package, name } if package.is_empty() || file.package == "main" => {
            return if file.path.ends_with(name) { Match::Exact } else { Match::None };
        }
        Place::File { package, name } if *package == file.package => file.path.ends_with(name),
        Place::Requirements if file.owner.0 != STANDARD => false,
        _ => return Match::None,
    };
    if is_exact { Match::Exact } else { Match::Package }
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
