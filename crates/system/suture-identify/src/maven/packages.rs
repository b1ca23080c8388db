//! Finds the Java packages that were merged or shaded into a jar without a record.

use std::collections::{BTreeMap, BTreeSet};

use super::{Artifact, PARTS_MAX, words};

/// Many unrelated projects have their packages directly below these.
const HOSTS: [&str; 5] = ["apache", "eclipse", "github", "google", "sourceforge"];
/// Implementations bundle the interfaces of their specifications.
const SPECIFICATIONS: [&str; 4] = ["javax", "jakarta", "org.aopalliance", "org.w3c"];
const RELOCATIONS: [&str; 6] = ["shade", "shaded", "shadow", "relocated", "repackaged", "thirdparty"];

pub(super) fn is_domain(word: &str) -> bool {
    word.len() == 2 || ["com", "org", "net", "dev", "edu", "info"].contains(&word)
}

/// The packages of other projects than those of the `artifacts`, of which the jar's own is the first.
pub(super) fn unexplained<'j>(
    files: impl Iterator<Item = &'j str>,
    artifacts: &[Artifact],
    exports: &str,
) -> Vec<String> {
    let (mut directories, mut projects) = (BTreeMap::<_, usize>::new(), BTreeMap::<_, usize>::new());
    for class in
        files.filter_map(|file| file.strip_suffix(".class")).filter(|class| !class.ends_with("-info"))
    {
        let class = class
            .strip_prefix("META-INF/versions/")
            .and_then(|rest| rest.split_once('/'))
            .map_or(class, |(_, rest)| rest);
        let class = class.split_once("-INF/classes/").map_or(class, |(_, rest)| rest);
        *directories.entry(class.rsplit_once('/').unwrap_or_default().0).or_default() += 1;
    }
    for (directory, count) in directories {
        *projects.entry(project(directory)).or_default() += count;
    }
    if projects.len() > PARTS_MAX {
        return projects.into_keys().collect();
    }
    // A library may put a class or two into a package of another, for access to its internals.
    let total: usize = projects.values().sum();
    projects.retain(|name, count| {
        (*count > 2 || *count * 100 > total) && !SPECIFICATIONS.contains(&name.as_str())
    });
    let last_word = |project: &str| project.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
    let is_similar =
        |one: &str, other: &str| one.starts_with(other) || one.len() > 3 && other.starts_with(one);
    let (mut explained, mut has_own) = (BTreeSet::new(), false);
    for (index, artifact) in artifacts.iter().enumerate() {
        let (group, name) = (words(&artifact.group), words(&artifact.name));
        let mut owned: Vec<_> =
            projects.keys().filter(|project| group.contains(&last_word(project))).collect();
        // A name alone explains one package: `kafka-reader` may well bundle Kafka.
        if owned.is_empty() {
            let similar = projects
                .iter()
                .filter(|(project, _)| name.iter().any(|word| is_similar(&last_word(project), word)));
            owned.extend(similar.max_by_key(|(_, count)| **count).map(|(project, _)| project));
        }
        // org.apache.zookeeper:zookeeper-jute has org.apache.jute.
        let sibling =
            artifact.group.rsplit_once('.').zip(name.last()).filter(|((host, _), _)| host.contains('.'));
        explained.extend(sibling.map(|((host, _), word)| format!("{host}.{word}")));
        has_own |= index == 0 && !owned.is_empty();
        explained.extend(owned.into_iter().cloned());
    }
    projects.retain(|name, _| !explained.contains(name));
    if !has_own && projects.len() == 1 {
        return Vec::new();
    }
    // The manifest declares these as the artifact's own.
    for export in exports
        .split('"')
        .step_by(2)
        .flat_map(|unquoted| unquoted.split([',', ';']))
        .filter(|export| !export.is_empty())
    {
        projects.remove(&project(&export.trim().replace('.', "/")));
    }
    projects.into_keys().collect()
}

/// The top package of the project that a directory is of, as it was named before any relocation.
fn project(directory: &str) -> String {
    let parts: Vec<_> = directory.split('/').collect();
    let is_moved = |at: &usize| {
        ["com", "org"].contains(&parts[*at]) || RELOCATIONS.contains(&parts[at - 1]) && is_domain(parts[*at])
    };
    // A relocation may also drop the domain, as in `io.z.shaded.gson`.
    let is_relocated = |at: &usize| RELOCATIONS.contains(&parts[at - 1]);
    let start = (1..parts.len() - 1).rfind(is_moved).or_else(|| (1..parts.len()).rfind(is_relocated));
    match parts[start.unwrap_or(0)..] {
        [domain, host, name, ..] if is_domain(domain) && HOSTS.contains(&host) => {
            format!("{domain}.{host}.{name}")
        }
        [domain, name, ..] if is_domain(domain) => format!("{domain}.{name}"),
        [] | [""] => "(unnamed package)".to_owned(),
        [name, ..] => name.to_owned(),
    }
}
