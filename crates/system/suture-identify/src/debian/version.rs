//! The parts of a version (deb-version(7)), and the version of a package's source.

use super::Package;

/// `1:7.0-1` without its `1:`.
pub fn without_epoch(version: &str) -> &str {
    version.split_once(':').map_or(version, |(_, version)| version)
}

/// Splits off the `+bN` of a package that was only built again.
pub fn split_rebuild(version: &str) -> (&str, &str) {
    match version.rsplit_once("+b") {
        Some((source, number)) if !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()) => {
            version.split_at(source.len())
        }
        _ => (version, ""),
    }
}

/// The source version behind another version of a `known` package.
///
/// Most packages have the version of their source. Some add an epoch, as bsdutils does. Others have
/// their own numbers and share only the revision, so their source is known only within one release.
pub fn of_source(binary: &str, known: &Package) -> Option<String> {
    let (binary, own) = (split_rebuild(binary).0, split_rebuild(&known.binary_version).0);
    if own == known.version {
        return Some(binary.to_owned());
    }
    if without_epoch(own) == without_epoch(&known.version) {
        return (epoch(binary) == epoch(own))
            .then(|| [epoch(&known.version), without_epoch(binary)].concat());
    }
    let ((upstream, revision), (own_upstream, own_revision)) =
        (binary.rsplit_once('-')?, own.rsplit_once('-')?);
    let source = known.version.strip_suffix(own_revision).filter(|source| source.ends_with('-'))?;
    (upstream == own_upstream).then(|| [source, revision].concat())
}

/// The epoch with its colon, or nothing.
fn epoch(version: &str) -> &str {
    &version[..version.len() - without_epoch(version).len()]
}

/// `1:7.0.15-1~deb12u1` is of upstream's 7.0.15.
pub fn upstream(version: &str) -> &str {
    let version = without_epoch(version);
    version.rsplit_once('-').map_or(version, |(version, _)| version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upstream_of_a_version() {
        for (version, wanted) in [("5:7.0.15-1~deb12u1", "7.0.15"), ("1.2", "1.2"), ("1.2-rc-3", "1.2-rc")] {
            assert_eq!(upstream(version), wanted);
        }
    }

    #[test]
    fn the_source_of_another_version() {
        for (installed, of, other, wanted) in [
            ("1.0-2+b1", "1.0-2", "1:1.1-1+b12", Some("1:1.1-1")),
            ("1.0-2", "1.0-2", "1.0+b", Some("1.0+b")),
            ("1:2.38.1-5+deb12u3", "2.38.1-5+deb12u3", "1:2.38.1-5+b1", Some("2.38.1-5")),
            ("1:2.38.1-5", "2.38.1-5", "1:2.40-1", Some("2.40-1")),
            ("2:1.02.185-2", "2.03.16-2", "2:1.02.185-1+b1", Some("2.03.16-1")),
            ("2:1.02.185-2", "2.03.16-2", "2:1.02.175-2", None),
        ] {
            let (name, source) = ("p".to_owned(), "s".to_owned());
            let known = Package { name, source, version: of.into(), binary_version: installed.into() };
            assert_eq!(of_source(other, &known).as_deref(), wanted, "{other}");
        }
    }
}
