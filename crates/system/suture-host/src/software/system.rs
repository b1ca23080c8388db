//! Identifies the files that the processes of one system have loaded: of this machine, or of a container.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::path::Path;

use suture_fleet_api::software::{Gap, LoadedFile, Service};
use suture_identify::packages::{Database, Installation, Replaced};
use suture_identify::{Contents, InstalledJdk};
use suture_jvm::{Archive, Jvm, Sources, Window};
use suture_livepatch::modules::Module;
use suture_process::TargetProcess;

use super::digests::{self, Digests};
use super::scripts::{self, Script};
use super::settings::Settings;
use super::{DELETED, debian, jars};

/// What Suture loads into a JVM is no part of the service. It may be of another release, so its build says nothing.
const JVM_AGENT: &str = "/suture-agent.so";
const PATCH_IMAGE: &str = "/memfd:suture:";
const PACKAGES_MAX: usize = 1000;
const ACCEPT: &str = "check it with another scanner, and accept the gap in /etc/suture/scan.toml";

pub(super) struct System<'s> {
    pub(super) database: Database,
    /// The files of a plain chroot are seen with this directory before them.
    prefix: String,
    pub(super) settings: &'s Settings,
    digests: &'s mut Digests,
    /// By path and stamp. Most files are in many processes.
    known: BTreeMap<[String; 2], Vec<LoadedFile>>,
}

impl<'s> System<'s> {
    pub(super) fn new(root: &Path, settings: &'s Settings, digests: &'s mut Digests) -> Self {
        let prefix =
            fs::read_link(root).unwrap_or_default().to_string_lossy().trim_end_matches('/').to_owned();
        Self { database: Database::read(root), prefix, settings, digests, known: BTreeMap::new() }
    }

    /// The files of a process, and its gaps.
    pub(super) fn examine(&mut self, target: &TargetProcess) -> Service {
        let (mut service, jvm) = (Service::default(), Jvm::of(target.pid).map(|jvm| jvm.sources()));
        let jdk = self.jdk(target);
        let is_ours =
            |path: &str| path.starts_with(PATCH_IMAGE) || jvm.is_some() && path.ends_with(JVM_AGENT);
        let mut modules: Vec<_> =
            target.modules.iter().filter(|module| !module.is_vdso() && !is_ours(&module.path)).collect();
        modules.sort_by_key(|module| (!module.is_executable || module.is_interpreter, &module.path));
        for module in modules {
            let build = module.build_id.clone().unwrap_or_default();
            let blank = LoadedFile { path: self.inside(&module.path), build, ..LoadedFile::default() };
            let found = self.module(target, module, &blank, jvm.as_ref(), jdk.as_ref());
            service.files.extend(found.unwrap_or_else(|error| vec![unreadable(blank, &error)]));
        }
        for Archive { path, file, .. } in jvm.iter().flat_map(|sources| &sources.archives) {
            let (settings, blank) =
                (self.settings, LoadedFile { path: self.inside(path), ..LoadedFile::default() });
            let read = || jars::read(file, &blank.path, settings);
            let found =
                self.identify(target.pid, &blank.path, file, path.ends_with(DELETED), jdk.as_ref(), read);
            service.files.extend(found.unwrap_or_else(|error| vec![unreadable(blank, &error)]));
        }
        service.gaps.extend(jvm.iter().flat_map(|sources| jars::gaps(sources, target.pid)));
        service.gaps.extend(jvm.iter().flat_map(|_| classes_without_source(target)));
        service.main = jvm.as_ref().map_or_default(|sources| format!("{:.200}", sources.main));
        service.gaps.extend(other_code(target).into_iter().chain(self.database.gap()));
        let script = self.script(target).transpose();
        let package = script.iter().flatten().find_map(LoadedFile::package);
        let imports = package.map_or_default(|package| self.imports(target.pid, &package.name));
        let servers = service.files.iter().chain(script.iter().flatten());
        service.gaps.extend(
            servers.filter(|file| scripts::is_application_server(file.name())).map(|file| {
                Gap::new(&file.path, "it runs applications whose scripts are not checked", ACCEPT)
            }),
        );
        for found in script.into_iter().chain(imports) {
            match found {
                Ok(file) if service.files.contains(&file) => {}
                Ok(file) => service.files.push(file),
                Err(gap) => service.gaps.push(gap),
            }
        }
        service
    }

    fn jdk(&self, target: &TargetProcess) -> Option<InstalledJdk> {
        let library = target.modules.iter().find(|module| module.name.starts_with("libjvm.so"))?;
        let mapping = target.first_mapping(library).ok()?;
        let file = target.mapped_file(mapping).ok()?;
        let (content, len) = (Window::of(&file).ok()?, file.metadata().ok()?.len());
        // After an upgrade, the `release` file describes another JDK than the one that runs.
        InstalledJdk::of(&self.inside(&library.path), (&content, len), &self.database, |release| {
            !mapping.deleted && !debian::has_changed(release, debian::started(target.pid))
        })
    }

    fn module(
        &mut self,
        target: &TargetProcess,
        module: &Module,
        blank: &LoadedFile,
        jvm: Option<&Sources>,
        jdk: Option<&InstalledJdk>,
    ) -> io::Result<Vec<LoadedFile>> {
        let mapping = target.first_mapping(module)?;
        let (file, settings) = (target.mapped_file(mapping)?, self.settings);
        let mut found = self.identify(target.pid, &blank.path, &file, mapping.deleted, jdk, || {
            let contents = Contents::of_elf(&Window::of(&file)?, file.metadata()?.len());
            Ok(vec![settings.complete(blank, contents, || digests::sha256(&file).unwrap_or_default())])
        })?;
        let is_of_jar = |sources| !module.is_executable && jars::is_unpacked(&file, sources);
        found.retain(|library| !library.components.is_empty() || !jvm.is_some_and(is_of_jar));
        Ok(found)
    }

    /// The script of a process. Only a package can identify it.
    fn script(&mut self, target: &TargetProcess) -> Result<Option<LoadedFile>, Gap> {
        let absolute = |path: &str| {
            Path::new(&self.link(&format!("/proc/{}/cwd", target.pid))).join(path).display().to_string()
        };
        let is_script = |path: &str| {
            let mut start = [0; 2];
            self.database.open(&absolute(path)).is_some_and(|mut file| file.read_exact(&mut start).is_ok())
                && start == *b"#!"
        };
        match scripts::script(target, is_script) {
            None => Ok(None),
            Some(Script::File(path)) => self.packaged_script(target.pid, &absolute(&path)).map(Some),
            Some(Script::Input | Script::Other) => Err(unchecked_script(&super::name(target.pid))),
        }
    }

    /// An interpreter closes the modules that it has read, so one file stands for each package that a script may import.
    fn imports(&mut self, pid: i32, package: &str) -> Vec<Result<LoadedFile, Gap>> {
        let Some(is_module) = scripts::module_filter(pid) else { return Vec::new() };
        let paths = self.database.files_of_dependencies(package, &is_module);
        let identify = |path: String| {
            let copy = scripts::local_copy(pid, &path).filter(|copy| self.database.open(copy).is_some());
            self.packaged_script(pid, &copy.unwrap_or(path))
        };
        paths.into_iter().map(identify).collect()
    }

    fn packaged_script(&mut self, pid: i32, path: &str) -> Result<LoadedFile, Gap> {
        let file = self.database.open(path).ok_or_else(|| unchecked_script(path))?;
        let path = self.link(&format!("/proc/self/fd/{}", file.as_raw_fd()));
        // The interpreter has read the file at its start, so a later file says nothing.
        let started = debian::started(pid);
        let is_current = file.metadata().is_ok_and(|file| !debian::has_changed(&file, started));
        let replaced = (!is_current).then_some(Replaced::After(started.as_second()));
        let digest = &mut |algorithm| self.digests.of(&file, algorithm).filter(|_| is_current);
        let mut script = LoadedFile { path, ..LoadedFile::default() };
        if !(Installation { database: &self.database, digest, replaced }).attribute(&mut script) {
            return Err(unchecked_script(&script.path));
        }
        script.gaps.pop().map_or(Ok(script), Err)
    }

    /// Adds the JDK and the package to what `read` finds in a file: the file itself, and then the jars in it.
    fn identify(
        &mut self,
        pid: i32,
        path: &str,
        file: &File,
        is_deleted: bool,
        jdk: Option<&InstalledJdk>,
        read: impl FnOnce() -> io::Result<Vec<LoadedFile>>,
    ) -> io::Result<Vec<LoadedFile>> {
        let metadata = file.metadata()?;
        let key = [path.to_owned(), digests::stamp(&metadata)];
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        let mut parts = read()?.into_iter();
        let mut whole = parts.next().ok_or(io::ErrorKind::InvalidData)?;
        if let Some(jdk) = jdk.filter(|jdk| jdk.has(path)) {
            (whole.components, whole.gaps) = (vec![jdk.component.clone()], Vec::new());
        }
        let replaced = is_deleted.then(|| debian::replaced(&metadata, pid));
        let installation = Installation {
            database: &self.database,
            digest: &mut |algorithm| self.digests.of(file, algorithm),
            replaced,
        };
        if !installation.attribute(&mut whole) && is_deleted && whole.components.is_empty() {
            let reason = "the file was deleted or replaced, and no installed package lists it";
            whole.gaps.retain(|gap| gap.reason != Contents::UNIDENTIFIED);
            whole.gaps.push(Gap::new(path, reason, debian::RESTART));
        }
        if whole.package().is_some() {
            // The package also answers for the jars in its jar.
            for part in parts.by_ref() {
                whole.components.extend(part.components);
                whole.gaps.extend(part.gaps);
            }
        }
        Ok(self.known.entry(key).or_insert([whole].into_iter().chain(parts).collect()).clone())
    }

    fn link(&self, link: &str) -> String {
        self.inside(&fs::read_link(link).unwrap_or_default().to_string_lossy())
    }

    /// A path of `/proc`, as the process sees it.
    fn inside(&self, path: &str) -> String {
        path.strip_prefix(&self.prefix)
            .filter(|rest| rest.starts_with('/'))
            .unwrap_or(path)
            .replace(DELETED, "")
    }
}

/// The classes that a JVM runs although it has none of their jars open or on its class path.
fn classes_without_source(target: &TargetProcess) -> BTreeSet<Gap> {
    let Some(jvm) = Jvm::of(target.pid) else { return BTreeSet::new() };
    let gap = |package: &String| {
        let project = package.split('/').take(3).collect::<Vec<_>>().join(".");
        Gap::new(
            if project.is_empty() {
                "(unnamed package)".to_owned()
            } else {
                suture_text::page::clean(&project)
            },
            "a class loader has classes of this Java package, and no open jar or class path entry of its own with them",
            "unload unused loaders with `jcmd PID GC.run`, or accept the gap in /etc/suture/scan.toml",
        )
    };
    match jvm.packages_without_source() {
        Ok(packages) => packages.iter().take(PACKAGES_MAX).map(gap).collect(),
        Err(error) => {
            let reason = format!("the classes that the JVM has loaded can't be listed: {error}");
            let remedy =
                if error.kind() == io::ErrorKind::Unsupported { ACCEPT } else { "scan again, as root" };
            [Gap::new(super::name(target.pid), reason, remedy)].into()
        }
    }
}

/// The executable files that are no modules, such as the assemblies of .NET.
fn other_code(target: &TargetProcess) -> BTreeSet<Gap> {
    // Compilers at run time keep their code in shared or anonymous files.
    let code = target.mappings().iter().filter(|mapping| mapping.executable && !mapping.shared);
    let paths = code.filter_map(|mapping| mapping.path.as_ref()).filter(|path| {
        path.starts_with('/')
            && !["/memfd:", "/dev/", "/anon_hugepage"].iter().any(|start| path.starts_with(start))
            && target.modules.iter().all(|module| module.path != **path)
    });
    paths.map(|path| Gap::new(path, "it is mapped as code, and is no 64-bit ELF file", ACCEPT)).collect()
}

fn unchecked_script(subject: &str) -> Gap {
    Gap::new(subject, "it runs a script, of which only the interpreter is checked", ACCEPT)
}

fn unreadable(file: LoadedFile, error: &io::Error) -> LoadedFile {
    let remedy = "scan as root; if the file is damaged or deleted, install it again and restart the process";
    LoadedFile {
        gaps: vec![Gap::new(&file.path, format!("the file can't be read: {error}"), remedy)],
        ..file
    }
}
