//! Speaks the attach protocol of `HotSpot`. Nothing of the JVM is run, and its files are touched only with its own user's rights.

use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, Mode, OFlags, StatVfsMountFlags};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use rustix::process::{Gid, PidfdFlags, Signal, Uid};

use crate::process::{AGENT_FILE, FILE_PREFIX, Jvm, read};
use crate::refusal::{RESTART, Refusal, START_OPTION};

/// The library, which the start option `-agentpath` can load too.
pub const AGENT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libagent.so"));
/// Where the agent may lie. Each is tried until one takes a file that can be executed.
const PLACES: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];
const POLL: Duration = Duration::from_millis(2);

/// An attachment that can take one request.
struct Attachment<'j> {
    jvm: &'j Jvm,
    root: File,
    user: (u32, u32),
    /// Its id in its own namespace.
    inner: String,
    handle: Option<std::os::fd::OwnedFd>,
}

impl Jvm {
    /// Has the agent carry out a request, and returns its answer. The socket has to open by `deadline`, and the answer to come within `answer_max`.
    pub(crate) fn ask(
        &self,
        request: &[u8],
        deadline: Instant,
        answer_max: Duration,
    ) -> Result<String, Refusal> {
        // The handle comes first, so that all that is checked afterwards is about its process.
        let pid = rustix::process::Pid::from_raw(self.pid).ok_or_else(Refusal::gone)?;
        let handle = rustix::process::pidfd_open(pid, PidfdFlags::empty()).ok();
        // Two first attachments at once would each load an agent. Only its user can open this directory, and so hold the lock.
        let lock = File::open(self.path("fd")).map_err(|error| Refusal::system("list its files", error))?;
        lock.try_lock().map_err(|_| Refusal::another_patcher())?;
        let jvm = Self::of(self.pid).ok_or_else(Refusal::gone)?;
        let pipe = jvm.record()?.pipe;
        jvm.attach_obstacle().filter(|_| pipe.is_none()).map_or(Ok(()), Err)?;
        let id = |key| jvm.status(key)?.get(1).and_then(|id| id.parse().ok()).ok_or_else(Refusal::gone);
        let attachment = Attachment {
            root: File::open(jvm.path("root"))
                .map_err(|error| Refusal::system("open its root directory", error))?,
            user: (id("Uid")?, id("Gid")?),
            inner: jvm.status("NSpid")?.pop().ok_or_else(Refusal::gone)?,
            jvm: &jvm,
            handle,
        };
        let may_signal = jvm.check_signal();
        // Linux keeps the user of each thread, so this one ends with the rights that it takes.
        let work = || {
            attachment
                .become_user()
                .map_err(|error| Refusal::system("take the rights of its user", error))?;
            if let Some(pipe) = pipe {
                return attachment.through_pipe(pipe, request, answer_max);
            }
            let socket = attachment.connect(&may_signal, deadline)?;
            attachment.load(socket, request, answer_max)
        };
        std::thread::scope(|scope| scope.spawn(work).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Attachment<'_> {
    fn become_user(&self) -> rustix::io::Result<()> {
        let (user, group) = (Uid::from_raw(self.user.0), Gid::from_raw(self.user.1));
        if (rustix::process::geteuid(), rustix::process::getegid()) == (user, group) {
            return Ok(());
        }
        rustix::thread::set_thread_groups(&[])?;
        rustix::thread::set_thread_res_gid(group, group, group)?;
        rustix::thread::set_thread_res_uid(user, user, user)
    }

    /// Opens a directory of the JVM, and follows no link.
    fn directory(&self, path: &str) -> std::io::Result<File> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut names = path.split('/').filter(|name| !name.is_empty());
        names.try_fold(self.root.try_clone()?, |parent, name| {
            Ok(rustix::fs::openat(parent, name, flags, Mode::empty())?.into())
        })
    }

    fn connect(&self, may_signal: &Result<(), Refusal>, deadline: Instant) -> Result<UnixStream, Refusal> {
        let failed = |error| Refusal::system("attach in its /tmp", error);
        let tmp = self.directory("/tmp").map_err(failed)?;
        let connected = || -> Option<UnixStream> {
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let place =
                rustix::fs::openat(&tmp, format!(".java_pid{}", self.inner), flags, Mode::empty()).ok()?;
            let socket = rustix::net::socket_with(
                AddressFamily::UNIX,
                SocketType::STREAM,
                SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
                None,
            )
            .ok()?;
            rustix::net::connect(
                &socket,
                &SocketAddrUnix::new(format!("/proc/self/fd/{}", place.as_raw_fd())).ok()?,
            )
            .ok()?;
            let peer = rustix::net::sockopt::socket_peercred(&socket).ok()?;
            (peer.pid.as_raw_nonzero().get() == self.jvm.pid).then(|| socket.into())
        };
        if let Some(socket) = connected() {
            return Ok(socket);
        }
        may_signal.clone()?;
        let trigger = format!(".attach_pid{}", self.inner);
        create(&tmp, &trigger, b"").map_err(failed)?;
        let sent = self
            .handle
            .as_ref()
            .ok_or(rustix::io::Errno::NOSYS)
            .and_then(|handle| rustix::process::pidfd_send_signal(handle, Signal::QUIT));
        let mut socket = None;
        while sent.is_ok()
            && socket.is_none()
            && Instant::now() < deadline
            && suture_os::process::runs_a_program(self.jvm.pid)
        {
            std::thread::sleep(POLL);
            socket = connected();
        }
        let _ = rustix::fs::unlinkat(&tmp, trigger, AtFlags::empty());
        sent.map_err(|error| Refusal::system("signal it", error))?;
        let help = "try again with a longer --timeout; an old JVM whose socket in /tmp was deleted may need a restart";
        socket.ok_or_else(|| {
            Refusal::new("attach-disabled", "the JVM has opened no socket for attachments", help)
        })
    }

    /// An agent that was there from the start reads the path of each request from a pipe.
    fn through_pipe(&self, pipe: u32, request: &[u8], answer_max: Duration) -> Result<String, Refusal> {
        let name = format!("{}{}", &FILE_PREFIX[1..], self.unique());
        let found = PLACES.iter().find_map(|place| {
            let directory = self.directory(place).ok()?;
            create(&directory, &name, request).ok().map(|()| (place, directory))
        });
        let (place, directory) = found.ok_or_else(|| {
            Refusal::system("write to its /tmp, /var/tmp or /dev/shm", rustix::io::Errno::ACCESS)
        })?;
        let (answer, deadline) = (format!("{name}.answer"), Instant::now() + answer_max);
        let exchange = || -> std::io::Result<Vec<u8>> {
            let end = rustix::fs::open(
                self.jvm.path(&format!("fd/{pipe}")),
                OFlags::PATH | OFlags::CLOEXEC,
                Mode::empty(),
            )?;
            if rustix::fs::FileType::from_raw_mode(rustix::fs::fstat(&end)?.st_mode)
                != rustix::fs::FileType::Fifo
            {
                return Err(std::io::Error::other("its record names no pipe"));
            }
            let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let end = rustix::fs::open(format!("/proc/self/fd/{}", end.as_raw_fd()), flags, Mode::empty())?;
            File::from(end).write_all(format!("{place}/{name}\n").as_bytes())?;
            while Instant::now() < deadline && suture_os::process::runs_a_program(self.jvm.pid) {
                if let Some(answer) = read_answer(&directory, &answer).filter(|own| !own.is_empty()) {
                    return Ok(answer);
                }
                std::thread::sleep(POLL);
            }
            Err(std::io::ErrorKind::TimedOut.into())
        };
        let answered = exchange();
        for name in [&name, &answer] {
            let _ = rustix::fs::unlinkat(&directory, name, AtFlags::empty());
        }
        answered.map(|answer| words(&answer)).map_err(|error| self.unanswered(error))
    }

    fn unique(&self) -> String {
        format!("{:016x}", RandomState::new().hash_one(self.jvm.pid))
    }

    fn is_gone(&self) -> bool {
        fs::metadata(self.jvm.path("exe")).is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
    }

    fn unanswered(&self, error: std::io::Error) -> Refusal {
        if self.is_gone() {
            Refusal::gone()
        } else {
            Refusal::system("get its answer, so `suture ps` has to tell what it has done", error)
        }
    }

    /// The agent's directory, with its library in it.
    fn home(&self, known: Option<&str>, unique: &str) -> Result<(String, File), Refusal> {
        let make = |path: String| -> std::io::Result<(String, File)> {
            let (place, name) = path.rsplit_once('/').unwrap_or_default();
            let parent = self.directory(place)?;
            let allows_code = !rustix::fs::fstatvfs(&parent)?.f_flag.contains(StatVfsMountFlags::NOEXEC);
            if !allows_code || !PLACES.contains(&place) || !path[place.len()..].starts_with(FILE_PREFIX) {
                return Err(std::io::Error::other("no code may be loaded from there"));
            }
            let made = rustix::fs::mkdirat(&parent, name, Mode::RWXU);
            let home = self.directory(&path).map_err(|error| made.err().map_or(error, Into::into))?;
            if (home.metadata()?.uid(), home.metadata()?.mode() & 0o077) != (self.user.0, 0) {
                return Err(std::io::Error::other("another user has its directory"));
            }
            // musl knows a loaded library by its file, which therefore stays.
            if rustix::fs::statat(&home, AGENT_FILE, AtFlags::SYMLINK_NOFOLLOW).is_err() {
                create(&home, unique, AGENT)?;
                rustix::fs::renameat(&home, unique, &home, AGENT_FILE)?;
            }
            Ok((path, home))
        };
        let first = make(known.map_or_else(|| format!("{}{FILE_PREFIX}{unique}", PLACES[0]), str::to_owned));
        let others = || {
            PLACES[1..]
                .iter()
                .filter(|_| known.is_none())
                .find_map(|place| make(format!("{place}{FILE_PREFIX}{unique}")).ok())
        };
        first
            .or_else(|error| others().ok_or(error))
            .map_err(|error| Refusal::system("put the agent into its /tmp, /var/tmp or /dev/shm", error))
    }

    fn load(&self, mut socket: UnixStream, request: &[u8], answer_max: Duration) -> Result<String, Refusal> {
        let unique = self.unique();
        // Under its first path, the JVM finds the loaded agent again.
        let mapped = self.jvm.maps.lines().find_map(|line| {
            line[line.find('/')?..].trim_end_matches(" (deleted)").strip_suffix(AGENT_FILE)?.strip_suffix('/')
        });
        if !has_glibc(&self.jvm.maps) && self.jvm.maps.contains(&format!("/{AGENT_FILE} (deleted)")) {
            let why = "the file of its agent was deleted, and musl would load a second agent";
            return Err(Refusal::new("attach-disabled", why, RESTART));
        }
        let (path, home) = self.home(mapped, &unique)?;
        let answer = format!("{unique}.answer");
        let said = create(&home, &unique, request).and_then(|()| {
            socket.set_nonblocking(false)?;
            socket.set_read_timeout(Some(answer_max))?;
            socket.write_all(format!("1\0load\0{path}/{AGENT_FILE}\0true\0{path}/{unique}\0").as_bytes())?;
            read(&socket).ok_or(std::io::ErrorKind::TimedOut.into())
        });
        let answered = read_answer(&home, &answer);
        let library = has_glibc(&self.jvm.maps).then_some(AGENT_FILE);
        for name in [unique.as_str(), &answer].into_iter().chain(library) {
            let _ = rustix::fs::unlinkat(&home, name, AtFlags::empty());
        }
        if let Some((parent, name)) =
            path.rsplit_once('/').and_then(|(place, name)| Some((self.directory(place).ok()?, name)))
        {
            let _ = rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR);
        }
        match (answered, said) {
            (Some(answer), _) => Ok(words(&answer)),
            (None, Ok(_)) if self.is_gone() => Err(Refusal::gone()),
            (None, Ok(said)) => Err(Refusal::new(
                "attach-disabled",
                format!("the JVM has not loaded the agent, and says \"{}\"", words(&said).escape_debug()),
                START_OPTION,
            )),
            (None, Err(error)) => Err(self.unanswered(error)),
        }
    }
}

/// Only glibc finds a loaded library by its path alone. The file of musl has another name in each distribution.
fn has_glibc(maps: &str) -> bool {
    !maps.contains("/ld-musl-") && ["/libc.so.6", "/libc-2."].iter().any(|name| maps.contains(name))
}

/// In a shared directory, another user could have put a file there.
fn read_answer(directory: &File, name: &str) -> Option<Vec<u8>> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::openat(directory, name, flags, Mode::empty()).ok()?);
    (file.metadata().ok()?.uid() == rustix::process::geteuid().as_raw()).then(|| read(file))?
}

/// The beginning of an answer, in one line.
pub(crate) fn words(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(1000)]).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn create(directory: &File, name: &str, content: &[u8]) -> std::io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    File::from(rustix::fs::openat(directory, name, flags, Mode::RWXU)?).write_all(content)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_musl_of_alpine_and_of_debian_is_no_glibc() {
        let files = [
            "/lib/ld-musl-x86_64.so.1",
            "/usr/lib/x86_64-linux-musl/libc.so",
            "/lib/libc.so.6",
            "/lib64/libc-2.28.so",
        ];
        assert_eq!(files.map(super::has_glibc), [false, false, true, true]);
    }
}
