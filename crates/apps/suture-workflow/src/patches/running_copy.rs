//! Derives a rehearsal from a running daemon: its own arguments and files, and empty directories.
//!
//! The daemon's user chooses those arguments, and controls what the copy does. So the copy gets only files that anybody may read.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use suture_host::software::Running;
use suture_host::{Failure, files};
use suture_os::process;
use suture_os::sockets::{Protocol, listening};
use suture_proposal::rehearsal::{self, Invocation};

use crate::machine::write;

/// A sandbox sees these, or has its own.
const PRESENT: [&str; 10] =
    ["/usr", "/etc", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/proc", "/sys", "/dev"];
/// A larger file among the arguments is data, and no setting.
const SETTINGS_BYTES_MAX: u64 = 1 << 20;
const NOBODY: u32 = 65534;

/// Puts the files of a copy into `work`, and returns its rehearsal file.
pub(super) fn prepare(work: &Path, running: &Running) -> Result<String, Failure> {
    let pid = running.pids.first().copied().unwrap_or_default();
    if running.in_container {
        return Err(Failure::usage("it runs in a container"));
    } else if [Protocol::Tcp, Protocol::Udp].into_iter().all(|own| listening(&running.pids, own).is_empty()) {
        return Err(Failure::usage("it listens on no port"));
    } else if available_memory() < process::memory_in_use(pid).map(|used| 2 * used) {
        return Err(Failure::usage("the machine has too little free memory for a copy"));
    }
    let mut invocation = invocation(pid).ok_or_else(|| Failure::usage("its command can't be read"))?;
    let is_absent = |path: &&Path| path.is_absolute() && !PRESENT.iter().any(|top| path.starts_with(top));
    let parts = invocation.words[1..].iter().flat_map(|word| word.split(['=', ':', ',']));
    let named: Vec<_> = parts
        .filter(|part| !part.is_empty())
        .map(|part| Path::new(&invocation.directory).join(part))
        .collect();
    let named = || named.iter().map(AsRef::as_ref).filter(is_absent);
    invocation.empty = named().filter(|path| path.is_dir()).filter_map(text).collect();
    let settings = named()
        .filter(|path| path.metadata().is_ok_and(|own| own.is_file() && own.len() <= SETTINGS_BYTES_MAX));
    let loaded = running.service.files.iter().map(|file| Path::new(&file.path)).filter(is_absent);
    let program = Some(Path::new(&invocation.words[0])).filter(is_absent);
    let program = program.and_then(|path| Some((path, fs::read(format!("/proc/{pid}/exe")).ok()?)));
    let others = loaded.chain(settings).filter(|path| *path != Path::new(&invocation.words[0]));
    let directory = work.join("files");
    fs::create_dir_all(&directory).map_err(|error| files::unwritable(&directory, &error))?;
    for (path, content) in program.into_iter().chain(others.filter_map(|path| Some((path, public(path)?)))) {
        write(&directory.join(invocation.files.len().to_string()), 0o644, content)?;
        invocation.files.push(path.to_string_lossy().into_owned());
    }
    rehearsal::of_daemon(&invocation).ok_or_else(|| Failure::usage("its command can't be written"))
}

fn text(path: &Path) -> Option<String> {
    path.to_str().map(|own| own.trim_end_matches(" (deleted)").to_owned())
}

fn invocation(pid: i32) -> Option<Invocation> {
    let line = String::from_utf8(process::read_record(&format!("/proc/{pid}/cmdline")).ok()?).ok()?;
    // A daemon that sets its title fills the rest with zeros.
    let arguments = line.trim_end_matches('\0').split('\0').skip(1).map(str::to_owned);
    Some(Invocation {
        directory: text(&fs::read_link(format!("/proc/{pid}/cwd")).ok()?)?,
        words: [text(&process::program(pid).ok()?)?].into_iter().chain(arguments).collect(),
        ..Invocation::default()
    })
}

/// The content of a file, if anybody may read it. Its owner may replace it by a pipe or a device meanwhile.
fn public(path: &Path) -> Option<Vec<u8>> {
    let len = path.metadata().ok().filter(fs::Metadata::is_file)?.len().to_string();
    let mut head = Command::new("timeout");
    let output = head
        .args(["30", "head", "-c", &len, "--"])
        .arg(path)
        .current_dir("/")
        .uid(NOBODY)
        .gid(NOBODY)
        .output();
    output.ok().filter(|own| own.status.success()).map(|own| own.stdout)
}

fn available_memory() -> Option<u64> {
    let all = fs::read_to_string("/proc/meminfo").ok()?;
    let kib = all.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.trim().strip_suffix(" kB"))?;
    Some(kib.parse::<u64>().ok()? << 10)
}
