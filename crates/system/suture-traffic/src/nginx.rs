//! Drains servers of nginx: marks them `down` in a file, tests the configuration, and reloads.
//!
//! The marks in the file are the whole state. So restoring keeps what others have changed since.

mod master;
pub mod upstreams;

use std::cell::RefCell;
use std::fmt::Display;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;

use serde::Deserialize;

use crate::balancer::{Balancer, Error, Result, ServerNames};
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

    fn write(&self, text: &str) -> Result<()> {
        let replace = |path: PathBuf| suture_fs::replace(&path, |file| file.write_all(text.as_bytes()));
        self.file.canonicalize().and_then(replace).map_err(|error| self.failed(error))
    }

    fn master(&self) -> Master<'_> {
        Master { command: &self.command, pid_file: &self.pid_file }
    }

    /// The file alone doesn't tell what nginx runs, because a crash may have come before the reload.
    fn load(&self, text: &str) -> Result<()> {
        if self.read()? != text {
            self.write(text)?;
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
        self.load(&upstreams.drained(name)).or_else(|error| self.write(&before).and(Err(error)))
    }

    fn is_idle(&self, node: &str) -> Result<bool> {
        let is_down = Upstreams::parse(&self.read()?).is_down(self.servers.of(node))?;
        Ok(is_down && !self.master().has_old_workers().map_err(|error| self.failed(error))?)
    }

    fn restore(&self, _node: &str, saved: &str) -> Result<()> {
        self.load(&Upstreams::parse(&self.read()?).restored(saved))
    }
}
