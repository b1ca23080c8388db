//! Counts the new lines of log files, also across their rotation.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use regex::Regex;

use crate::source::{self, Last, Outcome, Source};

/// The most that is read of a file at one look.
const BYTES_MAX: u64 = 32 << 20;
/// The most that is kept of a line without an end.
const LINE_BYTES_MAX: usize = 64 << 10;

struct OpenLog {
    file: File,
    identity: (u64, u64),
    unfinished: Vec<u8>,
}

impl OpenLog {
    fn new(path: &Path) -> io::Result<Self> {
        let file = crate::inside::open(path)?;
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::other("it is no regular file"));
        }
        Ok(Self { file, identity: (metadata.dev(), metadata.ino()), unfinished: Vec::new() })
    }

    fn new_lines(&mut self) -> io::Result<String> {
        let mut bytes = std::mem::take(&mut self.unfinished);
        if self.file.metadata()?.len() < self.file.stream_position()? {
            self.file.rewind()?;
            bytes.clear();
        }
        if (&self.file).take(BYTES_MAX).read_to_end(&mut bytes)? as u64 == BYTES_MAX {
            self.file.seek(SeekFrom::End(0))?;
            return Err(io::Error::other(format!("it grew by more than {} MiB at once", BYTES_MAX >> 20)));
        }
        let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        self.unfinished = bytes.drain(end..).take(LINE_BYTES_MAX).collect();
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// Follows the file at a path.
struct Tail {
    path: PathBuf,
    current: Option<OpenLog>,
    /// The service writes to the renamed file until it reopens its log.
    rotated: Option<OpenLog>,
    last: Last<()>,
}

impl Tail {
    fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), current: None, rotated: None, last: Last::default() }
    }

    /// The lines since the last look, and the time since then.
    fn read(&mut self) -> Result<Option<(String, Duration)>, String> {
        let lines = self.new_lines().map_err(|error| format!("{}: {error}", self.path.display()))?;
        Ok(self.last.advance((), |(), (), elapsed| Some((lines, elapsed))))
    }

    fn new_lines(&mut self) -> io::Result<String> {
        let mut found = OpenLog::new(&self.path)?;
        match &self.current {
            None => {
                found.file.seek(SeekFrom::End(0))?;
                self.current = Some(found);
            }
            Some(current) if current.identity != found.identity => self.rotated = self.current.replace(found),
            Some(_) => {}
        }
        let lines = self.rotated.iter_mut().chain(&mut self.current).map(OpenLog::new_lines).collect();
        // An open file keeps its space on the disk.
        self.rotated.take_if(|log| log.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0));
        lines
    }
}

/// The rate of matching lines, or the share of bad ones among them.
pub(crate) struct Lines {
    tail: Tail,
    pattern: Regex,
    bad: Option<Regex>,
}

impl Lines {
    pub(crate) fn new(path: &Path, pattern: &str, bad: Option<&str>) -> Result<Self, String> {
        let compile = |text| Regex::new(text).map_err(|_| format!("`{text}` is no regular expression"));
        Ok(Self { tail: Tail::new(path), pattern: compile(pattern)?, bad: bad.map(compile).transpose()? })
    }
}

impl Source for Lines {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let reading = self.tail.read()?.map(|(text, elapsed)| {
            let lines = text.lines().filter(|line| self.pattern.is_match(line));
            let all = lines.clone().count() as u32;
            match &self.bad {
                Some(bad) => source::counts(all, lines.filter(|line| bad.is_match(line)).count() as u32),
                None => source::rate(all.into(), elapsed),
            }
        });
        Ok(vec![Ok(reading)])
    }
}

/// A log in the format `combined` of nginx, perhaps with `$request_time` at the end.
pub(crate) struct AccessLog {
    tail: Tail,
    has_times: bool,
}

impl AccessLog {
    pub(crate) fn new(path: &Path) -> Self {
        Self { tail: Tail::new(path), has_times: false }
    }
}

/// The status and the duration. nginx escapes the quotes that a client sends.
fn request(line: &str) -> Option<(u16, Option<f64>)> {
    let status = line.split('"').nth(2)?.split_whitespace().next()?.parse().ok()?;
    let time = line.rsplit([' ', '=']).next().filter(|word| word.contains('.'));
    Some((status, time.and_then(|word| word.parse().ok())))
}

impl Source for AccessLog {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let Some((text, elapsed)) = self.tail.read()? else { return Ok(Vec::new()) };
        let requests: Vec<_> = text.lines().filter_map(request).collect();
        if requests.is_empty() && !text.is_empty() {
            return Err(format!(
                "{}: its lines don't begin in the format `combined`",
                self.tail.path.display()
            ));
        }
        let all = requests.len() as u32;
        let class =
            |first| source::counts(all, requests.iter().filter(|one| one.0 / 100 == first).count() as u32);
        let times: Vec<f64> = requests.iter().filter_map(|one| one.1).collect();
        self.has_times |= !times.is_empty();
        let latency = self.has_times.then(|| source::histogram(&times));
        Ok([Some(class(5)), Some(class(4)), Some(source::rate(all.into(), elapsed)), latency].map(Ok).into())
    }
}
