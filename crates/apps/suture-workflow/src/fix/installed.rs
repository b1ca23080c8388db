//! Keeps each full update of `suture fix`, for the way back.

use std::fs;
use std::path::{Path, PathBuf};

use suture_bundle::update::Side;
use suture_host::{Failure, files};
use suture_node::LocalUpdate;
use suture_proposal::bundle::Opened;
use suture_proposal::daemons::written;
use toml::Table;

use crate::Progress;
use crate::machine::{close, daemons, footprint, require_root, write};

pub(crate) const DIRECTORY: &str = "/var/lib/suture/fix/updates";
pub(crate) const BUNDLE: &str = "update.bundle";
const RULE: &str = "service.toml";

/// The directory of one update. Its name begins with the time.
struct Kept(PathBuf);

impl Kept {
    fn rules(&self) -> Result<Vec<suture_agent::PatchRule>, String> {
        let text =
            files::read_text(&self.0.join(RULE), "the service").map_err(|failure| failure.in_one_line())?;
        daemons::parsed(&text).map(|settings| settings.patches)
    }

    /// The directory stays for as long as the old version may have to be restored from it.
    fn go_to(&self, side: Side) -> Result<Vec<String>, String> {
        // The worker locks this directory, and so could anybody who can read it.
        close(Path::new(DIRECTORY)).map_err(|failure| failure.in_one_line())?;
        let result = LocalUpdate { bundle: &self.0.join(BUNDLE), rules: &self.rules()? }.go_to(side);
        if !suture_host::engine::update::has_begun(&self.0) {
            // It would only take up space.
            let _ = fs::remove_dir_all(&self.0);
        }
        result
    }
}

pub(super) fn install(name: &str, rule: Table, bundle: &[u8]) -> Result<(), String> {
    let kept = Kept(Path::new(DIRECTORY).join(format!("{}-{name}", jiff::Timestamp::now().as_second())));
    // The command that restarts the service may hold a password.
    let stored = write(&kept.0.join(RULE), 0o600, written("patch", &[rule]))
        .and_then(|()| write(&kept.0.join(BUNDLE), 0o600, bundle));
    stored.map_err(|failure| failure.in_one_line())?;
    kept.go_to(Side::New).map(drop)
}

/// Restarts the daemon that a word names, or the one updated last, with the files from before its last update.
/// Returns what was done.
pub fn undo(target: Option<&str>, is_dry: bool, progress: &dyn Progress) -> Result<Vec<String>, Failure> {
    require_root("fix")?;
    let _lock = footprint::lock_to_install(progress)?;
    let mut all: Vec<_> = fs::read_dir(DIRECTORY)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.join(BUNDLE).exists())
        .collect();
    all.sort();
    let pids = target.map_or_default(super::selection::chosen);
    let of_pid =
        |pid: &i32| [suture_host::processes::units(*pid), vec![suture_host::software::name(*pid)]].concat();
    let names: Vec<_> = pids.iter().flat_map(of_pid).chain(target.map(str::to_owned)).collect();
    let count = all.len();
    for kept in all.into_iter().rev().map(Kept) {
        let failed = |why: String| {
            Failure::by_target(format!("the update in {} can't be rolled back", kept.0.display()))
                .why(&why)
                .help("remove the cause, and run this again")
        };
        let (update, rules) = (
            Opened::read(&files::read_bundle(&kept.0.join(BUNDLE))?).map_err(failed)?.record.update,
            kept.rules().map_err(failed)?,
        );
        let has_name = rules
            .iter()
            .filter_map(suture_agent::member::Service::of)
            .flat_map(|service| [service.names, service.units].concat())
            .any(|name| names.contains(&name));
        if has_name
            || target.is_none_or(|word| {
                update.is_called(word) || suture_proposal::restart::is_of(&update.subject, word)
            })
        {
            if !is_dry {
                kept.go_to(Side::Old).map_err(failed)?.iter().for_each(|note| progress.note(note));
            }
            if target.is_none() && count > 1 {
                progress.note(&format!(
                    "this rolls back only the latest of {count} updates; run it again for the one before, or name a daemon"
                ));
            }
            let daemon =
                update.subject.rsplit_once("-restart-").map_or(update.subject.as_str(), |(daemon, _)| daemon);
            return Ok(vec![format!("the update of {daemon} to {}", update.to)]);
        }
    }
    Ok(Vec::new())
}
