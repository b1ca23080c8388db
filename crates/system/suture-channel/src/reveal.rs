//! Ends an embargo by staging the bundle in the clear.

use jiff::Timestamp;

use crate::embargo_record::{self, EmbargoEntry, EmbargoRecord};
use crate::name::Kind;
use crate::{Added, ChannelDir, ChannelError, Rejection, add, lock};

/// A revealed bundle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revealed {
    /// The opaque name that it had.
    pub opaque: String,
    /// Names in the channel, in the clear.
    pub names: Vec<String>,
}

/// Puts a bundle that was under embargo into the channel in the clear, with the next publication.
///
/// `name` is that of the bundle or the opaque one. The encrypted file is no longer listed from then
/// on. One that was taken out meanwhile is put in again.
///
/// # Errors
/// Nothing of that name is under embargo, the disclosure time has not come and `early` is not given
/// ([`Rejection::Embargoed`]), or the directory can't be read or written.
pub fn reveal(dir: &ChannelDir, name: &str, early: bool, now: Timestamp) -> Result<Revealed, ChannelError> {
    let _lock = lock::acquire(dir)?;
    let known = embargo_record::records(dir)?;
    let (entry, record) = find(dir, &known, name)?;
    let is_same = |other: &EmbargoRecord| other.bundle_sha256() == record.bundle_sha256();
    let due = |other: &EmbargoRecord| early || !other.holds() || other.until <= now;
    let mut same = known.iter().map(|(_, other)| other).filter(|other| is_same(other));
    if let Some(held) = same.find(|other| !due(other)) {
        return Err(Rejection::Embargoed { name: held.name.clone(), until: held.until, now }.into());
    }
    refuse_other(dir, entry, record)?;
    let files = record.files(dir, &entry.opaque);
    let files = files.map_err(|why| embargo_record::unknown(&[(entry.opaque.clone(), why)]))?;
    let Added { names, .. } = add::add_clear(dir, &record.name, &files)?;
    // Also end the due embargoes of earlier bundles with this name.
    let related = known.iter().filter(|(_, other)| is_same(other) || other.name == record.name);
    for (other, related) in related.filter(|(_, other)| due(other)) {
        embargo_record::end(dir, &other.opaque, related)?;
    }
    Ok(Revealed { opaque: entry.opaque.clone(), names })
}

/// Refuses to reveal a removed bundle over a different plaintext bundle of the same name.
fn refuse_other(dir: &ChannelDir, entry: &EmbargoEntry, record: &EmbargoRecord) -> Result<(), ChannelError> {
    let there = dir.content_sha256(&Kind::Bundle(record.name.clone()).target())?;
    match there {
        Some(there) if !entry.in_content && there != record.bundle_sha256() => {
            let what = format!("the bundle `{}`", record.name);
            let help = "take that out first; or end the embargo alone: `suture channel remove` with its opaque name and --early";
            Err(ChannelError::input(what, "another of that name is in the channel in the clear", help))
        }
        _ => Ok(()),
    }
}

/// Finds the embargo for `name`: the staged one, or else the one that lasts longest.
fn find<'a>(
    dir: &ChannelDir,
    known: &'a [(EmbargoEntry, EmbargoRecord)],
    name: &str,
) -> Result<&'a (EmbargoEntry, EmbargoRecord), ChannelError> {
    let named = known.iter().filter(|(entry, record)| {
        (entry.opaque == name || record.name == name) && (entry.in_content || record.holds())
    });
    if let Some(found) = named.max_by_key(|(entry, record)| (entry.in_content, record.until)) {
        return Ok(found);
    }
    let unknown = embargo_record::all_unknown(dir)?.into_iter().find(|(opaque, _)| opaque == name);
    Err(unknown.map_or_else(
        || {
            let what = format!("`{}`", name.escape_debug());
            let help = "`suture channel show` lists what is";
            ChannelError::input(what, "nothing of that name is under embargo", help)
        },
        |unknown| embargo_record::unknown(&[unknown]),
    ))
}
