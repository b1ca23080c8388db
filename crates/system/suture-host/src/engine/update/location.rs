//! Finds out from the running processes where a service has its files, and which units start it.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_bundle::Digest;
use suture_os::command::{Leftovers, succeed};
use suture_os::files::directory_of;
use suture_os::process::{self, Stat};

use super::{Installation, unwritable};
use crate::engine::engine;
use crate::origin;

const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
const SHELLS: [&str; 3] = ["sh", "dash", "bash"];

/// What the preset `auto` knows about a service. It is stored, because no process tells it while the service is down.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Location {
    /// Each path, after the index of its file in the update.
    pub(super) files: BTreeSet<(usize, PathBuf)>,
    /// The systemd units to restart.
    pub units: Vec<String>,
}

impl Installation<'_> {
    fn location_file(&self, service: &str) -> PathBuf {
        self.directory.join(format!("location-{:.16}.json", Digest::of(service.as_bytes()).to_string()))
    }

    /// What [`Self::locate`] has found, or nothing.
    pub fn location(&self, service: &str) -> Location {
        fs::read(self.location_file(service))
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok())
            .unwrap_or_default()
    }

    /// Records the location of the processes that run the old version.
    pub fn locate(&self, service: &str, pids: &[i32], needs_units: bool) -> Result<(), String> {
        let (update, mut location) = (self.update(), Location::default());
        if pids.is_empty() {
            return Err("no process runs the version that the update replaces".to_owned());
        }
        for found in pids.iter().flat_map(|pid| engine().examine(*pid)) {
            let name = format!("{} ({})", process::name(found.pid), found.pid);
            if !origin::is_of_system(found.pid) {
                return Err(format!("{name} runs in a container; update its image"));
            }
            for (index, build) in update.builds.iter().enumerate().filter(|_| !update.packaging.is_packages())
            {
                let loaded: Vec<_> =
                    found.modules.iter().filter(|module| module.build.as_ref() == Some(&build.old)).collect();
                if loaded.is_empty() {
                    return Err(format!(
                        "{name} has only some files of the update, and not {}; select the service by its `units`",
                        build.name
                    ));
                }
                for module in loaded {
                    let path = Path::new(&format!("/proc/{}/cwd", found.pid))
                        .join(module.path.trim_end_matches(" (deleted)"));
                    let real = path
                        .canonicalize()
                        .map_err(|error| format!("`{}` can't be replaced: {error}", module.path))?;
                    // The process has kept a file that an earlier attempt has replaced by a link.
                    let is_moved = module.path.ends_with(" (deleted)");
                    location.files.insert((
                        index,
                        if is_moved {
                            directory_of(&real).join(path.file_name().unwrap_or_default())
                        } else {
                            real
                        },
                    ));
                }
            }
        }
        if needs_units {
            location.units =
                units(pids).map_err(|why| format!("{why}; give its [patch.update] a `restart` command"))?;
        }
        let file = self.location_file(service);
        suture_os::files::replace(&file, |file| file.write_all(&serde_json::to_vec(&location)?))
            .map_err(|error| unwritable(&file, &error))
    }
}

/// The systemd units whose restart replaces these processes. The unit of cron, of sshd or of another supervisor is none.
pub fn units(pids: &[i32]) -> Result<Vec<String>, String> {
    let parent = |pid: &i32| Stat::of(*pid).ok().map(|stat| stat.parent);
    let unit = |pid: &i32| {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        let unit = groups.split(['/', '\n']).find(|name| name.ends_with(".service"))?;
        let shown = succeed(
            Command::new("systemctl").args(["show", "--property=MainPID", "--value", "--", unit]),
            QUERY_TIMEOUT,
            Leftovers::Kill,
        )
        .ok()?;
        // A unit that was made from an init script has no main process, and its daemon is a child of systemd.
        let main = shown.stdout.text().trim().parse::<i32>().ok()?.max(1);
        let is_own = |other: &i32| {
            *other == 1 || pids.contains(other) || SHELLS.contains(&origin::name(*other).as_str())
        };
        std::iter::successors(Some(*pid), parent)
            .take_while(is_own)
            .any(|other| other == main)
            .then(|| unit.trim_end_matches(".service").to_owned())
    };
    let leaders = pids.iter().filter(|pid| parent(pid).is_some_and(|parent| !pids.contains(&parent)));
    let units = leaders.map(|pid| {
        unit(pid).ok_or_else(|| format!("{} ({pid}) has no systemd unit of its own", process::name(*pid)))
    });
    let units = Vec::from_iter(units.collect::<Result<BTreeSet<_>, _>>()?);
    if units.is_empty() { Err("its processes have ended".to_owned()) } else { Ok(units) }
}
