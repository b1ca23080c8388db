//! The sandbox of untrusted builds: bubblewrap, without privileges or a network, and with only the listed files.
//!
//! An ordinary user's sandbox is a user namespace. For root, bubblewrap mounts as root, so that it reaches
//! toolchains under `/root`, and the command then runs as [`BUILD_USER`].

pub(crate) mod entry;
pub(crate) mod files;
pub(crate) mod installer;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use entry::{Entry, FILTER, NO_KEYRINGS};
use suture_os::sandbox::CapabilitySet;

use crate::error::BuildError;
use crate::wrappers;

/// Debian and systemd give this id to no account. `nobody` won't do: its daemons could trace the build.
const BUILD_USER: u32 = 65_530;
/// The parts of the host that compilers need, beside `/etc/java*`.
const SYSTEM: &str = "/usr /bin /sbin /lib /lib32 /lib64 /sys/devices/system/cpu /etc/alternatives /etc/ld.so.cache \
    /etc/ld.so.conf /etc/ld.so.conf.d /etc/localtime /etc/os-release /etc/debian_version /etc/maven/m2.conf /etc/maven/logging";
/// The programs that drop root's privileges are loaded from these, so no source tree may cover them.
const RESERVED: &str = "/bin /sbin /lib /lib32 /lib64 /etc /dev /proc /sys /usr/bin /usr/sbin /usr/lib /usr/lib32 \
    /usr/lib64 /usr/local/lib /usr/local/lib64";
pub(crate) const SYSTEM_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";
/// Where the host's programs see another system, until they have changed the user and entered it.
pub(crate) const SYSTEM_PLACE: &str = "/system";

/// Closes inherited descriptors, limits each file to 16 GiB, and passes the filter `$0` as descriptor 3.
const LAUNCH: &str = r#"for fd in /proc/self/fd/*; do fd=${fd##*/}; [ "$fd" -le 2 ] || eval "exec $fd>&-"; done
umask 022; ulimit -f 16777216 2> /dev/null
exec "$@" 3< <(printf "$0")"#;

/// The entry that has worked last.
static ENTRY: Mutex<Option<Entry>> = Mutex::new(None);

/// The content of one path in a sandbox.
#[derive(Debug, Clone)]
pub(crate) enum Mount {
    ReadOnly(PathBuf),
    Writable(PathBuf),
    /// A writable directory in memory, which lasts for one command.
    Empty,
    Link(PathBuf),
    Processes,
    Devices,
}

/// Whose programs a sandbox runs, and as which user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The host's, as the build user.
    Host,
    /// Those of a build root, as the build user. They are untrusted, so none of them changes the user.
    Root,
    /// The host's, as the root of [`installer`].
    Installer,
}

/// All files and variables that a command gets.
#[derive(Debug, Clone)]
pub(crate) struct Sandbox {
    /// In this order, a directory comes before its entries.
    mounts: BTreeMap<PathBuf, Mount>,
    variables: BTreeMap<OsString, OsString>,
    kind: Kind,
}

/// The user to which a sandbox changes. An ordinary user has none, also as root of an own user namespace.
pub(crate) fn build_user() -> Option<u32> {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_ordinary =
        matches!(map.split_whitespace().collect::<Vec<_>>()[..], [_, outside, "1"] if outside != "0");
    (nix::unistd::geteuid().is_root() && !is_ordinary).then_some(BUILD_USER)
}

/// Whether a directory of the build may be mounted at this path.
pub(crate) fn is_free(path: &Path) -> bool {
    let overlaps = |reserved: &str| path.starts_with(reserved) || Path::new(reserved).starts_with(path);
    crate::build_path::checked(path).is_ok() && !RESERVED.split(' ').any(overlaps)
}

/// Fails unless this machine can run untrusted builds.
pub fn require_sandbox() -> Result<(), BuildError> {
    find_entry().map(drop).map_err(|why| BuildError::NoSandbox { why })
}

/// Tries a sandbox. The helper is only for root, because an ordinary user's sandbox needs no capabilities.
fn find_entry() -> Result<Entry, String> {
    let attempt =
        |entry| match Sandbox::of_host().shell_by(entry, "true").and_then(|mut command| command.output()) {
            Ok(output) if output.status.success() => Ok(entry),
            Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => Err(error.to_string()),
        };
    let found = attempt(Entry::Bubblewrap)
        .or_else(|why| build_user().and_then(|_| attempt(Entry::Helper).ok()).ok_or(why));
    *ENTRY.lock().unwrap_or_else(PoisonError::into_inner) = found.as_ref().ok().copied();
    found
}

/// A command for a program that downloads. The user of the sandbox must be able to read its files.
pub fn downloader(program: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"umask go+rx; exec "$0" "$@""#, program]);
    command
}

impl Sandbox {
    fn empty() -> Self {
        let temporary = ["/tmp", "/var/tmp", "/dev/shm"].map(|path| (path, Mount::Empty));
        let mounts = [("/proc", Mount::Processes), ("/dev", Mount::Devices)].into_iter().chain(temporary);
        Self {
            mounts: mounts.map(|(path, mount)| (path.into(), mount)).collect(),
            variables: [("PATH".into(), SYSTEM_PATH.into())].into(),
            kind: Kind::Host,
        }
    }

    /// A sandbox with the programs and libraries of this machine.
    pub(crate) fn of_host() -> Self {
        let mut sandbox = Self::empty();
        let settings = fs::read_dir("/etc").into_iter().flatten().flatten();
        let java = settings.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"java"));
        for path in SYSTEM.split(' ').map(PathBuf::from).chain(java.map(|entry| entry.path())) {
            sandbox.show(&path);
        }
        for path in
            ["/usr/local/etc", "/usr/local/var"].map(Path::new).into_iter().filter(|path| path.is_dir())
        {
            sandbox.hide(path);
        }
        sandbox
    }

    /// A sandbox with the system in a directory, read-only.
    pub(crate) fn of_root(root: &Path) -> Self {
        let mut sandbox = Self { kind: Kind::Root, ..Self::empty() };
        let system = [("/".into(), Mount::ReadOnly(root.to_owned()))];
        // An install script may have put a link in the place of a mount point.
        for (path, mount) in std::mem::replace(&mut sandbox.mounts, system.into()) {
            sandbox.mount(path, mount);
        }
        sandbox
    }

    /// A sandbox whose command is root over the system in a directory, at [`SYSTEM_PLACE`]. Only root can make one.
    pub(crate) fn of_installer(root: &Path) -> Self {
        let mut sandbox = Self { kind: Kind::Installer, ..Self::of_host() };
        sandbox.mount(SYSTEM_PLACE, Mount::Writable(root.to_owned()));
        sandbox
    }

    pub(crate) fn set(&mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) {
        self.variables.insert(name.as_ref().to_owned(), value.as_ref().to_owned());
    }

    /// The mount that has `path`: its place, its content and the rest of the path.
    fn mount_of<'p>(&self, path: &'p Path) -> Option<(&'p Path, &Mount, &'p Path)> {
        path.ancestors()
            .find_map(|place| Some((place, self.mounts.get(place)?, path.strip_prefix(place).ok()?)))
    }

    /// Shows a file or a directory of the host at its own path, read-only, if it exists.
    pub(crate) fn show(&mut self, path: &Path) {
        let Some(real) = path.canonicalize().ok().filter(|_| path.is_absolute()) else { return };
        for (place, mount) in [(&*real, Mount::ReadOnly(real.clone())), (path, Mount::Link(real.clone()))] {
            if matches!(self.mount_of(place), None | Some((_, Mount::Empty, _)))
                && !place.iter().any(|name| name == "..")
            {
                self.mounts.insert(place.to_owned(), mount);
            }
        }
    }

    /// Puts an empty directory in the place of one with secrets.
    pub(crate) fn hide(&mut self, path: &Path) {
        for path in path.canonicalize().ok().as_deref().into_iter().chain([path]).filter(|path| is_free(path))
        {
            self.mount(path, Mount::Empty);
        }
    }

    /// Mounts something at a path. A read-only directory that lacks the mount point is mounted entry by entry.
    pub(crate) fn mount(&mut self, path: impl AsRef<Path>, mount: Mount) {
        let path = path.as_ref();
        let has = |source: &Path, rest: &Path| {
            rest.ancestors()
                .all(|part| source.join(part).symlink_metadata().is_ok_and(|found| !found.is_symlink()))
        };
        while let Some((place, above, rest)) = self.mount_of(path) {
            let entries = match above {
                Mount::Link(_) => None,
                Mount::ReadOnly(source) if place != path && !has(source, rest) => source.read_dir().ok(),
                _ => break,
            };
            self.mounts.remove(place);
            for entry in entries.into_iter().flatten().flatten() {
                let content =
                    fs::read_link(entry.path()).map_or_else(|_| Mount::ReadOnly(entry.path()), Mount::Link);
                self.mounts.entry(place.join(entry.file_name())).or_insert(content);
            }
        }
        if matches!(mount, Mount::Writable(_)) {
            self.mounts.retain(|place, _| !place.starts_with(path));
        }
        self.mounts.insert(path.to_owned(), mount);
    }

    /// Reads a file that a finished build names. No link or `..` leads out of its mount.
    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match self.mount_of(path) {
            Some((_, Mount::ReadOnly(source) | Mount::Writable(source) | Mount::Link(source), rest)) => {
                files::read(source, rest)
            }
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// A shell that runs `script` inside. The caller must redirect its output, which may be a terminal.
    pub(crate) fn shell(&self, script: &str) -> io::Result<Command> {
        let known = *ENTRY.lock().unwrap_or_else(PoisonError::into_inner);
        self.shell_by(known.map_or_else(find_entry, Ok).map_err(io::Error::other)?, script)
    }

    fn shell_by(&self, entry: Entry, script: &str) -> io::Result<Command> {
        let find =
            |name| wrappers::find(name).ok_or_else(|| io::Error::other(format!("`{name}` is not in PATH")));
        let bytes =
            NO_KEYRINGS.iter().flat_map(|&(code, yes, no, value)| [[code, 0, yes, no], value.to_le_bytes()]);
        let filter: Vec<_> = bytes.flatten().map(|byte| format!("\\x{byte:02x}")).collect();
        let mut bwrap = Command::new(find("bwrap")?);
        bwrap.args([
            "--unshare-pid",
            "--unshare-net",
            "--unshare-ipc",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        bwrap.args([
            "--die-with-parent",
            "--new-session",
            "--seccomp",
            &FILTER.to_string(),
            "--cap-drop",
            "ALL",
        ]);
        if build_user().is_none() {
            bwrap.arg("--unshare-user");
        }
        if self.kind == Kind::Root && build_user().is_some() {
            Self::of_host().add_mounts(&mut bwrap, "/")?;
            self.add_mounts(&mut bwrap, SYSTEM_PLACE)?;
        } else {
            self.add_mounts(&mut bwrap, "/")?;
        }
        let (capabilities, change) = self.change_of_user();
        let mut command = Command::new(find("bash")?);
        command.env_clear().env("PATH", SYSTEM_PATH).current_dir("/").stdin(Stdio::null());
        command
            .args(["--norc", "-c", LAUNCH, &filter.concat()])
            .args(entry.words(&bwrap, capabilities))
            .args(change);
        // The variables are set only after the change of user.
        let variables = self.variables.iter().map(|(name, value)| [&**name, value].join(OsStr::new("=")));
        command.args(["env", "-i"]).args(variables).args(["/bin/sh", "-c", script]);
        Ok(command)
    }

    /// The programs that give up root's privileges, and the capabilities that they need.
    fn change_of_user(&self) -> (CapabilitySet, Vec<String>) {
        let Some(id) = build_user() else { return (CapabilitySet::empty(), Vec::new()) };
        let words = |line: &str| line.split(' ').map(str::to_owned).collect();
        let (more, words) = match self.kind {
            Kind::Host => (
                CapabilitySet::empty(),
                words(&format!(
                    "setpriv --reuid={id} --regid={id} --clear-groups --inh-caps=-all --bounding-set=-all"
                )),
            ),
            Kind::Root => (
                CapabilitySet::SYS_CHROOT,
                words(&format!(
                    "setpriv --inh-caps=-all unshare --root={SYSTEM_PLACE} --setuid={id} --setgid={id}"
                )),
            ),
            // Some kernels let only an administrator make a user namespace.
            Kind::Installer => (
                CapabilitySet::SYS_ADMIN,
                ["bash", "--norc", "-c", installer::ENTER, &installer::id_map()].map(str::to_owned).into(),
            ),
        };
        (CapabilitySet::SETUID | CapabilitySet::SETGID | CapabilitySet::SETPCAP | more, words)
    }

    fn add_mounts(&self, bwrap: &mut Command, top: &str) -> io::Result<()> {
        let below_top = |path: &Path| Path::new(top).join(path.strip_prefix("/").unwrap_or(path));
        for (place, mount) in &self.mounts {
            let parent = place.parent().unwrap_or(place);
            if let Some((above, Mount::Writable(_), _)) = self.mount_of(parent) {
                // An earlier command may have put a link on the way to the mount point.
                return Err(io::Error::other(format!(
                    "`{}` must lie outside `{}`",
                    place.display(),
                    above.display()
                )));
            }
            // Without this, bubblewrap makes directories that only root can enter.
            bwrap.arg("--dir").arg(below_top(parent));
            match mount {
                Mount::ReadOnly(source) => bwrap.arg("--ro-bind").arg(source),
                Mount::Writable(source) => bwrap.arg("--bind").arg(source),
                Mount::Empty => bwrap.args(["--perms", "1777", "--tmpfs"]),
                Mount::Link(target) => bwrap.arg("--symlink").arg(target),
                Mount::Processes => bwrap.arg("--proc"),
                Mount::Devices => bwrap.arg("--dev"),
            }
            .arg(below_top(place));
        }
        Ok(())
    }
}
