//! Tells from `/proc` whether a process is a JVM, and whether attaching to it is safe.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _};
use std::path::{Path, PathBuf};

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object as _, ObjectSymbol as _, ReadCache};
use rustix::fs::{Mode, OFlags};

use crate::refusal::{Refusal, START_OPTION};

/// The most that is read of a file of the JVM, in bytes.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// A JVM loads the agents of its options within this time.
const START_MAX: std::time::Duration = std::time::Duration::from_secs(10);
/// The name of the agent's file.
pub(crate) const AGENT_FILE: &str = "suture-agent.so";
/// The beginning of the names of all that Suture puts into a JVM's temporary directory.
pub(crate) const FILE_PREFIX: &str = "/.suture-";
const QUIT: u64 = 1 << (3 - 1);

/// A running JVM.
#[derive(Debug)]
pub struct Jvm {
    /// Its id.
    pub pid: i32,
    pub(crate) maps: String,
}

impl Jvm {
    /// `None` unless the process has loaded a JVM.
    pub fn of(pid: i32) -> Option<Self> {
        let maps = String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/maps")).ok()?).into_owned();
        maps.contains("/libjvm.so").then_some(Self { pid, maps })
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/{name}", self.pid))
    }

    /// The words of a line of its status.
    pub(crate) fn status(&self, key: &str) -> Result<Vec<String>, Refusal> {
        let status = fs::read(self.path("status")).map_err(|_| Refusal::gone())?;
        let status = String::from_utf8_lossy(&status);
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix(key)?.strip_prefix(':'))
            .ok_or_else(Refusal::gone)?;
        Ok(line.split_whitespace().map(str::to_owned).collect())
    }

    /// Its arguments or its environment.
    pub(crate) fn texts(&self, file: &str) -> Vec<String> {
        let all = fs::read(self.path(file)).unwrap_or_default();
        all.split(|byte| *byte == 0).map(|text| String::from_utf8_lossy(text).into_owned()).collect()
    }

    /// Its options, in the order in which they take effect.
    fn options(&self) -> Vec<String> {
        let environment = self.texts("environ");
        let of = |name: &'static str| {
            environment
                .iter()
                .filter_map(move |own| own.strip_prefix(name))
                .flat_map(str::split_whitespace)
                .map(str::to_owned)
        };
        of("JAVA_TOOL_OPTIONS=")
            .chain(of("JDK_JAVA_OPTIONS="))
            .chain(self.texts("cmdline"))
            .chain(of("_JAVA_OPTIONS="))
            .collect()
    }

    /// The options that load an agent.
    fn agents(&self) -> impl Iterator<Item = String> {
        let is_agent = |own: &String| {
            ["-agentpath:", "-agentlib:", "-javaagent:", "-Xrun"].iter().any(|start| own.starts_with(start))
        };
        self.options().into_iter().filter(is_agent)
    }

    /// Only an agent can change a loaded class. These are the others that its options and its libraries show.
    pub fn other_agents(&self) -> Vec<String> {
        // A library with a path is among the mappings, where its content shows whose it is.
        let named = self.agents().filter(|option| !option.starts_with("-agentpath:"));
        let named = named.map(|option| option.split('=').next().unwrap_or_default().to_owned());
        let code = self.maps.lines().filter_map(|line| {
            let (range, rest) = line.split_once(" r-xp ")?;
            Some((&rest[rest.find('/')?..], range))
        });
        let is_other = |(path, range): &(&str, &str)| {
            let library = self.open(Path::new(path)).or_else(|| reopen(&self.mapped_file(range)?));
            // A deleted file can't be opened without `CAP_CHECKPOINT_RESTORE`.
            library.map_or(!is_attached_agent(path), |library| is_agent(&library) && !is_own_agent(&library))
        };
        let files: BTreeMap<_, _> = code.collect();
        named.chain(files.into_iter().filter(is_other).map(|(path, _)| path.to_owned())).collect()
    }

    /// Its `libjvm.so`, and the address of that.
    pub(crate) fn library(&self) -> Option<(File, u64)> {
        let line = self.maps.lines().find(|line| line.contains("/libjvm.so"))?;
        let (range, path) = (line.split(' ').next()?, &line[line.find('/')?..]);
        let file = reopen(&self.mapped_file(range)?).or_else(|| self.open(&self.inside(Path::new(path))))?;
        Some((file, u64::from_str_radix(range.split_once('-')?.0, 16).ok()?))
    }

    /// The link to the file of a mapping. Its name lacks the leading zeros that the list of mappings has.
    fn mapped_file(&self, range: &str) -> Option<PathBuf> {
        let (start, end) = range.split_once('-')?;
        let [start, end] = [start, end].map(|address| address.trim_start_matches('0'));
        Some(self.path(&format!("map_files/{start}-{end}")))
    }

    fn flag(&self, name: &str) -> Option<bool> {
        let options = self.options();
        options
            .iter()
            .rev()
            .find_map(|option| option.strip_prefix("-XX:")?.strip_suffix(name).map(|sign| sign == "+"))
    }

    /// Why it takes no agent, as far as that can be seen without touching it.
    pub(crate) fn attach_obstacle(&self) -> Option<Refusal> {
        const NAME: &[u8] = b"sun.rt.jvmCapabilities\0";
        let off = |why| Some(Refusal::new("attach-disabled", why, START_OPTION));
        let counters = self.maps.lines().find_map(|line| {
            line.find('/').map(|at| &line[at..]).filter(|path| path.contains("/hsperfdata_"))
        });
        let counters = counters.and_then(|path| read(self.open(Path::new(path))?)).unwrap_or_default();
        // The first digit of that counter says whether the JVM takes connections.
        let capabilities = counters
            .windows(NAME.len())
            .position(|own| own == NAME)
            .and_then(|at| counters[at + NAME.len()..].iter().find(|byte| **byte != 0));
        if self.maps.contains("/libj9vm") {
            Some(Refusal::new(
                "unsupported-runtime",
                "it is an OpenJ9 JVM, and Suture patches only HotSpot",
                crate::refusal::RESTART,
            ))
        } else if self.agents().any(|own| own.starts_with("-agentpath:") && own.contains("suture"))
            && suture_os::process::age(self.pid).is_some_and(|age| age < START_MAX)
        {
            Some(Refusal::new(
                "starting",
                "the JVM has not loaded its agent yet",
                "try again when it runs, or with a longer --timeout",
            ))
        } else if capabilities
            .map_or(self.flag("DisableAttachMechanism") == Some(true), |digit| *digit != b'1')
        {
            off("the JVM takes no attachment, because of -XX:+DisableAttachMechanism")
        } else if self.flag("EnableDynamicAgentLoading") == Some(false) {
            off("the JVM loads no agent after its start, because of -XX:-EnableDynamicAgentLoading")
        } else if self.lacks_writable_tmp() {
            off("the JVM takes no attachment, because its /tmp is read-only or missing")
        } else {
            None
        }
    }

    /// `HotSpot` creates its socket there, whatever `java.io.tmpdir` says.
    fn lacks_writable_tmp(&self) -> bool {
        match rustix::fs::statvfs(self.path("root/tmp")) {
            Ok(mount) => mount.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY),
            Err(error) => error == rustix::io::Errno::NOENT && rustix::fs::statvfs(self.path("root")).is_ok(),
        }
    }

    /// Whether SIGQUIT reaches the JVM's own handler. It would end a process without one.
    pub(crate) fn check_signal(&self) -> Result<(), Refusal> {
        if self.flag("ReduceSignalUsage") == Some(true)
            || self.options().iter().any(|option| option == "-Xrs")
        {
            let why = "its socket for attachments is gone, and with -Xrs it opens no other";
            return Err(Refusal::new("attach-disabled", why, crate::refusal::RESTART));
        }
        let caught =
            self.status("SigCgt")?.first().and_then(|mask| u64::from_str_radix(mask, 16).ok()).unwrap_or(0);
        let mut threads = fs::read_dir(self.path("task")).into_iter().flatten().flatten();
        let has_thread = threads.any(|thread| {
            fs::read(thread.path().join("comm")).is_ok_and(|name| name.starts_with(b"Signal Dispatch"))
        });
        // Early releases of Java 8 give their threads no names. Their launcher has no handler of its own.
        let is_old = self.maps.contains("/jli/libjli.so")
            && ["/amd64/", "/aarch64/"].iter().any(|cpu| self.maps.contains(cpu));
        if caught & QUIT != 0 && (has_thread || is_old) {
            Ok(())
        } else {
            Err(Refusal::new(
                "starting",
                "the JVM doesn't handle signals yet",
                "try again when it runs, or with a longer --timeout",
            ))
        }
    }

    /// Opens a regular file by a path of the process. No link leads out of its root.
    pub(crate) fn open(&self, path: &Path) -> Option<File> {
        regular(&self.locate(path).ok()?)
    }

    /// Finds a path of the process, without opening the file for reading.
    pub(crate) fn locate(&self, path: &Path) -> std::io::Result<File> {
        let root = File::open(self.path("root"))?;
        let path = self.inside(&fs::read_link(self.path("cwd"))?).join(path);
        let resolve = rustix::fs::ResolveFlags::IN_ROOT | rustix::fs::ResolveFlags::NO_MAGICLINKS;
        Ok(rustix::fs::openat2(root, path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), resolve)?.into())
    }

    /// A path of `/proc`, without the directory of the process's chroot.
    pub(crate) fn inside(&self, path: &Path) -> PathBuf {
        Path::new("/")
            .join(path.strip_prefix(fs::read_link(self.path("root")).unwrap_or_default()).unwrap_or(path))
    }

    /// Its descriptors, each with the path that it was opened by.
    pub(crate) fn descriptors(&self) -> impl Iterator<Item = (PathBuf, String)> {
        let entries = fs::read_dir(self.path("fd")).into_iter().flatten().flatten();
        entries.filter_map(|entry| {
            Some((entry.path(), fs::read_link(entry.path()).ok()?.to_string_lossy().into_owned()))
        })
    }
}

/// Whether a library has one of the entries of an agent.
fn is_agent(library: &File) -> bool {
    let content = ReadCache::new(library);
    ElfFile64::<LittleEndian, _>::parse(&content).is_ok_and(|library| {
        let mut own = library.dynamic_symbols().filter(|symbol| !symbol.is_undefined());
        own.any(|symbol| matches!(symbol.name(), Ok("Agent_OnLoad" | "Agent_OnAttach")))
    })
}

/// Each version of Suture's agent has the name of its record among its constants.
fn is_own_agent(mut library: &File) -> bool {
    const RECORD: &[u8] = b"suture-jvm\0";
    let content = library.rewind().ok().and_then(|()| read(library)).unwrap_or_default();
    content.windows(RECORD.len()).any(|bytes| bytes == RECORD)
}

/// Whether a path is that of the file from which an attachment has loaded Suture's agent.
fn is_attached_agent(path: &str) -> bool {
    path.contains(FILE_PREFIX) && path.trim_end_matches(" (deleted)").ends_with(AGENT_FILE)
}

/// Opens the file behind a descriptor of a process, if it is a regular one.
pub(crate) fn reopen(descriptor: &Path) -> Option<File> {
    regular(&rustix::fs::open(descriptor, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?.into())
}

/// Opening a device or a pipe could have effects, or wait.
fn regular(place: &File) -> Option<File> {
    use std::os::fd::AsRawFd as _;
    place
        .metadata()
        .ok()?
        .is_file()
        .then(|| File::open(format!("/proc/self/fd/{}", place.as_raw_fd())).ok())?
}

pub(crate) fn read(file: impl std::io::Read) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut content).ok().map(|_| content)
}
