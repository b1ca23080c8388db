//! Identifies the files that the processes of one system have loaded: of this machine, or of a container.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use suture_builder::{Database, contained};
use suture_fleet_api::software::{Gap, LoadedFile, Service};
use suture_jvm::Jvm;
use suture_livepatch::modules::Module;
use suture_process::TargetProcess;

use super::digests::{self, Digests};
use super::{DELETED, debian};

/// What Suture loads into a JVM is no part of the service. It may be of another release, so its build says nothing.
const JVM_AGENT: &str = "/suture-agent.so";

pub(super) struct System<'s> {
    pub(super) database: Database,
    /// The files of a plain chroot are seen with this directory before them.
    prefix: String,
    digests: &'s mut Digests,
    /// By path and stamp. Most files are in many processes.
    known: BTreeMap<[String; 2], Vec<LoadedFile>>,
}

impl<'s> System<'s> {
    pub(super) fn new(root: &Path, digests: &'s mut Digests) -> Self {
        let prefix =
            fs::read_link(root).unwrap_or_default().to_string_lossy().trim_end_matches('/').to_owned();
        Self { database: Database::read(root), prefix, digests, known: BTreeMap::new() }
    }

    /// The files of a process, and its gaps.
    pub(super) fn examine(&mut self, target: &TargetProcess) -> Service {
        let (mut service, jvm) = (Service::default(), Jvm::of(target.pid));
        let mut modules: Vec<_> = target.modules.iter().filter(|module| !module.is_vdso()).collect();
        modules.retain(|module| jvm.is_none() || !module.path.ends_with(JVM_AGENT));
        modules.sort_by_key(|module| (!module.is_executable || module.is_interpreter, &module.path));
        for module in modules {
            let build = module.build_id.clone().unwrap_or_default();
            let blank = LoadedFile { path: self.inside(&module.path), build, ..LoadedFile::default() };
            let found = self.module(target, module, &blank);
            service.files.extend(found.unwrap_or_else(|error| vec![unreadable(blank, &error)]));
        }
        if let Some(jvm) = jvm {
            let jars = jvm.jars();
            for (path, file) in jvm.archives() {
                let parts = jars.iter().filter(|jar| jar.path.split("!/").next() == Some(&path)).map(|jar| {
                    let content = jvm.jar_content(jar.path.trim_end_matches(DELETED));
                    let components = content.map(|(_, content)| contained(&content)).unwrap_or_default();
                    LoadedFile {
                        path: self.inside(&jar.path),
                        build: jar.build_id.clone(),
                        components,
                        ..LoadedFile::default()
                    }
                });
                let (parts, blank) =
                    (parts.collect(), LoadedFile { path: self.inside(&path), ..LoadedFile::default() });
                let found =
                    self.identify(target.pid, &blank.path, &file, path.ends_with(DELETED), || Ok(parts));
                service.files.extend(found.unwrap_or_else(|error| vec![unreadable(blank, &error)]));
            }
        }
        service
    }

    fn module(
        &mut self,
        target: &TargetProcess,
        module: &Module,
        blank: &LoadedFile,
    ) -> io::Result<Vec<LoadedFile>> {
        let mut mappings = target.mappings().iter().filter(|mapping| mapping.range.end > module.range.start);
        let mapping = mappings
            .find(|mapping| mapping.path.as_ref() == Some(&module.path))
            .ok_or(io::ErrorKind::NotFound)?;
        let file = target.mapped_file(mapping)?;
        self.identify(target.pid, &blank.path, &file, mapping.deleted, || {
            let mut content = Vec::new();
            if module.is_executable {
                digests::stream(&file, |bytes| content.extend_from_slice(bytes))?;
            }
            Ok(vec![LoadedFile { components: contained(&content), ..blank.clone() }])
        })
    }

    /// Adds the package to what `read` finds in a file: the file itself, and then the jars in it.
    fn identify(
        &mut self,
        pid: i32,
        path: &str,
        file: &File,
        is_deleted: bool,
        read: impl FnOnce() -> io::Result<Vec<LoadedFile>>,
    ) -> io::Result<Vec<LoadedFile>> {
        let metadata = file.metadata()?;
        let key = [path.to_owned(), digests::stamp(&metadata)];
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        let mut parts = read()?.into_iter();
        let mut whole = parts.next().ok_or(io::ErrorKind::InvalidData)?;
        let replaced = is_deleted.then(|| debian::replaced(&metadata, pid));
        debian::attribute(
            &mut whole,
            self.database.identify(path, || self.digests.md5(file), replaced),
            is_deleted,
        );
        if whole.package().is_some() {
            // The package also answers for the jars in its jar.
            for part in parts.by_ref() {
                whole.components.extend(part.components);
                whole.gaps.extend(part.gaps);
            }
        }
        Ok(self.known.entry(key).or_insert([whole].into_iter().chain(parts).collect()).clone())
    }

    /// A path of `/proc`, as the process sees it.
    fn inside(&self, path: &str) -> String {
        path.strip_prefix(&self.prefix)
            .filter(|rest| rest.starts_with('/'))
            .unwrap_or(path)
            .replace(DELETED, "")
    }
}

fn unreadable(file: LoadedFile, error: &io::Error) -> LoadedFile {
    let remedy = "scan as root; if the file is damaged or deleted, install it again and restart the process";
    LoadedFile {
        gaps: vec![Gap::new(&file.path, format!("the file can't be read: {error}"), remedy)],
        ..file
    }
}
