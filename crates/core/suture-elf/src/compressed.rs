//! Compressed sections: those with a header of their own (ELF gABI, `SHF_COMPRESSED`), and the
//! older ones that are known by their names (`.zdebug_info`), which binutils write with
//! `--compress-debug-sections=zlib-gnu` and Go before 1.19.

use std::borrow::Cow;

use crate::error::ElfError;
use crate::section::Section;

/// Longest decompressed section, in bytes.
const DECOMPRESSED_MAX: u64 = 4 << 30;
/// Type, reserved word, size and alignment of the content (`Elf64_Chdr`).
const HEADER_LEN: usize = 24;
/// The magic bytes of a `.zdebug_*` section. The big-endian size of its content follows.
const OLDER_MARK: &[u8] = b"ZLIB";

/// The name that an older tool gives to a debug section when it compresses it.
pub(crate) fn older_name(name: &str) -> Option<String> {
    name.strip_prefix(".debug_").map(|rest| format!(".zdebug_{rest}"))
}

/// The content of a section, decompressed.
pub(crate) fn content<'d>(section: &Section<'d>) -> Result<Cow<'d, [u8]>, ElfError> {
    let failed = |why: String| ElfError::Compressed { name: section.name.to_owned(), why };
    let cut = || failed("it ends within its header".to_owned());
    let (format, size, header) = if section.is_compressed() {
        let word = |at: usize, len: usize| {
            let bytes = section.data.get(at..at + len);
            bytes.map(|bytes| bytes.iter().rev().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte)))
        };
        let format = match word(0, 4).ok_or_else(cut)? {
            1 => object::CompressionFormat::Zlib,
            2 => object::CompressionFormat::Zstandard,
            other => return Err(failed(format!("unknown format {other}"))),
        };
        (format, word(8, 8).ok_or_else(cut)?, HEADER_LEN)
    } else if section.name.starts_with(".zdebug_")
        && let Some(rest) = section.data.strip_prefix(OLDER_MARK)
    {
        let size = rest.first_chunk().copied().map(u64::from_be_bytes).ok_or_else(cut)?;
        (object::CompressionFormat::Zlib, size, OLDER_MARK.len() + size_of::<u64>())
    } else {
        return Ok(Cow::Borrowed(section.data));
    };
    if size > DECOMPRESSED_MAX {
        return Err(failed(format!("it claims {size} bytes, more than {DECOMPRESSED_MAX}")));
    }
    let data = section.data.get(header..).ok_or_else(cut)?;
    let compressed = object::CompressedData { format, data, uncompressed_size: size };
    Ok(Cow::Owned(compressed.decompress().map_err(|error| failed(error.to_string()))?.into_owned()))
}
