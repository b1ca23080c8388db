//! Finds common C libraries that are linked statically into a Go or Rust program. Its records don't list them.

use std::collections::BTreeSet;

use super::elf::Elf;
use super::{Contents, Remedy};

/// Each library, a text that it has, and the parts of the names of modules and crates that ship it or a port of it.
const LIBRARIES: [(&str, &str, &[&str]); 20] = [
    ("glibc", "GLIBC_TUNABLES\0", &[]),
    ("musl", "No error information\0", &[]),
    ("OpenSSL", "crypto/evp/digest.c\0", &["openssl-src"]),
    ("zlib", " Mark Adler \0", &["libz-", "zlib"]),
    ("curl", "CLIENT libcurl ", &["curl-sys"]),
    ("SQLite", "sqlite_temp_master\0", &["sqlite", "sqlcipher"]),
    ("Expat", "not well-formed (invalid token)\0", &["expat"]),
    ("libxml2", "xmlParseStartTag: invalid element name", &[]),
    ("libssh2", "SSH-2.0-libssh2_", &["libssh2-sys"]),
    ("RocksDB", "rocksdb.block.based.table.index.type\0", &["librocksdb-sys"]),
    ("zstd", "Unknown frame descriptor\0", &["zstd", "librocksdb-sys", "rdkafka-sys"]),
    ("LZ4", "ERROR_maxBlockSize_invalid\0", &["lz4", "librocksdb-sys", "rdkafka-sys"]),
    ("PCRE2", "\\ at end of pattern\0", &["pcre"]),
    ("libpq", "PGSSLROOTCERT\0", &["pq-src"]),
    ("nghttp2", "Invalid frame octets\0", &["nghttp2"]),
    ("libyaml", "did not find expected <stream-start>\0", &["libyaml"]),
    ("libarchive", "Unrecognized archive format\0", &[]),
    ("libpng", "Not a PNG file\0", &["libpng"]),
    ("libjpeg", "Not a JPEG file: starts with 0x%02x 0x%02x\0", &["jpeg-sys"]),
    ("libwebp", "Premature end-of-partition0 encountered.\0", &["libwebp"]),
];

pub(super) fn read(elf: &Elf<'_>, found: &mut Contents) {
    // Any other file is identified by its package, or is unknown as a whole.
    if found.components.is_empty() {
        return;
    }
    let mut texts = BTreeSet::new();
    let needles = LIBRARIES.map(|(_, text, _)| text.as_bytes());
    if elf.search(".rodata", &needles, |place| _ = texts.insert(place.needle.to_vec())).is_none() {
        found.lacks(None, "its constants can't be read", Remedy::Advice("install the file again"));
    }
    for (library, text, carriers) in LIBRARIES {
        let mut names = found.components.iter().map(|component| &component.name);
        if texts.contains(text.as_bytes())
            && !names.any(|name| carriers.iter().any(|part| name.contains(part)))
        {
            found.lacks(
                None,
                &format!("it links {library} statically, and doesn't record which build of it"),
                Remedy::Advice("link that library dynamically, or accept the gap in /etc/suture/scan.toml"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::elf::tests::file;
    use super::super::identifiers::Crates;
    use super::*;

    #[test]
    fn a_library_is_unknown_unless_a_component_ships_it() {
        let file = file(&[(".rodata", b"\0../crypto/evp/digest.c\0")]);
        for (name, expected) in [("openssl-sys", "openssl-sys 1, ?"), ("openssl-src", "openssl-src 1")] {
            let mut found = Contents::blank();
            found.add(&Crates, name, "1");
            read(&Elf::parse(&file, file.len() as u64).unwrap(), &mut found);
            assert_eq!(found.summary(), expected);
        }
    }
}
