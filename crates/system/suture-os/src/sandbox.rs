//! Lets root start a command in a sandbox of bubblewrap from outside.
//!
//! Ubuntu's `AppArmor` profile for bubblewrap denies every capability to its children, also to those of root. So bubblewrap
//! only makes the namespaces and mounts, and an idle process holds them. The calling process joins them, gives up all
//! that the command must not have, and starts it.
//!
//! These functions change the calling process for good. It must have one thread, and no other job.

pub mod remedy;

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::{AsFd, AsRawFd as _, RawFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sched::{CloneFlags, setns};
pub use rustix::thread::CapabilitySet;
use rustix::thread::{self, CapabilitySets};

/// A process that ends when its standard input is closed.
#[derive(Debug)]
pub struct Idle(Child);

impl Idle {
    /// Starts a command that ends in `cat`, and waits until that runs. The command's own errors go to standard error.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let name = command.get_program().to_string_lossy().into_owned();
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(failed(&format!("starting `{name}`")))?;
        let mut pipes = child.stdin.as_mut().zip(child.stdout.as_mut()).into_iter();
        if pipes
            .any(|(input, output)| input.write_all(b"\n").and_then(|()| output.read_exact(&mut [0])).is_ok())
        {
            return Ok(Self(child));
        }
        Err(io::Error::other(format!("`{name}` has ended with {}", child.wait()?)))
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Ends it, and waits for that. A sandbox has no process left afterwards.
    pub fn end(mut self) -> io::Result<()> {
        self.0.wait().map(drop)
    }
}

/// Runs bubblewrap with its options, and joins all namespaces of the sandbox except that of users.
///
/// The sandbox lasts as long as the result. Only later children of this process are in its namespace of process ids.
pub fn join(bwrap: &mut Command) -> io::Result<Idle> {
    let (info, writer) = io::pipe()?;
    // While the shell waits for `cat`, it also collects the orphans of the sandbox.
    bwrap.args(["--info-fd", &pass_on(&writer)?.to_string(), "--as-pid-1", "/bin/sh", "-c", "cat; exit"]);
    let holder = Idle::start(bwrap)?;
    drop(writer);
    let pid = BufReader::new(info).lines().map_while(Result::ok).find_map(|line| {
        line.split_once("\"child-pid\":")?.1.trim_matches([' ', ',', '}']).parse::<u32>().ok()
    });
    let pid = pid.ok_or_else(|| io::Error::other("bubblewrap has not named its child"))?;
    let open = |name: &str| File::open(format!("/proc/{pid}/ns/{name}"));
    let namespaces: io::Result<Vec<_>> =
        ["cgroup", "ipc", "net", "pid", "uts", "mnt"].map(open).into_iter().collect();
    for namespace in namespaces.map_err(failed("opening the namespaces of the sandbox"))? {
        setns(namespace, CloneFlags::empty()).map_err(failed("joining the namespaces of the sandbox"))?;
    }
    Ok(holder)
}

/// Leaves this process and the programs that it starts these capabilities, and no way to gain another.
pub fn keep_only(kept: CapabilitySet) -> io::Result<()> {
    let each = || (0..u64::BITS).map(|bit| CapabilitySet::from_bits_retain(1 << bit));
    let limit = || -> rustix::io::Result<()> {
        // The kernel refuses the question for a capability that it doesn't know.
        let is_bounded = |one: &CapabilitySet| thread::capability_is_in_bounding_set(*one).unwrap_or(false);
        let mut surplus = each().filter(|one| !kept.contains(*one)).filter(is_bounded);
        surplus.try_for_each(thread::remove_capability_from_bounding_set)?;
        thread::set_capabilities(
            None,
            CapabilitySets { effective: kept, permitted: kept, inheritable: kept },
        )?;
        for one in each().filter(|one| kept.contains(*one)) {
            thread::configure_capability_in_ambient_set(one, true)?;
        }
        thread::set_no_new_privs(true)
    };
    limit().map_err(failed("dropping capabilities"))
}

/// Whether this process is root, and may make namespaces without a user namespace.
pub fn is_administrator() -> bool {
    nix::unistd::geteuid().is_root() && has(CapabilitySet::SYS_ADMIN)
}

/// Whether this process has the capability that Yama asks for.
pub fn may_trace_all() -> bool {
    has(CapabilitySet::SYS_PTRACE)
}

fn has(capability: CapabilitySet) -> bool {
    thread::capabilities(None).is_ok_and(|own| own.effective.contains(capability))
}

/// Lets the programs that this process starts inherit a descriptor, and returns its number.
pub fn pass_on(descriptor: impl AsFd) -> io::Result<RawFd> {
    fcntl(&descriptor, FcntlArg::F_SETFD(FdFlag::empty()))?;
    Ok(descriptor.as_fd().as_raw_fd())
}

/// Closes all descriptors except the standard streams and `kept`. Call it before this process opens any file.
pub fn close_inherited(kept: &[RawFd]) -> io::Result<()> {
    let entries = fs::read_dir("/proc/self/fd")?.flatten();
    let open: Vec<RawFd> = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2 && !kept.contains(descriptor)) {
        // One was the directory's, and is closed already.
        let _ = nix::unistd::close(descriptor);
    }
    Ok(())
}

/// The exit code of a process that has only started a command: that of the command, as a shell reports it.
pub fn exit_code(ended: io::Result<ExitStatus>) -> ExitCode {
    match ended {
        Ok(status) => {
            (status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) as u8).into()
        }
        Err(error) => {
            // Nothing is left to report a failure to.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Attaches the name of the failed step to an error. For `map_err`.
pub fn failed<E: Into<io::Error>>(step: &str) -> impl FnOnce(E) -> io::Error {
    move |error| io::Error::other(format!("{step}: {}", error.into()))
}
