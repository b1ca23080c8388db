//! The sandbox of untrusted builds: bubblewrap, without privileges or a network, and with only the listed files.
//!
//! An ordinary user's sandbox is a user namespace. For root, bubblewrap mounts as root, so that it reaches
//! toolchains under `/root`, and the command then runs as [`BUILD_USER`].

pub(crate) mod files;
pub(crate) mod installer;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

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
/// The shell stays process 1. When it has ended, so has every process that could still change the output.
const INIT: &str = r#""$@"; exit"#;

/// A seccomp program for x86-64 and i386. No namespace hides the kernel's keyrings, so their calls get `ENOSYS`.
const NO_KEYRINGS: [(u8, u8, u8, u32); 11] = [
    (0x20, 0, 0, 4),           // load the architecture
    (0x15, 0, 3, 0x4000_0003), // if i386:
    (0x20, 0, 0, 0),           //   load the number
    (0x35, 0, 6, 286),         //   allow those below add_key
    (0x25, 5, 4, 288),         //   allow those above keyctl
    (0x20, 0, 0, 0),           // load the number
    (0x54, 0, 0, 0x3fff_ffff), // clear the bit of x32
    (0x35, 0, 2, 248),         // allow those below add_key
    (0x25, 1, 0, 250),         // allow those above keyctl
    (0x06, 0, 0, 0x0005_0026), // deny
    (0x06, 0, 0, 0x7fff_0000), // allow
];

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
    let why = match Sandbox::of_host().shell("true").and_then(|mut command| command.output()) {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(BuildError::NoSandbox { why })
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
        let find =
            |name| wrappers::find(name).ok_or_else(|| io::Error::other(format!("`{name}` is not in PATH")));
        let bytes =
            NO_KEYRINGS.iter().flat_map(|&(code, yes, no, value)| [[code, 0, yes, no], value.to_le_bytes()]);
        let filter: Vec<_> = bytes.flatten().map(|byte| format!("\\x{byte:02x}")).collect();
        let bwrap = find("bwrap")?;
        let mut command = Command::new(find("bash")?);
        command.env_clear().env("PATH", SYSTEM_PATH).current_dir("/").stdin(Stdio::null());
        command.args(["--norc", "-c", LAUNCH, &filter.concat()]).arg(bwrap);
        command.args([
            "--unshare-pid",
            "--unshare-net",
            "--unshare-ipc",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        command.args([
            "--die-with-parent",
            "--new-session",
            "--as-pid-1",
            "--seccomp",
            "3",
            "--cap-drop",
            "ALL",
        ]);
        self.enter(&mut command)?;
        // The variables are set only after the change of user.
        let variables = self.variables.iter().map(|(name, value)| [&**name, value].join(OsStr::new("=")));
        command.args(["env", "-i"]).args(variables).args(["/bin/sh", "-c", script]);
        Ok(command)
    }

    /// Adds the mounts, and the programs that give up root's privileges.
    fn enter(&self, bwrap: &mut Command) -> io::Result<()> {
        let init = ["/bin/sh", "-c", INIT, "sh"];
        let Some(id) = build_user() else {
            self.add_mounts(bwrap, "/")?;
            bwrap.arg("--unshare-user").args(init);
            return Ok(());
        };
        if self.kind == Kind::Root {
            Self::of_host().add_mounts(bwrap, "/")?;
        }
        self.add_mounts(bwrap, if self.kind == Kind::Root { SYSTEM_PLACE } else { "/" })?;
        bwrap.args(["--cap-add", "CAP_SETUID", "--cap-add", "CAP_SETGID", "--cap-add", "CAP_SETPCAP"]);
        match self.kind {
            Kind::Host => bwrap
                .args(init)
                .args(["setpriv", &format!("--reuid={id}"), &format!("--regid={id}")])
                .args(["--clear-groups", "--inh-caps=-all", "--bounding-set=-all"]),
            Kind::Root => bwrap
                .args(["--cap-add", "CAP_SYS_CHROOT"])
                .args(init)
                .args(["setpriv", "--inh-caps=-all", "unshare", &format!("--root={SYSTEM_PLACE}")])
                .args([format!("--setuid={id}"), format!("--setgid={id}")]),
            // Some kernels let only an administrator make a user namespace.
            Kind::Installer => bwrap.args(["--cap-add", "CAP_SYS_ADMIN"]).args(init).args([
                "bash",
                "--norc",
                "-c",
                installer::ENTER,
                &installer::id_map(),
            ]),
        };
        Ok(())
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
