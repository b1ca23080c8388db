//! Reads dpkg's database, and the `status.d` that distroless images have in its place.

use suture_fleet_api::profile::Profile;
use suture_fleet_api::software::Packager;

use super::entry::{Budget, Entry, Files};
use super::root::Root;
use crate::debian::control;
use crate::package::Package;

pub(super) const STATUS: &str = "var/lib/dpkg/status";
/// It has a control file `NAME` and a file `NAME.md5sums` for each package.
pub(super) const DISTROLESS: &str = "var/lib/dpkg/status.d";

pub(super) fn read(root: &Root, profile: Profile<'_>) -> Result<Vec<Entry>, String> {
    let mut entries: Vec<_> =
        root.text(STATUS).split("\n\n").filter_map(|stanza| parse(stanza, profile)).collect();
    let mut budget = Budget::default();
    for name in root.names(DISTROLESS).iter().filter(|name| !name.ends_with(".md5sums")) {
        let [stanza, sums] = ["", ".md5sums"].map(|end| root.text(&format!("{DISTROLESS}/{name}{end}")));
        budget.spend(stanza.len() + sums.len())?;
        let Some(mut entry) = parse(&stanza, profile) else { continue };
        entry.files = Files::default();
        for (digest, path) in sums.lines().filter_map(|line| line.split_once("  ")) {
            let relative = path.trim_start_matches("./").trim_start_matches('/');
            entry.add_file(&format!("/{relative}"), digest, &mut budget)?;
        }
        entries.push(entry);
    }
    Ok(entries)
}

pub(super) fn parse(stanza: &str, profile: Profile<'_>) -> Option<Entry> {
    let lines: Vec<_> = stanza.lines().collect();
    let field = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let name = field("Package").filter(|name| control::is_name(name))?;
    let binary_version = field("Version").filter(|version| control::is_version(version))?;
    let source = field("Source").unwrap_or(name).trim_end_matches(')');
    let (source, version) = source.split_once(" (").unwrap_or((source, binary_version));
    let architecture = field("Architecture").unwrap_or_default().to_owned();
    let suffix = if field("Multi-Arch") == Some("same") { format!(":{architecture}") } else { String::new() };
    let conffiles = lines.iter().skip_while(|line| **line != "Conffiles:").skip(1);
    let conffiles = conffiles.map_while(|line| line.strip_prefix(' ')?.split_once(' '));
    let [name, source, version, binary_version] = [name, source, version, binary_version].map(str::to_owned);
    let related = |fields: &[&str]| {
        fields.iter().filter_map(|name| field(name)).flat_map(related).collect::<Vec<_>>().join(" ")
    };
    Some(Entry {
        files: Files::OnDisk {
            info: format!("var/lib/dpkg/info/{name}{suffix}"),
            conffiles: conffiles.map(|(path, digest)| (path.to_owned(), digest.to_owned())).collect(),
        },
        package: Package { name, source, version, binary_version },
        architecture,
        uses: related(&["Pre-Depends", "Depends", "Recommends"]),
        provides: related(&["Provides"]),
        built_using: ["Built-Using", "Static-Built-Using", "X-Cargo-Built-Using"]
            .map(|name| field(name).unwrap_or_default())
            .join(","),
        // Some of Debian's maintainers use an address of their own, so another address proves nothing.
        packager: (!profile.is_packager(field("Maintainer").unwrap_or_default()))
            .then_some(Packager::Unknown),
        ..Entry::default()
    })
}

/// The names in a field such as `a (>= 1), b:any | c`.
fn related(field: &str) -> impl Iterator<Item = &str> {
    field.split([',', '|']).filter_map(|item| item.split([' ', '(', ':']).find(|name| !name.is_empty()))
}
