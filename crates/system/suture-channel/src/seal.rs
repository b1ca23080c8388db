//! Putting something into a channel that must not be known yet: it is encrypted, and takes the place of what was there in the clear.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::add::{Added, put};
use crate::embargo::{self, Recipients};
use crate::embargo_record::{self, Sealed};
use crate::name::{Kind, STATEMENTS};
use crate::padded_archive::{self, Packed};
use crate::published::Published;
use crate::{ChannelDir, ChannelError, Rejection, channel_dir, directories};

/// That and how something must not be known yet.
pub struct Embargo<'a> {
    /// The disclosure time.
    pub until: Timestamp,
    /// Who may know before.
    pub recipients: &'a Recipients,
    /// Whether it may be earlier than what was declared before.
    pub early: bool,
}

/// Puts it in encrypted. Nothing is taken out before that is done: who is stopped in between has both, and `publish` refuses that.
pub(crate) fn add(
    place: &ChannelDir,
    name: &str,
    files: &[Packed],
    embargo: &Embargo<'_>,
) -> Result<Added, ChannelError> {
    let input = |why: String, help: &str| ChannelError::input(format!("the bundle `{name}`"), why, help);
    let public = Published::read(place)?.files();
    refuse_public(place, &public, &files[0])?;
    let known = embargo_record::records(place)?;
    let digest = embargo_record::sha256(&files[0].content);
    let is_same = |record: &Sealed| record.bundle_sha256() == digest;
    let later = known.iter().map(|(_, record)| record).filter(|record| is_same(record) && record.holds());
    if let Some(until) = later.map(|record| record.until).max().filter(|until| *until > embargo.until)
        && !embargo.early
    {
        return Err(Rejection::Shortened { name: name.to_owned(), until, wanted: embargo.until }.into());
    }
    let parcel = padded_archive::pack(files).map_err(|why| input(why, "make the bundle smaller"))?;
    let encrypted = embargo::seal(&parcel, embargo.recipients)?;
    let opaque = embargo::opaque_name()?;
    let kind = Kind::Sealed(opaque.clone());
    let recipients = embargo.recipients.lines().map(str::to_owned).collect();
    embargo_record::write(place, &opaque, &Sealed::of(files, &encrypted, embargo.until, recipients), files)?;
    // An embargo of something that was not put in would be in the way of trying again.
    put(place, &kind, &encrypted).inspect_err(|_| drop(embargo_record::forget(place, &opaque)))?;
    let mut replaced = remove_clear(place, name)?;
    for (entry, record) in &known {
        let target = Kind::Sealed(entry.opaque.clone()).target();
        // What was there under that name stays secret until its time, and so does the name that these bytes had.
        if is_same(record) && (record.name == name || embargo.early) {
            embargo_record::replace(place, &public, &entry.opaque, record)?;
        } else if is_same(record) || record.name == name {
            channel_dir::remove(&place.content().join(&target))?;
        } else {
            continue;
        }
        replaced.extend(entry.in_content.then_some(target));
    }
    Ok(Added { names: vec![kind.target()], replaced })
}

/// What has been public can't be made secret again, under no name; whatever else is in the channel in the clear can.
fn refuse_public(
    place: &ChannelDir,
    public: &BTreeMap<String, String>,
    bundle: &Packed,
) -> Result<(), ChannelError> {
    let input = |why: String, help: &str| {
        Err(ChannelError::input(format!("the bundle `{}`", bundle.name), why, help))
    };
    // A file that was published once is served as long as it is there.
    let begin = format!("{}.bundle.", embargo_record::sha256(&bundle.content));
    for entry in directories::entries(&place.targets())? {
        if let Some(name) = entry.file_name().to_string_lossy().strip_prefix(&begin) {
            return input(format!("it is public, as `{name}`"), "what is public can't be made secret again");
        }
    }
    if public.contains_key(&Kind::Bundle(bundle.name.clone()).target()) {
        return input("another bundle of that name is public".to_owned(), "give it another name");
    }
    Ok(())
}

/// Takes a bundle in the clear with its statements out of what is to be published.
fn remove_clear(place: &ChannelDir, name: &str) -> Result<Vec<String>, ChannelError> {
    let mut removed = Vec::new();
    for name in [name.to_owned(), format!("{name}{STATEMENTS}")] {
        let target = Kind::Bundle(name).target();
        if place.content().join(&target).exists() {
            channel_dir::remove(&place.content().join(&target))?;
            removed.push(target);
        }
    }
    Ok(removed)
}
