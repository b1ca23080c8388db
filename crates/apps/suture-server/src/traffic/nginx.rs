//! Drains servers of nginx: marks them `down` in a file, tests the configuration, and reloads.
//!
//! The marks in the file are the whole state. So restoring keeps what others have changed since.

mod master;
pub mod upstreams;

use std::cell::RefCell;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use serde::Deserialize;

use crate::traffic::balancer::{Balancer, Error, Result, ServerNames};
use master::Master;
use upstreams::Upstreams;

const FILE_BYTES_MAX: u64 = 16 << 20;

/// The settings for nginx.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Nginx {
    /// It has the `server` lines.
    file: PathBuf,
    pid_file: PathBuf,
    #[serde(default = "default_command")]
    command: Vec<String>,
    #[serde(default)]
    servers: ServerNames,
    /// The file at the last reload, if that has worked.
    #[serde(skip)]
    loaded: RefCell<Option<String>>,
}

fn default_command() -> Vec<String> {
    vec!["nginx".to_owned()]
}

impl Nginx {
    pub(crate) fn checked(&self) -> Result<Self> {
        if self.command.is_empty() {
            return Err(Error::Settings("`command` must name a program, as in `[\"nginx\"]`"));
        }
        self.read().map(|_| self.clone())
    }

    fn failed(&self, why: impl Display) -> Error {
        Error::Failed(format!("nginx with `{}`: {why}", self.file.display()))
    }

    /// The file without any conversion, because it is written back.
    fn read(&self) -> Result<String> {
        if self.file.metadata().is_ok_and(|file| !file.is_file() || file.len() > FILE_BYTES_MAX) {
            return Err(self.failed("it is not a file of at most 16 MiB"));
        }
        fs::read_to_string(&self.file).map_err(|error| self.failed(error))
    }

    /// Replaces the file, unless somebody has changed it since it had the text `before`.
    fn write(&self, before: &str, text: &str) -> Result<()> {
        let write = |file: &mut File| {
            // The slow part comes before the last look.
            file.write_all(text.as_bytes()).and_then(|()| file.sync_all())?;
            let is_same = fs::read(&self.file)? == before.as_bytes();
            if is_same { Ok(()) } else { Err(io::Error::other("somebody else has just changed it")) }
        };
        let replaced = self.file.canonicalize().and_then(|path| suture_os::files::replace(&path, write));
        replaced.map_err(|error| self.failed(error))
    }

    /// Takes the marks of a drain that failed out of the file as it is now.
    fn unmark(&self, name: &str) -> Result<()> {
        let now = self.read()?;
        let restored = Upstreams::parse(&now).restored(name);
        if restored == now { Ok(()) } else { self.write(&now, &restored) }
    }

    fn master(&self) -> Master<'_> {
        Master { command: &self.command, pid_file: &self.pid_file }
    }

    /// The file alone doesn't tell what nginx runs, because a crash may have come before the reload.
    fn load(&self, before: &str, text: &str) -> Result<()> {
        if before != text {
            self.write(before, text)?;
        } else if self.loaded.borrow().as_deref() == Some(text) {
            return Ok(());
        }
        self.loaded.replace(None);
        if !self.master().test().map_err(|error| self.failed(error))?.contains(text) {
            return Err(self.failed("its configuration doesn't include this file"));
        }
        self.master().reload().map_err(|error| self.failed(error))?;
        self.loaded.replace(Some(text.to_owned()));
        Ok(())
    }
}

impl Balancer for Nginx {
    fn save(&self, node: &str) -> Result<String> {
        let name = self.servers.of(node);
        Upstreams::parse(&self.read()?).is_down(name).map(|_| name.to_owned())
    }

    fn drain(&self, node: &str) -> Result<()> {
        let (name, before) = (self.servers.of(node), self.read()?);
        let upstreams = Upstreams::parse(&before);
        if !upstreams.is_down(name)?
            && let Some(pool) = upstreams.served_only_by(name)
        {
            return Err(Error::LastServer { node: node.to_owned(), pool: pool.to_owned() });
        }
        let drained = upstreams.drained(name);
        match self.load(&before, &drained) {
            Err(error) if drained != before => self.unmark(name).and(Err(error)),
            loaded => loaded,
        }
    }

    fn is_idle(&self, node: &str) -> Result<bool> {
        let is_down = Upstreams::parse(&self.read()?).is_down(self.servers.of(node))?;
        Ok(is_down && !self.master().has_old_workers().map_err(|error| self.failed(error))?)
    }

    fn restore(&self, _node: &str, saved: &str) -> Result<()> {
        let before = self.read()?;
        self.load(&before, &Upstreams::parse(&before).restored(saved))
    }
}
