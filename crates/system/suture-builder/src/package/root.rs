//! Build roots: directories with a system of their own. A build installs and writes only there.

use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::command::last_lines;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::{tree, wrappers};

/// Configure scripts try sockets on the loopback interface, and build other code if that fails. A
/// build root has no `ip`, so this is `ioctl(SIOCSIFFLAGS, IFF_UP)` of netdevice(7).
const LOOPBACK_UP: &str =
    r#"perl -e 'socket S, 2, 2, 0 and ioctl S, 0x8914, $r = pack "a16 s x22", "lo", 1'"#;

/// Runs `$1` with only the capabilities that `fakeroot` imitates. Distributions build without
/// privileges, so rules can contain mistakes that harm a machine: those of postfix 3.7 set the clock.
const UNPRIVILEGED: &str = r#"exec setpriv --no-new-privs --inh-caps=-all \
  --bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+setuid,+setgid,+setfcap /bin/sh -c "$1""#;

/// Enters the root `$0`. User 0 could change kernel settings in `/proc` without any capability.
const ENTER: &str = r#"mount -o remount,bind,ro "$0/proc" && exec chroot "$0" "$@""#;

/// A build root. Other commands that want it wait until this is dropped.
#[derive(Debug)]
pub(super) struct Root {
    directory: PathBuf,
    /// Where the source is while it is built, seen from inside.
    pub(super) build_path: PathBuf,
    _lock: File,
}

impl Root {
    /// Takes the root directory `name` of the cache, which may be empty.
    pub(super) fn take(cache: &Path, name: &str) -> Result<Self, BuildError> {
        let roots = cache.join("roots");
        let taken = || -> io::Result<File> {
            std::fs::create_dir_all(cache)?;
            // A root has set-user-id programs, which get no updates.
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&roots)?;
            let lock = File::create(roots.join(format!("{name}.lock")))?;
            lock.lock()?;
            Ok(lock)
        };
        let lock = taken()
            .map_err(BuildError::doing(format!("taking a root directory in `{}`", roots.display())))?;
        Ok(Self { directory: roots.join(name), build_path: PathBuf::new(), _lock: lock })
    }

    /// Whether any root of the cache has this file of its own.
    pub(super) fn any_has(cache: &Path, name: &str) -> bool {
        cache
            .join("roots")
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .any(|root| root.path().join("suture").join(name).exists())
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// A path inside as it is seen from outside.
    pub(super) fn inside(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.directory.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// For temporary files of programs that work on the root from outside.
    pub(super) fn temporary(&self) -> PathBuf {
        self.inside("tmp")
    }

    /// Marks it as complete, so that the next build finds it so.
    pub(super) fn complete(&self) -> Result<(), BuildError> {
        File::create(self.mark()).map(drop).map_err(BuildError::doing("finishing a root directory"))
    }

    /// Takes that mark away before a change, and says whether it was there.
    pub(super) fn reopen(&self) -> bool {
        std::fs::remove_file(self.mark()).is_ok()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.mark().exists()
    }

    fn mark(&self) -> PathBuf {
        self.own("complete")
    }

    /// A file or directory that Suture keeps in the root.
    pub(super) fn own(&self, name: &str) -> PathBuf {
        self.inside("suture").join(name)
    }

    /// Puts a shell script at a path inside, in the place of a file or a link that is there.
    pub(super) fn write_script(&self, path: &str, body: &str) -> io::Result<()> {
        let unfinished = self.own("script");
        wrappers::script(&unfinished, body)?;
        std::fs::rename(unfinished, self.inside(path))
    }

    /// Where the results of builds are kept.
    pub(super) fn builds(&self) -> PathBuf {
        self.own("builds")
    }

    /// Sets the build path: `known`, else that of the last time, else `usual`. Builds that were made
    /// at another path are removed.
    pub(super) fn build_at(&mut self, known: Option<PathBuf>, usual: PathBuf) -> io::Result<()> {
        let note = self.own("build-path");
        let before = std::fs::read_to_string(&note).ok().map(PathBuf::from);
        self.build_path = known.or_else(|| before.clone()).unwrap_or(usual);
        if before.as_ref() != Some(&self.build_path) {
            tree::remove(&self.builds())?;
            std::fs::write(note, self.build_path.as_os_str().as_encoded_bytes())?;
        }
        Ok(())
    }

    /// Runs `script` inside, without a network, privileges or this process's environment. Its
    /// output goes to a file beside the root.
    pub(super) fn run(
        &self,
        watch: &Watch,
        script: &str,
        which: &'static str,
        timeout: Duration,
    ) -> Result<(), BuildError> {
        let failed = || BuildError::doing("running the build of the package");
        let log_path = PathBuf::from(format!("{}.log", self.directory.display()));
        let log = File::create(&log_path).map_err(failed())?;
        let both = log.try_clone().map_err(failed())?;
        let mut command = self.command(script);
        command.stdin(Stdio::null()).stdout(log).stderr(both);
        let status = watch.run(&mut command, |child| wait(child, timeout)).map_err(failed())?;
        watch.check().map_err(failed())?;
        let Some(status) = status else {
            return Err(PackageError::TooSlow { which, timeout, log: log_path }.into());
        };
        if status.success() {
            return Ok(());
        }
        let last_lines = last_lines(&log_path).map_err(failed())?;
        let status = status.to_string();
        Err(BuildError::CommandFailed { which, status, last_lines, log: log_path, left_out: Vec::new() })
    }

    /// The output of a command inside.
    pub(super) fn ask(&self, script: &str) -> Option<String> {
        let output = self.command(script).stdin(Stdio::null()).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("unshare");
        let proc = format!("--mount-proc={}", self.inside("proc").display());
        command.args(["--mount", "--net", "--ipc", "--pid", "--fork", "--kill-child", &proc]);
        command.args(["/bin/sh", "-c", ENTER]).arg(&self.directory);
        command
            .args(["/bin/sh", "-c", &format!("{LOOPBACK_UP}\n{UNPRIVILEGED}"), "sh", script])
            .env_clear()
            .envs([
                ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"),
                ("LC_ALL", "C.UTF-8"),
                ("HOME", "/nonexistent"),
            ]);
        command
    }
}

/// Waits for the leader of a process group. After `timeout` it kills the group and returns `None`.
fn wait(mut child: Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let group = Pid::from_raw(child.id().cast_signed());
    let (send, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(move || send.send(child.wait()));
        let status = ended.recv_timeout(timeout).ok();
        if status.is_none() {
            // It may have just ended by itself.
            let _ = killpg(group, Signal::SIGKILL);
        }
        status.transpose()
    })
}
