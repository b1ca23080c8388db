//! Reads the values in `Packages`, a little-endian hash table of Berkeley DB.

use std::io::{self, Read, Seek, SeekFrom};

use super::{DATABASE_BYTES_MAX, HEADER_BYTES_MAX, Visitor};

const MAGIC: usize = 0x0006_1561;
const PAGE_HEADER_BYTES: usize = 26;
/// The types of pages.
const BUCKETS: [u8; 2] = [2, 13];
const OVERFLOW: u8 = 7;
/// The types of items.
const INLINE: u8 = 1;
const OFF_PAGE: u8 = 3;
const DAMAGED: &str = "it is not a complete hash table of Berkeley DB";

struct Pages<F> {
    file: F,
    size: usize,
    /// How many more may be read. In a damaged file, pages can form a circle or belong to many values.
    allowance: usize,
}

pub(in crate::packages) fn read(mut file: impl Read + Seek, visit: Visitor<'_>) -> Result<(), String> {
    let mut meta = [0; 36];
    file.read_exact(&mut meta).map_err(|_| DAMAGED)?;
    let (size, last) = (number::<4>(&meta, 20)?, number::<4>(&meta, 32)?);
    if number::<4>(&meta, 12)? != MAGIC
        || !(512..=1 << 16).contains(&size)
        || (last * size) as u64 > DATABASE_BYTES_MAX
    {
        return Err(DAMAGED.to_owned());
    }
    let mut pages = Pages { file, size, allowance: 2 * last };
    for position in 1..=last {
        let page = pages.get(position)?;
        if !BUCKETS.contains(&page[25]) {
            continue;
        }
        // Keys and values alternate. They fill the page from its end, so a value ends where its key begins.
        for pair in 0..number::<2>(&page, 20)? / 2 {
            let offset = |index: usize| number::<2>(&page, PAGE_HEADER_BYTES + 4 * pair + 2 * index);
            let (key, value) = (offset(0)?, offset(1)?);
            // The key 0 has the counter of packages.
            if page.get(key..key + 5) == Some(&[INLINE, 0, 0, 0, 0]) {
                continue;
            }
            match page.get(value..key) {
                Some([INLINE, header @ ..]) => visit(header)?,
                Some(item @ [OFF_PAGE, ..]) => {
                    visit(&pages.chain(number::<4>(item, 4)?, number::<4>(item, 8)?)?)?;
                }
                _ => return Err(DAMAGED.to_owned()),
            }
        }
    }
    Ok(())
}

impl<F: Read + Seek> Pages<F> {
    fn get(&mut self, position: usize) -> Result<Vec<u8>, String> {
        self.allowance = self.allowance.checked_sub(1).ok_or(DAMAGED)?;
        let mut page = vec![0; self.size];
        let read = self
            .file
            .seek(SeekFrom::Start((position * self.size) as u64))
            .and_then(|_| self.file.read_exact(&mut page));
        match read {
            Ok(()) => Ok(page),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(DAMAGED.to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// A value of `len` bytes, from its first overflow page on.
    fn chain(&mut self, mut next: usize, len: usize) -> Result<Vec<u8>, String> {
        let mut value = Vec::new();
        while value.len() < len {
            let page = self.get(next)?;
            let part = page[PAGE_HEADER_BYTES..].get(..number::<2>(&page, 22)?);
            value.extend_from_slice(
                part.filter(|_| page[25] == OVERFLOW && len <= HEADER_BYTES_MAX).ok_or(DAMAGED)?,
            );
            next = number::<4>(&page, 16)?;
        }
        Ok(value)
    }
}

fn number<const BYTES: usize>(bytes: &[u8], at: usize) -> Result<usize, &'static str> {
    let field = bytes.get(at..at + BYTES).ok_or(DAMAGED)?;
    Ok(field.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte)))
}
