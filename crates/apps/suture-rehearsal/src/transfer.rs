//! Copies files into a sandbox through a pipe, so that no directory of the host is shared.
//!
//! Each item is a line of JSON, and a file's content follows its line. The job comes last.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, Read, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::messages::Job;

/// How the private keys of Suture begin.
const PRIVATE_KEY: &[u8] = b"-----BEGIN OPENSSH PRIVATE KEY-----";

#[derive(Serialize, Deserialize)]
enum Item {
    Entry(OsString, Entry),
    Job(Box<Job>),
}

#[derive(Serialize, Deserialize)]
enum Entry {
    Directory { mode: u32 },
    File { mode: u32, len: u64, modified: SystemTime },
    Link(OsString),
}

/// The end of the pipe outside the sandbox.
pub(crate) struct Sender<W> {
    pipe: W,
    /// Device and inode of files that are never sent, under any name.
    secrets: Vec<(u64, u64)>,
}

impl<W: Write> Sender<W> {
    pub(crate) fn new(pipe: W, secrets: &[PathBuf]) -> Self {
        Self {
            pipe,
            secrets: secrets.iter().flat_map(fs::metadata).map(|file| (file.dev(), file.ino())).collect(),
        }
    }

    /// Sends a file or a tree. Within a tree, links stay links, and private keys, sockets and
    /// devices are left out.
    pub(crate) fn tree(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.walk(from, to, true)
    }

    /// The same for what the user has not named, and so is treated as within a tree.
    pub(crate) fn entry(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.walk(from, to, false)
    }

    fn walk(&mut self, from: &Path, to: &Path, is_named: bool) -> io::Result<()> {
        let mut queue = vec![(from.to_owned(), to.to_owned())];
        while let Some((source, target)) = queue.pop() {
            let names = self.path(&source, &target, is_named && source == from).map_err(at(&source))?;
            queue.extend(names.iter().map(|name| (source.join(name), target.join(name))));
        }
        Ok(())
    }

    /// Sends one entry, and returns the names in it.
    fn path(&mut self, from: &Path, to: &Path, is_named: bool) -> io::Result<Vec<OsString>> {
        let found = if is_named { fs::metadata(from) } else { fs::symlink_metadata(from) }?;
        if found.is_dir() {
            self.item(&Item::Entry(to.into(), Entry::Directory { mode: found.mode() }))?;
            return fs::read_dir(from)?.map(|entry| Ok(entry?.file_name())).collect();
        }
        if found.is_symlink() {
            self.item(&Item::Entry(to.into(), Entry::Link(fs::read_link(from)?.into())))?;
        } else if found.is_file() {
            let file = File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(from)?;
            let found = file.metadata()?;
            if !self.secrets.contains(&(found.dev(), found.ino())) && (is_named || !is_private_key(&file)) {
                self.file(&file, &found, to)?;
            }
        }
        Ok(Vec::new())
    }

    fn file(&mut self, file: &File, found: &Metadata, to: &Path) -> io::Result<()> {
        let modified = found.modified()?.max(SystemTime::UNIX_EPOCH);
        self.item(&Item::Entry(to.into(), Entry::File { mode: found.mode(), len: found.len(), modified }))?;
        copy_exactly(file, &mut self.pipe, found.len())
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8], to: &Path) -> io::Result<()> {
        let entry = Entry::File { mode: 0o500, len: bytes.len() as u64, modified: SystemTime::now() };
        self.item(&Item::Entry(to.into(), entry))?;
        self.pipe.write_all(bytes)
    }

    pub(crate) fn finish(mut self, job: Job) -> io::Result<()> {
        self.item(&Item::Job(Box::new(job)))
    }

    fn item(&mut self, item: &Item) -> io::Result<()> {
        self.pipe.write_all((serde_json::to_string(item)? + "\n").as_bytes())
    }
}

fn is_private_key(file: &File) -> bool {
    let mut head = [0; 2 * PRIVATE_KEY.len() + 2];
    file.read_exact_at(&mut head, 0).is_ok() && suture_text::unmarked(&head).starts_with(PRIVATE_KEY)
}

/// Creates the files that arrive, and returns the job.
pub(crate) fn receive(mut pipe: impl BufRead) -> io::Result<Job> {
    loop {
        let mut line = String::new();
        pipe.read_line(&mut line)?;
        match serde_json::from_str(&line)? {
            Item::Job(job) => return Ok(*job),
            Item::Entry(path, entry) => create(path.as_ref(), entry, &mut pipe).map_err(at(path.as_ref()))?,
        }
    }
}

fn create(path: &Path, entry: Entry, pipe: impl Read) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // The paths of `copy` may overlap.
    let _ = fs::remove_file(path);
    let mode = match entry {
        Entry::Link(target) => return symlink(target, path),
        Entry::Directory { mode } => fs::create_dir_all(path).map(|()| mode | 0o700)?,
        Entry::File { mode, len, modified } => {
            let mut file = File::create(path)?;
            copy_exactly(pipe, &mut file, len)?;
            file.set_modified(modified).map(|()| mode)?
        }
    };
    fs::set_permissions(path, fs::Permissions::from_mode(mode & 0o777))
}

fn copy_exactly(from: impl Read, to: &mut impl Write, len: u64) -> io::Result<()> {
    let is_whole = io::copy(&mut from.take(len), to)? == len;
    if is_whole { Ok(()) } else { Err(io::Error::other("it shrank during the copy")) }
}

fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("`{}` can't be copied: {error}", path.display()))
}
