//! Saves, compares and restores the data of services. It runs in a worker.
//!
//! A worker outlives a killed agent, and holds a lock on the directory meanwhile. It renames a
//! checkpoint that it has restored, which works on a full disk. So the next one doesn't restore it again.

mod digests;
mod redis;

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_agent::member::{Baseline, Checkpoint, DataJob, DataResult};
use suture_agent::{CheckpointMethod, CheckpointSettings, DataBoundary};
use suture_bundle::{Bundle, Contents};
use suture_dossier::Dossier;
use suture_host::{Failure, files};

use super::child;

/// Tells commands where the checkpoint is.
const VARIABLE: &str = "SUTURE_CHECKPOINT";

type Attempt<T> = Result<T, Box<dyn Error>>;

/// What the dossier of a bundle says about data.
pub(super) fn boundary(file: &Path) -> Result<DataBoundary, Failure> {
    let bytes = files::read_bundle(file)?;
    let read = || -> Attempt<_> {
        let data = Dossier::parse(Contents::read(&Bundle::read(&bytes)?)?.dossier)?.answers.data;
        Ok(DataBoundary::of(&data.modified, &data.untouched))
    };
    read().map_err(|why| Failure::refused("the file is not a bundle with a dossier").why(&why))
}

/// How long the commands of a job may take together.
pub(super) fn time_limit(job: &DataJob) -> Duration {
    match job {
        DataJob::Save(checkpoints, _) => checkpoints.values().map(|how| how.timeout).sum(),
        DataJob::Restore(checkpoints) => checkpoints.iter().map(|(_, how)| how.timeout).sum(),
        DataJob::Compare(_) => Duration::ZERO,
    }
}

/// Does a job. `directory` is for the checkpoints of one bundle.
pub(super) fn work(directory: &Path, job: &DataJob) -> Result<DataResult, String> {
    match job {
        DataJob::Save(checkpoints, paths) => {
            let (checkpoints, notes) =
                save(directory, checkpoints).map_err(|why| format!("the checkpoint failed: {why}"))?;
            Ok(DataResult::Saved(Baseline { checkpoints, untouched: digests::of_each(paths)? }, notes))
        }
        DataJob::Compare(before) => {
            let mut now = digests::of_each(before.keys())?;
            now.retain(|path, digest| before.get(path) != Some(digest));
            Ok(DataResult::Compared(now.into_keys().collect()))
        }
        DataJob::Restore(checkpoints) => {
            restore(directory, checkpoints)
                .map_err(|why| format!("the checkpoint can't be restored: {why}"))?;
            Ok(DataResult::Restored)
        }
    }
}

fn save(
    directory: &Path,
    wanted: &BTreeMap<String, CheckpointSettings>,
) -> Attempt<(Vec<Checkpoint>, Vec<String>)> {
    let lock = lock(directory)?;
    for old in directory.read_dir()? {
        remove(&old?.path())?;
    }
    let saved = wanted.iter().enumerate().map(|(number, (scope, how))| {
        let path = artefact(directory, number)?;
        // Half a checkpoint would keep the disk full.
        let digest = save_one(&path, how).inspect_err(|_| drop(remove(&path)))?;
        lock.sync_all()?;
        let note = format!("made the checkpoint {}, sha256:{digest}", path.display());
        Ok((Checkpoint { scope: scope.clone(), digest }, note))
    });
    saved.collect()
}

fn save_one(path: &Path, how: &CheckpointSettings) -> Attempt<String> {
    match &how.method {
        CheckpointMethod::Command(words) => run(words, path, how.timeout)?,
        CheckpointMethod::Redis { client, file } => redis::save(client, file.as_deref(), path, how.timeout)?,
    }
    if !path.exists() {
        return Err(format!("the command has written nothing to ${VARIABLE}").into());
    }
    for entry in walkdir::WalkDir::new(path) {
        let entry = entry?;
        if entry.file_type().is_file() || entry.file_type().is_dir() {
            File::open(entry.path())?.sync_all()?;
        }
    }
    Ok(digests::of(path)?)
}

fn restore(directory: &Path, checkpoints: &[(Checkpoint, CheckpointSettings)]) -> Attempt<()> {
    let lock = lock(directory)?;
    for (number, (checkpoint, how)) in checkpoints.iter().enumerate() {
        let path = artefact(directory, number)?;
        let restored = path.with_extension("restored");
        if files::may_exist(&restored) {
            continue;
        }
        if digests::of(&path)? != checkpoint.digest {
            let (path, restored) = (path.display(), restored.display());
            return Err(format!(
                "`{path}` is missing or has changed; restore the data yourself, and create `{restored}`"
            )
            .into());
        }
        run(how.restore.as_deref().unwrap_or_default(), &path, how.timeout)?;
        // The command may have moved the checkpoint.
        fs::rename(&path, &restored).or_else(|_| fs::write(&restored, ""))?;
        lock.sync_all()?;
    }
    Ok(())
}

fn lock(directory: &Path) -> Attempt<File> {
    fs::create_dir_all(directory).map_err(|error| files::unwritable(directory, &error).in_one_line())?;
    let lock = File::open(directory)?;
    lock.lock()?;
    Ok(lock)
}

fn artefact(directory: &Path, number: usize) -> std::io::Result<PathBuf> {
    std::path::absolute(directory.join(format!("{number}.checkpoint")))
}

fn remove(path: &Path) -> std::io::Result<()> {
    if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}

fn command(words: &[String]) -> Attempt<Command> {
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments);
    Ok(command)
}

/// The error leaves the arguments out: it goes to the server, and they may hold a password.
fn run(words: &[String], checkpoint: &Path, timeout: Duration) -> Attempt<()> {
    let mut command = command(words)?;
    let ran = child::run(command.env(VARIABLE, checkpoint), timeout);
    Ok(ran.map_err(|why| format!("`{}`: {why}", command.get_program().display()))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saving(script: &str) -> BTreeMap<String, CheckpointSettings> {
        let method = CheckpointMethod::Command(["sh", "-ec", script].map(str::to_owned).into());
        let restore = Some(vec!["true".to_owned()]);
        [(String::new(), CheckpointSettings { method, restore, timeout: Duration::from_mins(1) })].into()
    }

    #[test]
    fn a_failed_checkpoint_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        for (script, why) in
            [("true", "has written nothing"), ("mkdir $SUTURE_CHECKPOINT; exit 3", "`sh`: exit status: 3")]
        {
            assert!(save(directory.path(), &saving(script)).unwrap_err().to_string().contains(why));
            assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        }
    }

    #[test]
    fn a_changed_checkpoint_is_not_restored() {
        let directory = tempfile::tempdir().unwrap();
        let wanted =
            saving("mkdir $SUTURE_CHECKPOINT; cd $SUTURE_CHECKPOINT; echo 1 > a; ln -s a b; mkfifo c");
        for change in ["touch a", "echo 2 > a", "mv a A", "ln -sf c b", "rm c"] {
            let (mut saved, _) = save(directory.path(), &wanted).unwrap();
            let path = artefact(directory.path(), 0).unwrap();
            assert!(Command::new("sh").args(["-c", change]).current_dir(path).status().unwrap().success());
            let restored = restore(directory.path(), &[(saved.remove(0), wanted[""].clone())]);
            assert_eq!(restored.is_ok(), change == "touch a", "{change}: {restored:?}");
        }
    }
}
