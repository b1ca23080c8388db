//! Stages a bundle under embargo: encrypts it and replaces any staged plaintext.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::content::{Added, put};
use crate::embargo::{self, Recipients};
use crate::embargo_record::{self, EmbargoRecord};
use crate::name::{Kind, STATEMENTS};
use crate::padded_archive::{self, Packed};
use crate::published::Published;
use crate::{ChannelDir, ChannelError, Rejection, channel_dir, directories};

/// The terms of an embargo.
pub struct Embargo<'a> {
    /// The disclosure time.
    pub until: Timestamp,
    /// The recipients who may read the bundle before then.
    pub recipients: &'a Recipients,
    /// Whether it may be earlier than what was declared before.
    pub early: bool,
}

/// Stages the ciphertext, then removes the plaintext. A crash in between leaves both, which
/// `publish` refuses.
pub(crate) fn add(
    dir: &ChannelDir,
    name: &str,
    files: &[Packed],
    embargo: &Embargo<'_>,
) -> Result<Added, ChannelError> {
    let input = |why: String, help: &str| ChannelError::input(format!("the bundle `{name}`"), why, help);
    let public = Published::read(dir)?.files();
    refuse_public(dir, &public, &files[0])?;
    let known = embargo_record::records(dir)?;
    let digest = embargo_record::sha256(&files[0].content);
    let is_same = |record: &EmbargoRecord| record.bundle_sha256() == digest;
    let later = known.iter().map(|(_, record)| record).filter(|record| is_same(record) && record.holds());
    if let Some(until) = later.map(|record| record.until).max().filter(|until| *until > embargo.until)
        && !embargo.early
    {
        return Err(Rejection::Shortened { name: name.to_owned(), until, wanted: embargo.until }.into());
    }
    let archive = padded_archive::pack(files).map_err(|why| input(why, "make the bundle smaller"))?;
    let encrypted = embargo::seal(&archive, embargo.recipients)?;
    let opaque = embargo::opaque_name()?;
    let kind = Kind::Sealed(opaque.clone());
    let recipients = embargo.recipients.lines().map(str::to_owned).collect();
    embargo_record::write(
        dir,
        &opaque,
        &EmbargoRecord::of(files, &encrypted, embargo.until, recipients),
        files,
    )?;
    // Drop the record on failure, or it would block a retry.
    put(dir, &kind, &encrypted).inspect_err(|_| drop(embargo_record::forget(dir, &opaque)))?;
    let mut replaced = remove_clear(dir, name)?;
    for (entry, record) in &known {
        let target = Kind::Sealed(entry.opaque.clone()).target();
        // An earlier bundle of this name, or an earlier name of these bytes, keeps its embargo.
        if is_same(record) && (record.name == name || embargo.early) {
            embargo_record::replace(dir, &public, &entry.opaque, record)?;
        } else if is_same(record) || record.name == name {
            channel_dir::remove(&dir.content().join(&target))?;
        } else {
            continue;
        }
        replaced.extend(entry.in_content.then_some(target));
    }
    Ok(Added { names: vec![kind.target()], replaced })
}

/// Refuses to embargo a bundle that was ever published, under any name. One that was only staged is
/// accepted.
fn refuse_public(
    dir: &ChannelDir,
    public: &BTreeMap<String, String>,
    bundle: &Packed,
) -> Result<(), ChannelError> {
    let input = |why: String, help: &str| {
        Err(ChannelError::input(format!("the bundle `{}`", bundle.name), why, help))
    };
    // A file that was published once is served as long as it is there.
    let begin = format!("{}.bundle.", embargo_record::sha256(&bundle.content));
    for entry in directories::entries(&dir.targets())? {
        if let Some(name) = entry.file_name().to_string_lossy().strip_prefix(&begin) {
            return input(format!("it is public, as `{name}`"), "what is public can't be made secret again");
        }
    }
    if public.contains_key(&Kind::Bundle(bundle.name.clone()).target()) {
        return input("another bundle of that name is public".to_owned(), "give it another name");
    }
    Ok(())
}

/// Unstages a plaintext bundle and its statements.
fn remove_clear(dir: &ChannelDir, name: &str) -> Result<Vec<String>, ChannelError> {
    let mut removed = Vec::new();
    for name in [name.to_owned(), format!("{name}{STATEMENTS}")] {
        let target = Kind::Bundle(name).target();
        if dir.content().join(&target).exists() {
            channel_dir::remove(&dir.content().join(&target))?;
            removed.push(target);
        }
    }
    Ok(removed)
}
