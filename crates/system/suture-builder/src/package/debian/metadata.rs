//! Reads what a source package says about upstream, in `debian/upstream/metadata` (DEP-12).

use std::process::Command;
use std::time::Duration;

use suture_os::command::{self, Leftovers};

use super::{apt, control};
use crate::error::BuildError;
use crate::package::distribution::Origins;
use crate::package::root::Root;
use crate::package::tool;

const FILE: &str = "debian/upstream/metadata";
const TIMEOUT: Duration = Duration::from_mins(3);

/// The address of upstream's repository. Only Debian's part of the source is fetched, which apt verifies.
pub fn upstream_repository(
    source: &str,
    version: &str,
    origins: Origins<'_>,
) -> Result<Option<String>, BuildError> {
    if !control::is_name(source) || !control::is_version(version) {
        return Ok(None);
    }
    let failed = || BuildError::doing("fetching the packaging of the source");
    let [scratch, files] = [tempfile::tempdir().map_err(failed())?, tempfile::tempdir().map_err(failed())?];
    // A scan calls this, and keeps its own handling of signals.
    let run = |step: &mut Command| {
        command::succeed(step, TIMEOUT, Leftovers::Kill).map_err(|why| failed()(std::io::Error::other(why)))
    };
    let root = Root::take(scratch.path(), "sources")?;
    root.clear().map_err(failed())?;
    run(&mut apt::updating(&root, origins, apt::Lists::Sources)?)?;
    let mut download = apt::command("apt-get", &root);
    download.args(["-qq", "source", "--only-source", "--download-only", "--diff-only"]);
    run(download.arg(format!("{source}={version}")).current_dir(&files))?;
    let Some(archive) = files.path().read_dir().map_err(failed())?.flatten().next() else { return Ok(None) };
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--to-stdout", "--file"]).arg(archive.path()).arg(FILE);
    Ok(repository(&tool::query(&mut tar)?))
}

fn repository(metadata: &str) -> Option<String> {
    let mut fields = metadata.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(name, _)| name.eq_ignore_ascii_case("Repository"))?;
    let address = value.split_whitespace().next()?.trim_matches(['"', '\'']).trim_end_matches('/');
    Some(address.strip_suffix(".git").unwrap_or(address).to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_repository_is_read_as_people_write_it() {
        for line in [
            "Repository: https://a.org/b.git",
            "repository:  \"https://a.org/b/\" # Moved.\r",
            "Repository: https://a.org/b -b main",
        ] {
            let text = format!("---\nRepository-Browse: https://a.org/tree\n{line}\n");
            assert_eq!(super::repository(&text).as_deref(), Some("https://a.org/b"), "{line}");
        }
        assert_eq!(super::repository("Name: b\nRepository:\n"), None);
    }
}
