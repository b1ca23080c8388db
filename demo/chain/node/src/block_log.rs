//! The decided blocks on disk, in one file that only grows.
//!
//! A record has a height, two lengths, the block, its certificate, and a digest of all that.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use chain_engine::Decided;
use sha2::{Digest, Sha256};

use crate::files::{self, at};

const HEADER_BYTES: usize = 16;
const DIGEST_BYTES: usize = 32;
const RECORD_BYTES_MAX: usize = 4 << 20;

pub(crate) struct BlockLog {
    path: PathBuf,
    /// Locked, so that one process at a time uses a validator's data.
    file: File,
    first: u64,
    offsets: Vec<u64>,
    end: u64,
}

impl BlockLog {
    /// Opens the log. It ends before the first damaged record, which a crash may have left.
    pub(crate) fn open(data: &Path) -> Result<Self, String> {
        let path = data.join("blocks");
        std::fs::create_dir_all(data).map_err(at(data))?;
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path).map_err(at(&path))?;
        file.try_lock().map_err(|_| at(&path)("another process uses this validator. Stop it first"))?;
        files::sync_parent(&path).map_err(at(data))?;
        let mut log = Self { path, file, first: 1, offsets: Vec::new(), end: 0 };
        while let Some((height, decided)) = log.read(log.end).map_err(at(&log.path))? {
            if log.offsets.is_empty() {
                log.first = height;
            }
            log.offsets.push(log.end);
            log.end += (HEADER_BYTES + decided.block.len() + decided.certificate.len() + DIGEST_BYTES) as u64;
        }
        log.file.set_len(log.end).map_err(at(&log.path))?;
        Ok(log)
    }

    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    /// The height of the next block.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.offsets.len() as u64
    }

    /// Forgets all blocks, because the state is ahead of them.
    pub(crate) fn restart(&mut self, next: u64) -> Result<(), String> {
        (self.first, self.offsets, self.end) = (next, Vec::new(), 0);
        self.file.set_len(0).and_then(|()| self.file.sync_all()).map_err(at(&self.path))
    }

    pub(crate) fn append(&mut self, Decided { block, certificate }: &Decided) -> Result<(), String> {
        let lengths = [(block.len() as u32).to_le_bytes(), (certificate.len() as u32).to_le_bytes()];
        let mut record = [&self.next().to_le_bytes(), lengths.as_flattened(), block, certificate].concat();
        record.extend(Sha256::digest(&record));
        io::Write::write_all(&mut self.file, &record)
            .and_then(|()| self.file.sync_data())
            .map_err(at(&self.path))?;
        self.offsets.push(self.end);
        self.end += record.len() as u64;
        Ok(())
    }

    pub(crate) fn get(&self, height: u64) -> Option<Decided> {
        let offset = *self.offsets.get(height.checked_sub(self.first)? as usize)?;
        Some(self.read(offset).ok()??.1)
    }

    fn read(&self, offset: u64) -> io::Result<Option<(u64, Decided)>> {
        let fill = |buffer: &mut [u8]| match self.file.read_exact_at(buffer, offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            other => other.map(|()| true),
        };
        let mut header = [0; HEADER_BYTES];
        if !fill(&mut header)? {
            return Ok(None);
        }
        let (height, block, certificate): (u64, u32, u32) = borsh::from_slice(&header)?;
        let length = HEADER_BYTES + block as usize + certificate as usize;
        if length > RECORD_BYTES_MAX {
            return Ok(None);
        }
        let mut record = vec![0; length + DIGEST_BYTES];
        if !fill(&mut record)? || Sha256::digest(&record[..length])[..] != record[length..] {
            return Ok(None);
        }
        let (block, certificate) = record[HEADER_BYTES..length].split_at(block as usize);
        Ok(Some((height, Decided { block: block.to_vec(), certificate: certificate.to_vec() })))
    }
}
