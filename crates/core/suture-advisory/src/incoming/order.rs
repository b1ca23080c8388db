//! The order of versions: that of Semantic Versioning for Go and crates, and else that of Maven.

use std::cmp::Ordering;

/// A part of a version, from the lowest kind to the highest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// Alpha to snapshot.
    Preview(u8),
    /// The end of the version.
    Release,
    ServicePack,
    Word(String),
    Number(u128),
}

/// Orders two versions of an ecosystem of OSV. `0` comes before all others.
pub fn compare(ecosystem: &str, one: &str, other: &str) -> Ordering {
    let key = |version: &str| {
        let semantic = semver::Version::parse(version.trim_start_matches('v'))
            .ok()
            .filter(|_| matches!(ecosystem, "Go" | "crates.io"));
        let parts = if semantic.is_some() { Vec::new() } else { parts(version) };
        (version != "0", semantic.map(|own| (own.major, own.minor, own.patch, own.pre)), parts)
    };
    key(one).cmp(&key(other))
}

fn parts(version: &str) -> Vec<Part> {
    let (version, mut parts) = (version.to_ascii_lowercase(), Vec::new());
    let words = version
        .split(['.', '-', '_'])
        .flat_map(|word| word.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()));
    let read = words.map(String::from_utf8_lossy).filter_map(|word| {
        Some(match &*word {
            "ga" | "final" | "release" => return None,
            "alpha" | "a" => Part::Preview(0),
            "beta" | "b" => Part::Preview(1),
            "milestone" | "m" => Part::Preview(2),
            "rc" | "cr" => Part::Preview(3),
            "snapshot" => Part::Preview(4),
            "sp" => Part::ServicePack,
            word => word.parse().map_or_else(|_| Part::Word(word.to_owned()), Part::Number),
        })
    });
    for part in read.chain([Part::Release]) {
        // Zeros at the end of the numbers don't count.
        while !matches!(part, Part::Number(_)) && parts.pop_if(|last| *last == Part::Number(0)).is_some() {}
        parts.push(part);
    }
    parts
}
