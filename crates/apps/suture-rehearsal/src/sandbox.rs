//! Runs one trial in a sandbox of bubblewrap.
//!
//! The sandbox has its own namespaces, and its files are in memory. The kernel removes all of it
//! when this process ends, however that happens.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Component, Path, PathBuf};
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc;

use suture_host::Failure;

use crate::launch::{Launch, NOBODY, STAGED_SYSTEM};
use crate::messages::{Answer, Broken, DIRECTORY, Job, Observed, SNAPSHOT, Trial, build_path, patch_path};
use crate::settings::SUTURE;
use crate::settings::Settings;
use crate::transfer::Sender;

/// The command of this program that must call [`serve`](crate::serve).
pub const INSIDE_COMMAND: &str = "rehearsal-sandbox";

/// All that a sandbox sees of the host, read-only.
const SYSTEM: [&str; 8] =
    ["/usr", "/etc", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/sys/devices/system"];
/// The host's policy is for the host's processes, and its keys may be here.
const OWN_SETTINGS: &str = "/etc/suture";
/// A copy gets its own of all that lies in these directories of such a system, except for the package manager's.
const WRITABLE: [&str; 8] = ["etc", "run", "srv", "var/cache", "var/lib", "var/log", "var/spool", "var/www"];
const ANSWER_BYTES_MAX: u64 = 4 << 20;
/// A trial takes fewer timeouts than this, besides its timed runs.
const STEPS_MAX: u32 = 24;

/// One delta of the bundle.
pub struct Delta<'a> {
    /// Its id.
    pub id: &'a str,
    /// The build-id that it is for.
    pub build: &'a str,
    /// The content of the build that it was made from.
    pub fixed: Option<&'a [u8]>,
    /// Whether those builds are programs that run tests.
    pub is_for_tests: bool,
}

/// A program, library or jar in both versions.
pub struct Replaced<'a> {
    /// The old build-id.
    pub id: &'a str,
    /// The old content.
    pub old: &'a [u8],
    /// The new content.
    pub new: &'a [u8],
}

/// All that goes into a rehearsal.
pub struct Setup<'a> {
    /// The rehearsal file.
    pub settings: &'a Settings,
    /// Where its relative paths begin.
    pub directory: &'a Path,
    /// The content of the bundle.
    pub bundle: &'a [u8],
    /// Its deltas.
    pub deltas: &'a [Delta<'a>],
    /// The builds that it replaces, if it is a full update.
    pub replaced: &'a [Replaced<'a>],
    /// The vulnerabilities that it closes.
    pub closes: &'a BTreeSet<String>,
    /// The contents of the patches that every copy gets first, oldest first.
    pub bases: &'a [Vec<u8>],
    /// Files and sockets that a sandbox must not reach.
    pub secrets: &'a [PathBuf],
    /// The root directory of a system with the `packages` of the settings. Only root can give one.
    pub system: Option<&'a Path>,
}

/// The failure of a rehearsal that says nothing about the patch.
pub(crate) fn broken(why: &str) -> Failure {
    Failure::usage("the rehearsal can't judge the patch, and nothing was signed")
        .with_code("broken-setup")
        .why(&suture_text::page::clean(why))
        .help("correct the rehearsal file; `suture rehearse --help` says what a sandbox has")
}

fn no_sandbox(why: &str) -> Failure {
    Failure::unexpected("the sandbox failed, and nothing was signed")
        .with_code("no-sandbox")
        .why(&suture_text::page::clean(why))
        .help(suture_os::sandbox::remedy::find())
}

/// Fails unless this user can rehearse on this machine.
pub fn require_sandbox() -> Result<(), Failure> {
    const SCRIPT: &str = "cat /proc/self/attr/current /proc/self/attr/apparmor/current 2> /dev/null; true";
    let mut launch = Launch::new(1 << 20, None);
    launch.empty("/").args(["--proc", "/proc", "--dev", "/dev", "--dir", DIRECTORY]);
    show_system(&mut launch, None);
    let output =
        launch.command(&["/bin/sh", "-c", SCRIPT]).and_then(|mut shell| shell.stdin(Stdio::null()).output());
    let output = output.map_err(|error| not_started(&error))?;
    if !output.status.success() {
        return Err(no_sandbox(String::from_utf8_lossy(&output.stderr).trim()));
    }
    let has_yama =
        fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").is_ok_and(|scope| scope.trim() != "0");
    if has_yama && String::from_utf8_lossy(&output.stdout).contains("unpriv_bwrap") {
        return Err(no_sandbox(
            "AppArmor's profile for bubblewrap denies the capability that Yama asks of a patcher",
        ));
    }
    Ok(())
}

fn not_started(error: &io::Error) -> Failure {
    no_sandbox(&format!("`bwrap` can't be started: {error}"))
}

impl Setup<'_> {
    pub(crate) fn run(&self, trial: Trial) -> Result<Observed, Failure> {
        self.run_with(trial, None)
    }

    /// The same with a snapshot in the sandbox.
    pub(crate) fn run_with(&self, trial: Trial, snapshot: Option<&[u8]>) -> Result<Observed, Failure> {
        let mut child = self.spawn(&trial).map_err(|error| not_started(&error))?;
        let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let limit = self.settings.timeout() * (STEPS_MAX + self.settings.compare.runs);
        let (done, finished) = mpsc::channel::<()>();
        let (sent, (answer, content)) = std::thread::scope(|scope| {
            scope.spawn(move || {
                let _ = finished.recv_timeout(limit);
                // It has usually ended by itself.
                let _ = child.kill().and_then(|()| child.wait());
            });
            let exchanged = (stdin.map(|pipe| self.send(pipe, trial, snapshot)), self.receive(stdout));
            drop(done);
            exchanged
        });
        if let Some(error) =
            sent.and_then(Result::err).filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
        {
            return Err(broken(&error.to_string()));
        }
        match serde_json::from_slice::<Answer>(&answer) {
            Ok(Ok(mut observed)) => {
                if let Some(saved) = &mut observed.saved {
                    if saved.len != content.len() as u64 {
                        return Err(broken(
                            "the snapshot can't be read, or is larger than `limits.space_mib`",
                        ));
                    }
                    saved.content = content;
                }
                Ok(observed)
            }
            // A sandbox without its capabilities looks like a mistake in the rehearsal file.
            Ok(Err(Broken::Setup(why))) => Err(require_sandbox().err().unwrap_or_else(|| broken(&why))),
            Ok(Err(Broken::OtherBuild(why))) => {
                Err(Failure::by_target("the service runs no build that the bundle patches")
                    .with_code("wrong-build")
                    .why(&suture_text::page::clean(&why))
                    .help("let `start` run the build without the fix"))
            }
            Err(_) => Err(no_sandbox(format!("it gave no answer. {:.400}", read(stderr)).trim_end())),
        }
    }

    /// The line of the answer, and the snapshot after it.
    fn receive(&self, pipe: Option<impl Read>) -> (Vec<u8>, Vec<u8>) {
        let (mut line, mut snapshot) = (Vec::new(), Vec::new());
        if let Some(mut pipe) = pipe.map(BufReader::new) {
            // The caller notices if either is cut short.
            let _ = (&mut pipe).take(ANSWER_BYTES_MAX).read_until(b'\n', &mut line);
            let _ = pipe.take(self.space()).read_to_end(&mut snapshot);
        }
        (line, snapshot)
    }

    /// The room for files in a sandbox, in bytes.
    fn space(&self) -> u64 {
        u64::from(self.settings.limits.space_mib) << 20
    }

    fn send(&self, pipe: ChildStdin, trial: Trial, snapshot: Option<&[u8]>) -> io::Result<()> {
        let mut sender = Sender::new(pipe, self.secrets);
        for (system, top) in self.system.iter().flat_map(|system| WRITABLE.map(|top| (system, top))) {
            // An install script may have made it a link to a directory of the host.
            let real = system.join(top).canonicalize().ok().zip(system.canonicalize().ok());
            let inside = real.into_iter().filter(|(real, system)| real.starts_with(system));
            let names = inside
                .flat_map(|(real, _)| real.read_dir())
                .flatten()
                .flatten()
                .map(|entry| entry.file_name());
            for name in names.filter(|name| !["apt", "dpkg", "debconf"].iter().any(|own| name == own)) {
                sender.entry(&system.join(top).join(&name), &Path::new("/").join(top).join(name))?;
            }
        }
        for path in &self.settings.copy {
            sender.tree(&self.directory.join(path), &Path::new(DIRECTORY).join(path))?;
        }
        for (index, patch) in self
            .bases
            .iter()
            .map(Vec::as_slice)
            .chain(self.replaced.is_empty().then_some(self.bundle))
            .enumerate()
        {
            sender.bytes(patch, &patch_path(index))?;
        }
        for build in self
            .replaced
            .iter()
            .filter(|build| matches!(&trial, Trial::Updated(paths) if paths.contains_key(build.id)))
        {
            sender.bytes(build.old, &build_path(build.id, false))?;
            sender.bytes(build.new, &build_path(build.id, true))?;
        }
        for (path, content) in self.substitutes(&trial).filter(|(path, _)| !self.is_read_only(path)) {
            sender.bytes(content, path)?;
        }
        snapshot.map_or(Ok(()), |content| sender.bytes(content, Path::new(SNAPSHOT)))?;
        sender.finish(Job { settings: self.settings.clone(), bases: self.bases.len(), trial })
    }

    /// The files that a copy gets in place of the old builds.
    fn substitutes<'t>(&'t self, trial: &'t Trial) -> impl Iterator<Item = (&'t Path, &'t [u8])> {
        let fixed = self.deltas.iter().filter_map(|delta| Some((delta.build, delta.fixed?)));
        // The trial of a full update overwrites its own copies of the old builds.
        fixed.chain(self.replaced.iter().map(|build| (build.id, build.old))).filter_map(
            move |(build, content)| {
                let (Trial::Fixed { paths, .. } | Trial::Updated(paths)) = trial else { return None };
                // A sandbox has reported the path.
                let path = Path::new(paths.get(build)?);
                path.components().all(|part| part != Component::ParentDir).then_some((path, content))
            },
        )
    }

    fn is_read_only(&self, path: &Path) -> bool {
        SYSTEM.iter().any(|top| path.starts_with(top))
            && !self.settings.copy.iter().any(|top| path.starts_with(top))
    }

    fn spawn(&self, trial: &Trial) -> io::Result<Child> {
        let mut files = vec![(File::open("/proc/self/exe")?, Path::new(SUTURE))];
        for (path, content) in self.substitutes(trial).filter(|(path, _)| self.is_read_only(path)) {
            let file = tempfile::tempfile()?;
            file.write_all_at(content, 0)?;
            files.push((file, path));
        }
        let mut launch = Launch::new(self.space(), self.system);
        self.mounts(&mut launch);
        for (file, path) in &files {
            launch.program(file, path, matches!(trial, Trial::Updated(_)) && *path != Path::new(SUTURE))?;
        }
        let mut command = launch.command(&[SUTURE, INSIDE_COMMAND])?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    }

    fn mounts(&self, bwrap: &mut Launch) {
        bwrap.empty("/").args(["--proc", "/proc"]);
        // Packages and full updates run with the settings of the real service, and so on its ports.
        if self.system.is_some() || !self.replaced.is_empty() {
            bwrap.allow_low_ports();
            // For `--dev`, bubblewrap makes a second user namespace. No capability there opens a low port.
            for device in ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"] {
                bwrap.args(["--dev-bind", device, device]);
            }
            for (name, descriptor) in [("fd", ""), ("stdin", "0"), ("stdout", "1"), ("stderr", "2")] {
                bwrap.args(["--symlink", &format!("/proc/self/fd/{descriptor}"), &format!("/dev/{name}")]);
            }
        } else {
            bwrap.args(["--dev", "/dev"]);
        }
        bwrap.empty("/dev/shm");
        show_system(bwrap, self.system);
        for path in [DIRECTORY, "/tmp", "/var/tmp", "/run", "/run/lock"] {
            bwrap.args(["--dir", path]);
        }
        bwrap.args(["--symlink", "/run", "/var/run", "--symlink", "/run/lock", "/var/lock"]);
        if self.system.is_some() {
            return;
        }
        // A read-only mount doesn't keep anybody from connecting to a socket.
        for path in self.secrets.iter().chain(&sockets()).filter_map(|path| visible(path)) {
            bwrap.args(["--ro-bind", "/dev/null"]).arg(path);
        }
        let copied = self.settings.copy.iter().map(PathBuf::as_path).filter(|path| path.is_absolute());
        for path in copied.chain([Path::new(OWN_SETTINGS)]).filter_map(visible).filter(|path| path.is_dir()) {
            bwrap.empty(path);
        }
    }
}

/// Mounts the directories of the host, or of another system. A copy gets the `/etc` of that one through the pipe.
fn show_system(bwrap: &mut Launch, system: Option<&Path>) {
    for path in SYSTEM.into_iter().filter(|path| system.is_none() || *path != "/etc") {
        let system = system.filter(|_| !path.starts_with("/sys"));
        match fs::read_link(system.unwrap_or(Path::new("/")).join(&path[1..])) {
            Ok(target) => bwrap.arg("--symlink").arg(target).arg(path),
            Err(_) => bwrap.args([
                "--ro-bind-try",
                &format!("{}{path}", system.map_or("", |_| STAGED_SYSTEM)),
                path,
            ]),
        };
    }
}

/// The place at which a sandbox could reach this path of the host.
fn visible(path: &Path) -> Option<PathBuf> {
    let path = fs::canonicalize(path).ok().filter(|path| SYSTEM.iter().any(|top| path.starts_with(top)))?;
    let is_open =
        |found: fs::Metadata| found.mode() & 1 != 0 || found.uid() == NOBODY || found.gid() == NOBODY;
    let is_reached = suture_os::process::effective_uid() != 0
        || path.ancestors().skip(1).flat_map(fs::metadata).all(is_open);
    is_reached.then_some(path)
}

/// The paths of the host's Unix sockets.
fn sockets() -> BTreeSet<PathBuf> {
    let table = fs::read("/proc/net/unix").unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    let paths = table.lines().filter_map(|line| line.get(line.find(" /")? + 1..)).map(PathBuf::from);
    paths.filter(|path| !path.is_file() && !path.is_dir()).collect()
}

fn read(pipe: Option<impl Read>) -> String {
    let mut bytes = Vec::new();
    // A text that is cut short still helps.
    let _ = pipe.map(|pipe| pipe.take(ANSWER_BYTES_MAX).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}
