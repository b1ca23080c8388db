//! Measures a process again and again, through files that stay open. Looking them up costs more than reading them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::Stat;

/// For so many processes, the files take a quarter of the usual limit of 1,024 descriptors.
const OPEN_MAX: usize = 128;
static OPEN: AtomicUsize = AtomicUsize::new(0);

/// `/proc/PID/stat` and `/proc/PID/fd`.
struct Files {
    stat: File,
    descriptors: File,
}

impl Files {
    fn open(pid: i32) -> Option<Self> {
        if OPEN.load(Relaxed) >= OPEN_MAX {
            return None;
        }
        let open = |name| File::open(format!("/proc/{pid}/{name}")).ok();
        let files = Self { stat: open("stat")?, descriptors: open("fd")? };
        OPEN.fetch_add(1, Relaxed);
        Some(files)
    }

    fn stat(&self) -> Option<Stat> {
        // All fields of a `Stat` are in the first half of the line.
        let mut buffer = [0; 1024];
        let length = self.stat.read_at(&mut buffer, 0).ok()?;
        Stat::fields(&String::from_utf8_lossy(&buffer[..length]))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Relaxed);
    }
}

/// Reads the usage of whichever process has a PID.
pub struct Meter {
    pid: i32,
    files: Option<Files>,
}

impl Meter {
    /// The process need not exist.
    pub fn new(pid: i32) -> Self {
        Self { pid, files: Files::open(pid) }
    }

    /// Its current state.
    pub fn stat(&mut self) -> io::Result<Stat> {
        if let Some(stat) = self.files.as_ref().and_then(Files::stat) {
            return Ok(stat);
        }
        // The files end with their process, and another may have its PID now.
        self.files = None;
        Stat::of(self.pid)
    }

    /// The number of its open files.
    pub fn descriptors(&self) -> io::Result<u32> {
        let path = || format!("/proc/{}/fd", self.pid);
        let directory =
            self.files.as_ref().map_or_else(|| fs::metadata(path()), |files| files.descriptors.metadata());
        // Since Linux 6.2 the size is their number, which spares a long listing.
        Ok(match directory?.len() {
            0 => fs::read_dir(path())?.count() as u32,
            size => size as u32,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn meters_follow_a_process_with_and_without_open_files() {
        let script = "read a; echo; read a; exec 7< /dev/null; exec cat";
        let mut shell = Command::new("sh")
            .args(["-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut meters: Vec<_> = (0..=OPEN_MAX).map(|_| Meter::new(shell.id() as i32)).collect();
        assert!(meters[0].files.is_some() && meters[OPEN_MAX].files.is_none());
        let mut after = |input: &[u8]| {
            shell.stdin.as_mut().unwrap().write_all(input).unwrap();
            shell.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            let [open, closed] =
                [0, OPEN_MAX].map(|at| (meters[at].stat().unwrap().name, meters[at].descriptors().unwrap()));
            assert_eq!(open, closed);
            open
        };
        let (name, count) = after(b"\n");
        assert_eq!(name, "sh");
        assert_eq!(after(b"\n\n"), ("cat".to_owned(), count + 1));
        shell.wait().unwrap();
        assert!(meters.iter_mut().all(|meter| meter.stat().is_err() && meter.descriptors().is_err()));
        assert_eq!(OPEN.load(Relaxed), 0);
    }
}
