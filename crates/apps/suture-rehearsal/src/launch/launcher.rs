//! The process that prepares what bubblewrap can't, in namespaces of its own.
//!
//! ```text
//!  root:  launcher ─► its copy, as process 1 ─┬─► bubblewrap, as nobody: holds the sandbox
//!                                             └─► joins it as nobody ─► the command
//! ```

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode, ExitStatus};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::{self, Gid, Uid};
use suture_os::sandbox::{self, CapabilitySet, Idle, failed};

use super::{LAUNCH_COMMAND, NOBODY, Plan, STAGE, STAGED_SYSTEM, space};
use crate::messages::DIRECTORY;

/// Carries out the arguments after [`LAUNCH_COMMAND`]. Call it before this process opens a file or starts a thread.
pub fn launch(arguments: &[OsString]) -> ExitCode {
    sandbox::exit_code(run(arguments))
}

fn run(arguments: &[OsString]) -> io::Result<ExitStatus> {
    let parsed = arguments.split_first().and_then(|(plan, options)| {
        Some((serde_json::from_slice::<Plan>(plan.as_encoded_bytes()).ok()?, options))
    });
    let (plan, options) =
        parsed.ok_or_else(|| io::Error::other("only rehearsals run this command; use `suture rehearse`"))?;
    set_pdeathsig(Signal::SIGKILL)?;
    sandbox::close_inherited(&plan.files)?;
    let mut bwrap = Command::new("bwrap");
    if !plan.is_of_root {
        let (user, group) = (unistd::geteuid().as_raw(), unistd::getegid().as_raw());
        unshare(CloneFlags::CLONE_NEWUSER).map_err(failed("making a user namespace"))?;
        map_only("self", user, group)?;
        stage(&plan, user, group)?;
        return Err(failed("starting `bwrap`")(bwrap.args(options).exec()));
    }
    if std::process::id() == 1 {
        return as_root(&plan, bwrap.args(options));
    }
    // The kernel ends all processes of a namespace with its first one, whichever user they have become.
    unshare(CloneFlags::CLONE_NEWPID).map_err(failed("making a namespace of process ids"))?;
    Command::new("/proc/self/exe").arg(LAUNCH_COMMAND).args(arguments).status()
}

fn as_root(plan: &Plan, bwrap: &mut Command) -> io::Result<ExitStatus> {
    let (program, arguments) = plan.command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    stage(plan, NOBODY, NOBODY)?;
    // A container hides parts of its own, and the kernel would then refuse the sandbox one.
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>).map_err(failed("mounting /proc"))?;
    unistd::setsid()?;
    unistd::setgroups(&[]).map_err(failed("leaving root's groups"))?;

    let maker = Idle::start(Command::new("unshare").args(["--user", "cat"]))?;
    map_only(&maker.id().to_string(), NOBODY, NOBODY)?;
    let users = File::open(format!("/proc/{}/ns/user", maker.id()))?;
    maker.end()?;

    // bubblewrap changes its user before it mounts, and so follows no link of a system with root's rights.
    let id = NOBODY.to_string();
    bwrap.args([
        "--userns",
        &sandbox::pass_on(&users)?.to_string(),
        "--uid",
        &id,
        "--gid",
        &id,
        "--cap-drop",
        "ALL",
    ]);
    let _holder = sandbox::join(bwrap)?;
    let (user, group) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
    setns(users, CloneFlags::CLONE_NEWUSER)
        .and_then(|()| unistd::setresgid(group, group, group))
        .and_then(|()| unistd::setresuid(user, user, user))
        .map_err(failed("becoming `nobody`"))?;
    sandbox::keep_only(CapabilitySet::from_bits_retain(plan.capabilities))?;
    // The change of user has cleared it.
    set_pdeathsig(Signal::SIGKILL)?;
    let mut command = Command::new(program);
    command.args(arguments).current_dir(DIRECTORY).env("PWD", DIRECTORY);
    command.status().map_err(failed("starting the command of the sandbox"))
}

/// Gives the new user namespace of a process one user and one group, with the ids that they have outside.
fn map_only(process: &str, user: u32, group: u32) -> io::Result<()> {
    let [users, groups] = [user, group].map(|id| format!("{id} {id} 1"));
    [("setgroups", "deny"), ("uid_map", &users), ("gid_map", &groups)]
        .iter()
        .try_for_each(|(name, content)| fs::write(format!("/proc/{process}/{name}"), content))
        .map_err(failed("mapping the user of the sandbox"))
}

/// Mounts the empty file systems and the system, where only this process and its children see them.
fn stage(plan: &Plan, user: u32, group: u32) -> io::Result<()> {
    let (none, flags) = (None::<&str>, MsFlags::MS_NOSUID | MsFlags::MS_NODEV);
    let directory = |path: &str| unistd::mkdir(path, nix::sys::stat::Mode::empty());
    let mounts = || -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
        // It may lie in the directory that the next mount covers.
        let system = plan.system.as_ref().map(File::open).transpose()?;
        mount(Some("tmpfs"), STAGE, Some("tmpfs"), flags, Some("mode=755"))?;
        let options = format!("size={},mode=755,uid={user},gid={group}", plan.size);
        for path in (0..plan.spaces).map(space) {
            directory(&path)?;
            mount(Some("tmpfs"), &*path, Some("tmpfs"), flags, Some(&*options))?;
        }
        if let Some(system) = system {
            directory(STAGED_SYSTEM)?;
            let source = format!("/proc/self/fd/{}", system.as_raw_fd());
            mount(Some(&*source), STAGED_SYSTEM, none, MsFlags::MS_BIND, none)?;
        }
        Ok(())
    };
    mounts().map_err(failed("mounting the file systems of the sandbox"))
}
