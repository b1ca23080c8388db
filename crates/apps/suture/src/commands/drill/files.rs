//! Reads target files and scenario files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_drill::{BUILT_IN, FileError, Scenario, Target};
use suture_host::{Failure, files};

use crate::args::connection::ConnectionArgs;
use crate::commands::connection::Connection;
use crate::console::Console;

/// A target, and the directory in which its paths and commands begin.
pub(super) struct TargetFile {
    pub(super) target: Target,
    pub(super) directory: PathBuf,
}

fn parsed<T>(path: &Path, role: &str, parse: fn(&str) -> Result<T, FileError>) -> Result<T, Failure> {
    parse(&files::read_text(path, role)?).map_err(|error| {
        Failure::usage(format!("{role} `{}` can't be used", path.display()))
            .why(&error)
            .help("see `suture help drill-format`")
    })
}

impl TargetFile {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let target = parsed(path, "the target file", Target::parse)?;
        let mut directory = std::path::absolute(path)
            .map_err(|error| Failure::usage("the working directory can't be read").why(&error))?;
        directory.pop();
        Ok(Self { target, directory })
    }

    /// The environment can't change the server, because only this one is declared to be for drills.
    pub(super) fn connect<'c>(
        &self,
        key: &str,
        timeout: Option<Duration>,
        console: &'c Console,
    ) -> Result<Connection<'c>, Failure> {
        let (server, ca) = (Some(self.target.server.clone()), Some(self.directory.join(&self.target.ca)));
        let key = Some(self.directory.join(key));
        Connection::new(&ConnectionArgs { server, ca, key, agent: None, timeout }, console)
    }
}

pub(super) fn scenario(path: &Path) -> Result<Scenario, Failure> {
    parsed(path, "the scenario", Scenario::parse)
}

/// The built-in scenarios and the site's own, which replace those of the same name. The ones that
/// can't be taken back come last.
pub(super) fn scenarios(file: Option<&TargetFile>) -> Result<Vec<Scenario>, Failure> {
    let built_in = BUILT_IN.iter().map(|(_, text)| Scenario::parse(text).expect("a test reads them all"));
    let mut all: Vec<_> = built_in.collect();
    for path in
        file.iter().flat_map(|file| file.target.scenarios.iter().map(|path| file.directory.join(path)))
    {
        let own = scenario(&path)?;
        match all.iter_mut().find(|other| other.name == own.name) {
            Some(other) => *other = own,
            None => all.push(own),
        }
    }
    all.sort_by_key(|scenario| scenario.is_irreversible);
    Ok(all)
}

pub(super) fn unknown(name: &str) -> Failure {
    Failure::usage(format!("there is no scenario `{name}`"))
        .with_code("not-found")
        .help("`suture drill list` lists them; your own belong in `scenarios` of the target file")
}
