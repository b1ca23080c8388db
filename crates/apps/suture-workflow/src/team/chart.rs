//! The values of the Helm chart: the directories of server, builder and agents, each packed into one text.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde_json::json;
use suture_host::{Failure, files};

use crate::machine::write;

/// The command of this program that must call [`unpack`].
pub const UNPACK_COMMAND: &str = "init-pod";
/// The name of the chart's Service.
pub(super) const SERVICE: &str = "suture-server";
pub(super) const PORT: u16 = 7443;

type Files = BTreeMap<PathBuf, String>;

fn read(top: &Path, inner: &Path, all: &mut Files) -> Result<(), Failure> {
    let unreadable = |error| Failure::unexpected("the new fleet can't be read").why(&error);
    for entry in top.join(inner).read_dir().map_err(unreadable)? {
        let path = inner.join(entry.map_err(unreadable)?.file_name());
        if top.join(&path).is_dir() {
            read(top, &path, all)?;
        } else {
            all.insert(path.clone(), files::read_text(&top.join(path), "a file of the new fleet")?);
        }
    }
    Ok(())
}

/// Writes the values for the fleet with this id. JSON is YAML too.
pub(super) fn write_values(
    file: &Path,
    id: &str,
    directories: [&Path; 2],
    has_builder: bool,
) -> Result<(), Failure> {
    let [mut server, mut builder] = [Files::new(), Files::new()];
    read(directories[0], Path::new(""), &mut server).and(read(
        directories[1],
        Path::new(""),
        &mut builder,
    ))?;
    let (settings, mut agent) = (server.remove(Path::new("server.toml")), server.clone());
    agent.retain(|path, _| path.starts_with("trust") || path.ends_with("ca.pem"));
    let values = json!({
        "fleet": { "id": id, "settings": settings, "server": server, "builder": builder, "agent": agent },
        "builder": { "enabled": has_builder },
    });
    write(file, 0o600, format!("{values:#}\n"))
}

/// Gives a pod's volume the files that it lacks. Those that it has stay, because the trust root may have been amended.
pub fn unpack(packed: &Path, directory: &Path) -> Result<(), Failure> {
    let unusable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("`{}` can't be unpacked", packed.display()))
            .why(why)
            .help("give Helm the values of `suture init --kubernetes`")
    };
    let all: Files = serde_json::from_str(&files::read_text(packed, "the files of the fleet")?)
        .map_err(|error| unusable(&error))?;
    if !all.keys().flat_map(|path| path.components()).all(|part| matches!(part, Component::Normal(_))) {
        return Err(unusable(&"a path leads out of the directory"));
    }
    if std::fs::read_to_string(directory.join("ca.pem"))
        .is_ok_and(|ca| Some(&ca) != all.get(Path::new("ca.pem")))
    {
        return Err(unusable(&"the volume has another fleet")
            .help("use that fleet's values, or delete the volume's claim"));
    }
    let mut missing = all.iter().filter(|(path, _)| !files::may_exist(&directory.join(path)));
    missing.try_for_each(|(path, text)| write(&directory.join(path), 0o600, text))
}
