//! Takes one file out of an image. No name from a layer ever becomes a path on this machine.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, Write};
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::StreamingDecoder;

use crate::clients::search_layers;

/// The most that a layer may have, packed or unpacked.
const LAYER_BYTES_MAX: u64 = 8 << 30;

/// Copies the topmost file at `path` in the image `NAME@DIGEST`. The path must not lead through a symbolic link.
pub fn copy_file(image: &str, path: &str, to: &mut dyn Write) -> Result<(), String> {
    let mut wanted = inner(Path::new(path)).map_err(|error| error.to_string())?;
    let has_it = &mut |layer: &File| {
        copy_from(layer, &mut wanted, LAYER_BYTES_MAX, to).map_err(|error| error.to_string())
    };
    search_layers(image, LAYER_BYTES_MAX, has_it)?
        .then_some(())
        .ok_or_else(|| format!("it has no file {path}"))
}

/// A hard link changes `wanted` to the file that it names, which comes before it.
fn copy_from(layer: &File, wanted: &mut PathBuf, bytes_max: u64, to: &mut dyn Write) -> io::Result<bool> {
    let first = wanted.clone();
    Ok(scan(layer, wanted, bytes_max, to)? || *wanted != first && scan(layer, wanted, bytes_max, to)?)
}

fn scan(mut layer: &File, wanted: &mut PathBuf, bytes_max: u64, to: &mut dyn Write) -> io::Result<bool> {
    layer.rewind()?;
    let mut packed = BufReader::new(layer);
    let unpacked: Box<dyn Read> = match packed.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(packed)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(StreamingDecoder::new(packed).map_err(io::Error::other)?),
        _ => Box::new(packed),
    };
    let (mut archive, mut is_found) = (tar::Archive::new(unpacked.take(bytes_max)), false);
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.raw_file_position().saturating_add(entry.size()) >= bytes_max {
            return Err(io::Error::other(format!("a layer unpacks to more than {} MiB", bytes_max >> 20)));
        }
        if inner(&entry.path()?)? != *wanted || is_found {
            continue;
        }
        if entry.header().entry_type().is_hard_link() {
            *wanted = inner(&entry.link_name()?.unwrap_or_default())?;
        } else {
            is_found = io::copy(&mut entry, to).map(|_| true)?;
        }
    }
    Ok(is_found)
}

fn inner(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        let path = path.to_string_lossy().escape_debug().to_string();
        return Err(io::Error::other(format!("the path `{path:.200}` leads out of the image")));
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn copied(options: &str, wanted: &str) -> Result<Vec<u8>, String> {
        let work = tempfile::tempdir().unwrap();
        let script = format!(
            "mkdir bin; printf code > bin/a; ln bin/a bin/b; head -c 2M /dev/zero > big; tar -cPf layer ./bin/a ./bin/b {options}"
        );
        assert!(Command::new("sh").args(["-ec", &script]).current_dir(&work).status().unwrap().success());
        let (layer, mut content) = (File::open(work.path().join("layer")).unwrap(), Vec::new());
        copy_from(&layer, &mut wanted.into(), 1 << 20, &mut content)
            .map(|_| content)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_is_found_packed_or_not_and_through_a_hard_link() {
        assert_eq!([copied("", "bin/a").unwrap(), copied("--gzip", "bin/b").unwrap()], [b"code"; 2]);
        assert!(copied("", "a").unwrap().is_empty());
    }

    #[test]
    fn a_layer_that_is_too_large_or_leaves_its_folder_is_refused() {
        assert!(copied("--gzip big", "bin/a").unwrap_err().contains("more than 1 MiB"));
        assert!(copied("--transform s,./bin/b,../b,", "bin/a").unwrap_err().contains("`../b` leads out"));
    }
}
