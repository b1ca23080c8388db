//! Records when a throwaway copy of a service runs the functions that a patch would replace.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use nix::sys::stat::Mode;
use serde::{Deserialize, Serialize};
use suture_authorization::Patch;
use suture_delta::Kind;
use suture_process::{Coverage, Entry};

const PAGE: u64 = 4096;

/// When a changed function has run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    /// Its name.
    pub function: String,
    /// Whether it ran before the service was ready.
    pub at_startup: bool,
    /// Whether it ran after that.
    pub under_load: bool,
}

/// A recording. The service ends with this process.
pub struct Recorder {
    directory: PathBuf,
    functions: Vec<String>,
    methods: Vec<String>,
    coverage: Arc<Coverage>,
    at_startup: BTreeSet<usize>,
}

impl Recorder {
    /// `paths` has the file of each build that the service will load. The name of `directory` must need no quotes.
    pub fn new(bundle: &Patch, paths: &BTreeMap<String, String>, directory: PathBuf) -> io::Result<Self> {
        let (mut functions, mut methods, mut entries, mut symbols) = (vec![], vec![], vec![], vec![]);
        for (payload, facts) in &bundle.payloads {
            let Some((delta, path)) = payload.delta().zip(paths.get(&facts.old_build_id)) else { continue };
            for function in &facts.functions {
                match delta.meta.kind {
                    Kind::Native | Kind::Go(_) => {
                        let offset = function.address.wrapping_sub(delta.meta.old.image.start / PAGE * PAGE);
                        entries.push(Entry { module: path.clone(), offset });
                        functions.push(function.name.clone());
                    }
                    Kind::Jar(_) => {
                        symbols.push(function.symbol.as_str());
                        methods.push(function.name.clone());
                    }
                }
            }
        }
        fs::create_dir_all(&directory)?;
        fs::write(directory.join("methods"), symbols.join("\n"))?;
        let coverage = Arc::new(Coverage::new(entries));
        Ok(Self { directory, functions, methods, coverage, at_startup: BTreeSet::new() })
    }

    /// Returns the shell command that runs `start` under this recorder.
    pub fn wrap(&self, start: &str) -> io::Result<String> {
        let (directory, mut lines) = (self.directory.display(), Vec::new());
        if !self.methods.is_empty() {
            fs::write(self.directory.join("agent.so"), suture_jvm::AGENT)?;
            let agent = format!("-agentpath:{directory}/agent.so=coverage={directory}");
            lines.push(format!("export JAVA_TOOL_OPTIONS=\"$JAVA_TOOL_OPTIONS {agent}\""));
        }
        if !self.functions.is_empty() {
            let (pipe, coverage) = (self.directory.join("pipe"), Arc::clone(&self.coverage));
            nix::unistd::mkfifo(&pipe, Mode::S_IRWXU)?;
            lines.push(format!("echo $$ > {directory}/pipe; read -r _ < {directory}/pipe"));
            std::thread::spawn(move || {
                let pid = fs::read_to_string(&pipe)?.trim().parse().map_err(io::Error::other)?;
                // An untraced service starts too, and `finish` says that it was not watched.
                coverage.follow(pid, || fs::write(&pipe, "\n")).or_else(|_| fs::write(&pipe, "\n"))
            });
        }
        lines.push(start.to_owned());
        // The caller's own child is not traced, because a wait for it would take the tracer's stops.
        Ok(format!("/bin/sh -ec '{}'; exit", lines.join("\n").replace('\'', r"'\''")))
    }

    /// From now on, calls count as load.
    pub fn end_startup(&mut self) -> io::Result<()> {
        self.at_startup = self.coverage.take();
        fs::write(self.directory.join("ready"), "")
    }

    /// Fails if a function could not be watched.
    pub fn finish(self) -> io::Result<Vec<Reached>> {
        let (under_load, exists) = (self.coverage.take(), |name: &str| self.directory.join(name).exists());
        let unwatched = self.functions.iter().zip(0..).find(|(_, index)| !self.coverage.watches(*index));
        if let Some(name) =
            unwatched.map(|(name, _)| name).or(self.methods.first().filter(|_| !exists("watching")))
        {
            return Err(io::Error::other(format!("no breakpoint could be set in {name}")));
        }
        let functions = self.functions.into_iter().enumerate().map(|(index, function)| Reached {
            function,
            at_startup: self.at_startup.contains(&index),
            under_load: under_load.contains(&index),
        });
        let methods = self.methods.into_iter().enumerate().map(|(index, function)| Reached {
            function,
            at_startup: exists(&format!("startup-{index}")),
            under_load: exists(&format!("load-{index}")),
        });
        Ok(functions.chain(methods).collect())
    }
}
