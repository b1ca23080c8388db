//! Starts bubblewrap in the way that this user and this machine allow. The sandbox is the same in each.
//!
//! | user | user namespace | file systems with a size | the command is started by |
//! | --- | --- | --- | --- |
//! | ordinary | bubblewrap's | bubblewrap, or the launcher if that is 0.6 | bubblewrap |
//! | root | the launcher's, since Ubuntu lets `nobody` make none | the launcher | the launcher, [from outside](suture_os::sandbox) |

mod launcher;

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::RawFd;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use suture_os::sandbox::{self, CapabilitySet};

use crate::messages::DIRECTORY;
pub use launcher::launch;

/// The first argument with which this program must call [`launch`].
pub const LAUNCH_COMMAND: &str = "rehearsal-launcher";

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Even without capabilities, root could read `/etc/shadow` and write to `/proc/sys`.
pub(crate) const NOBODY: u32 = 65_534;
/// The launcher's own mounts for bubblewrap are here. bubblewrap needs this directory too.
const STAGE: &str = "/tmp";
/// Where bubblewrap finds another system, since `nobody` may not pass through root's cache.
pub(crate) const STAGED_SYSTEM: &str = "/tmp/system";

/// The launcher's order. bubblewrap's options follow it on the command line.
#[derive(Serialize, Deserialize)]
struct Plan {
    is_of_root: bool,
    /// The number of file systems to mount.
    spaces: usize,
    /// The size of each, in bytes.
    size: u64,
    system: Option<OsString>,
    /// The descriptors that bubblewrap reads.
    files: Vec<RawFd>,
    /// The bits of the command's capabilities. They count only within the sandbox's user namespace.
    capabilities: u64,
    command: Vec<String>,
}

/// The options of one sandbox.
pub(crate) struct Launch {
    plan: Plan,
    needs_launcher: bool,
    options: Vec<OsString>,
}

impl Launch {
    /// Each empty file system gets `size` bytes. Only root can name a `system`.
    pub(crate) fn new(size: u64, system: Option<&Path>) -> Self {
        let is_of_root = system.is_some() || sandbox::is_administrator();
        let plan = Plan {
            is_of_root,
            spaces: 0,
            size,
            system: system.map(Into::into),
            files: Vec::new(),
            // Yama asks for it.
            capabilities: CapabilitySet::SYS_PTRACE.bits(),
            command: Vec::new(),
        };
        let mut launch = Self { plan, needs_launcher: is_of_root || !has_sizes(), options: Vec::new() };
        launch.args([
            "--unshare-ipc",
            "--unshare-pid",
            "--unshare-net",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        launch.args(["--die-with-parent", "--new-session", "--hostname", "localhost"]);
        launch
    }

    pub(crate) fn arg(&mut self, word: impl AsRef<OsStr>) -> &mut Self {
        self.args([word])
    }

    pub(crate) fn args(&mut self, words: impl IntoIterator<Item = impl AsRef<OsStr>>) -> &mut Self {
        self.options.extend(words.into_iter().map(|word| word.as_ref().to_owned()));
        self
    }

    /// Mounts an empty file system in memory.
    pub(crate) fn empty(&mut self, path: impl AsRef<OsStr>) -> &mut Self {
        if !self.needs_launcher {
            return self.args(["--size", &self.plan.size.to_string(), "--tmpfs"]).arg(path);
        }
        self.plan.spaces += 1;
        self.args(["--bind", &space(self.plan.spaces - 1)]).arg(path)
    }

    /// Puts a copy of a program at a path. The file must stay open until the sandbox is started.
    pub(crate) fn program(&mut self, file: &File, path: &Path, is_writable: bool) -> io::Result<()> {
        let descriptor = sandbox::pass_on(file)?;
        self.plan.files.push(descriptor);
        let option = if is_writable { "--bind-data" } else { "--ro-bind-data" };
        self.args(["--perms", "0555", option, &descriptor.to_string()]).arg(path);
        Ok(())
    }

    pub(crate) fn allow_low_ports(&mut self) {
        self.plan.capabilities |= CapabilitySet::NET_BIND_SERVICE.bits();
    }

    /// The process that runs `command` in [`DIRECTORY`]. The sandbox ends when that process does.
    pub(crate) fn command(mut self, command: &[&str]) -> io::Result<Command> {
        if self.plan.is_of_root {
            self.plan.command = command.iter().map(|word| (*word).to_owned()).collect();
        } else {
            for (name, _) in CapabilitySet::from_bits_retain(self.plan.capabilities).iter_names() {
                self.args(["--cap-add", &format!("CAP_{name}")]);
            }
            self.args(["--unshare-user", "--chdir", DIRECTORY]).args(command);
        }
        let mut process = in_plain_environment(if self.needs_launcher { "/proc/self/exe" } else { "bwrap" });
        if self.needs_launcher {
            process.args([LAUNCH_COMMAND, &serde_json::to_string(&self.plan)?]);
        }
        if !self.plan.is_of_root && suture_os::process::effective_uid() == 0 {
            process.uid(NOBODY).gid(NOBODY);
        }
        process.args(self.options);
        Ok(process)
    }
}

fn space(index: usize) -> String {
    format!("{STAGE}/{index}")
}

fn in_plain_environment(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs([("PATH", PATH), ("HOME", DIRECTORY)]).current_dir("/");
    command
}

/// Whether bubblewrap has the option `--size`, which came with 0.7.
fn has_sizes() -> bool {
    let mut bwrap = in_plain_environment("bwrap");
    bwrap.args(["--size", "1", "--tmpfs", "/", "--version"]).stdin(Stdio::null());
    bwrap.output().is_ok_and(|output| output.status.success())
}
