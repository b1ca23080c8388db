//! Reads a header as RPM's database stores it: two lengths, an index of tags, and their data. All is big-endian.

const INT32: u32 = 4;
const STRING: u32 = 6;
const STRING_ARRAY: u32 = 8;

/// The numbers are those of `rpmtag.h`.
#[derive(Clone, Copy)]
pub(super) enum Tag {
    Name = 1000,
    Version = 1001,
    Release = 1002,
    Epoch = 1003,
    Vendor = 1011,
    Architecture = 1022,
    Digests = 1035,
    SourceRpm = 1044,
    Provides = 1047,
    Requires = 1049,
    Changelog = 1082,
    DirectoryIndexes = 1116,
    FileNames = 1117,
    Directories = 1118,
    DigestAlgorithm = 5011,
    Recommends = 5046,
    Module = 5096,
}

pub(super) struct Header<'a> {
    /// The tag, the type, the offset and the count of each entry.
    index: &'a [[[u8; 4]; 4]],
    data: &'a [u8],
}

impl<'a> Header<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (count, rest) = bytes.split_first_chunk()?;
        let (len, rest) = rest.split_first_chunk()?;
        let (index, data) = rest.split_at_checked((u32::from_be_bytes(*count) as usize).checked_mul(16)?)?;
        Some(Self {
            index: index.as_chunks().0.as_chunks().0,
            data: data.get(..u32::from_be_bytes(*len) as usize)?,
        })
    }

    /// The data from the start of an entry on, and its count. A missing entry has no items.
    fn find(&self, tag: Tag, types: &[u32]) -> (&'a [u8], usize) {
        let mut entries = self.index.iter().map(|entry| entry.map(u32::from_be_bytes));
        let found = entries.find(|[number, kind, ..]| *number == tag as u32 && types.contains(kind));
        found
            .and_then(|[.., offset, count]| Some((self.data.get(offset as usize..)?, count as usize)))
            .unwrap_or_default()
    }

    /// A text that is not UTF-8 counts as empty, so that the lists of files stay in step.
    pub(super) fn texts(&self, tag: Tag) -> impl Iterator<Item = &'a str> + use<'a> {
        let (mut rest, count) = self.find(tag, &[STRING, STRING_ARRAY]);
        let next = move || {
            let (text, after) = rest.split_at(memchr::memchr(0, rest)?);
            rest = &after[1..];
            Some(str::from_utf8(text).unwrap_or_default())
        };
        std::iter::from_fn(next).take(count)
    }

    pub(super) fn numbers(&self, tag: Tag) -> impl Iterator<Item = u32> + use<'a> {
        let (data, count) = self.find(tag, &[INT32]);
        data.as_chunks().0.iter().take(count).map(|number| u32::from_be_bytes(*number))
    }
}
