//! Reads RPM's database: SQLite since RHEL 9, and Berkeley DB before. Both hold one header for each package.

pub(super) mod berkeley;
mod header;
mod sqlite;

use std::collections::BTreeSet;

use suture_fleet_api::profile::Profile;
use suture_fleet_api::software::Packager;

use self::header::{Header, Tag};
use super::entry::{Algorithm, Budget, Entry, is_word};
use super::root::Root;
use crate::package::Package;

pub(super) const SQLITE: [&str; 2] = ["var/lib/rpm/rpmdb.sqlite", "usr/lib/sysimage/rpm/rpmdb.sqlite"];
pub(super) const BERKELEY: &str = "var/lib/rpm/Packages";
const DATABASE_BYTES_MAX: u64 = 1 << 30;
const HEADER_BYTES_MAX: usize = 64 << 20;
const CVES_MAX: usize = 1000;

/// Takes each header of a database.
type Visitor<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), String>;

pub(super) fn read(root: &Root, profile: Profile<'_>) -> Result<Vec<Entry>, String> {
    let (mut entries, mut budget) = (Vec::new(), Budget::default());
    let visit = &mut |header: &[u8]| entry(header, profile, &mut budget).map(|entry| entries.extend(entry));
    if let Some((path, file)) = SQLITE.iter().find_map(|path| Some((path, root.open(path)?))) {
        sqlite::read(file, root.open(&format!("{path}-wal")), visit)?;
    } else if let Some(file) = root.open(BERKELEY) {
        berkeley::read(file, visit)?;
    }
    Ok(entries)
}

/// `None` for a package whose name or version can't be shown. Its files then belong to no package.
pub(super) fn entry(
    header: &[u8],
    profile: Profile<'_>,
    budget: &mut Budget,
) -> Result<Option<Entry>, String> {
    budget.spend(size_of::<Entry>())?;
    let header = Header::parse(header).ok_or("the header of a package is damaged")?;
    let word = |tag| header.texts(tag).next().filter(|text| is_word(text));
    let (Some(name), Some(version), Some(release)) =
        (word(Tag::Name), word(Tag::Version), word(Tag::Release))
    else {
        return Ok(None);
    };
    let epoch = header.numbers(Tag::Epoch).next().filter(|epoch| *epoch != 0);
    let epoch = epoch.map_or_default(|epoch| format!("{epoch}:"));
    // `NAME-VERSION-RELEASE.src.rpm`
    let source = word(Tag::SourceRpm).and_then(|file| {
        let stem = file.strip_suffix(".rpm")?.rsplit_once('.')?.0;
        let (at, _) = stem.rmatch_indices('-').nth(1)?;
        Some((&stem[..at], format!("{epoch}{}", &stem[at + 1..])))
    });
    let binary_version = format!("{epoch}{version}-{release}");
    let (source, version) = source.unwrap_or_else(|| (name, binary_version.clone()));
    let related = |tags: &[Tag]| {
        // A kernel provides thousands of symbols, and a rich dependency such as `(a if b)` has several names.
        let texts =
            tags.iter().flat_map(|tag| header.texts(*tag)).filter(|text| !text.starts_with("kernel("));
        let bare =
            texts.map(|text| text.strip_prefix('(').and_then(|text| text.strip_suffix(')')).unwrap_or(text));
        bare.flat_map(|text| [text, " "]).collect::<String>()
    };
    let mut entry = Entry {
        package: Package { name: name.to_owned(), source: source.to_owned(), version, binary_version },
        architecture: word(Tag::Architecture).unwrap_or_default().to_owned(),
        // The numbers are those of OpenPGP. The digests of any other algorithm match no content.
        algorithm: match header.numbers(Tag::DigestAlgorithm).next() {
            None | Some(1) => Algorithm::Md5,
            Some(2) => Algorithm::Sha1,
            Some(_) => Algorithm::Sha256,
        },
        uses: related(&[Tag::Requires, Tag::Recommends]),
        provides: related(&[Tag::Provides]),
        packager: match header.texts(Tag::Vendor).next() {
            Some(vendor) => (!profile.is_packager(vendor)).then_some(Packager::Vendor),
            None => Some(Packager::Unknown),
        },
        // `NAME:STREAM:VERSION:CONTEXT`
        stream: word(Tag::Module).and_then(|label| label.split(':').nth(1)).map(str::to_owned),
        changelog_cves: header.texts(Tag::Changelog).flat_map(cves).take(CVES_MAX).collect::<BTreeSet<_>>(),
        ..Entry::default()
    };
    budget.spend(entry.uses.len() + entry.provides.len() + 64 * entry.changelog_cves.len())?;
    budget.spend(size_of::<&str>() * header.texts(Tag::Directories).count())?;
    let directories: Vec<_> = header.texts(Tag::Directories).collect();
    let files = header
        .texts(Tag::FileNames)
        .zip(header.numbers(Tag::DirectoryIndexes))
        .zip(header.texts(Tag::Digests));
    // Directories, links and files that a program creates have no digest.
    for ((name, directory), digest) in files.filter(|(_, digest)| !digest.is_empty()) {
        let directory = directories.get(directory as usize).ok_or("a file of a package has no directory")?;
        entry.add_file(&[directory, name].concat(), digest, budget)?;
    }
    Ok(Some(entry))
}

fn cves(text: &str) -> impl Iterator<Item = String> {
    text.split("CVE-").skip(1).filter_map(|rest| {
        let (year, rest) = rest.split_at_checked(4)?;
        let number = rest.strip_prefix('-')?.split(|next: char| !next.is_ascii_digit()).next()?;
        let is_id = year.bytes().all(|byte| byte.is_ascii_digit()) && (4..=12).contains(&number.len());
        is_id.then(|| format!("CVE-{year}-{number}"))
    })
}
