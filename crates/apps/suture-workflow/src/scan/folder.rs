//! Walks the advisories in a directory, as files and in zip archives. It passes over nothing in silence.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;

use rawzip::{CompressionMethod, ZipArchive};
use suture_advisory::incoming::BYTES_MAX;
use walkdir::{DirEntry, WalkDir};

/// What databases publish beside their advisories.
const NOTES: [&str; 7] = [".md", ".txt", ".csv", ".html", "license", "readme", "notice"];
const INDEXES: [&str; 3] = ["index/db.json", "index/modules.json", "index/vulns.json"];
const BATCH_BYTES: usize = 64 << 10;

/// Files with their positions and names.
type Batch = Vec<(u64, String, Vec<u8>)>;

fn is_aside(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    NOTES.iter().chain(&INDEXES).any(|ending| path.ends_with(ending)) && !path.ends_with(".json.txt")
        || path.rsplit('/').next().is_some_and(|name| name.starts_with('.'))
}

/// The files below `top`, or the place and the reason if one can't be listed.
pub(super) fn files(top: &Path) -> impl Iterator<Item = Result<PathBuf, (PathBuf, String)>> {
    let counts = |entry: &DirEntry| entry.depth() == 0 || !is_aside(&entry.path().to_string_lossy());
    let entries = WalkDir::new(top).follow_links(true).sort_by_file_name().into_iter().filter_entry(counts);
    entries.filter_map(move |entry| match entry {
        Ok(entry) if entry.file_type().is_dir() => None,
        Ok(entry) if entry.file_type().is_file() => Some(Ok(entry.into_path())),
        Ok(entry) => Some(Err((entry.into_path(), "it is not a regular file".to_owned()))),
        // A loop leads only to files that are read anyway.
        Err(error) => {
            error.io_error().map(|why| Err((error.path().unwrap_or(top).to_owned(), why.to_string())))
        }
    })
}

/// Calls `take` with the position, the name and the content of each advisory in an archive, or of `only` some.
pub(super) fn unzip(
    file: File,
    only: Option<&BTreeSet<u64>>,
    take: &mut dyn FnMut(u64, &str, &[u8]),
) -> Result<(), String> {
    // Unpacking takes as long as parsing, so it gets a thread.
    let (sender, batches) = mpsc::sync_channel::<Batch>(0);
    thread::scope(|scope| {
        let unpacking = thread::Builder::new()
            .spawn_scoped(scope, move || unpack(file, only, &|batch| _ = sender.send(batch)));
        batches.into_iter().flatten().for_each(|(position, name, content)| take(position, &name, &content));
        unpacking
            .map_err(|error| error.to_string())?
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn unpack(file: File, only: Option<&BTreeSet<u64>>, send: &dyn Fn(Batch)) -> Result<(), String> {
    let (mut batch, mut batch_bytes) = (Batch::new(), 0);
    let damaged = |why: &dyn std::fmt::Display| format!("the archive is damaged: {why}");
    let (mut buffer, mut content) = (vec![0; rawzip::RECOMMENDED_BUFFER_SIZE], Vec::new());
    let archive = ZipArchive::from_file(file, &mut buffer).map_err(|error| damaged(&error))?;
    let (mut directory, mut count) = (archive.entries(&mut buffer), 0);
    let mut decoder = flate2::read::DeflateDecoder::<Box<dyn Read>>::new(Box::new(std::io::empty()));
    while let Some(record) = directory.next_entry().map_err(|error| damaged(&error))? {
        count += 1;
        if only.is_some_and(|only| !only.contains(&count)) {
            continue;
        }
        let name = String::from_utf8_lossy(record.file_path().as_ref()).into_owned();
        if record.is_dir() && record.uncompressed_size_hint() == 0 {
            continue;
        }
        let entry = archive.get_entry(record.wayfinder()).map_err(|error| damaged(&error))?;
        let unpacked: &mut dyn Read = if record.compression_method() == CompressionMethod::STORE {
            &mut entry.reader()
        } else {
            decoder.reset(Box::new(entry.reader()));
            &mut decoder
        };
        content.clear();
        unpacked.take(BYTES_MAX).read_to_end(&mut content).map_err(|error| damaged(&error))?;
        let mut checksum = flate2::Crc::new();
        checksum.update(&content);
        if checksum.sum() != record.crc32() {
            return Err(damaged(&format!("{name:.100} has a wrong checksum, or more than 64 MiB")));
        }
        // No checksum covers a name, so the content has the last word.
        if !is_aside(&name) || suture_advisory::incoming::Header::read(&content).is_ok() {
            batch_bytes += name.len() + content.len() + 1;
            batch.push((count, name, content.clone()));
        }
        if batch_bytes > BATCH_BYTES {
            batch_bytes = 0;
            send(std::mem::take(&mut batch));
        }
    }
    send(batch);
    if count == 0 || count < archive.entries_hint() { Err(damaged(&"entries are missing")) } else { Ok(()) }
}
