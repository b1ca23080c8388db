//! Saves, compares and restores the data of services. It runs in a worker.
//!
//! A worker outlives a killed agent, and holds a lock on the directory meanwhile. It renames a
//! checkpoint that it has restored, which works on a full disk. So the next one doesn't restore it again.

mod digests;
mod redis;
mod voting_state;

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_agent::member::{Baseline, Checkpoint, DataJob, DataResult};
use suture_agent::{CheckpointMethod, CheckpointSettings, DataBoundary, GroupSettings};
use suture_bundle::dossier::Dossier;
use suture_bundle::{Bundle, Contents};
use suture_host::{Failure, files};
use suture_os::command::{self, Leftovers};

/// Tells commands where the checkpoint is.
const VARIABLE: &str = "SUTURE_CHECKPOINT";

type Attempt<T> = Result<T, Box<dyn Error>>;

/// What the dossier of a bundle says about data.
pub(crate) fn boundary(file: &Path) -> Result<DataBoundary, Failure> {
    let bytes = files::read_bundle(file)?;
    let read = || -> Attempt<_> {
        let data = Dossier::parse(Contents::read(&Bundle::read(&bytes)?)?.dossier)?.answers.data;
        Ok(DataBoundary::of(&data.modified, &data.untouched))
    };
    read().map_err(|why| Failure::refused("the file is not a bundle with a dossier").why(&why))
}

/// How long the commands of a job may take together.
pub(crate) fn time_limit(job: &DataJob) -> Duration {
    match job {
        DataJob::Save(checkpoints, ..) => checkpoints.values().map(|how| how.timeout).sum(),
        DataJob::Restore(checkpoints) => checkpoints.iter().map(|(_, how)| how.timeout).sum(),
        DataJob::Compare(_) => Duration::ZERO,
    }
}

/// Does a job. `directory` is for the checkpoints of one bundle.
pub(crate) fn work(directory: &Path, job: &DataJob) -> Result<DataResult, String> {
    match job {
        DataJob::Save(checkpoints, paths, groups) => {
            let (checkpoints, notes) = save(directory, checkpoints, groups)
                .map_err(|why| format!("the checkpoint failed: {why}"))?;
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
    groups: &[GroupSettings],
) -> Attempt<(Vec<Checkpoint>, Vec<String>)> {
    let (state, remark) = find_voting_state(if wanted.is_empty() { &[] } else { groups })?;
    if wanted.values().any(|how| how.restore.is_some()) {
        // It must not turn out at the rollback that the restore can't run.
        voting_state::sealed(&state, || Ok(()))?;
    }
    let lock = lock(directory)?;
    for old in directory.read_dir()? {
        remove(&old?.path())?;
    }
    let saved = wanted.iter().enumerate().map(|(number, (scope, how))| {
        let path = artefact(directory, number)?;
        // Half a checkpoint would keep the disk full.
        let digest = save_one(&path, how, &state).inspect_err(|_| drop(remove(&path)))?;
        lock.sync_all()?;
        let note = format!("made the checkpoint {}, sha256:{digest}{remark}", path.display());
        Ok((Checkpoint { scope: scope.clone(), digest, voting_state: state.clone() }, note))
    });
    saved.collect()
}

/// The voting state of all members, and what the note on a checkpoint says about it.
fn find_voting_state(groups: &[GroupSettings]) -> Attempt<(Vec<PathBuf>, String)> {
    let (mut state, mut remarks) = (Vec::new(), Vec::new());
    for group in groups {
        let paths = suture_signals::groups::voting_state(group)?;
        remarks.extend(paths.iter().map(|path| format!(", without the voting state {}", path.display())));
        if paths.is_empty() {
            remarks.push(format!(", and the group `{}` has no `voting_state`", group.name));
        }
        state.extend(paths);
    }
    Ok((state, remarks.concat()))
}

fn save_one(path: &Path, how: &CheckpointSettings, state: &[PathBuf]) -> Attempt<String> {
    match &how.method {
        CheckpointMethod::Command(words) => run(words, path, how.timeout)?,
        CheckpointMethod::Redis { client, file } => redis::save(client, file.as_deref(), path, how.timeout)?,
    }
    if !path.exists() {
        return Err(format!("the command has written nothing to ${VARIABLE}").into());
    }
    voting_state::leave_out(path, state)?;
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
        let (restored, alarm) = (path.with_extension("restored"), path.with_extension("alarm"));
        if let Ok(why) = fs::read_to_string(&alarm) {
            return Err(why.into());
        }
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
        let state = &checkpoint.voting_state;
        voting_state::require_absent(&path, state).map_err(|why| {
            format!("{why}; restore the data yourself without it, and create `{}`", restored.display())
        })?;
        let before = voting_state::ages(state);
        let ran = voting_state::sealed(state, || {
            run(how.restore.as_deref().unwrap_or_default(), &path, how.timeout)
        });
        if let Some(harmed) = voting_state::gone_back(state, &before) {
            let why = format!(
                "the command has removed the voting state `{}`, or made it older; \
                 keep the member from voting until that is repaired, correct `restore`, and delete `{}`",
                harmed.display(),
                alarm.display()
            );
            // The next attempt would take the older state for the right one.
            let _ = fs::write(&alarm, &why);
            return Err(why.into());
        }
        ran?;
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
    if path.is_dir() && !path.is_symlink() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}

/// The error leaves the arguments out: it goes to the server, and they may hold a password.
fn run(words: &[String], checkpoint: &Path, timeout: Duration) -> Attempt<()> {
    let mut command = command::of_words(words)?;
    let ran = command::succeed(command.env(VARIABLE, checkpoint), timeout, Leftovers::Kill).map(drop);
    Ok(ran.map_err(|why| format!("`{}` {why}", command.get_program().display()))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    fn saving(script: &str) -> BTreeMap<String, CheckpointSettings> {
        let method = CheckpointMethod::Command(["sh", "-ec", script].map(str::to_owned).into());
        let restore = Some(vec!["true".to_owned()]);
        [(String::new(), CheckpointSettings { method, restore, timeout: Duration::from_mins(1) })].into()
    }

    #[test]
    fn a_failed_checkpoint_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        for (script, why) in [
            ("true", "has written nothing"),
            ("mkdir $SUTURE_CHECKPOINT; exit 3", "`sh` failed with exit status 3"),
        ] {
            assert!(save(directory.path(), &saving(script), &[]).unwrap_err().to_string().contains(why));
            assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        }
    }

    /// A service with `data`, and the voting state `vote.json` and `member/wal`.
    struct Service {
        here: tempfile::TempDir,
        groups: Vec<GroupSettings>,
    }

    impl Service {
        fn new() -> Self {
            assert!(nix::unistd::geteuid().is_root(), "this test needs root");
            let here = tempfile::tempdir().unwrap();
            let settings = format!(
                "version = 1\n[server]\nurls = ['https://127.0.0.1:1']\nca = 'ca'\n\
                 [[group]]\nname = 'g'\nvoting_state = ['{0}/db/vote.json', '{0}/db/member/wal']",
                here.path().display()
            );
            let service = Self { here, groups: suture_agent::Settings::parse(&settings).unwrap().groups };
            service.shell("mkdir -p db/member/wal db/app/wal");
            service.write("old");
            service
        }

        fn script(&self, script: &str) -> String {
            format!("cd {}; {script}", self.here.path().display())
        }

        fn shell(&self, script: &str) -> String {
            let output = Command::new("sh").args(["-ec", &self.script(script)]).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
        }

        fn write(&self, word: &str) {
            self.shell(&format!("cd db; echo {word} | tee data vote.json member/wal/1 app/wal/1"));
        }

        fn save(&self, script: &str) -> Attempt<(Vec<Checkpoint>, Vec<String>)> {
            save(&self.here.path().join("saved"), &saving(&self.script(script)), &self.groups)
        }

        fn restore(&self, checkpoint: &Checkpoint, script: &str) -> Result<(), String> {
            let restore = Some(["sh", "-ec", &self.script(script)].map(str::to_owned).into());
            let how = CheckpointSettings { restore, ..saving("")[""].clone() };
            super::restore(&self.here.path().join("saved"), &[(checkpoint.clone(), how)])
                .map_err(|why| why.to_string())
        }
    }

    const COPY: &str = "cp -a db $SUTURE_CHECKPOINT";

    #[test]
    fn a_checkpoint_leaves_the_voting_state_out_and_a_restore_cannot_change_it() {
        let service = Service::new();
        let (saved, notes) = service.save(COPY).unwrap();
        assert!(notes[0].contains("without the voting state") && notes[0].contains("db/vote.json"));
        assert_eq!(service.shell("cd saved/0.checkpoint; find . -type f | sort"), "./app/wal/1 ./data");
        service.write("new");
        for script in
            ["rm -r db", "mv db gone", "mv db/member db/gone", "echo 1 > db/vote.json", "rm db/member/wal/1"]
        {
            assert!(service.restore(&saved[0], script).unwrap_err().contains("exit status"), "{script}");
        }
        service.restore(&saved[0], "cp -a $SUTURE_CHECKPOINT/. db").unwrap();
        assert_eq!(service.shell("cd db; cat data app/wal/1 vote.json member/wal/1"), "old old new new");
        service.write("later");
    }

    #[test]
    fn a_checkpoint_that_has_voting_state_or_may_have_it_is_refused() {
        let mut service = Service::new();
        for script in [
            "tar cf $SUTURE_CHECKPOINT db",
            "tar czf $SUTURE_CHECKPOINT db",
            "ln -s $PWD/db $SUTURE_CHECKPOINT",
        ] {
            assert!(service.save(script).unwrap_err().to_string().contains("write a directory"), "{script}");
        }
        assert_eq!(service.shell("cat db/vote.json"), "old");
        // The settings name the voting state only after the checkpoint.
        let voting_state = service.groups.remove(0).voting_state.unwrap();
        let checkpoint = Checkpoint { voting_state, ..service.save(COPY).unwrap().0.remove(0) };
        assert!(
            service.restore(&checkpoint, "touch ran").unwrap_err().contains("is a copy of the voting state")
        );
        assert!(!service.here.path().join("ran").exists());
    }

    #[test]
    fn a_restore_that_gets_past_the_seal_raises_a_lasting_alarm() {
        let service = Service::new();
        let (saved, _) = service.save(COPY).unwrap();
        service.shell("mkfifo begun voted");
        std::thread::scope(|scope| {
            scope.spawn(|| service.shell("cat begun; echo new > next; mv next db/vote.json; echo > voted"));
            for script in ["echo > begun; cat voted; rm db/vote.json", "true"] {
                assert!(
                    service.restore(&saved[0], script).unwrap_err().contains("keep the member from voting")
                );
            }
        });
    }

    #[test]
    fn a_changed_checkpoint_is_not_restored() {
        let directory = tempfile::tempdir().unwrap();
        let wanted =
            saving("mkdir $SUTURE_CHECKPOINT; cd $SUTURE_CHECKPOINT; echo 1 > a; ln -s a b; mkfifo c");
        for change in ["touch a", "echo 2 > a", "mv a A", "ln -sf c b", "rm c"] {
            let (mut saved, _) = save(directory.path(), &wanted, &[]).unwrap();
            let path = artefact(directory.path(), 0).unwrap();
            assert!(Command::new("sh").args(["-c", change]).current_dir(path).status().unwrap().success());
            let restored = restore(directory.path(), &[(saved.remove(0), wanted[""].clone())]);
            assert_eq!(restored.is_ok(), change == "touch a", "{change}: {restored:?}");
        }
    }
}
