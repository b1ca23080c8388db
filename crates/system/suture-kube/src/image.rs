//! Takes one file out of an image. No name from a layer ever becomes a path on this machine.

mod zstd;

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Seek as _};
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use crate::clients::search;
use crate::pull::{Access, LAYER_BYTES_MAX, Layers, PullError};

/// Copies the topmost file at `path` in the image `NAME@DIGEST`. The path must not lead through a symbolic link.
///
/// An index doesn't say which of its images a node has chosen. They are tried until `is_wanted` accepts the copy.
pub fn copy_file(
    (image, path): (&str, &str),
    access: &Access,
    to: &File,
    is_wanted: &dyn Fn() -> bool,
) -> Result<(), PullError> {
    let other =
        |why| PullError::new(why, "check whether the pod gets the program from a volume, or writes it");
    search(image, access, &mut |layers: Layers<'_>| {
        let mut wanted = inner(Path::new(path)).map_err(|error| unreadable(&error))?;
        for layer in layers {
            if copy_from(&layer?, &mut wanted, LAYER_BYTES_MAX, to).map_err(|error| unreadable(&error))? {
                return is_wanted()
                    .then_some(())
                    .ok_or_else(|| other(format!("its {path} is not the build that runs")));
            }
        }
        Err(other(format!("it has no file {path}")))
    })
}

fn unreadable(error: &io::Error) -> PullError {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => PullError::no_room(error),
        _ => PullError::bad_image(format!("a layer can't be read: {:.300}", error.to_string())),
    }
}

/// A hard link changes `wanted` to the file that it names, which comes before it.
fn copy_from(layer: &File, wanted: &mut PathBuf, bytes_max: u64, to: &File) -> io::Result<bool> {
    let first = wanted.clone();
    Ok(scan(layer, wanted, bytes_max, to)? || *wanted != first && scan(layer, wanted, bytes_max, to)?)
}

/// Of several entries with one path, the last one counts.
fn scan(mut layer: &File, wanted: &mut PathBuf, bytes_max: u64, mut to: &File) -> io::Result<bool> {
    layer.rewind()?;
    let mut packed = BufReader::new(layer);
    let unpacked: Box<dyn Read> = match packed.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(packed)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Box::new(zstd::Frames::new(packed))
        }
        _ => Box::new(packed),
    };
    let (mut archive, mut is_found, sought) =
        (tar::Archive::new(unpacked.take(bytes_max)), false, wanted.clone());
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.raw_file_position().saturating_add(entry.size()) >= bytes_max {
            return Err(io::Error::other(format!("it unpacks to more than {} MiB", bytes_max >> 20)));
        }
        if inner(&entry.path()?)? != sought {
            continue;
        }
        is_found = !entry.header().entry_type().is_hard_link();
        if is_found {
            to.set_len(0)?;
            to.rewind()?;
            io::copy(&mut entry, &mut to)?;
        } else {
            *wanted = inner(&entry.link_name()?.unwrap_or_default())?;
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
        let (layer, copy) = (File::open(work.path().join("layer")).unwrap(), work.path().join("copy"));
        copy_from(&layer, &mut wanted.into(), 1 << 20, &File::create(&copy).unwrap())
            .map(|_| std::fs::read(&copy).unwrap())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_is_found_packed_or_not_and_through_a_hard_link() {
        assert_eq!([copied("", "bin/a").unwrap(), copied("--gzip", "bin/b").unwrap()], [b"code"; 2]);
        assert_eq!(copied("", "a").unwrap(), [] as [u8; 0]);
    }

    #[test]
    fn the_last_entry_of_a_path_counts() {
        assert_eq!(copied("; rm bin/a; printf new > bin/a; tar -rf layer bin/a", "bin/a").unwrap(), b"new");
    }

    #[test]
    fn a_layer_that_is_too_large_or_leaves_its_folder_is_refused() {
        assert!(copied("--gzip big", "bin/a").unwrap_err().contains("more than 1 MiB"));
        assert!(copied("--transform s,./bin/b,../b,", "bin/a").unwrap_err().contains("`../b` leads out"));
    }
}
