//! Reads apk's database of installed packages. apk 2 and apk 3 write the same text, with one letter for each field.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use suture_fleet_api::software::Packager;

use super::entry::{Algorithm, Budget, Entry, is_word};
use crate::package::Package;

pub(super) const INSTALLED: [&str; 2] = ["lib/apk/db/installed", "usr/lib/apk/db/installed"];

pub(super) fn parse(text: &str) -> Result<Vec<Entry>, String> {
    let mut budget = Budget::default();
    text.split("\n\n").filter_map(|record| entry(record, &mut budget).transpose()).collect()
}

fn entry(record: &str, budget: &mut Budget) -> Result<Option<Entry>, String> {
    let field = |key: &str| record.lines().find_map(|line| line.strip_prefix(key));
    let word = |key: &str| field(key).filter(|text| is_word(text));
    let (Some(name), Some(version)) = (word("P:"), word("V:")) else { return Ok(None) };
    budget.spend(size_of::<Entry>())?;
    let related = |key: &str| {
        let names = field(key).unwrap_or_default().split(' ').filter(|name| !name.starts_with('!'));
        names.filter_map(|name| name.split(['=', '<', '>', '~']).next()).collect::<Vec<_>>().join(" ")
    };
    let [name, source, version, binary_version] =
        [name, word("o:").unwrap_or(name), version, version].map(str::to_owned);
    // With the flag `S`, a digest that is marked as SHA-1 is the beginning of a SHA-256.
    let is_sha256 = field("f:").is_some_and(|flags| flags.contains('S'))
        || field("Z:").and_then(digest).is_some_and(|digest| digest.len() == 64);
    let mut entry = Entry {
        package: Package { name, source, version, binary_version },
        algorithm: if is_sha256 { Algorithm::Sha256 } else { Algorithm::Sha1 },
        uses: related("D:"),
        provides: related("p:"),
        // The distribution records the commit of its build recipes.
        packager: word("c:").is_none().then_some(Packager::Unknown),
        ..Entry::default()
    };
    let (mut directory, mut lines) = ("", record.lines().peekable());
    while let Some(line) = lines.next() {
        if let Some(path) = line.strip_prefix("F:") {
            directory = path;
        } else if let Some(file) = line.strip_prefix("R:") {
            let details = std::iter::from_fn(|| lines.next_if(|line| !line.starts_with(['R', 'F'])));
            let recorded = details.filter_map(|line| digest(line.strip_prefix("Z:")?)).last();
            let path = if directory.is_empty() { format!("/{file}") } else { format!("/{directory}/{file}") };
            entry.add_file(&path, &recorded.unwrap_or_default(), budget)?;
        }
    }
    Ok(Some(entry))
}

/// `Q` stands for Base64 and `X` for hexadecimal. The digit of the algorithm follows.
fn digest(text: &str) -> Option<String> {
    match text.split_at_checked(2)? {
        // The rest of a SHA-256 may follow the first 160 bits, encoded by itself.
        ("Q1" | "Q2", encoded) => {
            encoded.split_inclusive('=').map(|part| STANDARD.decode(part).ok().map(hex::encode)).collect()
        }
        ("X1" | "X2", digits) => Some(digits.to_ascii_lowercase()),
        _ => None,
    }
}
